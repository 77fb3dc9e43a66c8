//! JITTER: lengthens the delays of BACKOFF, by a share that follows from an entry's id and delivery
//! count. Every replica therefore knows it, and none stores it.
//!
//! The share is one of a few, the entry's *lane*. The entries of one count and lane wait for equally
//! long, which keeps their claim order sorted by deadline.

use base::EntryId;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::api::limits::DEFAULT_BACKOFF_MS;
use crate::api::policy::Policy;
use crate::api::rules::{Behaviour, Rules};

use super::claim_order::DeliveryCount;

/// The number of different delays. A read looks at each lane of each delivery count that occurs.
const LANES: u64 = 16;

const PERCENT: u64 = 100;

/// The lane of a pending entry: 0 adds nothing to its delay, the last one all that JITTER allows.
pub(super) fn lane(id: EntryId, count: DeliveryCount) -> u64 {
    let id = u128::from(id.ms) << u64::BITS | u128::from(id.seq);
    xxh3_64_with_seed(&id.to_le_bytes(), count.deliveries()) % LANES
}

impl Policy {
    /// The delay of an entry after this many deliveries: its step of BACKOFF, and its jitter.
    pub(crate) fn delay_ms(&self, id: EntryId, deliveries: u64) -> u64 {
        self.with_jitter(self.backoff_ms(deliveries), id, deliveries)
    }

    /// The delay for a `RETRY` settlement that has no delay of its own. Without one, a job that always fails would come back at once.
    pub(crate) fn retry_delay_ms(&self, rules: Rules, id: EntryId, deliveries: u64) -> u64 {
        if !self.backoff_ms.is_empty() || !rules.has(Behaviour::DefaultBackoff) {
            return self.delay_ms(id, deliveries);
        }
        let (first_ms, last_ms) = DEFAULT_BACKOFF_MS.into_inner();
        let doublings = deliveries.saturating_sub(1).min(last_ms.ilog2().into());
        self.with_jitter((first_ms << doublings).min(last_ms), id, deliveries)
    }

    fn with_jitter(&self, step_ms: u64, id: EntryId, deliveries: u64) -> u64 {
        let Some(percent) = self.jitter_percent else { return step_ms };
        let share = percent * lane(id, DeliveryCount::of(deliveries));
        let jitter_ms = step_ms.saturating_mul(share) / (PERCENT * (LANES - 1));
        step_ms.saturating_add(jitter_ms)
    }
}
