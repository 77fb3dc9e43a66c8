//! Commands on strings as bytes: a tag, then the fields in the order of the type. A cluster's log has
//! them only from format 7 on.

use crate::api::error::Fault;
use crate::api::string::{Condition, Expiry, Extension, SetReply, StringCommand};

use super::arguments::{put_time, read_time};
use super::primitives::{Decoder, Put};

/// A number is never reused.
mod tag {
    pub(super) const SET: u8 = 1;
    pub(super) const GET_EXPIRE: u8 = 2;
    pub(super) const GET_DELETE: u8 = 3;
    pub(super) const APPEND: u8 = 4;
    pub(super) const INCREMENT: u8 = 5;
    pub(super) const DELETE_IF: u8 = 6;
    pub(super) const UNLOCK: u8 = 7;
    pub(super) const EXTEND_LOCK: u8 = 8;
    pub(super) const LOCK_LIFETIME: u8 = 9;
}

const SET_REPLIES: [SetReply; 4] =
    [SetReply::Ok, SetReply::Previous, SetReply::Flag, SetReply::Count];
const EXTENSIONS: [Extension; 4] =
    [Extension::Set, Extension::Replace, Extension::Add, Extension::Shorten];

pub(super) fn put_command(to: &mut Vec<u8>, command: &StringCommand) {
    match command {
        StringCommand::Set { pairs, condition, expiry, reply } => {
            to.put_u8(tag::SET);
            to.put_list(pairs, |to, (key, value)| {
                to.put_bytes(key);
                to.put_bytes(value);
            });
            put_condition(to, condition);
            put_expiry(to, *expiry);
            to.put_choice(&SET_REPLIES, reply);
        }
        StringCommand::GetExpire { key, expiry } => {
            to.put_tagged(tag::GET_EXPIRE, &[key]);
            put_expiry(to, *expiry);
        }
        StringCommand::GetDelete { key } => to.put_tagged(tag::GET_DELETE, &[key]),
        StringCommand::Append { key, suffix } => to.put_tagged(tag::APPEND, &[key, suffix]),
        StringCommand::Increment { key, by } => {
            to.put_tagged(tag::INCREMENT, &[key]);
            to.put_signed(*by);
        }
        StringCommand::DeleteIf { key, condition } => {
            to.put_tagged(tag::DELETE_IF, &[key]);
            put_condition(to, condition);
        }
        StringCommand::Unlock { keys, owner } => {
            to.put_u8(tag::UNLOCK);
            to.put_list(keys, |to, key| to.put_bytes(key));
            to.put_bytes(owner);
        }
        StringCommand::ExtendLock { key, owner, ms, extension } => {
            to.put_tagged(tag::EXTEND_LOCK, &[key, owner]);
            to.put_signed(*ms);
            to.put_choice(&EXTENSIONS, extension);
        }
        StringCommand::LockLifetime { key, owner } => {
            to.put_tagged(tag::LOCK_LIFETIME, &[key, owner])
        }
    }
}

pub(super) fn read_command(from: &mut Decoder) -> Result<StringCommand, Fault> {
    Ok(match from.u8()? {
        tag::SET => StringCommand::Set {
            pairs: from.list(|from| Ok((from.bytes()?, from.bytes()?)))?,
            condition: read_condition(from)?,
            expiry: read_expiry(from)?,
            reply: from.choice(&SET_REPLIES)?,
        },
        tag::GET_EXPIRE => {
            StringCommand::GetExpire { key: from.bytes()?, expiry: read_expiry(from)? }
        }
        tag::GET_DELETE => StringCommand::GetDelete { key: from.bytes()? },
        tag::APPEND => StringCommand::Append { key: from.bytes()?, suffix: from.bytes()? },
        tag::INCREMENT => StringCommand::Increment { key: from.bytes()?, by: from.signed()? },
        tag::DELETE_IF => {
            StringCommand::DeleteIf { key: from.bytes()?, condition: read_condition(from)? }
        }
        tag::UNLOCK => {
            StringCommand::Unlock { keys: from.list(Decoder::bytes)?, owner: from.bytes()? }
        }
        tag::EXTEND_LOCK => StringCommand::ExtendLock {
            key: from.bytes()?,
            owner: from.bytes()?,
            ms: from.signed()?,
            extension: from.choice(&EXTENSIONS)?,
        },
        tag::LOCK_LIFETIME => {
            StringCommand::LockLifetime { key: from.bytes()?, owner: from.bytes()? }
        }
        _ => return Err(from.damaged("unknown command on strings")),
    })
}

fn put_condition(to: &mut Vec<u8>, condition: &Condition) {
    match condition {
        Condition::Always => to.put_u8(0),
        Condition::Missing => to.put_u8(1),
        Condition::Exists => to.put_u8(2),
        Condition::Equal(value) => to.put_tagged(3, &[value]),
        Condition::NotEqual(value) => to.put_tagged(4, &[value]),
        Condition::DigestEqual(digest) => to.put_tagged(5, &[digest]),
        Condition::DigestNotEqual(digest) => to.put_tagged(6, &[digest]),
    }
}

fn read_condition(from: &mut Decoder) -> Result<Condition, Fault> {
    Ok(match from.u8()? {
        0 => Condition::Always,
        1 => Condition::Missing,
        2 => Condition::Exists,
        3 => Condition::Equal(from.bytes()?),
        4 => Condition::NotEqual(from.bytes()?),
        5 => Condition::DigestEqual(from.bytes()?),
        6 => Condition::DigestNotEqual(from.bytes()?),
        _ => return Err(from.damaged("unknown condition")),
    })
}

fn put_expiry(to: &mut Vec<u8>, expiry: Expiry) {
    match expiry {
        Expiry::Keep => to.put_u8(0),
        Expiry::Remove => to.put_u8(1),
        Expiry::Set(time) => {
            to.put_u8(2);
            put_time(to, time);
        }
    }
}

fn read_expiry(from: &mut Decoder) -> Result<Expiry, Fault> {
    match from.u8()? {
        0 => Ok(Expiry::Keep),
        1 => Ok(Expiry::Remove),
        2 => read_time(from).map(Expiry::Set),
        _ => Err(from.damaged("unknown expiry")),
    }
}

#[cfg(test)]
mod tests {
    use base::Format;

    use super::*;
    use crate::api::command::Command;

    #[test]
    fn shortening_a_lock_has_these_bytes_and_waits_for_format_11() {
        let command = Command::String(StringCommand::ExtendLock {
            key: "a".into(),
            owner: "1".into(),
            ms: -3,
            extension: Extension::Shorten,
        });
        assert_eq!(command.encode(), b"\x01\x50\x08\x01a\x011\x05\x03"[..]);
        assert_eq!(command.feature().since(), Format::of(11u32));
        assert_eq!(Command::decode(&command.encode()), Ok(command));
    }
}
