//! What commands need to run asynchronous work: a runtime on this thread, and the signals that stop
//! it.

use std::pin::{Pin, pin};

use futures::future::OptionFuture;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::command_error::CommandError;

/// Runs asynchronous work on this thread.
pub(crate) fn block_on<T>(
    work: impl Future<Output = Result<T, CommandError>>,
) -> Result<T, CommandError> {
    let built = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime =
        built.map_err(|error| CommandError::machine(format!("cannot start a runtime: {error}")))?;
    // tokio compiles its scheduler anew for each type of future. As trait objects, they share one.
    let work: Pin<&mut dyn Future<Output = _>> = pin!(work);
    runtime.block_on(work)
}

/// The signals that stop a local cluster: SIGINT from Ctrl-C, and SIGTERM.
pub(crate) struct StopSignals {
    interrupt: Signal,
    terminate: Signal,
    hangup: Option<Signal>,
}

impl StopSignals {
    pub(crate) fn listen() -> Result<Self, CommandError> {
        Ok(Self {
            interrupt: listen(SignalKind::interrupt())?,
            terminate: listen(SignalKind::terminate())?,
            hangup: None,
        })
    }

    /// Adds SIGHUP, which a closed terminal sends, to the signals that stop the work. That overrules
    /// `nohup`, so it is not the default.
    pub(crate) fn with_hangup(self) -> Result<Self, CommandError> {
        Ok(Self { hangup: Some(listen(SignalKind::hangup())?), ..self })
    }

    /// Waits for one of the signals.
    pub(crate) async fn requested(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
            Some(_) = OptionFuture::from(self.hangup.as_mut().map(Signal::recv)) => {}
        }
    }
}

fn listen(kind: SignalKind) -> Result<Signal, CommandError> {
    signal(kind)
        .map_err(|error| CommandError::machine(format!("cannot listen for signals: {error}")))
}

/// Runs asynchronous work that blocks on files or pipes, on this thread. The work's connections run on another
/// thread, so that they answer the nodes' pings meanwhile.
pub(crate) fn block_on_with_io<T>(
    work: impl Future<Output = Result<T, CommandError>>,
) -> Result<T, CommandError> {
    let (done, ended) = tokio::sync::oneshot::channel::<()>();
    let (started, handle) = std::sync::mpsc::channel();
    let thread = std::thread::spawn(move || {
        block_on(async {
            drop(started.send(tokio::runtime::Handle::current()));
            drop(ended.await);
            Ok(())
        })
    });
    let result = handle.recv().map(|handle| handle.block_on(work));
    drop(done);
    thread.join().expect("the thread only waits")?;
    result.expect("the runtime has started")
}

/// Makes the kernel send SIGTERM to this process when `parent` ends.
pub(crate) fn end_with(parent: i32) -> Result<(), CommandError> {
    let failed = |error| CommandError::machine(format!("cannot watch the parent process: {error}"));
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::TERM))
        .map_err(failed)?;
    // The parent may have ended before the call above.
    match rustix::process::getppid() {
        Some(found) if found.as_raw_nonzero().get() == parent => Ok(()),
        _ => Err(CommandError::machine("the parent process has ended")),
    }
}
