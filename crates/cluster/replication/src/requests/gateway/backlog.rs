//! Limits a gateway's pending commands to as many as its shard answers in time. Memory alone would
//! admit more than a slow shard can answer, and those would get `UNKNOWN` instead of `BUSY`.
//!
//! The shard's speed is measured only from its replies. A shard without a leader sends no replies, so a
//! failover causes no command to be refused.

use std::time::Duration;

use tokio::time::Instant;

/// How many commands are always admitted. A shorter queue tells nothing about the shard's speed, and
/// deep pipelines must get through a stall.
const PENDING_MIN: usize = 4000;

/// The equivalent of [`PENDING_MIN`] for pipelined commands. It is higher because pipelines slow down by
/// themselves once the gateway is crowded, and a refusal costs a pipeline all its later commands.
pub(super) const PIPELINED_MIN: usize = 2 * PENDING_MIN;

/// The shard's speed is measured over the timeout divided by this. The window is short, so that a flood of
/// commands is limited before many are queued.
const WINDOWS_PER_TIMEOUT: u32 = 10;

/// The share of the timeout that the queue may take to drain. The rest is left for a slowdown.
const QUEUED_SHARE_MAX: f64 = 0.4;

pub(super) struct Backlog {
    timeout: Duration,
    /// The current measurement of the shard's speed while the queue is long: its start time, and the number of
    /// commands answered since.
    window: Option<(Instant, usize)>,
    /// The limit on pending commands, and the time at which that limit expires.
    limit: Option<(usize, Instant)>,
}

impl Backlog {
    pub(super) fn new(timeout: Duration) -> Self {
        Self { timeout, window: None, limit: None }
    }

    /// Whether the gateway may accept another command while `pending` commands are unanswered.
    pub(super) fn admits(&self, now: Instant, pending: usize) -> bool {
        self.pending_max(now).is_none_or(|pending_max| pending < pending_max)
    }

    fn pending_max(&self, now: Instant) -> Option<usize> {
        self.limit.filter(|(_, until)| now < *until).map(|(pending_max, _)| pending_max)
    }

    /// Notes that the shard has answered commands, and how many are still pending.
    pub(super) fn note_answered(&mut self, now: Instant, count: usize, pending: usize) {
        if pending < PENDING_MIN / 2 {
            self.forget();
            return;
        }
        let Some((since, answered)) = &mut self.window else {
            self.window = Some((now, 0));
            return;
        };
        *answered += count;
        let elapsed = now - *since;
        if elapsed < self.timeout / WINDOWS_PER_TIMEOUT {
            return;
        }
        let in_time = *answered as f64 * QUEUED_SHARE_MAX * self.timeout.div_duration_f64(elapsed);
        // One stall only halves the limit.
        let least = PENDING_MIN.max(self.pending_max(now).unwrap_or(pending) / 2);
        self.limit = Some((least.max(in_time as usize), now + self.timeout));
        self.window = Some((now, 0));
    }

    /// Forgets the measured rate at which the shard answers commands, because the leader is gone or the
    /// queue has drained.
    pub(super) fn forget(&mut self) {
        *self = Self::new(self.timeout);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(10);
    const TICK: Duration = Duration::from_millis(10);

    /// Offers commands to a shard, with the rates that `rates` gives for each tick. Returns the longest
    /// queue and the number of refusals.
    fn run(ticks: u32, rates: impl Fn(u32, usize) -> (usize, usize)) -> (usize, usize) {
        let start = Instant::now();
        let mut backlog = Backlog::new(TIMEOUT);
        let mut pending = 0;
        let mut longest = 0;
        let mut refused = 0;
        for tick in 0..ticks {
            let (offered, served) = rates(tick, pending);
            for _ in 0..offered {
                if backlog.admits(start + TICK * tick, pending) {
                    pending += 1
                } else {
                    refused += 1
                }
            }
            longest = longest.max(pending);
            let answered = served.min(pending);
            pending -= answered;
            if answered > 0 {
                backlog.note_answered(start + TICK * tick, answered, pending);
            }
        }
        (longest, refused)
    }

    #[test]
    fn a_flood_queues_no_more_than_a_slow_shard_answers_in_half_the_timeout() {
        let (longest, refused) = run(3000, |_, _| (120, 30));
        assert!(longest < 30 * 500 && refused > 0, "{longest} queued, {refused} refused");
    }

    #[test]
    fn deep_pipelines_that_the_shard_keeps_up_with_are_not_refused() {
        assert_eq!(run(3000, |_, pending| (30_000 - pending, 100)), (30_000, 0));
    }

    #[test]
    fn a_pause_between_bursts_does_not_count_as_slowness() {
        let bursts = |tick| if tick % 1000 < 3 { 10_000 } else { 0 };
        assert_eq!(run(3000, |tick, _| (bursts(tick), 1000)).1, 0);
    }

    #[test]
    fn the_limit_ends_once_the_queue_has_drained() {
        let start = Instant::now();
        let mut backlog = Backlog::new(TIMEOUT);
        backlog.note_answered(start, 1, PENDING_MIN);
        let after_stall = start + TIMEOUT / 3;
        backlog.note_answered(after_stall, 1, PENDING_MIN);
        assert!(!backlog.admits(after_stall, PENDING_MIN));
        backlog.note_answered(after_stall, PENDING_MIN, 0);
        assert!(backlog.admits(after_stall, 10 * PENDING_MIN));
    }

    #[test]
    fn what_has_queued_while_the_shard_was_silent_causes_no_refusal() {
        let is_silent = |tick| (100..500).contains(&tick);
        assert_eq!(run(3000, |tick, _| (100, if is_silent(tick) { 0 } else { 300 })).1, 0);
    }
}
