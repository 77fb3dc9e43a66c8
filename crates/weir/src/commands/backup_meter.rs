//! Shows how many bytes a long backup, restore or check has done: as a bar on a terminal, and
//! otherwise as a line now and then, for the log of a scheduled job. Work without a size shows its time.

use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytesize::ByteSize;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

use crate::out;

const LINE_EVERY: Duration = Duration::from_secs(30);
const SPIN_EVERY: Duration = Duration::from_millis(200);

pub(super) struct Meter {
    bar: ProgressBar,
    lines_count: AtomicU64,
}

impl Meter {
    pub(super) fn new(verb: &'static str) -> Self {
        let bar = ProgressBar::no_length()
            .with_style(style("{bytes} {msg}, {bytes_per_sec}"))
            .with_message(verb)
            .with_finish(ProgressFinish::AndClear);
        Self { bar, lines_count: AtomicU64::new(0) }
    }

    /// Sets the approximate total number of bytes, against which the progress is shown.
    pub(super) fn expect(&self, bytes: u64) {
        self.bar.set_length(bytes);
        self.bar.set_style(style("{bytes} of {total_bytes} {msg}, {bytes_per_sec}, {eta}"));
    }

    pub(super) fn add(&self, bytes: usize) {
        self.bar.inc(bytes as u64);
        if self.bar.is_hidden()
            && let Some(line) = self.line_after(self.bar.elapsed())
        {
            out::note(line);
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bar.position()
    }

    /// Prints a line without disturbing the bar.
    pub(super) fn note(&self, line: String) {
        self.bar.suspend(|| out::note(line));
    }

    /// The next line, if one is due.
    fn line_after(&self, elapsed: Duration) -> Option<String> {
        let due_count = elapsed.as_secs() / LINE_EVERY.as_secs();
        if self.lines_count.fetch_max(due_count, Ordering::Relaxed) >= due_count {
            return None;
        }
        let total = self.bar.length().map(|bytes| format!(" of {}", ByteSize(bytes)));
        Some(format!(
            "{}{} {} after {} s",
            ByteSize(self.bytes()),
            total.unwrap_or_default(),
            self.bar.message(),
            elapsed.as_secs()
        ))
    }
}

/// Runs work whose size is unknown, and says what is being done while it lasts.
pub(super) async fn while_doing<T>(what: &'static str, work: impl Future<Output = T>) -> T {
    let spinner = ProgressBar::new_spinner()
        .with_style(style("{spinner} {msg}, {elapsed}"))
        .with_message(what)
        .with_finish(ProgressFinish::AndClear);
    let every = if spinner.is_hidden() { LINE_EVERY } else { SPIN_EVERY };
    let mut work = pin!(work);
    loop {
        match tokio::time::timeout(every, &mut work).await {
            Ok(done) => return done,
            Err(_) if spinner.is_hidden() => {
                out::note(format!("still {what} after {} s", spinner.elapsed().as_secs()));
            }
            Err(_) => spinner.tick(),
        }
    }
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).expect("the templates are valid")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_job_gets_one_line_every_half_minute() {
        let meter = Meter::new("restored");
        meter.expect(4096);
        meter.add(1024);
        let lines =
            [29, 30, 59, 95, 96].map(|seconds| meter.line_after(Duration::from_secs(seconds)));
        let expected =
            [30, 95].map(|seconds| format!("1.0 KiB of 4.0 KiB restored after {seconds} s"));
        assert!(lines.into_iter().flatten().eq(expected));
    }
}
