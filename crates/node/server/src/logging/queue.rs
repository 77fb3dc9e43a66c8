//! Writes the lines of the log on a thread of its own. A pipe or a terminal that nobody reads then costs
//! lines, and stops no other thread.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};
use port_common::metrics::observe_dropped_log_line;

/// New lines are dropped while at least this many bytes wait to be written.
const WAITING_BYTES_MAX: usize = 1 << 20;

#[derive(Default)]
pub(super) struct LineQueue {
    lines: Mutex<Lines>,
    line_added: Condvar,
    all_written: Condvar,
}

#[derive(Default)]
struct Lines {
    waiting: Vec<u8>,
    is_writing: bool,
    /// The lines that were dropped since the log last said so.
    dropped_count: u64,
}

impl LineQueue {
    /// Starts the thread, which runs until the process ends.
    pub(super) fn start(output: impl Write + Send + 'static) -> io::Result<Arc<Self>> {
        let queue = Arc::new(Self::default());
        let writing = queue.clone();
        std::thread::Builder::new()
            .name("log".to_owned())
            .spawn(move || writing.write_to(output))?;
        Ok(queue)
    }

    /// Waits until all lines are written. Returns `false` if that takes longer than `limit`.
    pub(super) fn drain(&self, limit: Duration) -> bool {
        let mut lines = self.lines.lock();
        let is_idle = !lines.is_writing && lines.waiting.is_empty();
        is_idle || !self.all_written.wait_for(&mut lines, limit).timed_out()
    }

    fn write_to(&self, mut output: impl Write) {
        let mut lines = self.lines.lock();
        loop {
            while lines.waiting.is_empty() {
                self.all_written.notify_all();
                self.line_added.wait(&mut lines);
            }
            let Lines { waiting, dropped_count, .. } = std::mem::take(&mut *lines);
            lines.is_writing = true;
            MutexGuard::unlocked(&mut lines, || {
                if dropped_count > 0 {
                    tracing::warn!(
                        "{dropped_count} lines of this log were dropped, because it was not read"
                    );
                }
                // Line by line, so that nodes which share a pipe don't tear each other's lines.
                waiting
                    .split_inclusive(|byte| *byte == b'\n')
                    .for_each(|line| drop(output.write_all(line)));
            });
            lines.is_writing = false;
        }
    }
}

/// The formatter writes each line with one call.
impl Write for &LineQueue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut lines = self.lines.lock();
        if lines.waiting.len() < WAITING_BYTES_MAX {
            lines.waiting.extend_from_slice(line);
            self.line_added.notify_one();
        } else {
            lines.dropped_count += 1;
            observe_dropped_log_line();
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};

    use super::*;

    #[test]
    fn a_log_that_nobody_reads_drops_whole_lines_and_goes_on_once_it_is_read() {
        const LINES: u64 = 5000;
        let (reader, writer) = io::pipe().unwrap();
        let queue = LineQueue::start(writer).unwrap();
        let log = |number: u64| (&*queue).write_all(format!("{number:999}\n").as_bytes()).unwrap();
        (0..LINES).for_each(log);
        assert!(!queue.drain(Duration::ZERO));

        let numbers =
            BufReader::new(reader).lines().map(|line| line.unwrap().trim().parse::<u64>().unwrap());
        let reading = std::thread::spawn(|| Vec::from_iter(numbers.take_while(|it| *it < LINES)));
        assert!(queue.drain(Duration::from_secs(3600)));
        log(LINES);
        let read = reading.join().unwrap();
        assert!(read.is_sorted() && (1000..2500).contains(&read.len()), "{}", read.len());
    }
}
