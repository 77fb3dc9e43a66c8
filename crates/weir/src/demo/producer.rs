//! The producer of the demonstration. It appends the event log to one node at a steady rate, with
//! many unanswered appends.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use resp::Value;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

use super::history::{Event, History};
use super::progress::{COMMITS, FILES, Shared};
use crate::bench::commands;
use crate::command_error::CommandError;
use resp_load::Connection;

/// The minimum duration of the appends, so that there is something to watch.
const DURATION_MIN: Duration = Duration::from_secs(20);
/// The most unanswered appends.
const UNANSWERED_MAX: usize = 256;
/// The most appends per second, so that a long log is a steady load.
const RATE_MAX: u32 = 5_000;
/// How long the producer waits for a reply. It is longer than the nodes' request timeout, so a
/// later reply is lost.
const REPLY_TIMEOUT: Duration = Duration::from_secs(20);
const RECONNECT_PAUSE: Duration = Duration::from_millis(100);

pub(super) struct Producer<'a> {
    history: &'a History,
    addresses: &'a [String],
    shared: Shared,
    /// The index of the node to append to.
    target: watch::Receiver<usize>,
    /// The numbers of entries that were certainly not appended and must be sent again.
    retries: VecDeque<usize>,
    next: usize,
    /// The numbers of unanswered entries, in order.
    unanswered: VecDeque<usize>,
}

impl<'a> Producer<'a> {
    pub(super) fn new(
        history: &'a History,
        addresses: &'a [String],
        shared: Shared,
        target: watch::Receiver<usize>,
    ) -> Self {
        Self {
            history,
            addresses,
            shared,
            target,
            retries: VecDeque::new(),
            next: 0,
            unanswered: VecDeque::new(),
        }
    }

    /// How long appending the event log will take.
    pub(super) fn duration(&self) -> Duration {
        let count = u32::try_from(self.history.entries.len()).unwrap_or(u32::MAX);
        DURATION_MIN.max(Duration::from_secs(1) * count / RATE_MAX)
    }

    /// Appends every entry and returns when all are acknowledged.
    pub(super) async fn run(mut self) -> Result<(), CommandError> {
        let began = Instant::now();
        loop {
            let target = *self.target.borrow_and_update();
            let address = &self.addresses[target];
            let ended = match Connection::open(address).await {
                Ok(connection) => self.drive(connection, began).await,
                Err(error) => Err(error),
            };
            match ended {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                Err(error) if self.unanswered.is_empty() => {
                    drop(error);
                    sleep(RECONNECT_PAUSE).await;
                }
                Err(error) => {
                    // These appends may have happened. Sending them again could duplicate entries.
                    let count = self.unanswered.len();
                    return Err(CommandError::machine(format!(
                        "{address}: the producer's connection failed with {count} unanswered \
                         appends: {error}"
                    )));
                }
            }
        }
    }

    /// Appends on a connection. Returns `true` when all entries are acknowledged, and `false` to
    /// continue at another node after every reply has arrived.
    async fn drive(&mut self, mut connection: Connection, began: Instant) -> io::Result<bool> {
        let duration = self.duration();
        let all = self.history.entries.len();
        loop {
            let moving = self.target.has_changed().unwrap_or(false);
            if !moving {
                let due = due(all, began.elapsed(), duration);
                self.queue(&mut connection, due);
                connection.flush().await?;
            }
            if self.unanswered.is_empty() {
                if moving || (self.next == all && self.retries.is_empty()) {
                    return Ok(!moving);
                }
                sleep(Duration::from_millis(2)).await;
                continue;
            }
            self.replies(&mut connection).await?;
        }
    }

    fn queue(&mut self, connection: &mut Connection, due: usize) {
        while self.unanswered.len() < UNANSWERED_MAX {
            let number = match self.retries.pop_front() {
                Some(number) => number,
                None if self.next < due => {
                    self.next += 1;
                    self.shared.borrow_mut().appended += 1;
                    self.next - 1
                }
                None => return,
            };
            append(connection, number, &self.history.entries[number]);
            self.unanswered.push_back(number);
        }
    }

    /// Processes the replies that arrive within 2 ms. If too many appends are unanswered, waits for
    /// a reply.
    async fn replies(&mut self, connection: &mut Connection) -> io::Result<()> {
        let short_wait = Instant::now() + Duration::from_millis(2);
        let mut timeout = Instant::now() + REPLY_TIMEOUT;
        while !self.unanswered.is_empty() {
            let is_full = self.unanswered.len() == UNANSWERED_MAX;
            let until = if is_full { timeout } else { short_wait };
            match timeout_at(until, connection.reply()).await {
                Ok(reply) => self.handle(&reply?)?,
                Err(_) if is_full => return Err(io::ErrorKind::TimedOut.into()),
                Err(_) => return Ok(()),
            }
            timeout = Instant::now() + REPLY_TIMEOUT;
        }
        Ok(())
    }

    fn handle(&mut self, reply: &Value) -> io::Result<()> {
        let number = self.unanswered.pop_front().expect("each reply belongs to an append");
        match reply.as_error() {
            None => self.acknowledged(),
            Some(error) if had_no_effect(error) => self.retries.push_back(number),
            Some(error) => {
                self.unanswered.push_front(number);
                return Err(io::Error::other(error.to_owned()));
            }
        }
        Ok(())
    }

    fn acknowledged(&self) {
        let mut progress = self.shared.borrow_mut();
        let now = Instant::now();
        progress.acknowledged += 1;
        let pause = progress.last_reply.map_or(Duration::ZERO, |last| now - last);
        progress.longest_pause = progress.longest_pause.max(pause);
        progress.last_reply = Some(now);
    }
}

/// How many entries should have been appended after `elapsed`.
fn due(all: usize, elapsed: Duration, duration: Duration) -> usize {
    let share = elapsed.as_secs_f64() / duration.as_secs_f64();
    all.min((all as f64 * share) as usize + 1)
}

fn append(connection: &mut Connection, number: usize, event: &Event) {
    let number = number.to_string();
    let number = ("n", number.as_bytes());
    match event {
        Event::Commit { id, author, subject } => {
            let fields = [
                number,
                ("id", id.as_bytes()),
                ("author", author.as_bytes()),
                ("subject", subject.as_bytes()),
            ];
            commands::queue_append(connection, COMMITS, &fields);
        }
        Event::File { commit, path, directory, lines } => {
            let lines = lines.to_string();
            let fields = [
                number,
                ("commit", commit.as_bytes()),
                ("path", path.as_bytes()),
                ("directory", directory.as_bytes()),
                ("lines", lines.as_bytes()),
            ];
            commands::queue_append(connection, FILES, &fields);
        }
    }
}

/// Whether the code of an error reply, its first word, says that the entry was not appended.
fn had_no_effect(error: &str) -> bool {
    matches!(error.split(' ').next(), Some("BUSY" | "TRYAGAIN" | "CLUSTERDOWN"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_is_steady_and_reaches_all_entries() {
        let duration = Duration::from_secs(20);
        assert_eq!(due(100, Duration::ZERO, duration), 1);
        assert_eq!(due(100, Duration::from_secs(10), duration), 51);
        assert_eq!(due(100, Duration::from_secs(30), duration), 100);
    }
}
