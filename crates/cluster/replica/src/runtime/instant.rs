//! openraft's monotonic clock: tokio's clock, which may run fast or slow on single nodes of a
//! simulation.

use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::time::Duration;

use shard_api::tasks::{Drift, Gate};

/// A moment on the clock of the node that the running task belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant(tokio::time::Instant);

/// How long the runtime must wait for this node's clock to advance by `time`.
pub(super) fn wait_for(time: Duration) -> Duration {
    Gate::drift().map_or(time, |drift| drift.wait_for(time))
}

/// How long the runtime must wait for this node's clock to reach `deadline`.
pub(super) fn wait_until(deadline: Instant) -> Duration {
    wait_for(deadline - Instant::read())
}

impl Instant {
    /// What this node's clock shows.
    fn read() -> Self {
        Self(Gate::drift().map_or_else(tokio::time::Instant::now, Drift::now))
    }
}

impl openraft_rt::Instant for Instant {
    fn now() -> Self {
        Self::read()
    }

    fn checked_add(&self, time: Duration) -> Option<Self> {
        self.0.checked_add(time).map(Self)
    }

    fn checked_sub(&self, time: Duration) -> Option<Self> {
        self.0.checked_sub(time).map(Self)
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, time: Duration) -> Self {
        Self(self.0 + time)
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, time: Duration) {
        self.0 += time;
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;

    fn sub(self, time: Duration) -> Self {
        Self(self.0 - time)
    }
}

impl SubAssign<Duration> for Instant {
    fn sub_assign(&mut self, time: Duration) {
        self.0 -= time;
    }
}

impl Sub for Instant {
    type Output = Duration;

    /// Zero if `earlier` is the later one.
    fn sub(self, earlier: Self) -> Duration {
        self.0.saturating_duration_since(earlier.0)
    }
}

#[cfg(test)]
mod tests {
    use openraft_rt::{AsyncRuntime, Instant as _};

    use super::*;
    use crate::runtime::Runtime;

    #[tokio::test(start_paused = true)]
    async fn a_fast_clock_shows_more_and_waits_less() {
        let fast = Gate::new(1);
        let slow = Gate::new(2);
        let second = Duration::from_secs(1);
        fast.set_drift(250);
        slow.set_drift(-200);
        let passes = |gate: &Gate| {
            let gate = gate.clone();
            async move {
                let began = Instant::now();
                let real = tokio::time::Instant::now();
                Runtime::sleep(second).await;
                let waited = real.elapsed();
                let until = Instant::now() + second;
                Runtime::sleep_until(until).await;
                drop(gate);
                (waited, began.elapsed())
            }
        };
        let (waited, shown) = fast.run(passes(&fast)).await;
        assert!((795..810).contains(&waited.as_millis()), "{waited:?}");
        assert!((1990..2020).contains(&shown.as_millis()), "{shown:?}");
        let (waited, shown) = slow.run(passes(&slow)).await;
        assert!((1245..1260).contains(&waited.as_millis()), "{waited:?}");
        assert!((1990..2020).contains(&shown.as_millis()), "{shown:?}");
    }
}
