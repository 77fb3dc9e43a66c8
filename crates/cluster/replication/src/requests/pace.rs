//! Decides when waiting commands leave as a batch: a log entry at the leader, a run at a gateway.
//! It reads no clock, and does no I/O.
//!
//! A batch costs about as much as twenty commands, so batches should be large. But clients wait for
//! their replies: with a single batch in flight, processors and disks would take turns. The rule
//! makes such clients form two equal groups, one in flight while the other is answered and returns:
//!
//! * With nothing in flight, a batch leaves at once. A single client never waits.
//! * Otherwise it leaves when it has half as many commands as the last two batches together.
//!
//! Requests that arrive at random form no such groups, and would wait in vain. So while batches take hardly longer
//! than the fastest one did, which shows that nothing is saturated, they also leave at even intervals.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use crate::limits::MESSAGE_BYTES;

/// The least interval between batches for each command in them. It leaves high rates to the rule of sizes.
const INTERVAL_PER_COMMAND: Duration = Duration::from_micros(500);

/// How long the fastest batch counts, since a network or a disk may have become slower.
const FASTEST_KEPT: Duration = Duration::from_secs(10);

/// The most batches in flight.
#[derive(Clone, Copy, Debug)]
pub(crate) struct InFlightMax {
    /// For batches that are due by their size.
    pub saturated: usize,
    /// For batches that are due by the interval.
    pub unsaturated: usize,
}

/// Decides when the next batch of commands is sent, from the sizes and the durations of earlier batches.
#[derive(Debug)]
pub(crate) struct Pace {
    in_flight_max: InFlightMax,
    last_two: [usize; 2],
    /// When each batch in flight has left, oldest first.
    in_flight: VecDeque<Instant>,
    /// The shortest time that a recent batch took, and when it was answered.
    fastest: Option<(Duration, Instant)>,
    /// The moving average of the time that a batch takes.
    usual: Duration,
}

/// Commands that wait for the next batch.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Waiting {
    pub commands: usize,
    pub bytes: usize,
}

impl Waiting {
    /// Sums pairs of a command count and a size in bytes. Stops once the bytes fill a message.
    pub(crate) fn of(parts: impl Iterator<Item = (usize, usize)>) -> Self {
        let mut sum = Self::default();
        for (commands, bytes) in parts {
            sum = Self { commands: sum.commands + commands, bytes: sum.bytes + bytes };
            if sum.bytes >= MESSAGE_BYTES {
                break;
            }
        }
        sum
    }
}

impl Pace {
    pub(crate) fn new(in_flight_max: InFlightMax) -> Self {
        Self {
            in_flight_max,
            last_two: [0, 0],
            in_flight: VecDeque::new(),
            fastest: None,
            usual: Duration::ZERO,
        }
    }

    /// Whether the waiting commands should be sent as a batch now.
    pub(crate) fn is_due(&self, waiting: Waiting, now: Instant) -> bool {
        let [before, last] = self.last_two;
        let is_large = 2 * waiting.commands >= before + last || waiting.bytes >= MESSAGE_BYTES;
        waiting.commands > 0
            && (self.in_flight.is_empty()
                || is_large && self.in_flight.len() < self.in_flight_max.saturated
                || self.interval_end().is_some_and(|end| end <= now))
    }

    /// The time at which a batch of any size is due, unless that takes an answer first.
    pub(crate) fn interval_end(&self) -> Option<Instant> {
        let (fastest, _) = self.fastest?;
        let is_saturated = self.usual > fastest + fastest / 2;
        if is_saturated || self.in_flight.len() >= self.in_flight_max.unsaturated {
            return None;
        }
        let [before, last] = self.last_two;
        let interval_min = INTERVAL_PER_COMMAND * (before + last).div_ceil(2) as u32;
        let interval = fastest / self.in_flight_max.unsaturated as u32;
        Some(*self.in_flight.back()? + interval.max(interval_min))
    }

    /// Notes that a batch of this many commands has left.
    pub(crate) fn sent(&mut self, commands: usize, now: Instant) {
        self.last_two = [self.last_two[1], commands];
        self.in_flight.push_back(now);
    }

    /// Notes that the oldest batch in flight is answered.
    pub(crate) fn answered(&mut self, now: Instant) {
        let Some(sent_at) = self.in_flight.pop_front() else { return };
        let took = now - sent_at;
        self.usual = if self.fastest.is_some() { (7 * self.usual + took) / 8 } else { took };
        if self.fastest.is_none_or(|(fastest, at)| took <= fastest || now - at > FASTEST_KEPT) {
            self.fastest = Some((took, now));
        }
    }

    /// Forgets the batches in flight, whose answers no longer count.
    pub(crate) fn abandon(&mut self) {
        self.in_flight.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const IN_FLIGHT_MAX: InFlightMax = InFlightMax { saturated: 3, unsaturated: 4 };

    /// Whether a batch is due behind two of these sizes, which are in flight.
    fn is_due_behind(sizes: [usize; 2], waiting: Waiting) -> bool {
        let mut pace = Pace::new(IN_FLIGHT_MAX);
        let now = Instant::now();
        sizes.into_iter().for_each(|size| pace.sent(size, now));
        pace.is_due(waiting, now)
    }

    #[test]
    fn a_small_batch_leaves_after_an_interval_unless_batches_have_become_slow() {
        let mut pace = Pace::new(IN_FLIGHT_MAX);
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        pace.sent(8, at(0));
        pace.answered(at(40));
        pace.sent(8, at(40));
        assert!(!pace.is_due(small(1), at(49)));
        assert!(pace.is_due(small(1), at(50)));
        pace.answered(at(400));
        pace.sent(8, at(400));
        assert!(!pace.is_due(small(1), at(800)));
    }

    fn small(commands: usize) -> Waiting {
        Waiting { commands, bytes: 100 * commands }
    }

    #[test]
    fn the_last_client_that_stays_waits_for_nobody() {
        let pace = Pace { last_two: [500, 500], ..Pace::new(IN_FLIGHT_MAX) };
        assert!(pace.is_due(small(1), Instant::now()));
        assert!(!pace.is_due(small(0), Instant::now()));
    }

    #[test]
    fn behind_another_batch_one_leaves_at_the_mean_size_of_the_last_two() {
        assert!(!is_due_behind([40, 10], small(24)));
        assert!(is_due_behind([40, 10], small(25)));
    }

    #[test]
    fn two_single_clients_do_not_wait_for_each_other() {
        assert!(is_due_behind([1, 1], small(1)));
    }

    #[test]
    fn a_full_message_waits_for_no_more_commands() {
        assert!(is_due_behind([500, 500], Waiting { commands: 1, bytes: MESSAGE_BYTES }));
    }
}
