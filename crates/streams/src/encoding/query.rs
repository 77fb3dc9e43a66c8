//! Queries as bytes, for peers: a tag, then the fields in the order of the type.

use bytes::Bytes;

use crate::api::error::Fault;
use crate::api::query::{After, Query};
use crate::api::read::ReadLimits;
use crate::api::string::StringAttribute;

use super::keys;
use super::policies;
use super::primitives::{Put, Reader};
use super::reads::{
    put_read_limits, put_tagged_read, read_group_read, read_limited_group_read, read_read_limits,
};

const VERSION: u8 = 1;

/// The first byte of a query. A number is never reused; `keys` has those from 60 to 79.
mod tag {
    pub(super) const LENGTH: u8 = 1;
    pub(super) const RANGE: u8 = 2;
    pub(super) const READ: u8 = 3;
    pub(super) const PENDING_SUMMARY: u8 = 4;
    pub(super) const PENDING_RANGE: u8 = 5;
    pub(super) const STREAM: u8 = 6;
    pub(super) const STREAM_FULL: u8 = 7;
    pub(super) const GROUPS: u8 = 8;
    pub(super) const CONSUMERS: u8 = 9;
    pub(super) const EXISTS: u8 = 10;
    pub(super) const TYPE: u8 = 11;
    pub(super) const KEYS_COUNT: u8 = 12;
    pub(super) const WOULD_DELIVER: u8 = 13;
    pub(super) const LAST_IDS: u8 = 80;
    pub(super) const STRING: u8 = 81;
    pub(super) const STRINGS: u8 = 82;
    pub(super) const STREAM_PAGE: u8 = 83;
    pub(super) const GROUP_PAGE: u8 = 84;
    pub(super) const READ_LIMITED: u8 = 40;
    pub(super) const WOULD_DELIVER_LIMITED: u8 = 41;
}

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
        Reader::decode(bytes, "query", VERSION, read_query)
    }
}

pub(super) fn put_query(to: &mut Vec<u8>, query: &Query) {
    match query {
        Query::Length { key } => to.put_tagged(tag::LENGTH, &[key]),
        Query::Range { key, start, end, count, reverse } => {
            to.put_tagged(tag::RANGE, &[key]);
            to.put_id(*start);
            to.put_id(*end);
            to.put_option(*count, Put::put_number);
            to.put_bool(*reverse);
        }
        Query::Read { count, limits, streams } => {
            let plain = *limits == ReadLimits::default();
            to.put_u8(if plain { tag::READ } else { tag::READ_LIMITED });
            to.put_number(*count);
            to.put_list(streams, |to, (key, after)| {
                to.put_bytes(key);
                put_after(to, *after);
            });
            if !plain {
                put_read_limits(to, *limits);
            }
        }
        Query::PendingSummary { key, group } => to.put_tagged(tag::PENDING_SUMMARY, &[key, group]),
        Query::PendingRange { key, group, min_idle_ms, start, end, count, consumer } => {
            to.put_tagged(tag::PENDING_RANGE, &[key, group]);
            to.put_number(*min_idle_ms);
            to.put_id(*start);
            to.put_id(*end);
            to.put_number(*count);
            to.put_option(consumer.as_ref(), |to, name| to.put_bytes(name));
        }
        Query::Stream { key } => to.put_tagged(tag::STREAM, &[key]),
        Query::StreamFull { key, count } => {
            to.put_tagged(tag::STREAM_FULL, &[key]);
            to.put_number(*count);
        }
        Query::Groups { key } => to.put_tagged(tag::GROUPS, &[key]),
        Query::Consumers { key, group } => to.put_tagged(tag::CONSUMERS, &[key, group]),
        Query::Exists { keys } => put_keys(to, tag::EXISTS, keys),
        Query::Type { key } => to.put_tagged(tag::TYPE, &[key]),
        Query::KeysCount => to.put_u8(tag::KEYS_COUNT),
        Query::LastIds { keys } => put_keys(to, tag::LAST_IDS, keys),
        Query::Strings { keys } => put_keys(to, tag::STRINGS, keys),
        Query::String { key, attribute } => {
            to.put_tagged(tag::STRING, &[key]);
            to.put_choice(&STRING_ATTRIBUTES, attribute);
        }
        Query::WouldDeliver(read) => {
            put_tagged_read(to, read, tag::WOULD_DELIVER, tag::WOULD_DELIVER_LIMITED);
        }
        Query::StreamPage { prefix, from, count } => {
            to.put_tagged(tag::STREAM_PAGE, &[prefix, from]);
            to.put_number(*count);
        }
        Query::GroupPage { key, from, count } => {
            to.put_tagged(tag::GROUP_PAGE, &[key, from]);
            to.put_number(*count);
        }
        _ if policies::put_query_of_policies(to, query) => {}
        _ => keys::put_query(to, query),
    }
}

fn put_keys(to: &mut Vec<u8>, tag: u8, keys: &[Bytes]) {
    to.put_u8(tag);
    to.put_list(keys, |to, key| to.put_bytes(key));
}

pub(super) fn read_query(from: &mut Reader) -> Result<Query, Fault> {
    Ok(match from.u8()? {
        tag::LENGTH => Query::Length { key: from.bytes()? },
        tag::RANGE => Query::Range {
            key: from.bytes()?,
            start: from.id()?,
            end: from.id()?,
            count: from.option(Reader::number)?,
            reverse: from.bool()?,
        },
        tag::READ => {
            let (count, streams) = (from.number()?, read_streams(from)?);
            Query::Read { count, limits: ReadLimits::default(), streams }
        }
        tag::READ_LIMITED => {
            let (count, streams, limits) =
                (from.number()?, read_streams(from)?, read_read_limits(from)?);
            if limits == ReadLimits::default() {
                return Err(from.damaged("a limited read without limits"));
            }
            Query::Read { count, limits, streams }
        }
        tag::PENDING_SUMMARY => Query::PendingSummary { key: from.bytes()?, group: from.bytes()? },
        tag::PENDING_RANGE => Query::PendingRange {
            key: from.bytes()?,
            group: from.bytes()?,
            min_idle_ms: from.number()?,
            start: from.id()?,
            end: from.id()?,
            count: from.number()?,
            consumer: from.option(Reader::bytes)?,
        },
        tag::STREAM => Query::Stream { key: from.bytes()? },
        tag::STREAM_FULL => Query::StreamFull { key: from.bytes()?, count: from.number()? },
        tag::GROUPS => Query::Groups { key: from.bytes()? },
        tag::CONSUMERS => Query::Consumers { key: from.bytes()?, group: from.bytes()? },
        tag::EXISTS => Query::Exists { keys: from.list(Reader::bytes)? },
        tag::TYPE => Query::Type { key: from.bytes()? },
        tag::KEYS_COUNT => Query::KeysCount,
        tag::LAST_IDS => Query::LastIds { keys: from.list(Reader::bytes)? },
        tag::WOULD_DELIVER => Query::WouldDeliver(read_group_read(from)?),
        tag::WOULD_DELIVER_LIMITED => Query::WouldDeliver(read_limited_group_read(from)?),
        tag::STRING => {
            Query::String { key: from.bytes()?, attribute: from.choice(&STRING_ATTRIBUTES)? }
        }
        tag::STRINGS => Query::Strings { keys: from.list(Reader::bytes)? },
        tag::STREAM_PAGE => {
            Query::StreamPage { prefix: from.bytes()?, from: from.bytes()?, count: from.number()? }
        }
        tag::GROUP_PAGE => {
            Query::GroupPage { key: from.bytes()?, from: from.bytes()?, count: from.number()? }
        }
        tag @ ..100 => return keys::read_query(tag, from),
        tag => return policies::read_query_of_policies(tag, from),
    })
}

fn read_streams(from: &mut Reader) -> Result<Vec<(Bytes, After)>, Fault> {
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

fn read_after(from: &mut Reader) -> Result<After, Fault> {
    match from.u8()? {
        1 => Ok(After::Id(from.id()?)),
        2 => Ok(After::Last),
        3 => Ok(After::Newest),
        _ => Err(from.damaged("unknown position to read from")),
    }
}
