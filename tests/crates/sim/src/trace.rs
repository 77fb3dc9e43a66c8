//! The trace of a simulation: a line for each event with its simulated time. Equal seeds give equal
//! traces, byte for byte.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;
use xxhash_rust::xxh3::Xxh3;

/// A simulation's trace. Clones share it.
#[derive(Clone)]
pub(crate) struct Trace(Arc<Shared>);

struct Shared {
    began: Instant,
    shown: bool,
    state: Mutex<State>,
}

struct State {
    hash: Xxh3,
    lines: u64,
    faults: u64,
}

impl Trace {
    /// Starts a trace. `shown` prints each line. Must be called inside the runtime.
    pub(crate) fn new(shown: bool) -> Self {
        let state = State { hash: Xxh3::new(), lines: 0, faults: 0 };
        Self(Arc::new(Shared { began: Instant::now(), shown, state: Mutex::new(state) }))
    }

    /// Simulated time since the start.
    pub(crate) fn now(&self) -> Duration {
        self.0.began.elapsed()
    }

    /// Adds a line.
    pub(crate) fn note(&self, what: impl Display) {
        let line = format!("{:>9.3} {what}", self.now().as_secs_f64());
        let mut state = self.state();
        state.hash.update(line.as_bytes());
        state.lines += 1;
        drop(state);
        if self.0.shown {
            print_line(&line);
        }
    }

    /// Adds a line for a fault and counts it.
    pub(crate) fn fault(&self, what: impl Display) {
        self.state().faults += 1;
        self.note(format!("!! {what}"));
    }

    /// Faults so far.
    pub(crate) fn faults(&self) -> u64 {
        self.state().faults
    }

    /// A hash over all lines so far, and their number.
    pub(crate) fn sum(&self) -> (u64, u64) {
        let state = self.state();
        (state.hash.digest(), state.lines)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock()
    }
}

#[expect(clippy::print_stdout, reason = "the trace is the program's output")]
fn print_line(line: &str) {
    println!("{line}");
}
