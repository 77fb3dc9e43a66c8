//! Commands, queries and replies about keys of any type, as bytes. Their tags are the numbers from
//! 60 to 79 in each of the three lists.

use crate::api::command::{Command, ExpireCondition, ExpireTime};
use crate::api::error::Fault;
use crate::api::key::KeyType;
use crate::api::query::{KeyAttribute, Query};
use crate::api::reply::Reply;
use crate::api::settings::ShardSettings;

use super::primitives::{Put, Reader};

/// The first byte of a command. A number is never reused.
mod command_tag {
    pub(super) const EXPIRE: u8 = 60;
    pub(super) const PERSIST: u8 = 61;
    pub(super) const EXPIRE_DUE: u8 = 62;
    pub(super) const RENAME: u8 = 63;
    pub(super) const COPY: u8 = 64;
    pub(super) const FLUSH: u8 = 65;
    pub(super) const WATCH: u8 = 66;
    pub(super) const SET: u8 = 68;
}

/// The first byte of a query. A number is never reused.
mod query_tag {
    pub(super) const SCAN: u8 = 60;
    pub(super) const KEYS: u8 = 61;
    pub(super) const KEY_AT: u8 = 62;
    pub(super) const OBJECT: u8 = 63;
    pub(super) const LIFETIME: u8 = 64;
    pub(super) const SCAN_STREAMS: u8 = 65;
    pub(super) const SCAN_STRINGS: u8 = 66;
}

/// The first byte of a reply. A number is never reused.
mod reply_tag {
    pub(super) const NO_KEY: u8 = 60;
    pub(super) const TEXT: u8 = 61;
    pub(super) const KEYS: u8 = 62;
    pub(super) const SCANNED: u8 = 63;
    pub(super) const SIGNED: u8 = 64;
    pub(super) const WATCHED: u8 = 65;
    pub(super) const STRINGS: u8 = 68;
}

pub(super) fn put_command(to: &mut Vec<u8>, command: &Command) {
    match command {
        Command::Expire { key, time, condition } => {
            to.put_u8(command_tag::EXPIRE);
            to.put_bytes(key);
            put_time(to, *time);
            to.put_u8(condition_tag(*condition));
        }
        Command::Persist { key } => {
            to.put_u8(command_tag::PERSIST);
            to.put_bytes(key);
        }
        Command::ExpireDue => to.put_u8(command_tag::EXPIRE_DUE),
        Command::Rename { key, to: new, only_new } => {
            to.put_u8(command_tag::RENAME);
            to.put_bytes(key);
            to.put_bytes(new);
            to.put_bool(*only_new);
        }
        Command::Copy { key, to: new, replace } => {
            to.put_u8(command_tag::COPY);
            to.put_bytes(key);
            to.put_bytes(new);
            to.put_bool(*replace);
        }
        Command::Flush => to.put_u8(command_tag::FLUSH),
        Command::Watch { keys } => {
            to.put_u8(command_tag::WATCH);
            to.put_list(keys, |to, key| to.put_bytes(key));
        }
        Command::Set(settings) => {
            to.put_u8(command_tag::SET);
            settings.numbers().into_iter().for_each(|number| to.put_number(number));
        }
        _ => unreachable!("the caller writes all others"),
    }
}

pub(super) fn read_command(tag: u8, from: &mut Reader) -> Result<Command, Fault> {
    Ok(match tag {
        command_tag::EXPIRE => Command::Expire {
            key: from.bytes()?,
            time: read_time(from)?,
            condition: read_condition(from)?,
        },
        command_tag::PERSIST => Command::Persist { key: from.bytes()? },
        command_tag::EXPIRE_DUE => Command::ExpireDue,
        command_tag::RENAME => {
            Command::Rename { key: from.bytes()?, to: from.bytes()?, only_new: from.bool()? }
        }
        command_tag::COPY => {
            Command::Copy { key: from.bytes()?, to: from.bytes()?, replace: from.bool()? }
        }
        command_tag::FLUSH => Command::Flush,
        command_tag::WATCH => Command::Watch { keys: from.list(Reader::bytes)? },
        command_tag::SET => Command::Set(read_settings(from)?),
        _ => return Err(from.damaged("unknown command")),
    })
}

pub(crate) fn read_settings(from: &mut Reader) -> Result<ShardSettings, Fault> {
    let mut numbers = [0; 5];
    for number in &mut numbers {
        *number = from.number()?;
    }
    Ok(ShardSettings::from_numbers(numbers))
}

pub(super) fn put_time(to: &mut Vec<u8>, time: ExpireTime) {
    let (tag, ms) = match time {
        ExpireTime::InMs(ms) => (1, ms),
        ExpireTime::AtMs(ms) => (2, ms),
    };
    to.put_u8(tag);
    to.put_signed(ms);
}

pub(super) fn read_time(from: &mut Reader) -> Result<ExpireTime, Fault> {
    match from.u8()? {
        1 => from.signed().map(ExpireTime::InMs),
        2 => from.signed().map(ExpireTime::AtMs),
        _ => Err(from.damaged("unknown time")),
    }
}

fn condition_tag(condition: ExpireCondition) -> u8 {
    match condition {
        ExpireCondition::Always => 0,
        ExpireCondition::WithoutExpiry => 1,
        ExpireCondition::WithExpiry => 2,
        ExpireCondition::Later => 3,
        ExpireCondition::Earlier => 4,
        ExpireCondition::WithExpiryEarlier => 5,
    }
}

fn read_condition(from: &mut Reader) -> Result<ExpireCondition, Fault> {
    Ok(match from.u8()? {
        0 => ExpireCondition::Always,
        1 => ExpireCondition::WithoutExpiry,
        2 => ExpireCondition::WithExpiry,
        3 => ExpireCondition::Later,
        4 => ExpireCondition::Earlier,
        5 => ExpireCondition::WithExpiryEarlier,
        _ => return Err(from.damaged("unknown condition")),
    })
}

pub(super) fn put_query(to: &mut Vec<u8>, query: &Query) {
    match query {
        Query::Scan { position, count, pattern, only } => {
            to.put_u8(match only {
                None => query_tag::SCAN,
                Some(KeyType::Stream) => query_tag::SCAN_STREAMS,
                Some(KeyType::String) => query_tag::SCAN_STRINGS,
            });
            to.put_number(*position);
            to.put_number(*count);
            to.put_option(pattern.as_ref(), |to, pattern| to.put_bytes(pattern));
        }
        Query::Keys { pattern } => {
            to.put_u8(query_tag::KEYS);
            to.put_bytes(pattern);
        }
        Query::KeyAt { position } => {
            to.put_u8(query_tag::KEY_AT);
            to.put_number(*position);
        }
        Query::Object { key, attribute } => {
            to.put_u8(query_tag::OBJECT);
            to.put_bytes(key);
            to.put_u8(attribute_tag(*attribute));
        }
        Query::Lifetime { key, absolute, in_ms } => {
            to.put_u8(query_tag::LIFETIME);
            to.put_bytes(key);
            to.put_bool(*absolute);
            to.put_bool(*in_ms);
        }
        _ => unreachable!("the caller writes all others"),
    }
}

pub(super) fn read_query(tag: u8, from: &mut Reader) -> Result<Query, Fault> {
    Ok(match tag {
        query_tag::SCAN => read_scan(from, None)?,
        query_tag::SCAN_STREAMS => read_scan(from, Some(KeyType::Stream))?,
        query_tag::SCAN_STRINGS => read_scan(from, Some(KeyType::String))?,
        query_tag::KEYS => Query::Keys { pattern: from.bytes()? },
        query_tag::KEY_AT => Query::KeyAt { position: from.number()? },
        query_tag::OBJECT => Query::Object { key: from.bytes()?, attribute: read_attribute(from)? },
        query_tag::LIFETIME => {
            Query::Lifetime { key: from.bytes()?, absolute: from.bool()?, in_ms: from.bool()? }
        }
        _ => return Err(from.damaged("unknown query")),
    })
}

fn read_scan(from: &mut Reader, only: Option<KeyType>) -> Result<Query, Fault> {
    let (position, count) = (from.number()?, from.number()?);
    Ok(Query::Scan { position, count, pattern: from.option(Reader::bytes)?, only })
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

fn read_attribute(from: &mut Reader) -> Result<KeyAttribute, Fault> {
    Ok(match from.u8()? {
        1 => KeyAttribute::Encoding,
        2 => KeyAttribute::References,
        3 => KeyAttribute::IdleTime,
        4 => KeyAttribute::Frequency,
        5 => KeyAttribute::Bytes,
        _ => return Err(from.damaged("unknown attribute of a key")),
    })
}

pub(super) fn put_reply<E>(to: &mut Vec<u8>, reply: &Reply<E>) {
    match reply {
        Reply::NoKey => to.put_u8(reply_tag::NO_KEY),
        Reply::Watched(numbers) => {
            to.put_u8(reply_tag::WATCHED);
            to.put_list(numbers, |to, number| to.put_option(*number, Put::put_number));
        }
        Reply::Signed(number) => {
            to.put_u8(reply_tag::SIGNED);
            to.put_signed(*number);
        }
        Reply::Text(text) => {
            to.put_u8(reply_tag::TEXT);
            to.put_bytes(text);
        }
        Reply::Strings(values) => {
            to.put_u8(reply_tag::STRINGS);
            to.put_list(values, |to, value| to.put_option(value.as_deref(), Put::put_bytes));
        }
        Reply::Keys(keys) => {
            to.put_u8(reply_tag::KEYS);
            to.put_list(keys, |to, key| to.put_bytes(key));
        }
        Reply::Scanned { next, keys } => {
            to.put_u8(reply_tag::SCANNED);
            to.put_number(*next);
            to.put_list(keys, |to, key| to.put_bytes(key));
        }
        _ => unreachable!("the caller writes all others"),
    }
}

pub(super) fn read_reply<E>(tag: u8, from: &mut Reader) -> Result<Reply<E>, Fault> {
    Ok(match tag {
        reply_tag::NO_KEY => Reply::NoKey,
        reply_tag::WATCHED => Reply::Watched(from.list(|from| from.option(Reader::number))?),
        reply_tag::SIGNED => Reply::Signed(from.signed()?),
        reply_tag::TEXT => Reply::Text(from.bytes()?),
        reply_tag::STRINGS => Reply::Strings(from.list(|from| from.option(Reader::bytes))?),
        reply_tag::KEYS => Reply::Keys(from.list(Reader::bytes)?),
        reply_tag::SCANNED => {
            Reply::Scanned { next: from.number()?, keys: from.list(Reader::bytes)? }
        }
        _ => return Err(from.damaged("unknown reply")),
    })
}
