//! Replies as bytes: a tag, then the fields in the order of the type. Kept replies name their
//! entries; those that a leader sends to a peer contain them.
#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use bytes::Bytes;

use crate::api::collection::CollectionType;
use crate::api::delivery::{Fetched, Settled};
use crate::api::error::Fault;
use crate::api::id::StreamNumber;
use crate::api::key::KeyType;
use crate::api::policy::Redriven;
use crate::api::reply::{
    Claimed, Deleted, Delivery, Entry, EntryRef, PendingSummary, PreviousDelivery, Reply,
    StreamFullInfo, StreamInfo,
};

use super::clock::{put_ahead_page, read_ahead_page};
use super::collections::{put_listing, read_listing};
use super::controls::{
    put_holds, put_reasons, read_holds, read_holds_of_14, read_holds_with_quotas, read_reasons,
};
use super::descriptions::{
    put_group, put_group_full, put_group_page, put_page, put_pending_status, put_stream_status,
    put_summary, read_consumer, read_group, read_group_full, read_group_page_with_losses,
    read_group_status, read_page, read_pending, read_pending_status, read_stream_status,
    read_summary,
};
use super::long_range::{put_range_rest, read_range_rest};
use super::policy_values::{put_policy, read_policy};
use super::primitives::{Decoder, Put};
use super::refusal::{put_refusal, read_refusal};
use super::schedule::{
    put_cron, put_scheduled_page, read_cron, read_page_with_repeats, read_page_with_skips,
    read_scheduled_page,
};
use super::scripting::{put_items, put_message, read_items, read_message};
use super::tags::ReplyTag as Tag;

const VERSION: u8 = 1;

const SETTLED: [Settled; 3] = [Settled::Done, Settled::NotYours, Settled::Parked];
const KEY_TYPES: [Option<KeyType>; 7] = [
    None,
    Some(KeyType::Stream),
    Some(KeyType::String),
    Some(KeyType::Collection(CollectionType::Hash)),
    Some(KeyType::Collection(CollectionType::Set)),
    Some(KeyType::Collection(CollectionType::SortedSet)),
    Some(KeyType::Collection(CollectionType::List)),
];

/// An entry inside a reply: its name, or the entry with its fields.
pub(crate) trait EncodedEntry: Sized {
    fn put(&self, to: &mut impl Put);
    fn read(from: &mut Decoder) -> Result<Self, Fault>;
}

impl EncodedEntry for EntryRef {
    fn put(&self, to: &mut impl Put) {
        to.put_number(self.stream.0);
        to.put_id(self.id);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        Ok(Self { stream: StreamNumber(from.number()?), id: from.id()? })
    }
}

impl EncodedEntry for Entry {
    fn put(&self, to: &mut impl Put) {
        to.put_id(self.id);
        to.put_option(self.fields.as_ref(), Put::put_texts);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        Ok(Self { id: from.id()?, fields: from.option(Decoder::texts)? })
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
    Decoder::decode(bytes, "reply", VERSION, read_reply)
}

fn put_entries<E: EncodedEntry>(to: &mut impl Put, entries: &[E]) {
    to.put_list(entries, |to, entry| entry.put(to));
}

#[expect(clippy::too_many_lines, reason = "a table with one arm for each reply")]
pub(crate) fn put_reply<E: EncodedEntry>(to: &mut impl Put, reply: &Reply<E>) {
    match reply {
        Reply::Ok => to.put_tag(Tag::Ok),
        Reply::Nil => to.put_tag(Tag::Nil),
        Reply::Count(count) => {
            to.put_tag(Tag::Count);
            to.put_number(*count);
        }
        Reply::Added(id) => {
            to.put_tag(Tag::Added);
            to.put_id(*id);
        }
        Reply::Entries(entries) => {
            to.put_tag(Tag::Entries);
            put_entries(to, entries);
        }
        Reply::LongRange { entries, rest } => {
            to.put_tag(Tag::LongRange);
            put_entries(to, entries);
            put_range_rest(to, rest);
        }
        Reply::Ids(ids) => {
            to.put_tag(Tag::Ids);
            to.put_list(ids, |to, id| to.put_id(*id));
        }
        Reply::Deleted(done) => {
            to.put_tag(Tag::Deleted);
            to.put_list(done, |to, done| {
                to.put_u8(match done {
                    Deleted::Missing => 1,
                    Deleted::Done => 2,
                    Deleted::Kept => 3,
                });
            });
        }
        Reply::Streams(streams) => {
            to.put_tag(Tag::Streams);
            to.put_list(streams, |to, (key, entries)| {
                to.put_bytes(key);
                put_entries(to, entries);
            });
        }
        Reply::Deliveries(streams) => {
            to.put_tag(Tag::Deliveries);
            to.put_list(streams, |to, (key, deliveries)| {
                to.put_bytes(key);
                to.put_list(deliveries, put_delivery);
            });
        }
        Reply::AutoClaimed { next, claimed, deleted } => {
            match claimed {
                Claimed::Entries(entries) => {
                    to.put_tag(Tag::AutoClaimedEntries);
                    put_entries(to, entries);
                }
                Claimed::Ids(ids) => {
                    to.put_tag(Tag::AutoClaimedIds);
                    to.put_list(ids, |to, id| to.put_id(*id));
                }
            }
            to.put_id(*next);
            to.put_list(deleted, |to, id| to.put_id(*id));
        }
        Reply::Transaction(replies) => {
            to.put_tag(Tag::Transaction);
            to.put_list(replies, put_reply);
        }
        Reply::Resolved(reply) => {
            to.put_tag(Tag::Resolved);
            put_reply(to, reply);
        }
        Reply::PendingSummary(summary) => {
            to.put_tag(Tag::PendingSummary);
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
            to.put_tag(if released { Tag::PendingReleased } else { Tag::Pending });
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
            put_summary(to, [Tag::Stream, Tag::StreamExtended], &info.summary);
            to.put_number(info.groups_count);
            to.put_option(info.first.as_ref(), |to, entry| entry.put(to));
            to.put_option(info.last.as_ref(), |to, entry| entry.put(to));
        }
        Reply::StreamFull(info) => {
            put_summary(to, [Tag::StreamFull, Tag::StreamFullExtended], &info.summary);
            put_entries(to, &info.entries);
            let extended = info.summary.idempotence.is_some();
            to.put_list(&info.groups, |to, group| put_group_full(to, group, extended));
        }
        Reply::Groups(groups) => {
            let extended = groups.iter().any(|group| group.nacked_count.is_some());
            to.put_tag(if extended { Tag::GroupsExtended } else { Tag::Groups });
            to.put_list(groups, |to, group| put_group(to, group, extended));
        }
        Reply::Consumers(consumers) => {
            to.put_tag(Tag::Consumers);
            to.put_list(consumers, |to, consumer| {
                to.put_bytes(&consumer.name);
                to.put_number(consumer.pending_count);
                to.put_number(consumer.idle_ms);
                to.put_option(consumer.inactive_ms, Put::put_number);
            });
        }
        Reply::Type(found) => {
            to.put_tag(Tag::Type);
            to.put_choice(&KEY_TYPES, found);
        }
        Reply::Refused(refusal) => {
            to.put_tag(Tag::Refused);
            put_refusal(to, refusal);
        }
        Reply::Policy(policy) => {
            to.put_tag(Tag::Policy);
            to.put_option(policy.as_deref(), put_policy);
        }
        Reply::Fetched { entries, ack_wait_ms, is_last } => {
            to.put_tag(if *is_last { Tag::FetchedLast } else { Tag::Fetched });
            to.put_list(entries, |to, fetched| {
                fetched.entry.put(to);
                to.put_number(fetched.number);
                to.put_number(fetched.deliveries);
            });
            to.put_option(*ack_wait_ms, Put::put_number);
        }
        Reply::Settled(results) => {
            to.put_tag(Tag::Settled);
            to.put_list(results, |to, result| to.put_choice(&SETTLED, result));
        }
        Reply::Redriven(redriven) => {
            to.put_tag(Tag::Redriven);
            to.put_number(redriven.done);
            to.put_number(redriven.kept);
            to.put_option(redriven.rest, |to, (start, end)| {
                to.put_id(start);
                to.put_id(end);
            });
        }
        Reply::StreamPage(page) => put_page(to, Tag::StreamPage, page, put_stream_status),
        Reply::GroupPage(page) => put_group_page(to, page),
        Reply::PendingPage(list) => {
            to.put_tag(Tag::PendingPage);
            to.put_list(list, put_pending_status);
        }
        Reply::KeysAhead(page) => {
            to.put_tag(Tag::KeysAhead);
            put_ahead_page(to, page);
        }
        Reply::Holds(holds) => put_holds(to, holds),
        Reply::Scheduled(page) => put_scheduled_page(to, page),
        Reply::Crons(crons) => {
            to.put_tag(Tag::Crons);
            to.put_list(crons, put_cron);
        }
        Reply::Reasons(list) => {
            to.put_tag(Tag::Reasons);
            put_reasons(to, list);
        }
        Reply::Script(items) => {
            to.put_tag(Tag::Script);
            put_items(to, items);
        }
        Reply::Publishing { items, messages } => {
            to.put_tag(Tag::Publishing);
            put_items(to, items);
            to.put_list(messages, put_message);
        }
        Reply::Listing(listing) => {
            to.put_tag(Tag::Listing);
            put_listing(to, listing);
        }
        Reply::NoKey => to.put_tag(Tag::NoKey),
        Reply::Watched(numbers) => {
            to.put_tag(Tag::Watched);
            to.put_list(numbers, |to, number| to.put_option(*number, Put::put_number));
        }
        Reply::Signed(number) => {
            to.put_tag(Tag::Signed);
            to.put_signed(*number);
        }
        Reply::Text(text) => {
            to.put_tag(Tag::Text);
            to.put_bytes(text);
        }
        Reply::Strings(values) => {
            to.put_tag(Tag::Strings);
            to.put_list(values, |to, value| to.put_option(value.as_deref(), Put::put_bytes));
        }
        Reply::Keys(keys) => {
            to.put_tag(Tag::Keys);
            to.put_list(keys, |to, key| to.put_bytes(key));
        }
        Reply::Scanned { next, keys } => {
            to.put_tag(Tag::Scanned);
            to.put_number(*next);
            to.put_list(keys, |to, key| to.put_bytes(key));
        }
    }
}

#[expect(clippy::too_many_lines, reason = "a table with one arm for each reply")]
pub(crate) fn read_reply<E: EncodedEntry>(from: &mut Decoder) -> Result<Reply<E>, Fault> {
    Ok(match Tag::read(from)? {
        Tag::Ok => Reply::Ok,
        Tag::Nil => Reply::Nil,
        Tag::Count => Reply::Count(from.number()?),
        Tag::Added => Reply::Added(from.id()?),
        Tag::Entries => Reply::Entries(from.list(E::read)?),
        Tag::LongRange => Reply::LongRange {
            entries: from.list(E::read)?,
            rest: Box::new(read_range_rest(from)?),
        },
        Tag::Ids => Reply::Ids(from.list(Decoder::id)?),
        Tag::Streams => Reply::Streams(from.list(|from| Ok((from.bytes()?, from.list(E::read)?)))?),
        Tag::Deleted => Reply::Deleted(from.list(|from| match from.u8()? {
            1 => Ok(Deleted::Missing),
            2 => Ok(Deleted::Done),
            3 => Ok(Deleted::Kept),
            _ => Err(from.damaged("unknown outcome")),
        })?),
        Tag::Deliveries => {
            Reply::Deliveries(from.list(|from| Ok((from.bytes()?, from.list(read_delivery)?)))?)
        }
        Tag::AutoClaimedEntries => {
            let claimed = Claimed::Entries(from.list(E::read)?);
            Reply::AutoClaimed { claimed, next: from.id()?, deleted: from.list(Decoder::id)? }
        }
        Tag::AutoClaimedIds => {
            let claimed = Claimed::Ids(from.list(Decoder::id)?);
            Reply::AutoClaimed { claimed, next: from.id()?, deleted: from.list(Decoder::id)? }
        }
        Tag::PendingSummary => Reply::PendingSummary(PendingSummary {
            total: from.number()?,
            range: from.option(|from| Ok((from.id()?, from.id()?)))?,
            consumers: from.list(|from| Ok((from.bytes()?, from.number()?)))?,
        }),
        Tag::Pending => {
            Reply::Pending(from.list(|from| read_pending(from, |from| from.number().map(Some)))?)
        }
        Tag::PendingReleased => {
            let idle = |from: &mut Decoder| from.option(Decoder::number);
            let pending = from.list(|from| read_pending(from, idle))?;
            if pending.iter().all(|entry| entry.idle_ms.is_some()) {
                return Err(from.damaged("pending entries tagged as released, and none is"));
            }
            Reply::Pending(pending)
        }
        tag @ (Tag::Stream | Tag::StreamExtended) => Reply::Stream(Box::new(StreamInfo {
            summary: read_summary(from, tag == Tag::StreamExtended)?,
            groups_count: from.number()?,
            first: from.option(E::read)?,
            last: from.option(E::read)?,
        })),
        tag @ (Tag::StreamFull | Tag::StreamFullExtended) => {
            let extended = tag == Tag::StreamFullExtended;
            Reply::StreamFull(Box::new(StreamFullInfo {
                summary: read_summary(from, extended)?,
                entries: from.list(E::read)?,
                groups: from.list(|from| read_group_full(from, extended))?,
            }))
        }
        Tag::Groups => Reply::Groups(from.list(|from| read_group(from, false))?),
        Tag::GroupsExtended => {
            let groups = from.list(|from| read_group(from, true))?;
            if groups.is_empty() {
                return Err(from.damaged("no groups behind the tag of extended ones"));
            }
            Reply::Groups(groups)
        }
        Tag::Consumers => Reply::Consumers(from.list(read_consumer)?),
        Tag::Type => Reply::Type(from.choice(&KEY_TYPES)?),
        Tag::Refused => Reply::Refused(read_refusal(from)?),
        Tag::Transaction => {
            Reply::Transaction(from.list(|from| read_inner(from, &[Tag::Transaction]))?)
        }
        Tag::Resolved => {
            Reply::Resolved(Box::new(read_inner(from, &[Tag::Transaction, Tag::Resolved])?))
        }
        Tag::Policy => Reply::Policy(from.option(read_policy)?.map(Box::new)),
        tag @ (Tag::Fetched | Tag::FetchedLast) => Reply::Fetched {
            entries: from.list(|from| {
                Ok(Fetched {
                    entry: E::read(from)?,
                    number: from.number()?,
                    deliveries: from.number()?,
                })
            })?,
            ack_wait_ms: from.option(Decoder::number)?,
            is_last: tag == Tag::FetchedLast,
        },
        Tag::Settled => Reply::Settled(from.list(|from| from.choice(&SETTLED))?),
        Tag::Redriven => Reply::Redriven(Redriven {
            done: from.number()?,
            kept: from.number()?,
            rest: from.option(|from| Ok((from.id()?, from.id()?)))?,
        }),
        Tag::StreamPage => Reply::StreamPage(read_page(from, read_stream_status)?),
        Tag::GroupPage => Reply::GroupPage(read_page(from, read_group_status)?),
        Tag::GroupPageWithLosses => Reply::GroupPage(read_group_page_with_losses(from)?),
        Tag::PendingPage => Reply::PendingPage(from.list(read_pending_status)?),
        Tag::KeysAhead => Reply::KeysAhead(read_ahead_page(from)?),
        Tag::Holds => Reply::Holds(read_holds(from)?),
        Tag::Scheduled => Reply::Scheduled(read_scheduled_page(from)?),
        Tag::HoldsWithQuotas => Reply::Holds(read_holds_with_quotas(from)?),
        Tag::ScheduledWithRepeats => Reply::Scheduled(read_page_with_repeats(from)?),
        Tag::ScheduledWithSkips => Reply::Scheduled(read_page_with_skips(from)?),
        Tag::HoldsOf14 => Reply::Holds(read_holds_of_14(from)?),
        Tag::Crons => Reply::Crons(from.list(read_cron)?),
        Tag::Reasons => Reply::Reasons(read_reasons(from)?),
        Tag::Publishing => {
            Reply::Publishing { items: read_items(from)?, messages: from.list(read_message)? }
        }
        Tag::Listing => Reply::Listing(read_listing(from)?),
        Tag::Script => Reply::Script(read_items(from)?),
        Tag::NoKey => Reply::NoKey,
        Tag::Watched => Reply::Watched(from.list(|from| from.option(Decoder::number))?),
        Tag::Signed => Reply::Signed(from.signed()?),
        Tag::Text => Reply::Text(from.bytes()?),
        Tag::Strings => Reply::Strings(from.list(|from| from.option(Decoder::bytes))?),
        Tag::Keys => Reply::Keys(from.list(Decoder::bytes)?),
        Tag::Scanned => Reply::Scanned { next: from.number()?, keys: from.list(Decoder::bytes)? },
    })
}

/// A reply inside another one. It must not have one of the tags `nested`: the input must not decide
/// how deep the recursion goes.
fn read_inner<E: EncodedEntry>(from: &mut Decoder, nested: &[Tag]) -> Result<Reply<E>, Fault> {
    if nested.iter().any(|tag| from.peek() == Some((*tag).into())) {
        return Err(from.damaged("reply in a reply"));
    }
    read_reply(from)
}

fn put_delivery<E: EncodedEntry>(to: &mut impl Put, delivery: &Delivery<E>) {
    delivery.entry.put(to);
    to.put_option(delivery.previous, |to, previous| {
        to.put_number(previous.idle_ms);
        to.put_number(previous.deliveries);
    });
}

fn read_delivery<E: EncodedEntry>(from: &mut Decoder) -> Result<Delivery<E>, Fault> {
    let entry = E::read(from)?;
    let previous = from.option(|from| {
        Ok(PreviousDelivery { idle_ms: from.number()?, deliveries: from.number()? })
    })?;
    Ok(Delivery { entry, previous })
}
