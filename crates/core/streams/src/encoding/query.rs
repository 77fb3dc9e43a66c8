//! Queries as bytes, for peers: a tag, then the listed fields.

use bytes::Bytes;

use crate::api::collection::CollectionType;
use crate::api::error::Fault;
use crate::api::key::KeyType;
use crate::api::long_range::RangeRest;
use crate::api::query::{After, KeyAttribute, Query};
use crate::api::read::ReadLimits;
use crate::api::read::Receiver;

use super::encoded::{Encoded, numbered, records, tagged};
use super::primitives::{Decoder, Put};
use super::reads::{
    ReadTags, put_tagged_read, read_group_read, read_group_read_for, read_group_read_in_call,
    read_limited_group_read,
};
use super::tags::QueryTag as Tag;

const VERSION: u8 = 1;

const READ_TAGS: ReadTags<Tag> = ReadTags {
    plain: Tag::WouldDeliver,
    limited: Tag::WouldDeliverLimited,
    deferring: Tag::WouldDeliverDeferring,
    continued: Tag::WouldDeliverContinued,
    in_call: Tag::WouldDeliverInCall,
};

impl Query {
    /// Encodes the query.
    pub fn encode(&self) -> Bytes {
        let mut buffer = vec![VERSION];
        self.put(&mut buffer);
        Bytes::from(buffer)
    }

    /// Decodes the result of [`Query::encode`]; any other bytes are a [`Fault`].
    pub fn decode(bytes: &Bytes) -> Result<Self, Fault> {
        Decoder::decode(bytes, "query", VERSION, Self::read)
    }
}

tagged! {
    Query by Tag {
        Blocker { key, group, id },
        Collection { key, of_type, reading },
        CombinedSets { keys, operation },
        Consumers { key, group },
        Exists { keys },
        GroupPage { key, from, count },
        Groups { key },
        Erasure(erasure),
        OrphanedResults { key, from },
        Whereabouts { key, group, ids },
        Forecast { key, assumption },
        Job { key, group, job, seen },
        Jobs { key, group, ids },
        KeyAt { position },
        Keys { pattern },
        KeysAhead { position },
        KeysCount,
        LastIds { keys },
        Length { key },
        Lifetime { key, absolute, in_ms },
        Object { key, attribute },
        OldestUnacknowledged { key, group },
        PendingPage { key, group, from, count },
        PendingRange { key, group, min_idle_ms, start, end, count, consumer },
        PendingSummary { key, group },
        Policy { key, group },
        RangeRest(rest),
        Reasons { key, group, start, end },
        Scheduled { key, after, count },
        Stream { key },
        StreamFull { key, count },
        StreamPage { prefix, from, count },
        String { key, attribute },
        Strings { keys },
        Tokens { key, group, tokens },
        Type { key },
    }
    put(to) {
        Self::Holds { key, group, keys_max, lists_largest } => {
            let tag = if *lists_largest { Tag::HoldsWithLargest } else { Tag::Holds };
            to.put_tagged(tag, &[key, group]);
            to.put_number(*keys_max);
        },
        Self::Range { key, start, end, count, reverse, trimmed_up_to } => {
            to.put_tagged(trimmed_up_to.map_or(Tag::Range, |_| Tag::RangeUnlessTrimmed), &[key]);
            to.put_id(*start);
            to.put_id(*end);
            count.put(to);
            to.put_bool(*reverse);
            trimmed_up_to.iter().for_each(|id| to.put_id(*id));
        },
        Self::Read { count, limits, streams } => {
            let is_plain = *limits == ReadLimits::default();
            to.put_tag(if is_plain { Tag::Read } else { Tag::ReadLimited });
            to.put_number(*count);
            streams.put(to);
            if !is_plain {
                limits.put(to);
            }
        },
        Self::Scan { position, count, pattern, only } => {
            put_scan_tag(to, *only);
            to.put_number(*position);
            to.put_number(*count);
            pattern.put(to);
        },
        Self::WouldDeliver(read) => put_tagged_read(to, read, READ_TAGS),
    }
    read(from) {
        Tag::Holds => read_holds(from, false)?,
        Tag::HoldsWithLargest => read_holds(from, true)?,
        Tag::Range => read_range(from, false)?,
        Tag::RangeUnlessTrimmed => read_range(from, true)?,
        Tag::Read => Self::Read {
            count: from.number()?,
            streams: Encoded::read(from)?,
            limits: ReadLimits::default(),
        },
        Tag::ReadLimited => read_limited_read(from)?,
        Tag::Scan => read_scan(from, None)?,
        Tag::ScanStreams => read_scan(from, Some(KeyType::Stream))?,
        Tag::ScanStrings => read_scan(from, Some(KeyType::String))?,
        Tag::ScanCollections => {
            let of_type = CollectionType::read(from)?;
            read_scan(from, Some(KeyType::Collection(of_type)))?
        },
        Tag::WouldDeliver => Self::WouldDeliver(read_group_read(from)?),
        Tag::WouldDeliverLimited => Self::WouldDeliver(read_limited_group_read(from)?),
        Tag::WouldDeliverDeferring => {
            Self::WouldDeliver(read_group_read_for(Receiver::SharedReply, from)?)
        },
        Tag::WouldDeliverContinued => {
            Self::WouldDeliver(read_group_read_for(Receiver::ContinuedReply, from)?)
        },
        Tag::WouldDeliverInCall => Self::WouldDeliver(read_group_read_in_call(from)?),
    }
}

records! {
    RangeRest { key, stream, start, end, reverse, count }
}

numbered! {
    After, "unknown position to read from" {
        1 => Id(id),
        2 => Last,
        3 => Newest,
    }
    KeyAttribute, "unknown attribute of a key" {
        1 => Encoding,
        2 => References,
        3 => IdleTime,
        4 => Frequency,
        5 => Bytes,
    }
}

fn read_range(from: &mut Decoder, has_condition: bool) -> Result<Query, Fault> {
    Ok(Query::Range {
        key: from.bytes()?,
        start: from.id()?,
        end: from.id()?,
        count: Encoded::read(from)?,
        reverse: from.bool()?,
        trimmed_up_to: has_condition.then(|| from.id()).transpose()?,
    })
}

fn read_holds(from: &mut Decoder, lists_largest: bool) -> Result<Query, Fault> {
    let key = from.bytes()?;
    let group = from.bytes()?;
    Ok(Query::Holds { key, group, keys_max: from.number()?, lists_largest })
}

fn read_limited_read(from: &mut Decoder) -> Result<Query, Fault> {
    let count = from.number()?;
    let streams = Encoded::read(from)?;
    let limits = ReadLimits::read(from)?;
    if limits == ReadLimits::default() {
        return Err(from.damaged("a limited read without limits"));
    }
    Ok(Query::Read { count, limits, streams })
}

fn put_scan_tag(to: &mut impl Put, only: Option<KeyType>) {
    match only {
        None => to.put_tag(Tag::Scan),
        Some(KeyType::Stream) => to.put_tag(Tag::ScanStreams),
        Some(KeyType::String) => to.put_tag(Tag::ScanStrings),
        Some(KeyType::Collection(of_type)) => {
            to.put_tag(Tag::ScanCollections);
            of_type.put(to);
        }
    }
}

fn read_scan(from: &mut Decoder, only: Option<KeyType>) -> Result<Query, Fault> {
    let position = from.number()?;
    let count = from.number()?;
    Ok(Query::Scan { position, count, pattern: from.option(Decoder::bytes)?, only })
}
