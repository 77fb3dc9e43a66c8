//! A stream with a policy or a retention is *resting* while it is evicted. The leader's search for upkeep
//! doesn't visit it, so it may rest only while nothing but the age of its first entry or outcome can become due. The leader
//! loads it again at that time.

use base::EntryId;

use crate::api::rules::Rules;
use crate::data::blocks::block::NoBlocks;
use crate::data::groups::group::Group;
use crate::data::groups::group_index::Criterion;
use crate::data::stream::Stream;

/// The wake-up time of a stream in which only a command can make anything due.
const NEVER_MS: u64 = u64::MAX;

impl Stream {
    /// Whether the leader need not visit the stream before [`Stream::wake_ms`].
    ///
    /// A stream with deadlines never rests. The log entry that reports an outage postpones all deadlines, and would
    /// have to load all such streams at once.
    pub(super) fn may_rest(&self, rules: Rules) -> bool {
        let needs_visits = |group: &Group| {
            let times_its_jobs =
                group.delivery_times_count() > 0 || group.start_within_ms().is_some();
            group.is_busy() || times_its_jobs && group.meta.last_id < self.last_live_id()
        };
        let is_retained = || {
            matches!(
                self.retention_cut(&NoBlocks, self.meta.retention.ageless(), rules, 0),
                Ok(None)
            )
        };
        self.least(Criterion::Blocking).is_none()
            && !self.groups.values().any(needs_visits)
            && is_retained()
    }

    /// The time at which the leader must load the stream if it is resting; `None` if it needs no upkeep.
    pub(super) fn wake_ms(&self, rules: Rules) -> Option<u64> {
        self.needs_upkeep().then(|| {
            // If only a stored block can tell, the leader loads the stream to find out.
            let may_go =
                |first: &EntryId| self.is_protected_up_to(&NoBlocks, rules, *first) != Ok(true);
            let removable = self.head().map(|head| head.first()).filter(may_go);
            let aged_ms = removable
                .zip(self.meta.retention.age_ms)
                .map(|(first, age_ms)| first.ms.saturating_add(age_ms));
            [aged_ms, self.outcomes_due_ms(), self.links_due_ms()]
                .into_iter()
                .flatten()
                .min()
                .unwrap_or(NEVER_MS)
        })
    }
}
