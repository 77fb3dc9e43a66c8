//! What the controls and the pause of a group let it deliver. Reads no block, so the leader can ask
//! before it wakes a reader or proposes a read.

use std::sync::Arc;

use base::planted::{Bug, is_planted};
use base::{EntryId, Feature};

use crate::api::controls::Pause;
use crate::api::limits::SNOOZED_WITHOUT_PLACE_MAX;
use crate::api::policy::Policy;
use crate::api::rules::Rules;

use super::group::Group;

/// The end of a pause that only XGROUP RESUME ends.
const NEVER_MS: u64 = u64::MAX;

impl Group {
    /// Replaces the policy, and returns whether the keys of the order were forgotten. The cost is
    /// proportional to the pending and blocked entries if ORDERBY, FAIRBY or PRIORITYBY changes, or if JITTER comes or
    /// goes.
    pub(crate) fn set_policy(&mut self, policy: Option<Arc<Policy>>) -> bool {
        let none = Policy::default();
        let reorders = !policy
            .as_deref()
            .unwrap_or(&none)
            .has_same_keys(self.meta.policy.as_deref().unwrap_or(&none));
        let had_jitter = self.has_jitter();
        self.meta.change().policy = policy;
        self.meta.change().unexamined_from = EntryId::MIN;
        if self.has_jitter() != had_jitter {
            self.sort_claim_order();
        }
        self.fit_delivery_times();
        if self.backlog_max().is_none() {
            self.meta.change().ahead_count = 0;
        }
        let discipline = self.discipline();
        if reorders {
            self.reorder();
        } else if let Some(order) = &mut self.order {
            order.set_discipline(discipline);
        }
        reorders
    }

    /// Whether retention and idle time keep the group's unfinished jobs.
    pub(crate) fn protects(&self, rules: Rules) -> bool {
        Policy::protects(self.meta.policy.as_deref(), rules)
    }

    pub(crate) fn has_quotas(&self) -> bool {
        self.meta.policy.as_ref().is_some_and(|policy| policy.uses(Feature::Quotas))
    }

    /// The feature that a cluster must support to hold this group's own record, given that every group
    /// needs `at_least`.
    pub(crate) fn feature(&self, at_least: Feature) -> Feature {
        let of_state = if self.meta.reopened.is_some() || self.meta.saves_or_expires() {
            Feature::RulesV18
        } else if self.meta.owes_round {
            Feature::RulesV15
        } else if self.has_calls_or_grace() {
            Feature::RulesV14
        } else if self.meta.last_dead_letter.is_some() || self.meta.ahead_count > 0 {
            Feature::RulesV13
        } else if self.meta.paused_until_ms.is_some() {
            Feature::Controls
        } else {
            at_least
        };
        self.meta.policy.as_ref().map_or(of_state, |policy| policy.feature(of_state))
    }

    /// Whether the group itself has state to store that exists only from rules V14 on: a grace period,
    /// or the state of its `Consume` calls.
    pub(crate) fn has_calls_or_grace(&self) -> bool {
        self.meta.grace.is_some() || self.meta.calls.as_ref().is_some_and(|calls| calls.is_stored())
    }

    pub(super) fn has_jitter(&self) -> bool {
        self.meta.policy.as_ref().is_some_and(|policy| policy.jitter_percent.is_some())
    }

    /// Whether pending entries can hold back new ones: the group has keys or MAXPENDING.
    pub(crate) fn waits_for_pending(&self) -> bool {
        self.has_keys() || self.pending_max().is_some()
    }

    /// A parked entry (rejected, with no dead-letter stream to take it) that can hold back other
    /// entries, because it occupies an ORDERBY or PERKEY key or a place of MAXPENDING.
    pub(crate) fn parked_obstacle(&self, rules: Rules, now_ms: u64) -> Option<EntryId> {
        let policy = self.meta.policy.as_ref()?;
        let keeps_place = policy.pending_max.is_some() && !self.lines_up_retries(rules);
        let keeps_key = policy.order_by.is_some() || policy.per_key.is_some();
        self.deadlines(rules).filter(|_| keeps_place || keeps_key)?.parked(now_ms).next()
    }

    /// Whether the policy can withhold entries from readers: it has keys, MAXPENDING or RATE.
    pub(crate) fn has_bounds(&self) -> bool {
        self.waits_for_pending() || self.rate().is_some()
    }

    /// The number of pending entries that count against the policy's limits: all but those marked as
    /// removed from the stream.
    pub(super) fn bounded_count(&self) -> u64 {
        self.pending.len() as u64 - self.counts.removed
    }

    /// How many of the wanted first deliveries MAXPENDING allows.
    pub(crate) fn room(&self, rules: Rules, now_ms: u64, wanted: u64) -> u64 {
        if self.lines_up_retries(rules) {
            // Otherwise the waiting retries of one key could take all places.
            return self.free_places(rules, now_ms, wanted);
        }
        let taken = self.bounded_count() - self.counts.snoozed.min(SNOOZED_WITHOUT_PLACE_MAX);
        self.pending_max().map_or(wanted, |max| max.saturating_sub(taken).min(wanted))
    }

    /// How many further entries workers may hold under MAXPENDING, up to `wanted`.
    pub(crate) fn free_places(&self, rules: Rules, now_ms: u64, wanted: u64) -> u64 {
        let bound = self.pending_max().filter(|_| !is_planted(Bug::RetryPassesBound));
        let Some((max, deadlines)) = bound.zip(self.marked_deadlines(rules)) else { return wanted };
        let owned_count = self.counts.owned_in_stream;
        if max.saturating_sub(owned_count) >= wanted {
            return wanted;
        }
        let timed_out = deadlines.timed_out_count(&self.claim_order, now_ms)
            - deadlines.timed_out_count(&self.removed_order, now_ms);
        let held = owned_count - timed_out as u64;
        max.saturating_sub(held).min(wanted)
    }

    /// Subtracts one from `free`, the free places of MAXPENDING, to deliver a pending entry again. An
    /// entry that a worker already holds needs no place. Returns `false` if a place is needed and none
    /// is free.
    pub(crate) fn take_place(
        &self,
        rules: Rules,
        id: EntryId,
        now_ms: u64,
        free: &mut u64,
    ) -> bool {
        let position = self.pending.get(&id).map(|pending| pending.position(id));
        let is_held =
            position.zip(self.deadlines(rules)).is_some_and(|(at, it)| it.is_held(at, now_ms));
        if is_held {
            return true;
        }
        free.checked_sub(1).map(|left| *free = left).is_some()
    }

    /// An upper bound of the first deliveries that are possible if `unread` entries lie ahead of
    /// the group. Ignores a pause and the rate. If it isn't 0, the next read makes progress: it delivers or
    /// blocks an entry, or reads a key.
    pub(crate) fn new_count(&self, rules: Rules, now_ms: u64, unread: u64) -> u64 {
        let ready = self.order.as_ref().map_or(0, |order| order.ready_count());
        let ahead = if self.may_block() { unread } else { 0 };
        let count = ready + ahead + u64::from(self.has_unknown_keys());
        self.room(rules, now_ms, count)
    }

    /// The time before which a pause or the rate allows no delivery.
    pub(crate) fn next_delivery_allowed_ms(&self) -> u64 {
        self.meta.paused_until_ms.unwrap_or(0).max(self.rate_allows_ms())
    }

    pub(crate) fn is_paused_or_throttled(&self, now_ms: u64) -> bool {
        now_ms < self.next_delivery_allowed_ms()
    }

    pub(crate) fn is_paused(&self, now_ms: u64) -> bool {
        self.meta.paused_until_ms.is_some_and(|until_ms| now_ms < until_ms)
    }

    /// Whether the group still has a pause whose time is over. The leader's upkeep removes it.
    pub(crate) fn is_pause_over(&self, now_ms: u64) -> bool {
        self.meta.paused_until_ms.is_some() && !self.is_paused(now_ms)
    }

    /// What is left of the pause.
    pub(crate) fn pause(&self, now_ms: u64) -> Pause {
        match self.meta.paused_until_ms {
            Some(NEVER_MS) => Pause::UntilResumed,
            Some(until_ms) if now_ms < until_ms => Pause::ForMs(until_ms - now_ms),
            Some(_) | None => Pause::None,
        }
    }

    pub(crate) fn set_pause(&mut self, pause: Pause, now_ms: u64) {
        self.meta.change().paused_until_ms = match pause {
            Pause::None => None,
            Pause::ForMs(ms) => Some(now_ms.saturating_add(ms)),
            Pause::UntilResumed => Some(NEVER_MS),
        };
    }

    pub(crate) fn pending_max(&self) -> Option<u64> {
        self.meta.policy.as_ref()?.pending_max
    }
}
