//! Commands, queries and replies about policies and retention, as bytes. Their tags are the numbers
//! from 100 on in each of the three lists. A cluster's log has them only from format 3 on.

use crate::api::command::Command;
use crate::api::error::Fault;
use crate::api::query::Query;
use crate::api::reply::Reply;

use super::command::{put_add, put_nack, read_command, tag::TRANSACTION};
use super::policy_values::{put_policy, put_retention, read_policy, read_retention};
use super::primitives::{Put, Reader};

/// The first byte of a command. A number is never reused.
mod command_tag {
    pub(super) const ADD_IF_LAST: u8 = 100;
    pub(super) const SET_RETENTION: u8 = 101;
    pub(super) const NACK_FOR: u8 = 102;
    pub(super) const SET_POLICY: u8 = 103;
    pub(super) const REDRIVE: u8 = 104;
    pub(super) const GROUP_DUE: u8 = 105;
    pub(super) const RETAIN: u8 = 106;
}

/// The first byte of the query and of its reply. The number is never reused.
const POLICY: u8 = 100;

/// Writes a command of this file; `false` if it is another one.
pub(super) fn put_command_of_policies(to: &mut Vec<u8>, command: &Command) -> bool {
    match command {
        Command::AddIfLast { last_id, add } => {
            to.put_u8(command_tag::ADD_IF_LAST);
            to.put_id(*last_id);
            put_add(to, add);
        }
        Command::SetRetention { key, changes, duration_ms, ids_max } => {
            to.put_u8(command_tag::SET_RETENTION);
            to.put_bytes(key);
            put_retention(to, *changes);
            to.put_option(*duration_ms, Put::put_number);
            to.put_option(*ids_max, Put::put_number);
        }
        Command::NackFor { nack, delay_ms } => {
            to.put_u8(command_tag::NACK_FOR);
            to.put_number(*delay_ms);
            put_nack(to, nack);
        }
        Command::SetPolicy { key, group, policy } => {
            to.put_u8(command_tag::SET_POLICY);
            to.put_bytes(key);
            to.put_bytes(group);
            to.put_option(policy.as_deref(), put_policy);
        }
        Command::Redrive { key, ids, add_missing } => {
            to.put_u8(command_tag::REDRIVE);
            to.put_bytes(key);
            to.put_list(ids, |to, id| to.put_id(*id));
            to.put_bool(*add_missing);
        }
        Command::GroupDue { key, group, ids } => {
            to.put_u8(command_tag::GROUP_DUE);
            to.put_bytes(key);
            to.put_bytes(group);
            to.put_list(ids, |to, id| to.put_id(*id));
        }
        Command::Retain { key, retention, from } => {
            to.put_u8(command_tag::RETAIN);
            to.put_bytes(key);
            put_retention(to, *retention);
            to.put_id(*from);
        }
        _ => return false,
    }
    true
}

/// Reads a command of this file behind its tag.
pub(super) fn read_command_of_policies(tag: u8, from: &mut Reader) -> Result<Command, Fault> {
    Ok(match tag {
        command_tag::ADD_IF_LAST => {
            let last_id = from.id()?;
            match read_inner(from)? {
                Command::Add(add) => Command::AddIfLast { last_id, add },
                _ => return Err(from.damaged("IFLAST of another command than XADD")),
            }
        }
        command_tag::SET_RETENTION => Command::SetRetention {
            key: from.bytes()?,
            changes: read_retention(from)?,
            duration_ms: from.option(Reader::number)?,
            ids_max: from.option(Reader::number)?,
        },
        command_tag::NACK_FOR => {
            let delay_ms = from.number()?;
            match read_inner(from)? {
                Command::Nack(nack) => Command::NackFor { nack, delay_ms },
                _ => return Err(from.damaged("DELAY of another command than XNACK")),
            }
        }
        command_tag::SET_POLICY => Command::SetPolicy {
            key: from.bytes()?,
            group: from.bytes()?,
            policy: from.option(read_policy)?.map(Box::new),
        },
        command_tag::REDRIVE => Command::Redrive {
            key: from.bytes()?,
            ids: from.list(Reader::id)?,
            add_missing: from.bool()?,
        },
        command_tag::GROUP_DUE => Command::GroupDue {
            key: from.bytes()?,
            group: from.bytes()?,
            ids: from.list(Reader::id)?,
        },
        command_tag::RETAIN => Command::Retain {
            key: from.bytes()?,
            retention: read_retention(from)?,
            from: from.id()?,
        },
        _ => return Err(from.damaged("unknown command")),
    })
}

/// A command inside another one, which must contain none itself: the input must not decide how deep
/// the recursion goes.
fn read_inner(from: &mut Reader) -> Result<Command, Fault> {
    if from.peek().is_none_or(|tag| tag >= TRANSACTION) {
        return Err(from.damaged("nested command"));
    }
    read_command(from)
}

pub(super) fn put_query_of_policies(to: &mut Vec<u8>, query: &Query) -> bool {
    let Query::Policy { key, group } = query else { return false };
    to.put_u8(POLICY);
    to.put_bytes(key);
    to.put_bytes(group);
    true
}

pub(super) fn read_query_of_policies(tag: u8, from: &mut Reader) -> Result<Query, Fault> {
    match tag {
        POLICY => Ok(Query::Policy { key: from.bytes()?, group: from.bytes()? }),
        _ => Err(from.damaged("unknown query")),
    }
}

pub(super) fn put_reply_of_policies<E>(to: &mut Vec<u8>, reply: &Reply<E>) -> bool {
    let Reply::Policy(policy) = reply else { return false };
    to.put_u8(POLICY);
    to.put_option(policy.as_deref(), put_policy);
    true
}

pub(super) fn read_reply_of_policies<E>(tag: u8, from: &mut Reader) -> Result<Reply<E>, Fault> {
    match tag {
        POLICY => Ok(Reply::Policy(from.option(read_policy)?.map(Box::new))),
        _ => Err(from.damaged("unknown reply")),
    }
}
