//! `Grace`: until when outages postpone the timeouts of a group's deliveries.

/// The most outages in a row by which one timeout is postponed. Without this bound, repeated
/// elections would keep an entry with a dead worker for good.
pub(crate) const OUTAGES_MAX: usize = 3;

/// The grace period after outages that followed each other closely.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Grace {
    /// When each of the last outages began, the oldest first.
    pub(crate) outages_from_ms: Vec<u64>,
    pub(crate) until_ms: u64,
}

impl Grace {
    /// Postpones `timeout_ms` to the end of the grace period, if it falls between the start of the first
    /// recorded outage and that end.
    pub(super) fn postpone(&self, timeout_ms: u64) -> u64 {
        let is_covered = self.outages_from_ms.first().is_some_and(|from_ms| timeout_ms >= *from_ms);
        if is_covered { timeout_ms.max(self.until_ms) } else { timeout_ms }
    }
}
