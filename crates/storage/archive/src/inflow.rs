//! Detects when parts arrive so fast that the store would soon exceed its budget. Such parts can be
//! written directly to archive files. No clock and no I/O.

use std::time::Duration;

/// Divisor of the store's budget: a burst of up to 1/32 of the budget doesn't count as a sustained rate.
const BURST_PART: u64 = 32;

/// A leaky bucket of incoming bytes. It drains by the store's budget in each period of `within`.
#[derive(Debug, Default)]
pub(crate) struct Inflow {
    level_bytes: u64,
    measured_at: Duration,
}

impl Inflow {
    /// Counts `bytes` that arrive at `now`. Returns whether the recent rate would fill `budget_bytes`
    /// in the time `within`.
    pub(crate) fn add(
        &mut self,
        bytes: u64,
        now: Duration,
        budget_bytes: u64,
        within: Duration,
    ) -> bool {
        let passed = now.saturating_sub(std::mem::replace(&mut self.measured_at, now));
        let lost_bytes = budget_bytes as f64 * passed.div_duration_f64(within);
        let burst_bytes = budget_bytes / BURST_PART;
        // The upper limit lets the level fall below a burst soon after the load ends.
        let left_bytes = self.level_bytes.saturating_sub(lost_bytes as u64);
        self.level_bytes = (left_bytes + bytes).min(3 * burst_bytes);
        self.level_bytes > burst_bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUDGET_BYTES: u64 = 3200;
    const WITHIN: Duration = Duration::from_secs(100);

    /// Whether each of these amounts counts as fast, with one a second.
    fn judged(amounts: &[u64]) -> Vec<bool> {
        let mut inflow = Inflow::default();
        let add = |(second, bytes): (u64, &u64)| {
            inflow.add(*bytes, Duration::from_secs(second), BUDGET_BYTES, WITHIN)
        };
        (0..).zip(amounts).map(add).collect()
    }

    #[test]
    fn a_rate_that_needs_longer_to_fill_the_budget_is_never_fast() {
        assert!(!judged(&[31; 1000]).contains(&true));
    }

    #[test]
    fn a_higher_rate_is_fast_after_one_burst() {
        assert_eq!(judged(&[60; 4]), [false, false, true, true]);
    }

    #[test]
    fn a_load_of_any_size_is_forgotten_within_seconds() {
        let judged = judged(&[1 << 30, 0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(judged[6..], [true, false]);
    }
}
