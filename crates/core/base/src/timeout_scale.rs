//! `TimeoutScale`: how much longer than by default a node waits for its peers and its disk. It reads no
//! clock.

use std::time::Duration;

/// A factor of at least 1 for timeouts whose defaults suit a fast machine and a short network.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct TimeoutScale(f64);

impl TimeoutScale {
    /// Leaves every timeout at its default.
    pub const ONE: Self = Self(1.0);

    /// The factor by which an operator has raised a setting above its default. It is at least 1, so a
    /// lowered setting shortens no timeout.
    pub fn of_setting(configured: Duration, default: Duration) -> Self {
        Self(configured.div_duration_f64(default).max(1.0))
    }

    /// Scales a timeout: returns `default` multiplied by this factor.
    pub fn apply(self, default: Duration) -> Duration {
        default.mul_f64(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_grow_with_the_setting_and_never_shrink() {
        let default = Duration::from_millis(800);
        for (configured_ms, expected_ms) in [(20, 4_000), (800, 4_000), (2_000, 10_000)] {
            let scale = TimeoutScale::of_setting(Duration::from_millis(configured_ms), default);
            assert_eq!(scale.apply(Duration::from_secs(4)).as_millis(), expected_ms);
        }
    }
}
