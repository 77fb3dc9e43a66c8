//! Lets other threads run between the writes of a checkpoint. Linux leaves a busy thread on its core
//! for milliseconds, and a thread with a client's reply would wait for as long. A lower priority has
//! the same effect, but can't be raised again: on a busy machine, checkpoints would then fall behind.

use std::time::Duration;

use base::Clock;

/// How long the writer works between two yields: far less than a request takes, and far more than
/// a yield costs.
const TURN: Duration = Duration::from_micros(100);

/// The writer spends at most a quarter of the time waiting for other threads.
const WAIT_SHARE: u32 = 4;

/// The longest total wait in one burst: enough for an ordinary checkpoint.
const BURST: Duration = Duration::from_millis(250);

/// Yields the processor. A token bucket limits the time that this costs.
#[derive(Debug, Default)]
pub(super) struct Yielder {
    /// The bucket is empty until this time, and refills from then on.
    empty_until: Duration,
    turn_ends_at: Duration,
}

impl Yielder {
    /// Calls `yield_now`, if the writer's turn is over and the bucket is not empty.
    pub(super) fn offer(&mut self, clock: &impl Clock, yield_now: impl FnOnce()) {
        let now = clock.monotonic();
        if now < self.empty_until.max(self.turn_ends_at) {
            return;
        }
        yield_now();
        let waited = clock.monotonic() - now;
        let refills_since = self.empty_until.max(now.saturating_sub(BURST * WAIT_SHARE));
        self.empty_until = refills_since + waited * WAIT_SHARE;
        self.turn_ends_at = now + waited + TURN;
    }
}

#[cfg(test)]
mod tests {
    use base::ManualClock;

    use super::*;

    /// The time spent waiting during `writes` of a millisecond each, if each wait takes `wait_ms`.
    fn waited_ms(yielder: &mut Yielder, clock: &ManualClock, writes: u64, wait_ms: u64) -> u64 {
        let mut sum = 0;
        for _ in 0..writes {
            yielder.offer(clock, || {
                clock.advance(Duration::from_millis(wait_ms));
                sum += wait_ms;
            });
            clock.advance(Duration::from_millis(1));
        }
        sum
    }

    #[test]
    fn a_short_checkpoint_always_yields_and_a_long_one_for_a_quarter_of_the_time() {
        let mut yielder = Yielder::default();
        let clock = ManualClock::default();
        for _ in 0..2 {
            clock.advance(Duration::from_secs(3600));
            assert_eq!(waited_ms(&mut yielder, &clock, 100, 2), 200);
            let waited = waited_ms(&mut yielder, &clock, 30_000, 5);
            assert!((10_000..10_250).contains(&waited), "{waited}");
        }
    }

    #[test]
    fn a_turn_has_several_writes() {
        let mut yielder = Yielder::default();
        let clock = ManualClock::default();
        let mut yields = 0;
        (0..5).for_each(|_| yielder.offer(&clock, || yields += 1));
        assert_eq!(yields, 1);
    }
}
