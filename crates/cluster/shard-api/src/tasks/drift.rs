//! A monotonic clock that runs fast or slow, on a single node of a simulation.

use std::time::Duration;

/// How much a clock drifts, and since when.
#[derive(Clone, Copy, Debug)]
pub struct Drift {
    /// The drift in thousandths; positive if the clock is fast.
    permille: i64,
    /// When the drift began, and what the clock showed then.
    began: tokio::time::Instant,
    shown: tokio::time::Instant,
}

impl Drift {
    /// No drift: the clock runs like tokio's.
    pub(super) fn none() -> Self {
        let now = tokio::time::Instant::now();
        Self { permille: 0, began: now, shown: now }
    }

    /// Changes the drift from now on.
    pub(super) fn changed_to(self, permille: i64) -> Self {
        Self { permille, began: tokio::time::Instant::now(), shown: self.now() }
    }

    /// The current time on this drifting clock.
    pub fn now(self) -> tokio::time::Instant {
        self.shown + self.began.elapsed().mul_f64(self.rate())
    }

    /// How long the clock takes to advance by `time`.
    pub fn wait_for(self, time: Duration) -> Duration {
        time.div_f64(self.rate())
    }

    #[expect(clippy::cast_precision_loss, reason = "a few hundred in 1000")]
    fn rate(self) -> f64 {
        (1000 + self.permille) as f64 / 1000.0
    }
}
