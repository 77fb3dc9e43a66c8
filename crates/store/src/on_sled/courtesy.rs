//! Lets other threads run between the writes of a checkpoint. Linux leaves a busy thread on its core
//! for milliseconds, and a thread with a client's reply would wait for as long. A lower priority has
//! the same effect, but can't be raised again: on a busy machine, checkpoints would then fall behind.

use std::time::Duration;

use base::Clock;

/// How long the writer works between two yields: far less than a request takes, and far more than
/// a yield costs.
const TURN: Duration = Duration::from_micros(100);

/// The divisor of the time that the writer may spend waiting for other threads.
const TIME_PART: u32 = 4;

/// The most waiting that can be saved up: enough for an ordinary checkpoint.
const SAVED_MAX: Duration = Duration::from_millis(250);

/// Yields the processor, within a budget of time.
#[derive(Debug, Default)]
pub(super) struct Courtesy {
    /// The time by which all waiting so far is paid for.
    paid_at: Duration,
    turn_ends_at: Duration,
}

impl Courtesy {
    /// Calls `give_way`, if the writer's turn is over and the budget is not used up.
    pub(super) fn offer(&mut self, clock: &impl Clock, give_way: impl FnOnce()) {
        let now = clock.monotonic();
        if now < self.paid_at.max(self.turn_ends_at) {
            return;
        }
        give_way();
        let waited = clock.monotonic() - now;
        let saving_since = self.paid_at.max(now.saturating_sub(SAVED_MAX * TIME_PART));
        self.paid_at = saving_since + waited * TIME_PART;
        self.turn_ends_at = now + waited + TURN;
    }
}

#[cfg(test)]
mod tests {
    use base::ManualClock;

    use super::*;

    /// The time spent waiting during `writes` of a millisecond each, if each wait takes `wait_ms`.
    fn waited_ms(courtesy: &mut Courtesy, clock: &ManualClock, writes: u64, wait_ms: u64) -> u64 {
        let mut sum = 0;
        for _ in 0..writes {
            courtesy.offer(clock, || {
                clock.advance(Duration::from_millis(wait_ms));
                sum += wait_ms;
            });
            clock.advance(Duration::from_millis(1));
        }
        sum
    }

    #[test]
    fn a_short_checkpoint_always_gives_way_and_a_long_one_for_a_quarter_of_the_time() {
        let (mut courtesy, clock) = (Courtesy::default(), ManualClock::default());
        for _ in 0..2 {
            clock.advance(Duration::from_secs(3600));
            assert_eq!(waited_ms(&mut courtesy, &clock, 100, 2), 200);
            let waited = waited_ms(&mut courtesy, &clock, 30_000, 5);
            assert!((10_000..10_250).contains(&waited), "{waited}");
        }
    }

    #[test]
    fn a_turn_has_several_writes() {
        let (mut courtesy, clock, mut yields) = (Courtesy::default(), ManualClock::default(), 0);
        (0..5).for_each(|_| courtesy.offer(&clock, || yields += 1));
        assert_eq!(yields, 1);
    }
}
