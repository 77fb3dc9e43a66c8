//! Queries as bytes, for peers: a tag, then the fields in the order of the type.
#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use bytes::Bytes;

use crate::api::error::Fault;
use crate::api::key::KeyType;
use crate::api::query::{After, KeyAttribute, Query};
use crate::api::read::ReadLimits;
use crate::api::string::StringAttribute;

use super::collections::{COLLECTION_TYPES, put_reading, read_reading};
use super::long_range::{put_range_rest, read_range_rest};
use super::primitives::{Decoder, Put};
use super::reads::{
    ReadTags, put_read_limits, put_tagged_read, read_deferring_group_read, read_group_read,
    read_group_read_in_call, read_limited_group_read, read_read_limits,
};
use super::tags::QueryTag as Tag;

const VERSION: u8 = 1;

const READ_TAGS: ReadTags<Tag> = ReadTags {
    plain: Tag::WouldDeliver,
    limited: Tag::WouldDeliverLimited,
    deferring: Tag::WouldDeliverDeferring,
    in_call: Tag::WouldDeliverInCall,
};

const STRING_ATTRIBUTES: [StringAttribute; 3] =
    [StringAttribute::Value, StringAttribute::Length, StringAttribute::Digest];

impl Query {
    /// Encodes the query.
    pub fn encode(&self) -> Bytes {
        let mut buffer = vec![VERSION];
        put_query(&mut buffer, self);
        Bytes::from(buffer)
    }

    /// Decodes the result of [`Query::encode`]; any other bytes are a [`Fault`].
    pub fn decode(bytes: &Bytes) -> Result<Self, Fault> {
        Decoder::decode(bytes, "query", VERSION, read_query)
    }
}

#[expect(clippy::too_many_lines, reason = "a table with one arm for each query")]
pub(super) fn put_query(to: &mut Vec<u8>, query: &Query) {
    match query {
        Query::Length { key } => to.put_tagged(Tag::Length, &[key]),
        Query::Range { key, start, end, count, reverse } => {
            to.put_tagged(Tag::Range, &[key]);
            to.put_id(*start);
            to.put_id(*end);
            to.put_option(*count, Put::put_number);
            to.put_bool(*reverse);
        }
        Query::RangeRest(rest) => {
            to.put_tag(Tag::RangeRest);
            put_range_rest(to, rest);
        }
        Query::Read { count, limits, streams } => {
            let plain = *limits == ReadLimits::default();
            to.put_tag(if plain { Tag::Read } else { Tag::ReadLimited });
            to.put_number(*count);
            to.put_list(streams, |to, (key, after)| {
                to.put_bytes(key);
                put_after(to, *after);
            });
            if !plain {
                put_read_limits(to, *limits);
            }
        }
        Query::PendingSummary { key, group } => to.put_tagged(Tag::PendingSummary, &[key, group]),
        Query::PendingRange { key, group, min_idle_ms, start, end, count, consumer } => {
            to.put_tagged(Tag::PendingRange, &[key, group]);
            to.put_number(*min_idle_ms);
            to.put_id(*start);
            to.put_id(*end);
            to.put_number(*count);
            to.put_option(consumer.as_ref(), |to, name| to.put_bytes(name));
        }
        Query::Stream { key } => to.put_tagged(Tag::Stream, &[key]),
        Query::StreamFull { key, count } => {
            to.put_tagged(Tag::StreamFull, &[key]);
            to.put_number(*count);
        }
        Query::Groups { key } => to.put_tagged(Tag::Groups, &[key]),
        Query::Consumers { key, group } => to.put_tagged(Tag::Consumers, &[key, group]),
        Query::Exists { keys } => put_keys(to, Tag::Exists, keys),
        Query::Type { key } => to.put_tagged(Tag::Type, &[key]),
        Query::Reasons { key, group, start, end } => {
            to.put_tagged(Tag::Reasons, &[key, group]);
            to.put_id(*start);
            to.put_id(*end);
        }
        Query::Blocker { key, group, id } => {
            to.put_tagged(Tag::Blocker, &[key, group]);
            to.put_id(*id);
        }
        Query::KeysAhead { position } => {
            to.put_tag(Tag::KeysAhead);
            to.put_number(*position);
        }
        Query::KeysCount => to.put_tag(Tag::KeysCount),
        Query::LastIds { keys } => put_keys(to, Tag::LastIds, keys),
        Query::Collection { key, of_type, reading } => {
            to.put_tagged(Tag::Collection, &[key]);
            to.put_choice(&COLLECTION_TYPES, of_type);
            put_reading(to, reading);
        }
        Query::Strings { keys } => put_keys(to, Tag::Strings, keys),
        Query::String { key, attribute } => {
            to.put_tagged(Tag::String, &[key]);
            to.put_choice(&STRING_ATTRIBUTES, attribute);
        }
        Query::WouldDeliver(read) => {
            put_tagged_read(to, read, READ_TAGS);
        }
        Query::StreamPage { prefix, from, count } => {
            to.put_tagged(Tag::StreamPage, &[prefix, from]);
            to.put_number(*count);
        }
        Query::GroupPage { key, from, count } => {
            to.put_tagged(Tag::GroupPage, &[key, from]);
            to.put_number(*count);
        }
        Query::PendingPage { key, group, from, count } => {
            to.put_tagged(Tag::PendingPage, &[key, group]);
            to.put_id(*from);
            to.put_number(*count);
        }
        Query::OldestUnacknowledged { key, group } => {
            to.put_tagged(Tag::OldestUnacknowledged, &[key, group]);
        }
        Query::Holds { key, group, keys_max, lists_largest } => {
            let tag = if *lists_largest { Tag::HoldsWithLargest } else { Tag::Holds };
            to.put_tagged(tag, &[key, group]);
            to.put_number(*keys_max);
        }
        Query::Scheduled { key, after, count } => {
            to.put_tagged(Tag::Scheduled, &[key]);
            to.put_option(*after, Put::put_id);
            to.put_number(*count);
        }
        Query::Policy { key, group } => to.put_tagged(Tag::Policy, &[key, group]),
        Query::Scan { position, count, pattern, only } => {
            match only {
                None => to.put_tag(Tag::Scan),
                Some(KeyType::Stream) => to.put_tag(Tag::ScanStreams),
                Some(KeyType::String) => to.put_tag(Tag::ScanStrings),
                Some(KeyType::Collection(of_type)) => {
                    to.put_tag(Tag::ScanCollections);
                    to.put_choice(&COLLECTION_TYPES, of_type);
                }
            }
            to.put_number(*position);
            to.put_number(*count);
            to.put_option(pattern.as_ref(), |to, pattern| to.put_bytes(pattern));
        }
        Query::Keys { pattern } => {
            to.put_tag(Tag::Keys);
            to.put_bytes(pattern);
        }
        Query::KeyAt { position } => {
            to.put_tag(Tag::KeyAt);
            to.put_number(*position);
        }
        Query::Object { key, attribute } => {
            to.put_tag(Tag::Object);
            to.put_bytes(key);
            to.put_u8(attribute_tag(*attribute));
        }
        Query::Lifetime { key, absolute, in_ms } => {
            to.put_tag(Tag::Lifetime);
            to.put_bytes(key);
            to.put_bool(*absolute);
            to.put_bool(*in_ms);
        }
    }
}

#[expect(clippy::too_many_lines, reason = "a table with one arm for each query")]
pub(super) fn read_query(from: &mut Decoder) -> Result<Query, Fault> {
    Ok(match Tag::read(from)? {
        Tag::Length => Query::Length { key: from.bytes()? },
        Tag::Range => Query::Range {
            key: from.bytes()?,
            start: from.id()?,
            end: from.id()?,
            count: from.option(Decoder::number)?,
            reverse: from.bool()?,
        },
        Tag::RangeRest => Query::RangeRest(read_range_rest(from)?),
        Tag::Read => {
            let count = from.number()?;
            let streams = read_streams(from)?;
            Query::Read { count, limits: ReadLimits::default(), streams }
        }
        Tag::ReadLimited => {
            let count = from.number()?;
            let streams = read_streams(from)?;
            let limits = read_read_limits(from)?;
            if limits == ReadLimits::default() {
                return Err(from.damaged("a limited read without limits"));
            }
            Query::Read { count, limits, streams }
        }
        Tag::PendingSummary => Query::PendingSummary { key: from.bytes()?, group: from.bytes()? },
        Tag::PendingRange => Query::PendingRange {
            key: from.bytes()?,
            group: from.bytes()?,
            min_idle_ms: from.number()?,
            start: from.id()?,
            end: from.id()?,
            count: from.number()?,
            consumer: from.option(Decoder::bytes)?,
        },
        Tag::Stream => Query::Stream { key: from.bytes()? },
        Tag::StreamFull => Query::StreamFull { key: from.bytes()?, count: from.number()? },
        Tag::Groups => Query::Groups { key: from.bytes()? },
        Tag::Consumers => Query::Consumers { key: from.bytes()?, group: from.bytes()? },
        Tag::Exists => Query::Exists { keys: from.list(Decoder::bytes)? },
        Tag::Type => Query::Type { key: from.bytes()? },
        Tag::Reasons => Query::Reasons {
            key: from.bytes()?,
            group: from.bytes()?,
            start: from.id()?,
            end: from.id()?,
        },
        Tag::Blocker => Query::Blocker { key: from.bytes()?, group: from.bytes()?, id: from.id()? },
        Tag::KeysAhead => Query::KeysAhead { position: from.number()? },
        Tag::KeysCount => Query::KeysCount,
        Tag::LastIds => Query::LastIds { keys: from.list(Decoder::bytes)? },
        Tag::WouldDeliver => Query::WouldDeliver(read_group_read(from)?),
        Tag::WouldDeliverLimited => Query::WouldDeliver(read_limited_group_read(from)?),
        Tag::WouldDeliverInCall => Query::WouldDeliver(read_group_read_in_call(from)?),
        Tag::WouldDeliverDeferring => Query::WouldDeliver(read_deferring_group_read(from)?),
        Tag::String => {
            Query::String { key: from.bytes()?, attribute: from.choice(&STRING_ATTRIBUTES)? }
        }
        Tag::Strings => Query::Strings { keys: from.list(Decoder::bytes)? },
        Tag::StreamPage => {
            Query::StreamPage { prefix: from.bytes()?, from: from.bytes()?, count: from.number()? }
        }
        Tag::GroupPage => {
            Query::GroupPage { key: from.bytes()?, from: from.bytes()?, count: from.number()? }
        }
        Tag::PendingPage => read_pending_page(from)?,
        Tag::OldestUnacknowledged => {
            Query::OldestUnacknowledged { key: from.bytes()?, group: from.bytes()? }
        }
        Tag::Holds => read_holds(from, false)?,
        Tag::HoldsWithLargest => read_holds(from, true)?,
        Tag::Scheduled => Query::Scheduled {
            key: from.bytes()?,
            after: from.option(Decoder::id)?,
            count: from.number()?,
        },
        Tag::Policy => Query::Policy { key: from.bytes()?, group: from.bytes()? },
        Tag::Scan => read_scan(from, None)?,
        Tag::Collection => Query::Collection {
            key: from.bytes()?,
            of_type: from.choice(&COLLECTION_TYPES)?,
            reading: read_reading(from)?,
        },
        Tag::ScanCollections => {
            let of_type = from.choice(&COLLECTION_TYPES)?;
            read_scan(from, Some(KeyType::Collection(of_type)))?
        }
        Tag::ScanStreams => read_scan(from, Some(KeyType::Stream))?,
        Tag::ScanStrings => read_scan(from, Some(KeyType::String))?,
        Tag::Keys => Query::Keys { pattern: from.bytes()? },
        Tag::KeyAt => Query::KeyAt { position: from.number()? },
        Tag::Object => Query::Object { key: from.bytes()?, attribute: read_attribute(from)? },
        Tag::Lifetime => {
            Query::Lifetime { key: from.bytes()?, absolute: from.bool()?, in_ms: from.bool()? }
        }
    })
}

fn put_keys(to: &mut Vec<u8>, tag: Tag, keys: &[Bytes]) {
    to.put_tag(tag);
    to.put_list(keys, |to, key| to.put_bytes(key));
}

fn read_streams(from: &mut Decoder) -> Result<Vec<(Bytes, After)>, Fault> {
    from.list(|from| Ok((from.bytes()?, read_after(from)?)))
}

fn put_after(to: &mut Vec<u8>, after: After) {
    match after {
        After::Id(id) => {
            to.put_u8(1);
            to.put_id(id);
        }
        After::Last => to.put_u8(2),
        After::Newest => to.put_u8(3),
    }
}

fn read_after(from: &mut Decoder) -> Result<After, Fault> {
    match from.u8()? {
        1 => Ok(After::Id(from.id()?)),
        2 => Ok(After::Last),
        3 => Ok(After::Newest),
        _ => Err(from.damaged("unknown position to read from")),
    }
}

fn read_pending_page(from: &mut Decoder) -> Result<Query, Fault> {
    Ok(Query::PendingPage {
        key: from.bytes()?,
        group: from.bytes()?,
        from: from.id()?,
        count: from.number()?,
    })
}

fn read_holds(from: &mut Decoder, lists_largest: bool) -> Result<Query, Fault> {
    let key = from.bytes()?;
    let group = from.bytes()?;
    Ok(Query::Holds { key, group, keys_max: from.number()?, lists_largest })
}

fn read_scan(from: &mut Decoder, only: Option<KeyType>) -> Result<Query, Fault> {
    let position = from.number()?;
    let count = from.number()?;
    Ok(Query::Scan { position, count, pattern: from.option(Decoder::bytes)?, only })
}

fn attribute_tag(attribute: KeyAttribute) -> u8 {
    match attribute {
        KeyAttribute::Encoding => 1,
        KeyAttribute::References => 2,
        KeyAttribute::IdleTime => 3,
        KeyAttribute::Frequency => 4,
        KeyAttribute::Bytes => 5,
    }
}

fn read_attribute(from: &mut Decoder) -> Result<KeyAttribute, Fault> {
    Ok(match from.u8()? {
        1 => KeyAttribute::Encoding,
        2 => KeyAttribute::References,
        3 => KeyAttribute::IdleTime,
        4 => KeyAttribute::Frequency,
        5 => KeyAttribute::Bytes,
        _ => return Err(from.damaged("unknown attribute of a key")),
    })
}
