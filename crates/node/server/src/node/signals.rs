//! Listens for the signals SIGTERM, SIGINT and SIGHUP.

use std::io::{self, IsTerminal};

use tokio::signal::unix::{Signal, SignalKind, signal};

/// The signals that stop a node.
pub(super) struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    pub(super) fn listen() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
        })
    }

    /// Waits for a signal and returns its name.
    pub(super) async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
        }
    }
}

/// SIGHUP, which makes the node read passwords and certificates again. Returns `None` for a node
/// without such files in a terminal: there SIGHUP keeps its default effect, so the node ends when
/// the terminal closes.
pub(super) fn hangup(has_files: bool) -> io::Result<Option<Signal>> {
    let is_handled = has_files || !io::stderr().is_terminal();
    is_handled.then(|| signal(SignalKind::hangup())).transpose()
}
