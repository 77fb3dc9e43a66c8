//! RATE: a group keeps the times of its last deliveries, and delivers more as they leave the window.

use crate::api::quotas::Rate;

use super::group::Group;

/// What RATE allows at one moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Allowance {
    pub(crate) count: u64,
    /// The time at which RATE allows one more delivery. `None` if `count` is all that was wanted, or if
    /// no delivery is in the window.
    pub(crate) grows_ms: Option<u64>,
}

impl Group {
    pub(crate) fn rate(&self) -> Option<Rate> {
        self.meta.policy.as_ref()?.rate()
    }

    /// How many of `wanted` deliveries RATE allows at `now_ms`. The cost is at most proportional to
    /// `wanted`.
    pub(crate) fn allowance(&self, now_ms: u64, wanted: u64) -> Allowance {
        let Some(rate) = self.rate() else { return Allowance { count: wanted, grows_ms: None } };
        let mut count = rate.deliveries.saturating_sub(self.delivery_times_count()).min(wanted);
        let mut times = self.delivery_times.iter().flat_map(|times| times.numbers());
        while count < wanted
            && let Some(delivered_ms) = times.next()
        {
            let leaves_ms = delivered_ms.saturating_add(rate.window_ms);
            if leaves_ms > now_ms {
                return Allowance { count, grows_ms: Some(leaves_ms) };
            }
            count += 1;
        }
        Allowance { count, grows_ms: None }
    }

    /// The time from which the rate allows the next delivery. It may have passed.
    pub(crate) fn rate_allows_ms(&self) -> u64 {
        self.allowance(0, 1).grows_ms.unwrap_or(0)
    }

    pub(crate) fn delivery_times_count(&self) -> u64 {
        self.delivery_times.as_ref().map_or(0, |times| times.len() as u64)
    }

    /// Counts deliveries against the rate, and forgets those that have left its window.
    pub(crate) fn charge_rate(&mut self, now_ms: u64, count: usize) {
        let Some(rate) = self.rate() else { return };
        let times = self.delivery_times.get_or_insert_default();
        while times.first().is_some_and(|(_, ms)| ms.saturating_add(rate.window_ms) <= now_ms) {
            times.pop_front();
        }
        for _ in 0..rate.deliveries.min(count as u64) {
            times.push_back(now_ms);
        }
        self.fit_delivery_times();
    }

    /// Keeps only the newest `delivery_times`: as many as RATE allows deliveries in one window.
    pub(super) fn fit_delivery_times(&mut self) {
        let count = self.rate().map_or(0, |rate| rate.deliveries);
        if let Some(times) = &mut self.delivery_times {
            times.keep_last(count);
        }
    }
}
