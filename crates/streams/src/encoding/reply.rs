//! Replies as bytes: a tag, then the fields in the order of the type. Kept replies name their
//! entries; those that a leader sends to a peer contain them.

use bytes::Bytes;

use crate::api::error::Fault;
use crate::api::id::StreamNumber;
use crate::api::key::KeyType;
use crate::api::reply::{
    Claimed, ConsumerFullInfo, ConsumerInfo, Deleted, Delivery, Entry, EntryRef, GroupFullInfo,
    GroupInfo, IdempotenceInfo, PendingDetail, PendingEntry, PendingSummary, PreviousDelivery,
    Reply, StreamFullInfo, StreamInfo, StreamSummary,
};

use super::delivery_replies;
use super::keys;
use super::policies;
use super::primitives::{Put, Reader};
use super::refusal::{put_refusal, read_refusal};

const VERSION: u8 = 1;

/// The first byte of a reply. A number is never reused; `keys` has those from 60 on.
///
/// The `_EXTENDED` tags have fields that the first released version doesn't know.
mod tag {
    pub(super) const OK: u8 = 1;
    pub(super) const NIL: u8 = 2;
    pub(super) const COUNT: u8 = 3;
    pub(super) const ADDED: u8 = 4;
    pub(super) const ENTRIES: u8 = 5;
    pub(super) const IDS: u8 = 6;
    pub(super) const STREAMS: u8 = 7;
    pub(super) const AUTO_CLAIMED_ENTRIES: u8 = 8;
    pub(super) const AUTO_CLAIMED_IDS: u8 = 9;
    pub(super) const PENDING_SUMMARY: u8 = 10;
    pub(super) const PENDING: u8 = 11;
    pub(super) const STREAM: u8 = 12;
    pub(super) const STREAM_FULL: u8 = 13;
    pub(super) const GROUPS: u8 = 14;
    pub(super) const CONSUMERS: u8 = 15;
    pub(super) const TYPE: u8 = 16;
    pub(super) const REFUSED: u8 = 17;
    pub(super) const DELIVERIES: u8 = 40;
    pub(super) const DELETED: u8 = 41;
    pub(super) const PENDING_RELEASED: u8 = 42;
    pub(super) const STREAM_EXTENDED: u8 = 43;
    pub(super) const STREAM_FULL_EXTENDED: u8 = 44;
    pub(super) const GROUPS_EXTENDED: u8 = 45;
    pub(super) const TRANSACTION: u8 = 66;
    pub(super) const RESOLVED: u8 = 67;
}

const KEY_TYPES: [Option<KeyType>; 3] = [None, Some(KeyType::Stream), Some(KeyType::String)];

/// An entry inside a reply: its name, or the entry with its fields.
pub(crate) trait EncodedEntry: Sized {
    fn put(&self, to: &mut Vec<u8>);
    fn read(from: &mut Reader) -> Result<Self, Fault>;
}

impl EncodedEntry for EntryRef {
    fn put(&self, to: &mut Vec<u8>) {
        to.put_number(self.stream.0);
        to.put_id(self.id);
    }

    fn read(from: &mut Reader) -> Result<Self, Fault> {
        Ok(Self { stream: StreamNumber(from.number()?), id: from.id()? })
    }
}

impl EncodedEntry for Entry {
    fn put(&self, to: &mut Vec<u8>) {
        to.put_id(self.id);
        to.put_option(self.fields.as_ref(), Put::put_texts);
    }

    fn read(from: &mut Reader) -> Result<Self, Fault> {
        Ok(Self { id: from.id()?, fields: from.option(Reader::texts)? })
    }
}

impl Reply<EntryRef> {
    /// Encodes the reply.
    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    /// Decodes the result of [`Reply::encode`]; any other bytes are a [`Fault`]. Byte strings are
    /// slices of the input.
    pub fn decode(bytes: &Bytes) -> Result<Self, Fault> {
        decode(bytes)
    }
}

impl Reply<Entry> {
    /// Encodes the reply.
    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    /// Decodes the result of [`Reply::encode`]; any other bytes are a [`Fault`]. Byte strings are
    /// slices of the input.
    pub fn decode(bytes: &Bytes) -> Result<Self, Fault> {
        decode(bytes)
    }
}

fn encode<E: EncodedEntry>(reply: &Reply<E>) -> Bytes {
    let mut buffer = vec![VERSION];
    put_reply(&mut buffer, reply);
    Bytes::from(buffer)
}

fn decode<E: EncodedEntry>(bytes: &Bytes) -> Result<Reply<E>, Fault> {
    Reader::decode(bytes, "reply", VERSION, read_reply)
}

fn put_entries<E: EncodedEntry>(to: &mut Vec<u8>, entries: &[E]) {
    to.put_list(entries, |to, entry| entry.put(to));
}

pub(crate) fn put_reply<E: EncodedEntry>(to: &mut Vec<u8>, reply: &Reply<E>) {
    match reply {
        Reply::Ok => to.put_u8(tag::OK),
        Reply::Nil => to.put_u8(tag::NIL),
        Reply::Count(count) => {
            to.put_u8(tag::COUNT);
            to.put_number(*count);
        }
        Reply::Added(id) => {
            to.put_u8(tag::ADDED);
            to.put_id(*id);
        }
        Reply::Entries(entries) => {
            to.put_u8(tag::ENTRIES);
            put_entries(to, entries);
        }
        Reply::Ids(ids) => {
            to.put_u8(tag::IDS);
            to.put_list(ids, |to, id| to.put_id(*id));
        }
        Reply::Deleted(done) => {
            to.put_u8(tag::DELETED);
            to.put_list(done, |to, done| {
                to.put_u8(match done {
                    Deleted::Missing => 1,
                    Deleted::Done => 2,
                    Deleted::Kept => 3,
                });
            });
        }
        Reply::Streams(streams) => {
            to.put_u8(tag::STREAMS);
            to.put_list(streams, |to, (key, entries)| {
                to.put_bytes(key);
                put_entries(to, entries);
            });
        }
        Reply::Deliveries(streams) => {
            to.put_u8(tag::DELIVERIES);
            to.put_list(streams, |to, (key, deliveries)| {
                to.put_bytes(key);
                to.put_list(deliveries, put_delivery);
            });
        }
        Reply::AutoClaimed { next, claimed, deleted } => {
            match claimed {
                Claimed::Entries(entries) => {
                    to.put_u8(tag::AUTO_CLAIMED_ENTRIES);
                    put_entries(to, entries);
                }
                Claimed::Ids(ids) => {
                    to.put_u8(tag::AUTO_CLAIMED_IDS);
                    to.put_list(ids, |to, id| to.put_id(*id));
                }
            }
            to.put_id(*next);
            to.put_list(deleted, |to, id| to.put_id(*id));
        }
        Reply::Transaction(replies) => {
            to.put_u8(tag::TRANSACTION);
            to.put_list(replies, put_reply);
        }
        Reply::Resolved(reply) => {
            to.put_u8(tag::RESOLVED);
            put_reply(to, reply);
        }
        _ => put_description(to, reply),
    }
}

/// Replies that describe streams, groups and consumers; `keys` has the rest.
fn put_description<E: EncodedEntry>(to: &mut Vec<u8>, reply: &Reply<E>) {
    match reply {
        Reply::PendingSummary(summary) => {
            to.put_u8(tag::PENDING_SUMMARY);
            to.put_number(summary.total);
            to.put_option(summary.range, |to, (first, last)| {
                to.put_id(first);
                to.put_id(last);
            });
            to.put_list(&summary.consumers, |to, (name, count)| {
                to.put_bytes(name);
                to.put_number(*count);
            });
        }
        Reply::Pending(list) => {
            let released = list.iter().any(|pending| pending.idle_ms.is_none());
            to.put_u8(if released { tag::PENDING_RELEASED } else { tag::PENDING });
            to.put_list(list, |to, pending| {
                to.put_id(pending.id);
                to.put_bytes(&pending.consumer);
                match pending.idle_ms {
                    Some(idle_ms) if !released => to.put_number(idle_ms),
                    idle_ms => to.put_option(idle_ms, Put::put_number),
                }
                to.put_number(pending.deliveries);
            });
        }
        Reply::Stream(info) => {
            put_summary(to, [tag::STREAM, tag::STREAM_EXTENDED], &info.summary);
            to.put_number(info.groups_count);
            to.put_option(info.first.as_ref(), |to, entry| entry.put(to));
            to.put_option(info.last.as_ref(), |to, entry| entry.put(to));
        }
        Reply::StreamFull(info) => {
            put_summary(to, [tag::STREAM_FULL, tag::STREAM_FULL_EXTENDED], &info.summary);
            put_entries(to, &info.entries);
            let extended = info.summary.idempotence.is_some();
            to.put_list(&info.groups, |to, group| put_group_full(to, group, extended));
        }
        Reply::Groups(groups) => {
            let extended = groups.iter().any(|group| group.nacked_count.is_some());
            to.put_u8(if extended { tag::GROUPS_EXTENDED } else { tag::GROUPS });
            to.put_list(groups, |to, group| put_group(to, group, extended));
        }
        Reply::Consumers(consumers) => {
            to.put_u8(tag::CONSUMERS);
            to.put_list(consumers, |to, consumer| {
                to.put_bytes(&consumer.name);
                to.put_number(consumer.pending_count);
                to.put_number(consumer.idle_ms);
                to.put_option(consumer.inactive_ms, Put::put_number);
            });
        }
        Reply::Type(found) => {
            to.put_u8(tag::TYPE);
            to.put_choice(&KEY_TYPES, found);
        }
        Reply::Refused(refusal) => {
            to.put_u8(tag::REFUSED);
            put_refusal(to, refusal);
        }
        _ if policies::put_reply_of_policies(to, reply) => {}
        _ if delivery_replies::put_reply(to, reply) => {}
        _ => keys::put_reply(to, reply),
    }
}

pub(crate) fn read_reply<E: EncodedEntry>(from: &mut Reader) -> Result<Reply<E>, Fault> {
    Ok(match from.u8()? {
        tag::OK => Reply::Ok,
        tag::NIL => Reply::Nil,
        tag::COUNT => Reply::Count(from.number()?),
        tag::ADDED => Reply::Added(from.id()?),
        tag::ENTRIES => Reply::Entries(from.list(E::read)?),
        tag::IDS => Reply::Ids(from.list(Reader::id)?),
        tag::STREAMS => Reply::Streams(from.list(|from| Ok((from.bytes()?, from.list(E::read)?)))?),
        tag::DELETED => Reply::Deleted(from.list(|from| match from.u8()? {
            1 => Ok(Deleted::Missing),
            2 => Ok(Deleted::Done),
            3 => Ok(Deleted::Kept),
            _ => Err(from.damaged("unknown outcome")),
        })?),
        tag::DELIVERIES => {
            Reply::Deliveries(from.list(|from| Ok((from.bytes()?, from.list(read_delivery)?)))?)
        }
        tag::AUTO_CLAIMED_ENTRIES => {
            let claimed = Claimed::Entries(from.list(E::read)?);
            Reply::AutoClaimed { claimed, next: from.id()?, deleted: from.list(Reader::id)? }
        }
        tag::AUTO_CLAIMED_IDS => {
            let claimed = Claimed::Ids(from.list(Reader::id)?);
            Reply::AutoClaimed { claimed, next: from.id()?, deleted: from.list(Reader::id)? }
        }
        tag::PENDING_SUMMARY => Reply::PendingSummary(PendingSummary {
            total: from.number()?,
            range: from.option(|from| Ok((from.id()?, from.id()?)))?,
            consumers: from.list(|from| Ok((from.bytes()?, from.number()?)))?,
        }),
        tag::PENDING => {
            Reply::Pending(from.list(|from| read_pending(from, |from| from.number().map(Some)))?)
        }
        tag::PENDING_RELEASED => {
            let idle = |from: &mut Reader| from.option(Reader::number);
            let pending = from.list(|from| read_pending(from, idle))?;
            if pending.iter().all(|entry| entry.idle_ms.is_some()) {
                return Err(from.damaged("pending entries tagged as released, and none is"));
            }
            Reply::Pending(pending)
        }
        tag @ (tag::STREAM | tag::STREAM_EXTENDED) => Reply::Stream(Box::new(StreamInfo {
            summary: read_summary(from, tag == tag::STREAM_EXTENDED)?,
            groups_count: from.number()?,
            first: from.option(E::read)?,
            last: from.option(E::read)?,
        })),
        tag @ (tag::STREAM_FULL | tag::STREAM_FULL_EXTENDED) => {
            let extended = tag == tag::STREAM_FULL_EXTENDED;
            Reply::StreamFull(Box::new(StreamFullInfo {
                summary: read_summary(from, extended)?,
                entries: from.list(E::read)?,
                groups: from.list(|from| read_group_full(from, extended))?,
            }))
        }
        tag::GROUPS => Reply::Groups(from.list(|from| read_group(from, false))?),
        tag::GROUPS_EXTENDED => {
            let groups = from.list(|from| read_group(from, true))?;
            if groups.is_empty() {
                return Err(from.damaged("no groups behind the tag of extended ones"));
            }
            Reply::Groups(groups)
        }
        tag::CONSUMERS => Reply::Consumers(from.list(read_consumer)?),
        tag::TYPE => Reply::Type(from.choice(&KEY_TYPES)?),
        tag::REFUSED => Reply::Refused(read_refusal(from)?),
        tag => return read_nested(tag, from),
    })
}

/// Replies that contain other ones, and those of `keys`.
fn read_nested<E: EncodedEntry>(tag: u8, from: &mut Reader) -> Result<Reply<E>, Fault> {
    match tag {
        tag::TRANSACTION => {
            let steps = from.list(|from| read_inner(from, &[tag::TRANSACTION]))?;
            Ok(Reply::Transaction(steps))
        }
        tag::RESOLVED => {
            let reply = read_inner(from, &[tag::TRANSACTION, tag::RESOLVED])?;
            Ok(Reply::Resolved(Box::new(reply)))
        }
        tag @ 120.. => delivery_replies::read_reply(tag, from),
        tag @ ..100 => keys::read_reply(tag, from),
        tag => policies::read_reply_of_policies(tag, from),
    }
}

/// A reply inside another one. It must not have one of the tags `nested`: the input must not decide
/// how deep the recursion goes.
fn read_inner<E: EncodedEntry>(from: &mut Reader, nested: &[u8]) -> Result<Reply<E>, Fault> {
    if from.peek().is_some_and(|tag| nested.contains(&tag)) {
        return Err(from.damaged("reply in a reply"));
    }
    read_reply(from)
}

fn put_delivery<E: EncodedEntry>(to: &mut Vec<u8>, delivery: &Delivery<E>) {
    delivery.entry.put(to);
    to.put_option(delivery.previous, |to, previous| {
        to.put_number(previous.idle_ms);
        to.put_number(previous.deliveries);
    });
}

fn read_delivery<E: EncodedEntry>(from: &mut Reader) -> Result<Delivery<E>, Fault> {
    let entry = E::read(from)?;
    let previous = from.option(|from| {
        Ok(PreviousDelivery { idle_ms: from.number()?, deliveries: from.number()? })
    })?;
    Ok(Delivery { entry, previous })
}

fn read_pending(
    from: &mut Reader,
    idle_ms: impl FnOnce(&mut Reader) -> Result<Option<u64>, Fault>,
) -> Result<PendingEntry, Fault> {
    Ok(PendingEntry {
        id: from.id()?,
        consumer: from.bytes()?,
        idle_ms: idle_ms(from)?,
        deliveries: from.number()?,
    })
}

fn read_consumer(from: &mut Reader) -> Result<ConsumerInfo, Fault> {
    Ok(ConsumerInfo {
        name: from.bytes()?,
        pending_count: from.number()?,
        idle_ms: from.number()?,
        inactive_ms: from.option(Reader::number)?,
    })
}

/// A summary behind one of two tags, which says whether it describes producers.
fn put_summary(to: &mut Vec<u8>, [plain, extended]: [u8; 2], summary: &StreamSummary) {
    to.put_u8(if summary.idempotence.is_some() { extended } else { plain });
    to.put_number(summary.length);
    to.put_number(summary.blocks_count);
    to.put_number(summary.tree_nodes_count);
    to.put_id(summary.last_id);
    to.put_id(summary.max_deleted_id);
    to.put_number(summary.entries_added);
    to.put_id(summary.first_id);
    if let Some(known) = &summary.idempotence {
        let bounds = [known.duration_ms, known.ids_max, known.producers_count, known.ids_count];
        let counts = [known.added, known.duplicates, known.dropped];
        bounds.into_iter().chain(counts).for_each(|number| to.put_number(number));
    }
}

fn read_summary(from: &mut Reader, extended: bool) -> Result<StreamSummary, Fault> {
    Ok(StreamSummary {
        length: from.number()?,
        blocks_count: from.number()?,
        tree_nodes_count: from.number()?,
        last_id: from.id()?,
        max_deleted_id: from.id()?,
        entries_added: from.number()?,
        first_id: from.id()?,
        idempotence: if extended { Some(read_idempotence(from)?) } else { None },
    })
}

fn read_idempotence(from: &mut Reader) -> Result<IdempotenceInfo, Fault> {
    Ok(IdempotenceInfo {
        duration_ms: from.number()?,
        ids_max: from.number()?,
        producers_count: from.number()?,
        ids_count: from.number()?,
        added: from.number()?,
        duplicates: from.number()?,
        dropped: from.number()?,
    })
}

pub(super) fn put_group(to: &mut Vec<u8>, group: &GroupInfo, extended: bool) {
    to.put_bytes(&group.name);
    to.put_number(group.consumers_count);
    to.put_number(group.pending_count);
    to.put_id(group.last_delivered_id);
    to.put_option(group.entries_read, Put::put_number);
    to.put_option(group.lag, Put::put_number);
    if extended {
        to.put_option(group.unread, Put::put_number);
        to.put_number(group.nacked_count.unwrap_or(0));
    }
}

pub(super) fn read_group(from: &mut Reader, extended: bool) -> Result<GroupInfo, Fault> {
    Ok(GroupInfo {
        name: from.bytes()?,
        consumers_count: from.number()?,
        pending_count: from.number()?,
        last_delivered_id: from.id()?,
        entries_read: from.option(Reader::number)?,
        lag: from.option(Reader::number)?,
        unread: if extended { from.option(Reader::number)? } else { None },
        nacked_count: if extended { Some(from.number()?) } else { None },
    })
}

fn put_group_full(to: &mut Vec<u8>, group: &GroupFullInfo, extended: bool) {
    put_group(to, &group.info, extended);
    to.put_list(&group.pending, put_detail);
    to.put_list(&group.consumers, |to, consumer| {
        to.put_bytes(&consumer.name);
        to.put_number(consumer.seen_ms);
        to.put_option(consumer.active_ms, Put::put_number);
        to.put_number(consumer.pending_count);
        to.put_list(&consumer.pending, put_detail);
    });
}

fn read_group_full(from: &mut Reader, extended: bool) -> Result<GroupFullInfo, Fault> {
    Ok(GroupFullInfo {
        info: read_group(from, extended)?,
        pending: from.list(read_detail)?,
        consumers: from.list(|from| {
            Ok(ConsumerFullInfo {
                name: from.bytes()?,
                seen_ms: from.number()?,
                active_ms: from.option(Reader::number)?,
                pending_count: from.number()?,
                pending: from.list(read_detail)?,
            })
        })?,
    })
}

fn put_detail(to: &mut Vec<u8>, detail: &PendingDetail) {
    to.put_id(detail.id);
    to.put_bytes(&detail.consumer);
    to.put_number(detail.delivered_ms);
    to.put_number(detail.deliveries);
}

fn read_detail(from: &mut Reader) -> Result<PendingDetail, Fault> {
    Ok(PendingDetail {
        id: from.id()?,
        consumer: from.bytes()?,
        delivered_ms: from.number()?,
        deliveries: from.number()?,
    })
}
