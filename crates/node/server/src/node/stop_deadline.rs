//! `StopDeadline`: ends the process if stopping takes too long. A disk or a name server that hangs
//! blocks threads that cannot be stopped, perhaps the one that handles signals. A healthy node
//! always stops earlier.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use base::threads_of;
use tokio::runtime::Builder;
use tokio::sync::{Notify, oneshot};

use super::signals::Signals;
use crate::failure::{MACHINE_EXIT_CODE, ServerFailure};

/// The most time that stopping takes in addition to the request timeout: handing leaderships over,
/// ending the shards, syncing the journal and the witness, and a margin.
const STOP_TIME_MAX: Duration = Duration::from_secs(17);

/// Ends the process at the deadline unless it is dropped before.
pub(super) struct StopDeadline {
    started: Arc<Notify>,
    exit_code: Arc<AtomicU8>,
    /// Dropping this sender ends the thread that watches the deadline.
    _alive: oneshot::Sender<()>,
}

impl StopDeadline {
    /// Starts a thread that ends the process at `request_timeout` plus [`STOP_TIME_MAX`] after a
    /// signal or [`StopDeadline::start`].
    pub(super) fn watch(request_timeout: Duration) -> io::Result<Self> {
        let limit = request_timeout + STOP_TIME_MAX;
        Self::watch_with(limit, move |exit_code| {
            tracing::error!(
                threads = %threads_of("self"),
                "this node has not stopped within {} s and ends without waiting for the threads \
                 that hang; all acknowledged writes are on disk",
                limit.as_secs()
            );
            crate::logging::drain();
            std::process::exit(exit_code.into());
        })
    }

    fn watch_with(limit: Duration, overdue: impl FnOnce(u8) + Send + 'static) -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let started = Arc::new(Notify::new());
        let (alive, dropped) = oneshot::channel();
        let exit_code = Arc::new(AtomicU8::new(MACHINE_EXIT_CODE));
        let start = Arc::clone(&started);
        let code = Arc::clone(&exit_code);
        let wait = async move {
            let mut signals = Signals::listen()?;
            let deadline = async {
                tokio::select! {
                    _ = signals.next() => {}
                    () = start.notified() => {}
                }
                tokio::time::sleep(limit).await;
            };
            tokio::select! {
                () = deadline => overdue(code.load(Ordering::Relaxed)),
                _ = dropped => {}
            }
            io::Result::Ok(())
        };
        let watch = move || {
            if let Err(error) = runtime.block_on(wait) {
                tracing::error!(
                    %error,
                    "this node has no deadline for stopping: it may hang when it stops"
                );
            }
        };
        std::thread::Builder::new().name("deadline".to_owned()).spawn(watch)?;
        Ok(Self { started, exit_code, _alive: alive })
    }

    /// Starts the countdown when the node stops without a signal. `failure` determines the exit code at
    /// the deadline. The default is that of a machine problem: unacknowledged writes may be missing on
    /// disk.
    pub(super) fn start(&self, failure: Option<&ServerFailure>) {
        self.exit_code
            .store(failure.map_or(MACHINE_EXIT_CODE, ServerFailure::exit_code), Ordering::Relaxed);
        self.started.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn a_process_is_ended_only_if_it_has_not_stopped_at_the_deadline() {
        let (sender, ended) = mpsc::channel();
        let watch = |limit| {
            let sender = sender.clone();
            let overdue = move |code| sender.send((limit, code)).expect("the test listens");
            StopDeadline::watch_with(limit, overdue).unwrap()
        };
        let short = Duration::from_millis(10);
        let long = Duration::from_secs(600);
        let in_time = watch(long);
        in_time.start(None);
        drop(in_time);
        let running = watch(short);
        let late = watch(short * 2);
        let invalid =
            node_config::Cluster::load("/no/such/cluster.toml".as_ref(), &[]).unwrap_err();
        late.start(Some(&invalid.into()));
        assert_eq!(ended.recv_timeout(Duration::from_secs(60)), Ok((short * 2, 1)));
        assert!(ended.try_recv().is_err(), "the running process was not asked to stop");
        drop((running, late));
    }
}
