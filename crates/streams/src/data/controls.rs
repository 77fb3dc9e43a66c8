//! What the controls and the pause of a group let it deliver. Reads no block, so the leader can ask
//! before it wakes a reader or proposes a read.

use std::sync::Arc;

use base::Feature;

use crate::api::controls::Pause;
use crate::api::policy::Policy;

use super::group::Group;

/// The end of a pause that only XGROUP RESUME ends.
const NEVER_MS: u64 = u64::MAX;

impl Group {
    /// Replaces the policy, and returns whether the keys of the order were forgotten. The cost is
    /// proportional to the pending and blocked entries if ORDERBY or FAIRBY changes, or if JITTER comes or
    /// goes.
    pub(crate) fn set_policy(&mut self, policy: Option<Arc<Policy>>) -> bool {
        let field_before = self.order_field().cloned();
        let was_fair = self.is_fair();
        self.policy = policy;
        self.changed = true;
        self.claim_order.set_lanes(self.lanes_count());
        self.fit_delivery_times();
        if self.backlog_max().is_none() {
            self.ahead_count = 0;
        }
        let reorders = self.order_field() != field_before.as_ref() || self.is_fair() != was_fair;
        let discipline = self.discipline();
        if reorders {
            self.reorder();
        } else if let Some(order) = &mut self.order {
            order.set_discipline(discipline);
        }
        reorders
    }

    pub(crate) fn has_quotas(&self) -> bool {
        self.policy.as_ref().is_some_and(|policy| policy.uses(Feature::Quotas))
    }

    /// What a cluster needs for the group's own record, if it needs `at_least` for any.
    pub(crate) fn feature(&self, at_least: Feature) -> Feature {
        let of_state = if self.last_dead_letter.is_some() || self.ahead_count > 0 {
            Feature::RulesV13
        } else if self.paused_until_ms.is_some() {
            Feature::Controls
        } else {
            at_least
        };
        self.policy.as_ref().map_or(of_state, |policy| policy.feature(of_state))
    }

    /// The lanes that the claim order needs for the policy.
    pub(super) fn lanes_count(&self) -> usize {
        self.policy.as_deref().map_or(1, Policy::lanes_count)
    }

    /// Whether pending entries can hold back new ones: the group has ORDERBY, FAIRBY or MAXPENDING.
    pub(crate) fn waits_for_pending(&self) -> bool {
        self.order_field().is_some() || self.pending_max().is_some()
    }

    /// How many further entries MAXPENDING allows.
    pub(crate) fn room(&self) -> u64 {
        self.pending_max().map_or(u64::MAX, |max| max.saturating_sub(self.pending.len() as u64))
    }

    /// An upper bound of the first deliveries that are possible if `unread` entries lie ahead of
    /// the group. Ignores a pause and the rate. If it isn't 0, the next read makes progress: it delivers or
    /// blocks an entry, or reads a key.
    pub(crate) fn new_count(&self, unread: u64) -> u64 {
        let ready = self.order.as_ref().map_or(0, |order| order.ready_count());
        let ahead = if self.may_block() { unread } else { 0 };
        let count = ready + ahead + u64::from(self.has_unknown_keys());
        count.min(self.room())
    }

    /// The time before which a pause or the rate allows no delivery.
    pub(crate) fn held_until_ms(&self) -> u64 {
        self.paused_until_ms.unwrap_or(0).max(self.rate_allows_ms())
    }

    pub(crate) fn is_held(&self, now_ms: u64) -> bool {
        now_ms < self.held_until_ms()
    }

    pub(crate) fn is_paused(&self, now_ms: u64) -> bool {
        self.paused_until_ms.is_some_and(|until_ms| now_ms < until_ms)
    }

    /// Whether the group still has a pause whose time is over. The leader's upkeep removes it.
    pub(crate) fn is_pause_over(&self, now_ms: u64) -> bool {
        self.paused_until_ms.is_some() && !self.is_paused(now_ms)
    }

    /// What is left of the pause.
    pub(crate) fn pause(&self, now_ms: u64) -> Pause {
        match self.paused_until_ms {
            Some(NEVER_MS) => Pause::UntilResumed,
            Some(until_ms) if now_ms < until_ms => Pause::ForMs(until_ms - now_ms),
            Some(_) | None => Pause::None,
        }
    }

    pub(crate) fn set_pause(&mut self, pause: Pause, now_ms: u64) {
        self.paused_until_ms = match pause {
            Pause::None => None,
            Pause::ForMs(ms) => Some(now_ms.saturating_add(ms)),
            Pause::UntilResumed => Some(NEVER_MS),
        };
        self.changed = true;
    }

    fn pending_max(&self) -> Option<u64> {
        self.policy.as_ref()?.pending_max
    }
}
