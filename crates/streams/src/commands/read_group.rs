//! XREADGROUP: delivers new entries, or the consumer's own pending ones. Before new entries come
//! pending ones that another consumer let lie: with CLAIM those that have been pending for long, in
//! a group with a policy those that are due.

use std::ops::Bound;

use base::EntryId;
use bytes::Bytes;

use crate::api::command::{ReadFrom, ReadGroup};
use crate::api::error::{Fault, Refusal, Stop};
use crate::api::event::Event;
use crate::api::limits::{CLAIM_DELETED_MAX, READ_ENTRIES_MAX};
use crate::api::reply::{Delivery, EntryRef, PreviousDelivery, Reply};
use crate::data::block::Blocks;
use crate::data::budget::{BlockBudget, ReadBudget};
use crate::data::claim_order::ClaimPosition;
use crate::data::deadlines::Fate;
use crate::data::group::{ConsumerNumber, Group, Pending};
use crate::data::range::{RangeRead, entries_max};
use crate::data::resp_size;
use crate::data::stream::Stream;
use crate::shard::view::View;

use super::claim::admits_entry;
use super::context::{ApplyContext, Outcome};

/// An entry to deliver, and with CLAIM its previous delivery.
type Delivered = (EntryId, Option<PreviousDelivery>);

impl ApplyContext<'_> {
    pub(super) fn read_group(&mut self, read: &ReadGroup) -> Outcome {
        check_groups(self.state.at(self.now_ms), read)?;
        let mut streams = Vec::new();
        let mut budget = ReadBudget::new(read.limits);
        for (key, from) in &read.streams {
            if budget.is_spent() {
                break;
            }
            budget.start_stream(key);
            let delivered = self.read_one(read, key, *from, &mut budget)?;
            let history = matches!(from, ReadFrom::History(_));
            self.state.dirty.bytes += 48 * delivered.len();
            if let Some(stream) = self.state.stream(key)
                && (history || !delivered.is_empty())
            {
                streams.push((stream.key.clone(), deliveries(stream, delivered)));
            }
        }
        Ok(match read.claim_idle_ms {
            _ if streams.is_empty() => Reply::Nil,
            Some(_) => Reply::Deliveries(streams),
            None => {
                let entry = |delivery: Delivery<EntryRef>| delivery.entry;
                let all = |list: Vec<_>| list.into_iter().map(entry).collect();
                Reply::Streams(streams.into_iter().map(|(key, list)| (key, all(list))).collect())
            }
        })
    }

    pub(super) fn read_one(
        &mut self,
        read: &ReadGroup,
        key: &Bytes,
        from: ReadFrom,
        budget: &mut ReadBudget,
    ) -> Result<Vec<Delivered>, Stop> {
        let now_ms = self.now_ms;
        let Some(stream) = self.state.stream_mut(key) else { return Ok(Vec::new()) };
        let Some(mut group) = stream.take_group(&read.group) else { return Ok(Vec::new()) };
        let (consumer, created) = group.consumer_or_new(&read.consumer, now_ms);
        group.see(consumer, now_ms);
        let (blocks, streams) = (self.blocks, read.streams.len());
        let mut reader =
            Reader { stream, group: &mut group, blocks, budget, streams, consumer, now_ms };
        let delivered = match from {
            ReadFrom::New => reader.deliver_new(read)?,
            ReadFrom::History(after) => reader.deliver_history(read, after)?,
        };
        stream.put_group(&read.group, group);
        if created {
            self.state.dirty.bytes += 64 + read.consumer.len();
            let (key, group) = (key.clone(), read.group.clone());
            self.events.push(Event::ConsumerCreated { key, group });
        }
        Ok(delivered)
    }
}

fn deliveries(stream: &Stream, delivered: Vec<Delivered>) -> Vec<Delivery<EntryRef>> {
    let delivery = |(id, previous)| Delivery { entry: stream.entry_ref(id), previous };
    delivered.into_iter().map(delivery).collect()
}

/// A consumer that reads one stream.
struct Reader<'a> {
    stream: &'a Stream,
    /// Taken out of the stream.
    group: &'a mut Group,
    blocks: &'a dyn Blocks,
    /// The budget of the whole read.
    budget: &'a mut ReadBudget,
    /// The number of streams in the read, which share its limits.
    streams: usize,
    consumer: ConsumerNumber,
    now_ms: u64,
}

impl Reader<'_> {
    fn deliver_new(&mut self, read: &ReadGroup) -> Result<Vec<Delivered>, Fault> {
        let streams = read.streams.len();
        let mut delivered = self.deliver_again(read, entries_max(read.count, streams))?;
        let Some(mut range) = RangeRead::after(self.group.last_id, read.count, streams) else {
            return Ok(delivered);
        };
        range.entries_max -= delivered.len() as u64;
        let ids = range.ids(self.stream, self.blocks, self.budget)?;
        let Some(last) = ids.last() else { return Ok(delivered) };
        self.group.entries_read = entries_read_after(self.stream, self.group, &ids);
        self.group.last_id = *last;
        self.group.changed = true;
        if !read.no_ack {
            for id in &ids {
                // An entry may be pending already, if the group was moved back. Its count starts
                // anew.
                self.group.set_pending(*id, Pending::of(self.consumer, self.now_ms, 1));
            }
            self.group.set_active(self.consumer, self.now_ms);
        }
        let previous = read.claim_idle_ms.map(|_| PreviousDelivery::default());
        delivered.extend(ids.into_iter().map(|id| (id, previous)));
        Ok(delivered)
    }

    /// Claims pending entries of any consumer for this one.
    fn deliver_again(
        &mut self,
        read: &ReadGroup,
        entries_max: u64,
    ) -> Result<Vec<Delivered>, Fault> {
        let scans_max = scans_max(entries_max);
        let candidates: Vec<EntryId> = match read.claim_idle_ms {
            Some(idle_ms) => {
                let claimable = claimable(self.group, idle_ms, self.now_ms);
                claimable.map(|position| position.id).take(scans_max).collect()
            }
            None if read.no_ack => return Ok(Vec::new()),
            None => {
                let Some(deadlines) = self.group.deadlines() else { return Ok(Vec::new()) };
                deadlines.due(Fate::DeliverAgain, self.now_ms).take(scans_max).collect()
            }
        };
        let mut blocks = BlockBudget::of_streams(self.streams);
        let mut delivered = Vec::new();
        for id in candidates {
            let enough = delivered.len() as u64 >= entries_max || self.budget.is_spent();
            if enough || !admits_entry(self.stream, id, &mut blocks) {
                break;
            }
            let Some(before) = self.group.pending.get(&id).copied() else { continue };
            if !self.stream.still_contains(self.blocks, id)? {
                match read.claim_idle_ms {
                    None => drop(self.group.drop_pending(id)),
                    // As in Redis it stays pending. An id above the last one may still be added.
                    Some(_) if id <= self.stream.last_id => self.group.mark_deleted(id),
                    Some(_) => {}
                }
                continue;
            }
            let (idle_ms, deliveries) = (before.idle_ms(self.now_ms), before.deliveries);
            if !self.admit(id, resp_size::previous(idle_ms, deliveries))? {
                break;
            }
            let after = Pending::of(self.consumer, self.now_ms, deliveries.saturating_add(1));
            self.group.set_pending(id, after);
            self.group.set_active(self.consumer, self.now_ms);
            delivered.push((id, Some(PreviousDelivery { idle_ms, deliveries })));
        }
        self.budget.charge_blocks(blocks.bytes);
        Ok(delivered)
    }

    fn deliver_history(
        &mut self,
        read: &ReadGroup,
        after: EntryId,
    ) -> Result<Vec<Delivered>, Fault> {
        let mut blocks = BlockBudget::of_streams(self.streams);
        let ids = history(self.stream, self.group, self.consumer, after, read.count, &mut blocks);
        let mut delivered = Vec::with_capacity(ids.len());
        for id in ids {
            if !self.admit(id, 0)? {
                break;
            }
            delivered.push((id, None));
            if self.stream.still_contains(self.blocks, id)?
                && let Some(before) = self.group.pending.get(&id).copied()
            {
                let deliveries = before.deliveries.saturating_add(1);
                self.group.set_pending(id, Pending::of(self.consumer, self.now_ms, deliveries));
            }
        }
        self.budget.charge_blocks(blocks.bytes);
        Ok(delivered)
    }

    /// Whether the read may deliver this entry and `more_bytes` with it.
    fn admit(&mut self, id: EntryId, more_bytes: u64) -> Result<bool, Fault> {
        let bytes = match self.budget.limits_bytes() {
            true => self.stream.resp_bytes(self.blocks, id)?.unwrap_or(resp_size::deleted(id)),
            false => 0,
        };
        Ok(self.budget.admit(|| bytes + more_bytes))
    }
}

/// The pending entries that a claim with this minimum idle time takes, in claim order.
fn claimable(group: &Group, idle_ms: u64, now_ms: u64) -> impl Iterator<Item = ClaimPosition> {
    let order = group.claim_order.iter();
    order.take_while(move |position| position.claimable_ms(idle_ms) <= now_ms)
}

/// The most pending entries that a claim of `entries_max` entries examines.
fn scans_max(entries_max: u64) -> usize {
    let scans_max = entries_max.saturating_add(CLAIM_DELETED_MAX);
    usize::try_from(scans_max).unwrap_or(usize::MAX)
}

/// How many entries the group has read after these are delivered, if that is known.
fn entries_read_after(stream: &Stream, group: &Group, ids: &[EntryId]) -> Option<u64> {
    let first = stream.first_id();
    let (mut read, mut last) = (group.entries_read, group.last_id);
    for id in ids {
        read = match read {
            Some(count) if last >= first && !stream.has_tombstone_from(last) => {
                Some(count.saturating_add(1))
            }
            _ => stream.added_up_to(*id),
        };
        last = *id;
    }
    read
}

/// A consumer's pending entries after an id, within the limits of a read.
fn history(
    stream: &Stream,
    group: &Group,
    consumer: ConsumerNumber,
    after: EntryId,
    count: u64,
    blocks: &mut BlockBudget,
) -> Vec<EntryId> {
    let entries_max = if count == 0 { READ_ENTRIES_MAX } else { count.min(READ_ENTRIES_MAX) };
    let Some(consumer) = group.consumers.get(&consumer) else { return Vec::new() };
    consumer
        .pending
        .range((Bound::Excluded(after), Bound::Unbounded))
        .copied()
        .take_while(|id| stream.locate(*id).is_none_or(|span| blocks.admit(&span)))
        .take(usize::try_from(entries_max).unwrap_or(usize::MAX))
        .collect()
}

/// Fails unless every stream and group of the read exists. A read must not deliver from one stream
/// and then be refused for another.
fn check_groups(view: View<'_>, read: &ReadGroup) -> Result<(), Refusal> {
    for (key, _) in &read.streams {
        let stream = view.stream(key);
        if stream.is_none_or(|stream| !stream.groups.contains_key(&read.group)) {
            return Err(Refusal::NoGroupForRead {
                key: Bytes::copy_from_slice(key),
                group: Bytes::copy_from_slice(&read.group),
            });
        }
    }
    Ok(())
}

/// Whether the read would deliver an entry or create its consumer.
pub(crate) fn would_deliver(view: View<'_>, read: &ReadGroup) -> Result<bool, Refusal> {
    check_groups(view, read)?;
    let claimable = claimable_ms(view, read).is_some_and(|at_ms| at_ms <= view.now_ms());
    Ok(claimable
        || read.streams.iter().any(|(key, from)| {
            let Some(stream) = view.stream(key) else { return false };
            let Some(group) = stream.groups.get(&read.group) else { return false };
            let Some(consumer) = group.consumer(&read.consumer) else { return true };
            match from {
                ReadFrom::New => stream.length > 0 && stream.last_live_id() > group.last_id,
                ReadFrom::History(after) => {
                    let later = (Bound::Excluded(*after), Bound::Unbounded);
                    consumer.pending.range(later).next().is_some()
                }
            }
        }))
}

/// The time from which the read has a pending entry to deliver, because of its CLAIM or because of
/// a policy; `None` if there is none. CLAIM ignores pending ids above the stream's last one: they
/// don't exist, and would wake a blocked reader again and again.
pub(crate) fn claimable_ms(view: View<'_>, read: &ReadGroup) -> Option<u64> {
    let new = read.streams.iter().filter(|(_, from)| *from == ReadFrom::New);
    let first = |(key, _): &(Bytes, ReadFrom)| {
        let stream = view.stream(key)?;
        let group = stream.groups.get(&read.group)?;
        let Some(idle_ms) = read.claim_idle_ms else {
            let deadlines = group.deadlines().filter(|_| !read.no_ack)?;
            return deadlines.next_ms(Fate::DeliverAgain);
        };
        let mut order = group.claim_order.iter().take(scans_max(0));
        let first = order.find(|position| position.id <= stream.last_id)?;
        Some(first.claimable_ms(idle_ms))
    };
    new.filter_map(first).min()
}
