//! Keeps the [`Order`] of a group in step with its policy, its position and its pending entries.
//!
//! * No entry of the order lies ahead of the group.
//! * With ORDERBY, FAIRBY or PRIORITYBY, the order has every other pending entry that has a key, unless the
//!   entry has left the stream. A cancelled job that still runs counts as pending here.
//! * Without them, it has only blocked entries that an earlier policy left. All are ready.
//! * The order has the key of every pending entry whose [`RetryTurn`] is not `None`.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use base::EntryId;
use bytes::Bytes;

use crate::api::limits::ORDER_BLOCKED_MAX;
use crate::api::priority::Level;

use super::discipline::{Discipline, at_level};
use super::order::{Key, Order, Stage};
use crate::data::blocks::block::RawEntry;
use crate::data::groups::claim_order::RetryTurn;
use crate::data::groups::group::Group;
use crate::data::groups::pending::Pending;

/// The most jobs that the search for a successor examines. Behind more redriven jobs than that, a job is not replaced.
const SUCCESSORS_EXAMINED_MAX: usize = 100;

impl Group {
    /// The field of ORDERBY or FAIRBY.
    pub(crate) fn order_field(&self) -> Option<&Bytes> {
        self.meta.policy.as_ref()?.key_field()
    }

    pub(crate) fn priority_field(&self) -> Option<&Bytes> {
        self.meta.policy.as_ref()?.priority_by.as_ref()
    }

    /// Whether the group sorts its entries into queues: it has ORDERBY, FAIRBY or PRIORITYBY.
    pub(crate) fn has_keys(&self) -> bool {
        self.order_field().or(self.priority_field()).is_some()
    }

    pub(in crate::data) fn discipline(&self) -> Discipline {
        let Some(policy) = &self.meta.policy else { return Discipline::OldestFirst };
        let per_key = policy.per_key.unwrap_or(u64::MAX);
        match (&policy.priority_by, &policy.fair_by) {
            (Some(_), _) => Discipline::ByLevel { per_key },
            (None, Some(_)) => Discipline::InTurns { per_key },
            (None, None) => Discipline::OldestFirst,
        }
    }

    /// Whether keys take turns: the group has FAIRBY or PRIORITYBY.
    pub(crate) fn is_fair(&self) -> bool {
        self.discipline().takes_turns()
    }

    pub(crate) fn has_newest_wins(&self) -> bool {
        self.meta.policy.as_ref().is_some_and(|policy| policy.newest_wins)
    }

    /// Whether a read blocks the entries ahead of the group before it chooses among them.
    pub(crate) fn looks_ahead(&self) -> bool {
        self.is_fair() || self.has_newest_wins()
    }

    /// With NEWESTWINS, the newest blocked job whose key has the same hash as that of the blocked job `id`, if that is a
    /// later one. A job that was delivered before is never replaced. It replaces no other either, since a redrive may
    /// have appended it anew.
    pub(crate) fn successor_of(&self, id: EntryId) -> Option<EntryId> {
        let order =
            self.order.as_ref().filter(|_| self.has_newest_wins() && !self.has_begun(id))?;
        let later = order.blocked_from_newest(*order.keys.get(&id)?).take_while(|it| *it > id);
        later.take(SUCCESSORS_EXAMINED_MAX).find(|it| !self.has_begun(*it))
    }

    /// The key of an entry that has this value in the ORDERBY or FAIRBY field. With FAIRBY, a missing
    /// value counts as an empty one, so that entries without the field take turns too.
    pub(crate) fn key_for(&self, value: Option<&[u8]>) -> Key {
        Key::of(value.or(self.is_fair().then_some(b"")))
    }

    pub(crate) fn key_of(&self, entry: &RawEntry<'_>) -> Key {
        match self.key_for(self.order_field().and_then(|field| entry.value(field))) {
            Key::Hash(tenant) if let Some(field) = self.priority_field() => {
                Key::Hash(at_level(tenant, Level::of(entry.value(field)).unwrap_or(Level::DEFAULT)))
            }
            key => key,
        }
    }

    pub(crate) fn has_invalid_level(&self, entry: &RawEntry<'_>) -> bool {
        self.priority_field().is_some_and(|field| Level::of(entry.value(field)).is_none())
    }

    /// Skips all blocked entries, as if they had been delivered and acknowledged.
    pub(crate) fn skip_blocked(&mut self) {
        let blocked = self.blocked_within(&(EntryId::MIN..=EntryId::MAX));
        self.order_mut().remove_blocked(&blocked);
        blocked.into_iter().for_each(|id| self.unmark(id));
    }

    /// Whether reads must use the group's `Order`: the group has keys, or still has blocked
    /// entries from an earlier policy.
    pub(crate) fn is_ordered(&self) -> bool {
        self.has_keys() || self.blocked_count() > 0
    }

    /// The order, which is created when it is first needed.
    pub(crate) fn order_mut(&mut self) -> &mut Order {
        let discipline = self.discipline();
        self.order.get_or_insert_with(|| Box::new(Order::new(discipline)))
    }

    /// The number of *blocked* entries: those that the group has read past without delivering them.
    pub(crate) fn blocked_count(&self) -> u64 {
        self.order.as_ref().map_or(0, |order| order.blocked_count())
    }

    /// Whether the group may block one more entry.
    pub(crate) fn may_block(&self) -> bool {
        self.blocked_count() < ORDER_BLOCKED_MAX
    }

    /// Whether an entry is pending or blocked.
    pub(crate) fn is_unfinished(&self, id: EntryId) -> bool {
        self.pending.get(&id).is_some()
            || self.order.as_ref().is_some_and(|order| order.keys.get(&id).is_some())
    }

    /// Whether an entry from `first` to `last` is pending or blocked.
    pub(crate) fn has_unfinished_between(&self, first: EntryId, last: EntryId) -> bool {
        self.first_unfinished_from(first).is_some_and(|id| id <= last)
    }

    /// The first entry from an id on that is pending or blocked.
    pub(crate) fn first_unfinished_from(&self, from: EntryId) -> Option<EntryId> {
        let pending = self.pending.from(from).next().map(|(id, _)| *id);
        let ordered = self.order.as_ref().and_then(|order| order.keys.from(from).next());
        pending.into_iter().chain(ordered.map(|(id, _)| *id)).min()
    }

    /// The first entry that is pending or blocked.
    pub(crate) fn first_unfinished(&self) -> Option<EntryId> {
        self.first_unfinished_from(EntryId::MIN)
    }

    /// The first blocked entry, if it lies below an id.
    pub(crate) fn first_blocked_below(&self, end: EntryId) -> Option<EntryId> {
        let order = self.order.as_ref().filter(|order| order.blocked_count() > 0)?;
        let mut below = order.keys.iter().map(|(id, _)| *id).take_while(|id| *id < end);
        below.find(|id| self.stage_of(*id) == Stage::Blocked)
    }

    /// The blocked entries in a range of ids.
    pub(crate) fn blocked_within(&self, ids: &RangeInclusive<EntryId>) -> Vec<EntryId> {
        let Some(order) = self.order.as_ref().filter(|it| it.blocked_count() > 0) else {
            return Vec::new();
        };
        let from_start = order.keys.from(*ids.start()).map(|(id, _)| *id);
        let within = from_start.take_while(|id| id <= ids.end());
        // Both lists ascend, so one walk over them replaces a search for each id.
        let mut pending = self.pending.from(*ids.start()).map(|(id, _)| *id).peekable();
        let is_blocked = |id: &EntryId| {
            while pending.next_if(|it| it < id).is_some() {}
            pending.peek() != Some(id) && self.cancelled_run(*id).is_none()
        };
        within.filter(is_blocked).collect()
    }

    /// Sets the group's position. Entries after the new position leave the order, because the group will read
    /// them again. If the position moves forward, the pending entries that it passes join the order.
    pub(crate) fn move_to(&mut self, last_id: EntryId) {
        let before = std::mem::replace(&mut self.meta.change().last_id, last_id);
        self.cancelled.iter_mut().for_each(|it| it.forget_up_to(last_id));
        self.end_cancelled_runs(|id, _| id > last_id);
        while let Some(id) = self.last_in_order().filter(|id| *id > last_id) {
            self.set_turn(id, RetryTurn::None);
            let stage = self.stage_of(id);
            self.order_mut().remove(id, stage);
        }
        if let Some(first_passed) = before.next() {
            self.order_pending_from(first_passed);
            self.unmark_unread(&(first_passed..=last_id));
        }
        if last_id < self.meta.unexamined_from {
            self.meta.change().unexamined_from = last_id;
        }
    }

    /// Notes that an entry has joined the pending list.
    pub(in crate::data) fn order_pending(&mut self, id: EntryId) {
        if !self.is_ordered() || id > self.meta.last_id {
            return;
        }
        if !self.order_mut().unblock(id) && self.has_keys() {
            self.order_mut().insert(id, Key::Unknown, Stage::Pending);
        }
    }

    /// Keeps the order in step with a change of a pending entry.
    pub(in crate::data) fn follow_in_order(
        &mut self,
        id: EntryId,
        before: Option<&Pending>,
        after: &Pending,
    ) {
        if after.queueing.turn != before.map_or(RetryTurn::None, |before| before.queueing.turn) {
            self.order_mut().set_retry(id, after.queueing.turn);
        }
        // Strict order needs the key for as long as a worker may be busy with the entry.
        let is_in_work =
            || after.is_owned() && self.meta.policy.as_ref().is_some_and(|it| it.keeps_order());
        if after.history.is_removed && after.queueing.turn == RetryTurn::None && !is_in_work() {
            self.free_key(id);
        }
    }

    /// Notes that an entry has left the pending list, which frees its key unless it is a cancelled job that still runs.
    pub(in crate::data) fn free_key(&mut self, id: EntryId) {
        if self.cancelled_run(id).is_none()
            && let Some(order) = &mut self.order
        {
            order.remove(id, Stage::Pending);
        }
    }

    /// Forgets all keys, after ORDERBY, FAIRBY or PRIORITYBY was set, changed or removed. Blocked entries stay.
    pub(in crate::data) fn reorder(&mut self) {
        self.end_cancelled_runs(|_, _| true);
        self.reposition_pending(|pending| pending.with_turn(RetryTurn::None));
        if let Some(mut order) = self.order.take() {
            order.reset(self.discipline(), self.has_keys(), self.pending.iter().map(|(id, _)| *id));
            self.order = Some(order);
        }
        self.order_pending_from(EntryId::MIN);
    }

    /// Derives the queues from the keys of a checkpoint. Returns `false` if a key contradicts the
    /// group.
    pub(in crate::data) fn link_order(&mut self) -> bool {
        let retries = self.retries_with_turns();
        let Some(order) = &self.order else { return retries.is_empty() };
        let entries =
            Vec::from_iter(order.keys.iter().map(|(id, key)| (*id, *key, self.stage_of(*id))));
        let fits = |(id, key, stage): &(EntryId, Key, Stage)| match key {
            _ if *id > self.meta.last_id => false,
            Key::Missing => *stage == Stage::Blocked,
            Key::Unknown | Key::Hash(_) => self.has_keys(),
        };
        entries.iter().all(fits) && self.order_mut().link(&entries, &retries)
    }

    /// The pending entries whose [`RetryTurn`] is not `None`.
    fn retries_with_turns(&self) -> Vec<(EntryId, RetryTurn)> {
        let turns = self.pending.iter().map(|(id, pending)| (*id, pending.queueing.turn));
        turns.filter(|(_, turn)| *turn != RetryTurn::None).collect()
    }

    /// Adds the pending entries from an id up to the group's position to the order, which must have
    /// none of them.
    fn order_pending_from(&mut self, first: EntryId) {
        if !self.has_keys() {
            return;
        }
        let passed =
            self.pending.from(first).map(|(id, _)| *id).take_while(|id| *id <= self.meta.last_id);
        let passed = BTreeSet::from_iter(passed);
        if !passed.is_empty() {
            self.order_mut().insert_unknown(passed);
        }
    }

    fn last_in_order(&self) -> Option<EntryId> {
        self.order.as_ref()?.keys.last().map(|(id, _)| *id)
    }

    /// The stage of an entry that the order has.
    pub(in crate::data) fn stage_of(&self, id: EntryId) -> Stage {
        if self.pending.get(&id).or(self.cancelled_run(id)).is_some() {
            Stage::Pending
        } else {
            Stage::Blocked
        }
    }
}
