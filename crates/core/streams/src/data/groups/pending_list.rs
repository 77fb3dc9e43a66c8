//! Adds, changes and removes the pending entries of a group, and keeps everything that is derived from them
//! in step.

use std::ops::RangeInclusive;

use base::EntryId;

use super::claim_order::{ClaimOrder, ClaimPosition};
use super::group::{Group, PendingCounts};
use super::pending::{ConsumerNumber, Pending};
use crate::data::containers::shared_set::SharedSet;
use crate::data::heap::free_if_empty;

/// Removing one pending entry takes about as long as indexing this many entries anew.
const INDEXED_PER_REMOVED: usize = 3;

impl Group {
    /// Makes an entry pending, and takes it from its previous owner.
    pub(crate) fn set_pending(&mut self, id: EntryId, pending: Pending) {
        self.reopen(id);
        let before = self.pending.insert(id, pending);
        if before.is_none() {
            self.order_pending(id);
        }
        self.follow(id, before.as_ref(), Some(&pending));
    }

    /// Removes a pending entry. Returns whether there was one.
    pub(crate) fn drop_pending(&mut self, id: EntryId) -> bool {
        let Some(pending) = self.pending.remove(&id) else { return false };
        self.follow(id, Some(&pending), None);
        true
    }

    /// Changes a pending entry, if there is one, and returns it.
    pub(crate) fn change_pending(
        &mut self,
        id: EntryId,
        change: impl FnOnce(Pending) -> Pending,
    ) -> Option<Pending> {
        let (before, after) = self.pending.change(&id, |pending| {
            let before = *pending;
            *pending = change(before);
            (before, *pending)
        })?;
        self.follow(id, Some(&before), Some(&after));
        Some(after)
    }

    /// Marks the pending entries in a range of ids as removed from the stream.
    pub(super) fn mark_removed(&mut self, ids: &RangeInclusive<EntryId>) {
        self.change_pending_within(ids, Pending::removed, |group, id, before, after| {
            group.follow(id, Some(before), Some(after));
        });
    }

    /// Changes all pending entries, but not their owners, calls or what [`PendingCounts`] counts. The result
    /// is that of [`Group::change_pending`] for each entry that differs, with one sort of the claim order.
    pub(in crate::data) fn reposition_pending(&mut self, change: impl Fn(Pending) -> Pending) {
        let mut has_changed = false;
        let all = EntryId::MIN..=EntryId::MAX;
        self.change_pending_within(&all, change, |group, id, before, after| {
            if after != before {
                has_changed = true;
                group.follow_in_order(id, Some(before), after);
            }
        });
        if has_changed {
            self.sort_claim_order();
        }
    }

    /// Changes the pending entries in a range of ids in one pass. `follow` gets each entry before and after its
    /// change, to update the derived state. It must not use the group's pending list, which is empty during the pass.
    fn change_pending_within(
        &mut self,
        ids: &RangeInclusive<EntryId>,
        change: impl Fn(Pending) -> Pending,
        mut follow: impl FnMut(&mut Self, EntryId, &Pending, &Pending),
    ) {
        let mut list = std::mem::take(&mut self.pending);
        list.change_within(ids, |id, before| {
            let after = change(before);
            follow(self, id, &before, &after);
            after
        });
        self.pending = list;
    }

    /// Removes the pending entries of a consumer that was removed from a group without a policy.
    pub(super) fn drop_pending_of(&mut self, owner: ConsumerNumber, ids: &SharedSet<EntryId>) {
        self.owners.remove(&owner);
        if ids.len() * INDEXED_PER_REMOVED < self.pending.len() {
            for id in ids.iter() {
                self.drop_pending(*id);
            }
        } else {
            self.pending.retain(|_, pending| pending.owner() != Some(owner));
            for id in ids.iter() {
                self.drop_reason(*id);
                self.unmark(*id);
            }
            self.index_pending();
        }
    }

    /// The number of entries without an owner, or whose owner was deleted.
    pub(crate) fn released_count(&self) -> u64 {
        let leaving = self.meta.leaving.iter().filter_map(|number| self.consumers.get(number));
        let abandoned: usize = leaving.map(|consumer| consumer.pending.len()).sum();
        (self.pending.len() + abandoned) as u64 - self.counts.owned
    }

    /// Derives everything from the pending entries of a checkpoint. Returns `false` if the consumer of an
    /// entry is missing.
    pub(super) fn link_pending(&mut self) -> bool {
        self.index_pending();
        self.pending.iter().all(|(id, pending)| {
            let Some(owner) = pending.owner() else { return true };
            self.owners.insert(owner);
            self.consumers
                .get_unstored_mut(&owner)
                .is_some_and(|consumer| consumer.pending.insert(*id))
        })
    }

    /// Derives the claim order, the counts and the deliveries of the calls anew.
    pub(super) fn index_pending(&mut self) {
        self.sort_claim_order();
        self.counts = PendingCounts::default();
        self.pending.iter().for_each(|(_, pending)| self.counts.add(pending, 1));
        let deliveries =
            SharedSet::from_iter(self.pending.iter().filter_map(|(id, it)| it.in_call(*id)));
        if self.meta.calls.is_some() || !deliveries.is_empty() {
            self.meta.change().calls.get_or_insert_default().deliveries = deliveries;
        }
    }

    pub(super) fn sort_claim_order(&mut self) {
        // Freed first, so that a large group doesn't need the memory twice.
        self.claim_order = ClaimOrder::default();
        let positions = self.pending.iter().filter_map(|(id, it)| it.claim_position(*id));
        self.claim_order = ClaimOrder::of(positions, self.has_jitter());
        let removed = self.pending.iter().filter_map(|(id, it)| removed_position(*id, it));
        self.removed_order = ClaimOrder::of(removed, false);
    }

    /// Updates the group's derived state after one pending entry has changed. `None` means that the entry is
    /// not pending.
    fn follow(&mut self, id: EntryId, before: Option<&Pending>, after: Option<&Pending>) {
        let both = [before, after];
        let [from, to] = both.map(|it| it?.claim_position(id));
        self.claim_order.replace(from, to);
        let [from, to] = both.map(|it| removed_position(id, it?));
        self.removed_order.replace(from, to);
        before.into_iter().for_each(|it| self.counts.add(it, -1));
        after.into_iter().for_each(|it| self.counts.add(it, 1));

        let [from, to] = both.map(|it| it?.in_call(id));
        if from != to {
            self.meta.change().calls.get_or_insert_default().replace(from, to);
        }
        let [from, to] = both.map(|it| it?.owner());
        if from != to {
            self.change_owner(id, from, to);
        }

        if let Some(after) = after {
            self.follow_in_order(id, before, after);
        } else {
            self.free_key(id);
            self.drop_reason(id);
            self.unmark(id);
        }
    }

    fn change_owner(
        &mut self,
        id: EntryId,
        from: Option<ConsumerNumber>,
        to: Option<ConsumerNumber>,
    ) {
        if let Some(number) = from
            && let Some(consumer) = self.consumers.get_unstored_mut(&number)
        {
            consumer.pending.remove(&id);
            if consumer.pending.is_empty() {
                free_if_empty(&mut consumer.pending);
                self.owners.remove(&number);
            }
        }
        if let Some(number) = to
            && let Some(consumer) = self.consumers.get_unstored_mut(&number)
        {
            consumer.pending.insert(id);
            self.owners.insert(number);
        }
    }
}

/// An entry's position in [`Group::removed_order`], if it belongs there.
fn removed_position(id: EntryId, pending: &Pending) -> Option<ClaimPosition> {
    (pending.history.is_removed && pending.is_owned()).then(|| pending.claim_position(id))?
}

impl PendingCounts {
    fn add(&mut self, pending: &Pending, difference: i64) {
        let is_removed = pending.history.is_removed;
        for (count, applies) in [
            (&mut self.owned, pending.is_owned()),
            (&mut self.owned_in_stream, pending.is_owned() && !is_removed),
            (&mut self.removed, is_removed),
            (&mut self.snoozed, pending.is_snoozed() && !is_removed),
        ] {
            *count = count.wrapping_add_signed(difference * i64::from(applies));
        }
    }
}
