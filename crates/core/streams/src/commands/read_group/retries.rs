//! The pending entries that a read delivers again: those that are due or that its CLAIM reaches, and
//! the consumer's own in a read of its history.

use base::EntryId;

use crate::api::command::ReadGroup;
use crate::api::error::Fault;
use crate::api::limits::ORDER_SCAN_MAX;
use crate::api::policy::Fate;
use crate::api::reply::PreviousDelivery;
use crate::api::rules::Behaviour;
use crate::data::groups::losses::Losses;
use crate::data::groups::pending::{Ownership, Pending};
use crate::data::reading::budget::BlockBudget;
use crate::data::reading::range::entries_max;
use crate::data::reading::resp_size;

use super::super::delivery_preview::{history, is_ahead, scans_max};
use super::{Delivered, ReadingConsumer};

/// The outcome of a read's attempt to deliver a pending entry again.
pub(super) enum Retried {
    Delivered(Delivered),
    /// The entry is gone, has expired, was given up, or comes again as a new one.
    Removed,
    /// The reply or MAXPENDING has no room for the entry.
    NoRoom,
}

impl ReadingConsumer<'_> {
    /// Delivers up to `entries_max` pending entries of any consumer again, to the reading consumer:
    /// those that are due, or that the read's CLAIM reaches.
    pub(super) fn deliver_again(
        &mut self,
        read: &ReadGroup,
        entries_max: u64,
    ) -> Result<Vec<Delivered>, Fault> {
        let rules = self.rules;
        let unqueued_max = (ORDER_SCAN_MAX as usize / self.streams).max(1);
        for id in self.reader_view().offered(read, self.current_offer(read)).unqueued(unqueued_max)
        {
            self.group.line_up(id);
            self.keys_read += 1;
        }
        let reader_view = self.reader_view().offered(read, self.current_offer(read));
        let candidates = Vec::from_iter(reader_view.pending().take(scans_max(entries_max)));
        let has_rival = !candidates.is_empty() && !self.group.is_fair() && reader_view.has_new();
        let mut blocks = BlockBudget::of_streams(self.streams);
        let mut delivered = Vec::new();
        let mut yielded_count = 0;
        for (id, fate) in candidates {
            // A retry whose key may not be read would never get a turn.
            let gets_turn = self.may_look_ahead || !self.group.has_unknown_key(id);
            if fate != Fate::GiveUp && gets_turn && self.group.needs_turn(rules, id) {
                continue;
            }
            let is_full = |yielded_count| delivered.len() as u64 + yielded_count >= entries_max;
            if has_rival
                && !is_full(yielded_count)
                && self.has_room_beside(yielded_count)
                && self.group.yield_once(rules, id)
            {
                yielded_count += 1;
            }
            // Unlike other retries, a snoozed one has no place yet, and would take that of a new entry.
            let crowds_out = yielded_count > 0
                && self.group.pending.get(&id).is_some_and(Pending::is_snoozed)
                && !self.has_room_beside(yielded_count);
            let enough = is_full(yielded_count) || crowds_out || self.budget.is_spent();
            if enough || !self.stream.admits_entry(self.blocks, id, &mut blocks)? {
                break;
            }
            match self.retry(read, id, fate)? {
                Retried::Delivered(entry) => delivered.push(entry),
                Retried::Removed => {}
                Retried::NoRoom => break,
            }
        }
        self.budget.charge_blocks(blocks.bytes);
        Ok(delivered)
    }

    /// Whether MAXPENDING has room for one more entry, in addition to the `yielded_count` new entries that will
    /// be delivered ahead of retries.
    fn has_room_beside(&self, yielded_count: u64) -> bool {
        !self.rules.has(Behaviour::WaitingJobsYield)
            || self.group.room(self.rules, self.now_ms, yielded_count + 1) > yielded_count
    }

    /// Tries to redeliver a pending entry that is due, or idle long enough for the read's CLAIM. With
    /// `Fate::GiveUp`, adds the entry to `exhausted` instead.
    pub(super) fn retry(
        &mut self,
        read: &ReadGroup,
        id: EntryId,
        fate: Fate,
    ) -> Result<Retried, Fault> {
        let Some(before) = self.group.pending.get(&id).copied() else {
            return Ok(Retried::Removed);
        };
        if !self.stream.still_contains(self.blocks, id)? {
            self.forget(read, id);
            return Ok(Retried::Removed);
        }
        if self.expire_if_late(id) {
            return Ok(Retried::Removed);
        }
        if fate == Fate::GiveUp {
            self.exhausted.push(self.group.exhaust(id, before.deliveries(), self.now_ms));
            return Ok(Retried::Removed);
        }
        if is_ahead(self.group, self.rules, id) {
            // The entry comes again as a new one. If it stayed pending, it could fill MAXPENDING, and
            // the group would never reach it.
            if self.group.waits_for_pending() {
                self.group.put_back(self.rules, id);
            }
            return Ok(Retried::Removed);
        }
        let idle_ms = before.idle_ms(self.now_ms);
        let deliveries = before.deliveries();
        if !self.redeliver(id, before, fate, resp_size::previous(idle_ms, deliveries))? {
            return Ok(Retried::NoRoom);
        }
        self.group.set_active(self.consumer, self.now_ms);
        self.group.line_up_next(id);
        Ok(Retried::Delivered((id, Some(PreviousDelivery { idle_ms, deliveries }))))
    }

    /// Deals with a pending entry that would be delivered again, but that the stream no longer has.
    fn forget(&mut self, read: &ReadGroup, id: EntryId) {
        if read.claim_idle_ms.is_none() || self.group.strict_deadlines(self.rules).is_some() {
            self.group.lose_pending(id, Losses::under(self.rules));
        } else if id <= self.stream.meta.last_id {
            // As in Redis it stays pending. An id above the last one may still be added.
            self.group.mark_deleted(id);
        }
    }

    pub(super) fn deliver_history(
        &mut self,
        read: &ReadGroup,
        after: EntryId,
    ) -> Result<Vec<Delivered>, Fault> {
        let entries_max = self.limit_to(entries_max(read.count, 1));
        let mut blocks = BlockBudget::of_streams(self.streams);
        let mut delivered = Vec::new();
        let has_policy = self.group.strict_deadlines(self.rules).is_some();
        let scans_max = if has_policy { scans_max(entries_max) } else { entries_max as usize };
        let mut ids = Vec::new();
        for id in history(self.group, self.consumer, after).take(scans_max) {
            if !self.stream.admits_entry(self.blocks, id, &mut blocks)? {
                break;
            }
            ids.push(id);
        }
        for id in ids {
            if delivered.len() as u64 >= entries_max {
                break;
            }
            if !self.stream.still_contains(self.blocks, id)? {
                // As in Redis, the reply has the id without fields.
                if !self.admit(id, 0)? {
                    break;
                }
                delivered.push((id, None));
                if has_policy {
                    self.group.lose_pending(id, Losses::Counted);
                }
                continue;
            }
            let Some(pending) = self.group.pending.get(&id).copied() else { continue };
            match self.group.fate_on_claim(self.rules, id, &pending, 0, self.now_ms) {
                None => {}
                Some(Fate::GiveUp) => {
                    self.exhausted.push(self.group.exhaust(id, pending.deliveries(), self.now_ms));
                }
                Some(fate @ (Fate::DeliverAgain | Fate::DeliverLast)) => {
                    // The caller continues behind the last id that it got, so nothing is passed over.
                    if !self.redeliver(id, pending, fate, 0)? {
                        break;
                    }
                    delivered.push((id, None));
                }
            }
        }
        self.budget.charge_blocks(blocks.bytes);
        Ok(delivered)
    }

    /// Records another delivery of a pending entry, and charges the reply for the entry plus `more_bytes`. A
    /// delivery that must be alone in the reply ends the read. Returns `false`, and leaves the entry unchanged,
    /// if there is no room for it.
    fn redeliver(
        &mut self,
        id: EntryId,
        before: Pending,
        fate: Fate,
        more_bytes: u64,
    ) -> Result<bool, Fault> {
        let is_alone = self.offer.isolates(fate, before.is_suspect());
        let fits = self.offer.takes(fate, before.is_suspect())
            && !(is_alone && self.budget.has_delivered());
        let mut free_places = self.free_places;
        if !fits
            || !self.group.take_place(self.rules, id, self.now_ms, &mut free_places)
            || !self.admit(id, more_bytes)?
        {
            return Ok(false);
        }
        self.free_places = free_places;
        if is_alone {
            self.has_last = true;
            self.budget.end();
        }
        let deliveries = before.counted_deliveries().saturating_add(1);
        let ownership = Ownership {
            is_shared_last: fate == Fate::DeliverLast && !is_alone && deliveries > 1,
            ..Ownership::new(self.consumer, self.now_ms, deliveries)
        };
        self.group.hand_over(self.rules, id, ownership);
        self.redelivered += 1;
        Ok(true)
    }
}
