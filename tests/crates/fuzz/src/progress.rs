//! The progress of a run, as lines on the standard output. `scripts/fuzz` reads the last one.

use std::io::Write;
use std::sync::Mutex;
use std::time::Duration;

use base::{Clock, SystemClock};

use crate::bounds::Cost;

/// The time between two lines.
const INTERVAL: Duration = Duration::from_secs(10);

/// What all threads of a run have checked so far.
pub(crate) struct Checked {
    name: &'static str,
    inputs_count: u64,
    inner: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// How many inputs were checked.
    checked: u64,
    /// The highest cost of an input.
    highest: Cost,
    started_at: Duration,
    /// When the last line was written.
    written_at: Duration,
}

impl Checked {
    /// Starts with no input checked of `inputs_count`.
    pub(crate) fn new(name: &'static str, inputs_count: u64) -> Self {
        let now = SystemClock.monotonic();
        let inner = State { started_at: now, written_at: now, ..State::default() };
        Self { name, inputs_count, inner: Mutex::new(inner) }
    }

    /// Adds inputs that were checked and the highest cost among them. Writes a line if it is time.
    pub(crate) fn add(&self, inputs: u64, highest: Cost) {
        let mut inner = self.inner.lock().expect("no thread panics with it");
        inner.checked += inputs;
        inner.highest = inner.highest.max(highest);
        let now = SystemClock.monotonic();
        if now - inner.written_at >= INTERVAL {
            inner.written_at = now;
            let seconds = (now - inner.started_at).as_secs_f64();
            let name = self.name;
            let all = self.inputs_count;
            let checked = inner.checked;
            let per_second = checked as f64 / seconds;
            write_line(&format!("{name}: {checked} of {all} inputs, {per_second:.0} a second"));
        }
    }

    /// Writes the last line, which `scripts/fuzz` reads.
    pub(crate) fn end(&self) {
        let inner = self.inner.lock().expect("no thread panics with it");
        let micros = inner.highest.time.as_micros();
        let bytes = inner.highest.bytes;
        write_line(&format!(
            "{}: all {} inputs, at most {micros} us, {bytes} bytes",
            self.name, inner.checked
        ));
    }
}

/// Writes to the real standard output. `println!` would not do: the test harness captures it. An
/// error is ignored, because the reader may have closed the pipe.
fn write_line(line: &str) {
    let _ = writeln!(std::io::stdout().lock(), "{line}");
}
