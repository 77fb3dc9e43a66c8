//! The clock of a simulated machine. It never reads the real time.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use base::Clock;
use parking_lot::Mutex;
use tokio::time::Instant;

/// A simulated node's clock: tokio's time, with a wall clock that may be wrong.
pub(crate) struct SimClock {
    start: Instant,
    wall_ms: AtomicU64,
    /// Drift in thousandths, and when on the monotonic clock it began.
    drift: Mutex<(i64, Duration)>,
}

impl SimClock {
    /// A clock whose wall clock shows `wall_ms` now. Must be called inside the runtime.
    pub(crate) fn at(wall_ms: u64) -> Self {
        Self { start: Instant::now(), wall_ms: AtomicU64::new(wall_ms), drift: Mutex::default() }
    }

    /// Makes the wall clock jump by this many milliseconds.
    pub(crate) fn jump(&self, by_ms: i64) {
        let wall = self.wall_ms.load(Ordering::SeqCst).saturating_add_signed(by_ms);
        self.wall_ms.store(wall, Ordering::SeqCst);
    }

    /// Makes the wall clock run fast (or slow) from now on, by this many thousandths.
    pub(crate) fn drift(&self, permille: i64) {
        self.jump(self.drifted_ms());
        *self.drift.lock() = (permille, self.monotonic());
    }

    fn drifted_ms(&self) -> i64 {
        let (permille, since) = *self.drift.lock();
        let passed = i64::try_from((self.monotonic() - since).as_millis()).unwrap_or(i64::MAX);
        passed.saturating_mul(permille) / 1000
    }
}

impl Clock for SimClock {
    fn wall_ms(&self) -> u64 {
        let since = u64::try_from(self.monotonic().as_millis()).unwrap_or(u64::MAX);
        let wall = self.wall_ms.load(Ordering::SeqCst).saturating_add(since);
        wall.saturating_add_signed(self.drifted_ms())
    }

    fn monotonic(&self) -> Duration {
        self.start.elapsed()
    }
}
