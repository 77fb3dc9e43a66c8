//! A consumer group: its position, its consumers, and its pending entries, by id and in the order
//! in which they can be claimed. The entries themselves are in the stream.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;
use std::sync::Arc;

use base::EntryId;
use base::planted::{Bug, is_planted};
use bytes::Bytes;

use crate::api::activity::Activity;
use crate::api::limits::DELIVERIES_MAX;
use crate::api::policy::{Fate, Policy};
use crate::api::rules::Rules;

use super::chunks::ChunkMap;
use super::claim_order::{ClaimOrder, ClaimPosition, DeliveryCount, Kind};
use super::deadlines::Deadlines;
use super::number_queue::NumberQueue;
use super::order::Order;
use super::reasons::Reasons;

/// Pending entries in a chunk, which a checkpoint writes as a whole.
pub(crate) const PENDING_CHUNK_ITEMS: usize = 128;

/// Consumers in a chunk. Fewer than pending entries, since consumers have names of any length.
pub(crate) const CONSUMER_CHUNK_ITEMS: usize = 64;

/// The number of a consumer in its group. Never reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConsumerNumber(pub(crate) u64);

/// The number of a group in its stream. Never reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct GroupNumber(pub(crate) u64);

/// An entry that was delivered and not acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pending {
    pub(crate) owner: Owner,
    /// The time of the last delivery. Of a released entry it is 0 or, in a group with a policy, the
    /// number of its last consumer plus one.
    pub(crate) delivered_ms: u64,
    pub(crate) deliveries: u64,
    /// Whether a read with CLAIM found that the stream no longer has the entry. It stays pending,
    /// but leaves the claim order.
    pub(crate) entry_deleted: bool,
    /// The number in the valid token, if the last delivery had one.
    pub(crate) token: Option<NonZeroU64>,
}

impl Pending {
    /// An entry that is pending for a consumer.
    pub(crate) fn of(consumer: ConsumerNumber, delivered_ms: u64, deliveries: u64) -> Self {
        let deliveries = deliveries.min(DELIVERIES_MAX);
        Self::new(Owner::Consumer(consumer), delivered_ms, deliveries)
    }

    fn new(owner: Owner, delivered_ms: u64, deliveries: u64) -> Self {
        Self { owner, delivered_ms, deliveries, entry_deleted: false, token: None }
    }

    /// Whether a claim with this minimum idle time takes the entry. Released entries qualify at
    /// once.
    pub(crate) fn is_idle_for(&self, idle_ms: u64, now_ms: u64) -> bool {
        matches!(self.owner, Owner::Released { .. }) || self.idle_ms(now_ms) >= idle_ms
    }

    /// The time of the last delivery; released entries count as delivered at time 0.
    pub(crate) fn delivered_at_ms(&self) -> u64 {
        match self.owner {
            Owner::Consumer(_) => self.delivered_ms,
            Owner::Released { .. } => 0,
        }
    }

    /// The time since the last delivery.
    pub(crate) fn idle_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.delivered_at_ms())
    }

    /// The consumer that the entry was last delivered to, as far as it is known.
    pub(crate) fn last_consumer(&self) -> Option<ConsumerNumber> {
        match self.owner {
            Owner::Consumer(number) => Some(number),
            Owner::Released { .. } => self.delivered_ms.checked_sub(1).map(ConsumerNumber),
        }
    }

    /// The position in the claim order, unless the entry has left that.
    pub(crate) fn claim_position(&self, id: EntryId) -> Option<ClaimPosition> {
        (!self.entry_deleted).then(|| self.position(id))
    }

    fn position(&self, id: EntryId) -> ClaimPosition {
        let (kind, at) = match self.owner {
            Owner::Released { turn } => (Kind::Released, turn),
            Owner::Consumer(_) => (Kind::Delivered, self.delivered_ms),
        };
        let count = DeliveryCount::of(self.deliveries);
        ClaimPosition { kind, count, at, id }
    }
}

/// The owner of a pending entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Owner {
    Consumer(ConsumerNumber),
    /// The entry was released, so it has no consumer. Lower turns are claimed first. In a group with
    /// a policy the turn is the time from which the entry is delivered again.
    Released {
        turn: u64,
    },
}

/// A consumer of a group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Consumer {
    pub(crate) name: Bytes,
    pub(crate) seen_ms: u64,
    /// A later `seen_ms` that only the leader knows. It is in no checkpoint and no hash.
    pub(crate) seen_by_leader_ms: u64,
    pub(crate) active_ms: Option<u64>,
    /// The ids of its pending entries, derived from the group's `pending`.
    pub(crate) pending: BTreeSet<EntryId>,
}

/// A consumer group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Group {
    pub(crate) number: GroupNumber,
    pub(crate) last_id: EntryId,
    /// How many of the entries ever added the group has read, if known.
    pub(crate) entries_read: Option<u64>,
    pub(crate) pending: ChunkMap<EntryId, Pending, PENDING_CHUNK_ITEMS>,
    /// The pending entries in the order in which they are claimed, derived from `pending`.
    pub(crate) claim_order: ClaimOrder,
    pub(crate) consumers: ChunkMap<ConsumerNumber, Consumer, CONSUMER_CHUNK_ITEMS>,
    pub(crate) names: BTreeMap<Bytes, ConsumerNumber>,
    pub(crate) consumer_next: u64,
    /// [`Group::set_policy`] changes it, together with what is derived from it.
    pub(crate) policy: Option<Arc<Policy>>,
    /// The keys of pending and blocked entries. `None` is the same as an empty order.
    pub(crate) order: Option<Box<Order>>,
    /// With RATE, the times of the last deliveries, the oldest first. `None` is the same as none.
    pub(crate) delivery_times: Option<Box<NumberQueue>>,
    /// With MAXBACKLOG, the number of entries after `last_id`; otherwise 0.
    pub(crate) ahead_count: u64,
    /// `None` is the same as no reasons.
    pub(crate) reasons: Option<Box<Reasons>>,
    /// The time at which the group's pause ends, or has ended.
    pub(crate) paused_until_ms: Option<u64>,
    /// Entries that were removed before the group had handled them: see [`super::losses`].
    pub(crate) lost_count: u64,
    /// The stream and the id of the newest dead letter that the group has made under rules V13.
    pub(crate) last_dead_letter: Option<Box<(Bytes, EntryId)>>,
    /// Deleted consumers that still have entries to give back. They have no name any more.
    pub(crate) leaving: BTreeSet<ConsumerNumber>,
    /// Whether anything but pending entries and consumers changed since the last checkpoint.
    pub(crate) changed: bool,
    /// Whether the stream's list of changed groups contains this one.
    pub(crate) listed: bool,
    /// Whether a checkpoint contains the group.
    pub(crate) stored: bool,
    /// Since the group was loaded.
    pub(crate) activity: Activity,
}

impl Group {
    pub(crate) fn consumer_number(&self, name: &[u8]) -> Option<ConsumerNumber> {
        self.names.get(name).copied()
    }

    pub(crate) fn consumer(&self, name: &[u8]) -> Option<&Consumer> {
        self.consumers.get(&self.consumer_number(name)?)
    }

    /// The consumer with this name, created if it doesn't exist, and whether it was created.
    pub(crate) fn consumer_or_new(&mut self, name: &Bytes, now_ms: u64) -> (ConsumerNumber, bool) {
        if let Some(number) = self.names.get(name) {
            return (*number, false);
        }
        let number = ConsumerNumber(self.consumer_next);
        self.consumer_next += 1;
        // A copy: `name` is a slice of a whole batch.
        let name = Bytes::copy_from_slice(name);
        let consumer = Consumer { name: name.clone(), seen_ms: now_ms, ..Consumer::default() };
        self.consumers.insert(number, consumer);
        self.names.insert(name, number);
        self.changed = true;
        (number, true)
    }

    pub(crate) fn see(&mut self, consumer: ConsumerNumber, now_ms: u64) {
        if let Some(consumer) = self.consumers.get_mut(&consumer) {
            consumer.seen_ms = now_ms;
        }
    }

    pub(crate) fn set_active(&mut self, consumer: ConsumerNumber, now_ms: u64) {
        if let Some(consumer) = self.consumers.get_mut(&consumer) {
            consumer.active_ms = Some(now_ms);
        }
    }

    /// Makes an entry pending, and takes it from its previous owner.
    pub(crate) fn set_pending(&mut self, id: EntryId, pending: Pending) {
        if let Some(before) = self.pending.insert(id, pending) {
            self.leave_claim_order(id, &before);
            if before.owner != pending.owner {
                self.forget_owned(before.owner, id);
            }
        } else {
            self.order_pending(id);
        }
        if let Some(position) = pending.claim_position(id) {
            self.claim_order.insert(position);
        }
        if let Owner::Consumer(number) = pending.owner
            && let Some(consumer) = self.consumers.get_unstored_mut(&number)
        {
            consumer.pending.insert(id);
        }
    }

    /// Removes a pending entry. Returns whether there was one.
    pub(crate) fn drop_pending(&mut self, id: EntryId) -> bool {
        let Some(pending) = self.pending.remove(&id) else { return false };
        self.leave_claim_order(id, &pending);
        self.forget_owned(pending.owner, id);
        self.free_key(id);
        self.drop_reason(id);
        true
    }

    fn leave_claim_order(&mut self, id: EntryId, pending: &Pending) {
        if let Some(position) = pending.claim_position(id) {
            self.claim_order.remove(position);
        }
    }

    fn forget_owned(&mut self, owner: Owner, id: EntryId) {
        if let Owner::Consumer(number) = owner
            && let Some(consumer) = self.consumers.get_unstored_mut(&number)
        {
            consumer.pending.remove(&id);
        }
    }

    /// Releases an entry, behind those that were released before.
    pub(crate) fn release(&mut self, id: EntryId, deliveries: u64) {
        let turn = self.claim_order.last_turn().map_or(0, |last| last.saturating_add(1));
        let owner = Owner::Released { turn };
        let delivered_ms = 0;
        self.set_pending(id, Pending::new(owner, delivered_ms, deliveries));
    }

    /// Releases an entry in a group with a policy, which delivers it again from `due_ms` on.
    pub(crate) fn release_until(&mut self, due_ms: u64, id: EntryId, deliveries: u64) {
        let before = self.pending.get(&id).and_then(Pending::last_consumer);
        let owner = Owner::Released { turn: due_ms };
        let delivered_ms = before.map_or(0, |number| number.0 + 1);
        self.set_pending(id, Pending::new(owner, delivered_ms, deliveries));
        if is_planted(Bug::KeyNotBlocked) {
            self.free_key(id);
        }
    }

    /// The number of released entries.
    pub(crate) fn released_count(&self) -> u64 {
        let named = self.consumers.iter().filter(|(number, _)| !self.leaving.contains(number));
        let owned: usize = named.map(|(_, consumer)| consumer.pending.len()).sum();
        (self.pending.len() - owned) as u64
    }

    pub(crate) fn dead_letter_key(&self) -> Option<&Bytes> {
        self.policy.as_ref()?.dead_letter_stream.as_ref()
    }

    /// The deadlines of the pending entries, if the group has a policy.
    pub(crate) fn deadlines(&self, rules: Rules) -> Option<Deadlines<'_>> {
        let policy = self.policy.as_deref()?;
        Some(Deadlines { policy, order: &self.claim_order, rules })
    }

    /// The deadlines, if they govern claims and reads of the history, too.
    pub(crate) fn strict_deadlines(&self, rules: Rules) -> Option<Deadlines<'_>> {
        self.deadlines(rules).filter(|_| rules >= Rules::V10)
    }

    /// The deadlines that claims and reads of the history follow; `None` if they do as in Redis.
    pub(crate) fn claim_deadlines(&self, rules: Rules) -> Option<Deadlines<'_>> {
        self.strict_deadlines(rules).filter(|_| !is_planted(Bug::ClaimIgnoresPolicy))
    }

    /// What XAUTOCLAIM or a read of the history does with a pending entry; `None` is nothing.
    pub(crate) fn fate_on_claim(
        &self,
        rules: Rules,
        id: EntryId,
        pending: &Pending,
        min_idle_ms: u64,
        now_ms: u64,
    ) -> Option<Fate> {
        match self.claim_deadlines(rules) {
            Some(deadlines) => deadlines.fate_on_claim(pending.position(id), min_idle_ms, now_ms),
            None => pending.is_idle_for(min_idle_ms, now_ms).then_some(Fate::DeliverAgain),
        }
    }

    /// Whether an entry that is given back with this delivery count is given up at once.
    pub(crate) fn is_exhausted(&self, rules: Rules, deliveries: u64) -> bool {
        let deadlines = self.strict_deadlines(rules);
        deadlines.and_then(|it| it.fate(DeliveryCount::of(deliveries))) == Some(Fate::GiveUp)
    }

    /// The name of the consumer that owns a pending entry; empty if the entry was released.
    pub(crate) fn owner_name(&self, pending: &Pending) -> Bytes {
        let consumer = match pending.owner {
            Owner::Consumer(number) => self.consumers.get(&number),
            Owner::Released { .. } => None,
        };
        consumer.map_or_else(Bytes::new, |consumer| consumer.name.clone())
    }

    /// The name of the consumer that an entry was last delivered to; empty if that isn't known.
    pub(crate) fn last_consumer_name(&self, pending: &Pending) -> Bytes {
        let consumer = pending.last_consumer().and_then(|number| self.consumers.get(&number));
        consumer.map_or_else(Bytes::new, |consumer| consumer.name.clone())
    }

    /// Removes a pending entry from the claim order, because the stream no longer has the entry.
    pub(crate) fn mark_deleted(&mut self, id: EntryId) {
        let Some(pending) = self.pending.get_mut(&id) else { return };
        let before = *pending;
        pending.entry_deleted = true;
        self.leave_claim_order(id, &before);
    }

    /// Whether any pending entry is marked as deleted.
    pub(crate) fn has_marked_deleted(&self) -> bool {
        self.claim_order.len() < self.pending.len()
    }

    /// Returns all pending entries to the claim order: their ids may be used again.
    pub(crate) fn unmark_deleted(&mut self) {
        let marked = self.pending.iter().filter(|(_, pending)| pending.entry_deleted);
        let marked: Vec<(EntryId, Pending)> = marked.map(|(id, pending)| (*id, *pending)).collect();
        for (id, pending) in marked {
            self.set_pending(id, Pending { entry_deleted: false, ..pending });
        }
    }

    /// Adds a chunk of consumers from a checkpoint. Returns `false` if it contradicts what is
    /// loaded.
    pub(crate) fn load_consumers(
        &mut self,
        chunk: u64,
        items: Vec<(ConsumerNumber, Consumer)>,
    ) -> bool {
        let mut name = |(number, consumer): &(ConsumerNumber, Consumer)| {
            self.leaving.contains(number)
                || self.names.insert(consumer.name.clone(), *number).is_none()
        };
        items.iter().all(&mut name) && self.consumers.load(chunk, items)
    }

    /// Derives what a checkpoint leaves out. Returns `false` if its parts contradict each other.
    pub(crate) fn link(&mut self) -> bool {
        self.claim_order.set_lanes(self.lanes_count());
        self.link_pending() && self.link_order() && self.link_reasons()
    }

    /// Derives the claim order and the consumers' ids from the pending entries. Returns `false` if
    /// the consumer of an entry is missing.
    fn link_pending(&mut self) -> bool {
        let Self { pending, claim_order, consumers, .. } = self;
        pending.iter().all(|(id, pending)| {
            if let Some(position) = pending.claim_position(*id) {
                claim_order.insert(position);
            }
            let Owner::Consumer(number) = pending.owner else { return true };
            let consumer = consumers.get_unstored_mut(&number);
            consumer.is_some_and(|consumer| consumer.pending.insert(*id))
        })
    }

    /// Removes the name of a consumer, whose pending entries [`Group::give_back`] then releases.
    /// Returns their number, or `None` if there is no such consumer.
    pub(crate) fn dismiss_consumer(&mut self, name: &[u8]) -> Option<u64> {
        let number = self.names.remove(name)?;
        self.leaving.insert(number);
        self.changed = true;
        self.consumers.get(&number).map(|consumer| consumer.pending.len() as u64)
    }

    /// Releases up to `entries_max` entries of deleted consumers, due at `now_ms`, and removes the
    /// consumers that have none left. Returns the number of entries.
    pub(crate) fn give_back(&mut self, now_ms: u64, entries_max: usize) -> usize {
        let mut released = 0;
        while let Some(number) = self.leaving.first().copied() {
            let consumer = self.consumers.get(&number);
            let ids = consumer.into_iter().flat_map(|consumer| &consumer.pending).copied();
            let ids: Vec<EntryId> = ids.take(entries_max - released + 1).collect();
            for id in ids {
                if released == entries_max {
                    return released;
                }
                let deliveries = self.pending.get(&id).map_or(0, |pending| pending.deliveries);
                self.release_until(now_ms, id, deliveries);
                released += 1;
            }
            self.consumers.remove(&number);
            self.leaving.remove(&number);
            self.changed = true;
        }
        released
    }

    /// Removes a consumer with its pending entries. Returns their number, or `None` if there is no
    /// such consumer.
    pub(crate) fn drop_consumer(&mut self, name: &[u8]) -> Option<u64> {
        let number = self.names.remove(name)?;
        let consumer = self.consumers.remove(&number)?;
        for id in &consumer.pending {
            if let Some(pending) = self.pending.remove(id) {
                self.leave_claim_order(*id, &pending);
                self.drop_reason(*id);
            }
        }
        Some(consumer.pending.len() as u64)
    }
}
