//! Replies as bytes: a tag, then the listed fields. A reply that a shard keeps for a session has only
//! the names of its entries (`EntryRef`); one that a leader sends to a peer has the entries (`Entry`).

use bytes::Bytes;

use crate::api::collection::CollectionType;
use crate::api::delivery::Settled;
use crate::api::error::Fault;
use crate::api::key::KeyType;
use crate::api::policy::Redriven;
use crate::api::reply::{
    Claimed, Deleted, Delivery, Entry, EntryRef, GroupInfo, PreviousDelivery, Reply,
    StreamFullInfo, StreamInfo, StreamStatus,
};

use super::controls::{
    put_holds, read_holds, read_holds_with_largest, read_holds_with_levels, read_holds_with_quotas,
    read_reasons,
};
use super::descriptions::{
    put_group, put_group_full, put_group_page, put_page, put_pending, put_summary, read_group,
    read_group_full, read_group_page_with_losses, read_group_status, read_page, read_pending,
    read_summary,
};
use super::encoded::{Encoded, numbered, records, tagged};
use super::jobs::{
    put_fetched, put_jobs, read_fetched, read_jobs, read_jobs_with_copies, read_jobs_with_progress,
};
use super::primitives::{Decoder, Put};
use super::schedule::{
    put_scheduled_page, read_page_with_repeats, read_page_with_skips, read_scheduled_page,
};
use super::scripting::{put_items, read_items};
use super::tags::ReplyTag as Tag;

const VERSION: u8 = 1;

const KEY_TYPES: [Option<KeyType>; 7] = [
    None,
    Some(KeyType::Stream),
    Some(KeyType::String),
    Some(KeyType::Collection(CollectionType::Hash)),
    Some(KeyType::Collection(CollectionType::Set)),
    Some(KeyType::Collection(CollectionType::SortedSet)),
    Some(KeyType::Collection(CollectionType::List)),
];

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

    /// Appends the bytes of [`Reply::encode`] to `buffer`.
    pub fn encode_into(&self, buffer: &mut Vec<u8>) {
        encode_into(self, buffer);
    }

    /// Decodes the result of [`Reply::encode`]; any other bytes are a [`Fault`]. Byte strings are
    /// slices of the input.
    pub fn decode(bytes: &Bytes) -> Result<Self, Fault> {
        decode(bytes)
    }
}

fn encode<E: Encoded>(reply: &Reply<E>) -> Bytes {
    let mut buffer = Vec::new();
    encode_into(reply, &mut buffer);
    Bytes::from(buffer)
}

fn encode_into<E: Encoded>(reply: &Reply<E>, buffer: &mut Vec<u8>) {
    buffer.push(VERSION);
    reply.put(buffer);
}

fn decode<E: Encoded>(bytes: &Bytes) -> Result<Reply<E>, Fault> {
    Decoder::decode(bytes, "reply", VERSION, Reply::read)
}

tagged! {
    Reply<E> by Tag {
        Added(id),
        Consumers(consumers),
        Count(count),
        Crons(crons),
        Deleted(outcomes),
        Deliveries(streams),
        Entries(entries),
        Ids(ids),
        Erased(erased),
        Whereabouts(found),
        Forecast(forecast),
        Job(job),
        Keys(keys),
        KeysAhead(page),
        Listing(listing),
        LongRange { entries, rest },
        Nil,
        NoKey,
        Ok,
        PendingPage(list),
        PendingSummary(summary),
        Policy(policy),
        Redriven(redriven),
        Refused(refusal),
        Scanned { next, keys },
        Settled(outcomes),
        Signed(number),
        Streams(streams),
        Strings(values),
        Text(text),
        Watched(numbers),
    }
    put(to) {
        Self::AutoClaimed { next, claimed, deleted } => {
            put_claimed(to, claimed);
            next.put(to);
            deleted.put(to);
        },
        Self::Fetched { entries, ack_wait_ms, is_last } => put_fetched(to, entries, *ack_wait_ms, *is_last),
        Self::Jobs(jobs) => put_jobs(to, jobs),
        Self::GroupPage(page) => put_group_page(to, page),
        Self::Groups(groups) => put_groups(to, groups),
        Self::Holds(holds) => put_holds(to, holds),
        Self::Pending(list) => put_pending(to, list),
        Self::Publishing { items, messages } => {
            to.put_tag(Tag::Publishing);
            put_items(to, items);
            messages.put(to);
        },
        Self::Reasons(reasons) => {
            to.put_tag(Tag::Reasons);
            reasons.put(to);
        },
        Self::Resolved(reply) => {
            to.put_tag(Tag::Resolved);
            reply.put(to);
        },
        Self::Scheduled(page) => put_scheduled_page(to, page),
        Self::Script(items) => {
            to.put_tag(Tag::Script);
            put_items(to, items);
        },
        Self::Stream(info) => put_stream(to, info),
        Self::StreamFull(info) => put_stream_full(to, info),
        Self::StreamPage(page) => put_page(to, Tag::StreamPage, page, |to, stream| stream.put(to)),
        Self::Transaction(replies) => {
            to.put_tag(Tag::Transaction);
            replies.put(to);
        },
        Self::Type(found) => {
            to.put_tag(Tag::Type);
            to.put_choice(&KEY_TYPES, found);
        },
    }
    read(from) {
        Tag::AutoClaimedEntries => read_auto_claimed(Claimed::Entries(Encoded::read(from)?), from)?,
        Tag::AutoClaimedIds => read_auto_claimed(Claimed::Ids(Encoded::read(from)?), from)?,
        tag @ (Tag::Fetched | Tag::FetchedLast | Tag::FetchedWithSaved) => read_fetched(from, tag)?,
        Tag::Jobs => Self::Jobs(read_jobs(from)?),
        Tag::JobsWithProgress => Self::Jobs(read_jobs_with_progress(from)?),
        Tag::JobsWithCopies => Self::Jobs(read_jobs_with_copies(from)?),
        Tag::GroupPage => Self::GroupPage(read_page(from, read_group_status)?),
        Tag::GroupPageWithLosses => Self::GroupPage(read_group_page_with_losses(from)?),
        Tag::Groups => Self::Groups(read_groups(from, false)?),
        Tag::GroupsExtended => Self::Groups(read_groups(from, true)?),
        Tag::Holds => Self::Holds(read_holds(from)?),
        Tag::HoldsWithQuotas => Self::Holds(read_holds_with_quotas(from)?),
        Tag::HoldsWithLargest => Self::Holds(read_holds_with_largest(from)?),
        Tag::HoldsWithLevels => Self::Holds(read_holds_with_levels(from)?),
        Tag::Pending => Self::Pending(read_pending(from, false)?),
        Tag::PendingReleased => Self::Pending(read_pending(from, true)?),
        Tag::Publishing => {
            Self::Publishing { items: read_items(from)?, messages: Encoded::read(from)? }
        },
        Tag::Reasons => Self::Reasons(read_reasons(from)?),
        Tag::Resolved => {
            Self::Resolved(Box::new(read_inner(from, &[Tag::Transaction, Tag::Resolved])?))
        },
        Tag::Scheduled => Self::Scheduled(read_scheduled_page(from)?),
        Tag::ScheduledWithRepeats => Self::Scheduled(read_page_with_repeats(from)?),
        Tag::ScheduledWithSkips => Self::Scheduled(read_page_with_skips(from)?),
        Tag::Script => Self::Script(read_items(from)?),
        Tag::Stream => read_stream(from, false)?,
        Tag::StreamExtended => read_stream(from, true)?,
        Tag::StreamFull => read_stream_full(from, false)?,
        Tag::StreamFullExtended => read_stream_full(from, true)?,
        Tag::StreamPage => Self::StreamPage(read_page(from, StreamStatus::read)?),
        Tag::Transaction => {
            Self::Transaction(from.list(|from| read_inner(from, &[Tag::Transaction]))?)
        },
        Tag::Type => Self::Type(from.choice(&KEY_TYPES)?),
    }
}

records! {
    Delivery<E> { entry, previous }
    EntryRef { stream, id }
    PreviousDelivery { idle_ms, deliveries }
    Redriven { done, kept, rest }
}

numbered! {
    Deleted, "unknown outcome" {
        1 => Missing,
        2 => Done,
        3 => Kept,
    }
    Settled, "unknown Settled" {
        0 => Done,
        1 => NotYours,
        2 => Parked,
        3 => NotSaved,
    }
}

impl Encoded for Entry {
    fn put(&self, to: &mut impl Put) {
        to.put_id(self.id);
        to.put_option(self.fields.as_ref(), Put::put_texts);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        Ok(Self { id: from.id()?, fields: from.option(Decoder::texts)? })
    }
}

/// A reply inside another one. It must not have one of the tags `nested`: the input must not decide
/// how deep the recursion goes.
fn read_inner<E: Encoded>(from: &mut Decoder, nested: &[Tag]) -> Result<Reply<E>, Fault> {
    if nested.iter().any(|tag| from.peek() == Some((*tag).into())) {
        return Err(from.damaged("reply in a reply"));
    }
    Reply::read(from)
}

fn put_claimed<E: Encoded>(to: &mut impl Put, claimed: &Claimed<E>) {
    match claimed {
        Claimed::Entries(entries) => {
            to.put_tag(Tag::AutoClaimedEntries);
            entries.put(to);
        }
        Claimed::Ids(ids) => {
            to.put_tag(Tag::AutoClaimedIds);
            ids.put(to);
        }
    }
}

fn read_auto_claimed<E>(claimed: Claimed<E>, from: &mut Decoder) -> Result<Reply<E>, Fault> {
    Ok(Reply::AutoClaimed { claimed, next: from.id()?, deleted: Encoded::read(from)? })
}

fn put_groups(to: &mut impl Put, groups: &[GroupInfo]) {
    let extended = groups.iter().any(|group| group.nacked_count.is_some());
    to.put_tag(if extended { Tag::GroupsExtended } else { Tag::Groups });
    to.put_list(groups, |to, group| put_group(to, group, extended));
}

fn read_groups(from: &mut Decoder, extended: bool) -> Result<Vec<GroupInfo>, Fault> {
    let groups = from.list(|from| read_group(from, extended))?;
    if extended && groups.is_empty() {
        return Err(from.damaged("no groups behind the tag of extended ones"));
    }
    Ok(groups)
}

fn put_stream<E: Encoded>(to: &mut impl Put, info: &StreamInfo<E>) {
    put_summary(to, [Tag::Stream, Tag::StreamExtended], &info.summary);
    info.groups_count.put(to);
    info.first.put(to);
    info.last.put(to);
}

fn read_stream<E: Encoded>(from: &mut Decoder, extended: bool) -> Result<Reply<E>, Fault> {
    Ok(Reply::Stream(Box::new(StreamInfo {
        summary: read_summary(from, extended)?,
        groups_count: from.number()?,
        first: Encoded::read(from)?,
        last: Encoded::read(from)?,
    })))
}

fn put_stream_full<E: Encoded>(to: &mut impl Put, info: &StreamFullInfo<E>) {
    put_summary(to, [Tag::StreamFull, Tag::StreamFullExtended], &info.summary);
    info.entries.put(to);
    let extended = info.summary.idempotence.is_some();
    to.put_list(&info.groups, |to, group| put_group_full(to, group, extended));
}

fn read_stream_full<E: Encoded>(from: &mut Decoder, extended: bool) -> Result<Reply<E>, Fault> {
    Ok(Reply::StreamFull(Box::new(StreamFullInfo {
        summary: read_summary(from, extended)?,
        entries: Encoded::read(from)?,
        groups: from.list(|from| read_group_full(from, extended))?,
    })))
}
