//! A consumer group: its position, its consumers, and its pending entries, by id and in the order
//! in which they can be claimed. The entries themselves are in the stream.

use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::sync::Arc;

use base::EntryId;
use base::planted::{Bug, is_planted};
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::api::activity::Activity;
use crate::api::controls::ObstacleKind;
use crate::api::memory::{Footprint, MemoryKind};
use crate::api::policy::{Fate, Policy};
use crate::api::read::CallId;
use crate::api::rules::{Behaviour, Rules};
use crate::data::containers::checksum::{HashSum, Summand, hash_of};
use crate::data::containers::shared_set::SharedSet;
use crate::data::steps::CountedMap;
use crate::data::tracked::Tracked;

use super::calls::Calls;
use super::cancelled::Cancelled;
use super::claim_order::{ClaimOrder, DeliveryCount};
use super::deadlines::Deadlines;
use super::dormant::Dormant;
use super::grace::Grace;
use super::marks::Marks;
use super::pending::{ConsumerNumber, Ownership, Pending};
use super::reasons::Reasons;
use super::reopened::Reopened;
use super::warnings::Warnings;
use crate::data::by_key::order::Order;
use crate::data::containers::chunks::ChunkMap;
use crate::data::containers::number_queue::NumberQueue;
use crate::data::heap::free_if_empty;
use crate::data::timetable::outcome::ListNumber;

/// The most pending entries in one chunk. A checkpoint writes a chunk as a whole.
pub(crate) const PENDING_CHUNK_ITEMS: usize = 128;

/// The most consumers in one chunk. Lower than for pending entries, since names have any length.
pub(crate) const CONSUMER_CHUNK_ITEMS: usize = 64;

const HASHED_NAME_BYTES: usize = 128;

/// The number of a group in its stream. Never reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct GroupNumber(pub(crate) u64);

/// A consumer of a group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Consumer {
    pub(crate) name: Bytes,
    pub(crate) seen_ms: u64,
    /// A later `seen_ms` that only the leader knows. It is in no checkpoint and no hash.
    pub(crate) seen_by_leader_ms: u64,
    pub(crate) active_ms: Option<u64>,
    /// The ids of its pending entries, derived from the group's `pending`.
    pub(crate) pending: SharedSet<EntryId>,
}

impl Summand<ConsumerNumber> for Consumer {
    fn hash_with(&self, number: &ConsumerNumber) -> u64 {
        // Each read hashes its consumer, and a name may have a megabyte.
        let name = xxh3_64_with_seed(
            &self.name[..self.name.len().min(HASHED_NAME_BYTES)],
            self.name.len() as u64,
        );
        hash_of([number.0, name, self.seen_ms, self.active_ms.unwrap_or(u64::MAX)])
    }
}

/// How many pending entries are of each kind. Derived from the group's `pending`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PendingCounts {
    pub(crate) owned: u64,
    /// The pending entries that have an owner and are not marked as removed.
    pub(crate) owned_in_stream: u64,
    pub(crate) removed: u64,
    /// The pending entries that are snoozed and are not marked as removed.
    pub(crate) snoozed: u64,
}

/// A group's memory usage, split into the categories of [`Footprint`] that apply to groups.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupBytes {
    pub(crate) own: usize,
    pub(crate) consumers: usize,
    pub(crate) pending: usize,
    pub(crate) blocked: usize,
}

impl From<GroupBytes> for Footprint {
    fn from(bytes: GroupBytes) -> Self {
        Self::default()
            .with(MemoryKind::Groups, bytes.own)
            .with(MemoryKind::Consumers, bytes.consumers)
            .with(MemoryKind::Pending, bytes.pending)
            .with(MemoryKind::Blocked, bytes.blocked)
    }
}

/// What a checkpoint saves of a group in one part. Its lists have parts of their own.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupMeta {
    pub(crate) last_id: EntryId,
    /// How many of the entries ever added the group has read, if known.
    pub(crate) entries_read: Option<u64>,
    pub(crate) consumer_next: u64,
    /// The group's delivery policy. Change it with [`Group::set_policy`], which also updates derived
    /// state.
    pub(crate) policy: Option<Arc<Policy>>,
    /// Deleted consumers whose pending entries have yet to be released. They are no longer in `names`.
    pub(crate) leaving: BTreeSet<ConsumerNumber>,
    /// The number of entries that were removed before the group had handled them: see [`super::losses`].
    /// While the group is [overrun](super::group_index), this lacks the latest ones.
    pub(crate) lost_count: u64,
    /// The time at which the group's pause ends, or has ended.
    pub(crate) paused_until_ms: Option<u64>,
    /// The stream and the id of the newest dead letter that the group has made under rules V13.
    pub(crate) last_dead_letter: Option<Box<(Bytes, EntryId)>>,
    /// With MAXBACKLOG, the number of entries after `last_id`; otherwise 0. While the group is dormant it
    /// lacks the latest appends, which [`Stream::ahead_count`](crate::data::stream::Stream::ahead_count) adds.
    pub(crate) ahead_count: u64,
    /// Whether the last read with `>` delivered an entry that had to be alone. New entries then go before the
    /// next such entry.
    pub(crate) owes_round: bool,
    /// The state of the `Consume` calls that read from the group. `None` is the same as no calls.
    pub(crate) calls: Option<Box<Calls>>,
    /// The extra time that the owners of pending entries got after the last outage, before they time
    /// out.
    pub(crate) grace: Option<Box<Grace>>,
    /// With KEEPOUTCOMES, the list in the stream's timetable that has the group's outcomes.
    pub(crate) outcomes: Option<ListNumber>,
    /// The jobs that seeks have reopened. `None` is the same as none.
    pub(crate) reopened: Option<Box<Reopened>>,
    /// The list in the stream's timetable that has the saved values of the group's jobs, from its first save on.
    pub(crate) saved_values: Option<ListNumber>,
    /// With STARTWITHIN, no blocked job before this id expires any more.
    pub(crate) unexamined_from: EntryId,
}

impl GroupMeta {
    /// Whether the fields for saved values and for STARTWITHIN are in use.
    pub(crate) fn saves_or_expires(&self) -> bool {
        self.saved_values.is_some() || self.unexamined_from > EntryId::MIN
    }
}

/// A consumer group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Group {
    pub(crate) number: GroupNumber,
    pub(crate) meta: Tracked<GroupMeta>,
    pub(crate) pending: ChunkMap<EntryId, Pending, PENDING_CHUNK_ITEMS, HashSum>,
    /// The pending entries in the order in which they are claimed, derived from `pending`.
    pub(crate) claim_order: ClaimOrder,
    /// The entries of `claim_order` that have an owner and are marked as removed.
    pub(crate) removed_order: ClaimOrder,
    pub(crate) counts: PendingCounts,
    /// The consumers that have pending entries, derived from `pending`.
    pub(crate) owners: BTreeSet<ConsumerNumber>,
    pub(crate) consumers: ChunkMap<ConsumerNumber, Consumer, CONSUMER_CHUNK_ITEMS, HashSum>,
    pub(crate) names: CountedMap<Bytes, ConsumerNumber>,
    /// The size of the names of all consumers.
    pub(crate) names_bytes: usize,
    /// The ORDERBY or FAIRBY keys of the pending entries and of the blocked ones (read past, but not yet
    /// delivered). `None` is the same as an empty order.
    pub(crate) order: Option<Box<Order>>,
    /// With RATE, the times of the last deliveries, the oldest first. `None` is the same as none.
    pub(crate) delivery_times: Option<Box<NumberQueue>>,
    pub(crate) dormant: Option<Dormant>,
    /// Why pending entries were last given back. `None` is the same as no reasons.
    pub(crate) reasons: Option<Box<Reasons>>,
    /// `None` is the same as no cancelled jobs.
    pub(crate) cancelled: Option<Box<Cancelled>>,
    /// `None` is the same as no marks.
    pub(crate) marks: Option<Box<Marks>>,
    pub(crate) warnings: Option<Box<Warnings>>,
    /// The group's memory usage as included in the stream's total; `None` if the group may have changed since
    /// it was measured.
    pub(crate) counted: Option<GroupBytes>,
    /// Whether this group is already in the stream's list of changed groups.
    pub(crate) listed: bool,
    /// Whether a checkpoint contains the group.
    pub(crate) stored: bool,
    /// The counters of the group's activity since the group was loaded.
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
        let number = ConsumerNumber(self.meta.consumer_next);
        self.meta.change().consumer_next += 1;
        // A copy: `name` is a slice of a whole batch.
        let name = Bytes::copy_from_slice(name);
        let consumer = Consumer { name: name.clone(), seen_ms: now_ms, ..Consumer::default() };
        self.consumers.insert(number, consumer);
        self.names_bytes += name.len();
        self.names.insert(name, number);
        (number, true)
    }

    pub(crate) fn see(&mut self, consumer: ConsumerNumber, now_ms: u64) {
        self.consumers.change(&consumer, |consumer| consumer.seen_ms = now_ms);
    }

    pub(crate) fn set_active(&mut self, consumer: ConsumerNumber, now_ms: u64) {
        self.consumers.change(&consumer, |consumer| consumer.active_ms = Some(now_ms));
    }

    /// Records the token and the `Consume` call of a pending entry's current delivery. Returns the
    /// entry's delivery count, or `None` if the entry is not pending.
    pub(crate) fn issue_token(
        &mut self,
        id: EntryId,
        token: Option<NonZeroU64>,
        call: Option<CallId>,
    ) -> Option<u64> {
        self.change_pending(id, |pending| pending.with_token(token, call)).map(|it| it.deliveries())
    }

    /// Gives an entry to a consumer that didn't hold it, or starts a new delivery to the one that did.
    pub(crate) fn hand_over(&mut self, rules: Rules, id: EntryId, ownership: Ownership) {
        let pending = match self.pending.get(&id).filter(|_| self.keeps_marks(rules)) {
            Some(before) => before.redelivered(ownership),
            None => Pending::delivered(ownership),
        };
        self.note_time_out(id);
        self.set_pending(id, pending);
    }

    /// Leaves a pending entry without an owner. It is claimed after the entries that were released
    /// earlier.
    pub(crate) fn release(&mut self, id: EntryId, deliveries: u64) {
        let due_ms = self.claim_order.last_due_ms().map_or(0, |last| last.saturating_add(1));
        self.set_pending(id, Pending::released(due_ms, deliveries));
    }

    /// Releases an entry in a group with a policy, which delivers it again from `due_ms` on.
    pub(crate) fn release_until(&mut self, due_ms: u64, id: EntryId, deliveries: u64) {
        let pending = match self.pending.get(&id) {
            Some(before) => before.given_back(due_ms, deliveries),
            None => Pending::released(due_ms, deliveries),
        };
        self.set_pending(id, pending);
        if is_planted(Bug::KeyNotBlocked) {
            self.free_key(id);
        }
    }

    /// Releases an entry until `due_ms`, after a delivery that doesn't count against MAXDELIVER. The entry may
    /// become snoozed.
    pub(crate) fn release_uncounted(
        &mut self,
        rules: Rules,
        now_ms: u64,
        due_ms: u64,
        id: EntryId,
        deliveries: u64,
    ) {
        match self.pending.get(&id) {
            Some(before)
                if rules.has(Behaviour::WaitingJobsYield) && !is_planted(Bug::SnoozedGoesFirst) =>
            {
                // Behind snoozed entries, it would hold its place until each of them has had a turn.
                let must_wait = due_ms > now_ms || self.counts.snoozed > 0;
                self.set_pending(id, before.given_back_uncounted(due_ms, deliveries, must_wait));
            }
            Some(_) | None => self.release_until(due_ms, id, deliveries),
        }
    }

    /// Lets the status name the group and an entry for some minutes.
    pub(crate) fn warn(&mut self, kind: ObstacleKind, id: EntryId, now_ms: u64) {
        self.warnings.get_or_insert_default().note(kind, id, now_ms);
    }

    pub(crate) fn dead_letter_key(&self) -> Option<&Bytes> {
        self.meta.policy.as_ref()?.dead_letter_stream.as_ref()
    }

    /// The deadlines of the pending entries, if the group has a policy.
    pub(crate) fn deadlines(&self, rules: Rules) -> Option<Deadlines<'_>> {
        let policy = self.meta.policy.as_deref()?;
        Some(Deadlines {
            policy,
            order: &self.claim_order,
            grace: self.meta.grace.as_deref(),
            rules,
        })
    }

    /// Whether the group records events, such as timeouts, in the `History` of its pending entries.
    pub(crate) fn keeps_marks(&self, rules: Rules) -> bool {
        rules.has(Behaviour::MarkedDeliveries) && self.meta.policy.is_some()
    }

    /// The deadlines, if the group [keeps marks](Group::keeps_marks).
    pub(super) fn marked_deadlines(&self, rules: Rules) -> Option<Deadlines<'_>> {
        self.deadlines(rules).filter(|_| self.keeps_marks(rules))
    }

    /// The deadlines of the pending entries, if the group has a policy and the rules are V10 or later.
    /// Under those rules the deadlines also govern claims and reads of a consumer's pending entries.
    pub(crate) fn strict_deadlines(&self, rules: Rules) -> Option<Deadlines<'_>> {
        self.deadlines(rules).filter(|_| rules.has(Behaviour::PolicyOnEveryPath))
    }

    /// The deadlines that govern claims and reads of a consumer's pending entries; `None` if those
    /// commands behave as in Redis.
    pub(crate) fn claim_deadlines(&self, rules: Rules) -> Option<Deadlines<'_>> {
        self.strict_deadlines(rules).filter(|_| !is_planted(Bug::ClaimIgnoresPolicy))
    }

    /// What XAUTOCLAIM or a read of a consumer's pending entries does with this pending entry; `None` if
    /// it leaves the entry alone.
    pub(crate) fn fate_on_claim(
        &self,
        rules: Rules,
        id: EntryId,
        pending: &Pending,
        min_idle_ms: u64,
        now_ms: u64,
    ) -> Option<Fate> {
        match self.claim_deadlines(rules) {
            Some(deadlines) => {
                let (from_ms, fate) = deadlines.of_claim(pending.position(id), min_idle_ms)?;
                (from_ms <= now_ms).then_some(fate)
            }
            None => pending.is_idle_for(min_idle_ms, now_ms).then_some(Fate::DeliverAgain),
        }
    }

    /// Whether the policy allows no further delivery of an entry that is released with this delivery
    /// count, so that the group gives the entry up at once.
    pub(crate) fn is_exhausted(&self, rules: Rules, deliveries: u64) -> bool {
        let deadlines = self.strict_deadlines(rules);
        deadlines.and_then(|it| it.fate(DeliveryCount::of(deliveries))) == Some(Fate::GiveUp)
    }

    /// The name of the consumer that owns a pending entry; empty if the entry was released.
    pub(crate) fn owner_name(&self, pending: &Pending) -> Bytes {
        let consumer = pending.owner().and_then(|number| self.consumers.get(&number));
        consumer.map_or_else(Bytes::new, |consumer| consumer.name.clone())
    }

    /// The name of the consumer that an entry was last delivered to; empty if that isn't known.
    pub(crate) fn last_consumer_name(&self, pending: &Pending) -> Bytes {
        let consumer = pending.last_consumer().and_then(|number| self.consumers.get(&number));
        consumer.map_or_else(Bytes::new, |consumer| consumer.name.clone())
    }

    /// Removes a pending entry from the claim order, because the stream no longer has the entry.
    pub(crate) fn mark_deleted(&mut self, id: EntryId) {
        self.change_pending(id, Pending::unclaimable);
    }

    /// Whether any pending entry is marked as deleted.
    pub(crate) fn has_marked_deleted(&self) -> bool {
        self.claim_order.len() < self.pending.len()
    }

    /// Returns the pending entries that are marked as deleted to the claim order, because their ids may
    /// be used again.
    pub(crate) fn unmark_deleted(&mut self) {
        self.reposition_pending(Pending::claimable);
    }

    /// Adds a chunk of consumers from a checkpoint. Returns `false` if it contradicts what is
    /// loaded.
    pub(crate) fn load_consumers(
        &mut self,
        chunk: u64,
        items: Vec<(ConsumerNumber, Consumer)>,
    ) -> bool {
        self.names_bytes += items.iter().map(|(_, it)| it.name.len()).sum::<usize>();
        let mut name = |(number, consumer): &(ConsumerNumber, Consumer)| {
            self.meta.leaving.contains(number)
                || self.names.insert(consumer.name.clone(), *number).is_none()
        };
        items.iter().all(&mut name) && self.consumers.load(chunk, items)
    }

    /// Rebuilds the group's derived state after it was loaded from a checkpoint. Returns `false` if the
    /// loaded parts contradict each other.
    pub(crate) fn link(&mut self) -> bool {
        self.link_pending()
            && self.fits_cancelled()
            && self.link_order()
            && self.link_reasons()
            && self.fits_marks()
    }

    /// Removes the name of a consumer, whose pending entries [`Group::give_back`] then releases.
    /// Returns their number, or `None` if there is no such consumer.
    pub(crate) fn dismiss_consumer(&mut self, name: &[u8]) -> Option<u64> {
        let number = self.names.remove(name)?;
        self.meta.change().leaving.insert(number);
        self.end_cancelled_runs(|_, run| run.owner() == Some(number));
        self.consumers.get(&number).map(|consumer| consumer.pending.len() as u64)
    }

    /// Releases up to `entries_max` entries of deleted consumers, due at `now_ms`, and removes the
    /// consumers that have none left. Returns the number of entries.
    pub(crate) fn give_back(&mut self, rules: Rules, now_ms: u64, entries_max: usize) -> usize {
        let suspects = self.keeps_marks(rules);
        let mut released = 0;
        while let Some(number) = self.meta.leaving.first().copied() {
            let consumer = self.consumers.get(&number);
            let ids = consumer.into_iter().flat_map(|consumer| consumer.pending.iter()).copied();
            let ids: Vec<EntryId> = ids.take(entries_max - released + 1).collect();
            for id in ids {
                if released == entries_max {
                    return released;
                }
                self.change_pending(id, |pending| pending.abandoned(now_ms, suspects));
                released += 1;
            }
            self.remove_consumer(number);
            self.meta.change().leaving.remove(&number);
        }
        released
    }

    fn remove_consumer(&mut self, number: ConsumerNumber) -> Option<Consumer> {
        let consumer = self.consumers.remove(&number)?;
        self.names_bytes -= consumer.name.len();
        free_if_empty(&mut *self.names);
        Some(consumer)
    }

    /// Removes a consumer with its pending entries. Returns their number, or `None` if there is no
    /// such consumer.
    pub(crate) fn drop_consumer(&mut self, name: &[u8]) -> Option<u64> {
        let number = self.names.remove(name)?;
        let consumer = self.remove_consumer(number)?;
        self.drop_pending_of(number, &consumer.pending);
        Some(consumer.pending.len() as u64)
    }
}
