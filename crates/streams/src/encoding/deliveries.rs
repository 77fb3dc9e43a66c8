//! Commands for deliveries with tokens and for managing groups, as bytes. Their tags are
//! the numbers from 120 to 125. A cluster uses them only from format 4 on.

use crate::api::command::Command;
use crate::api::delivery::{Action, Fetch, Token};
use crate::api::error::Fault;
use crate::api::policy::RedriveRange;

use super::policy_values::{put_policy, read_policy};
use super::primitives::{Put, Reader};
use super::reads::{put_start, read_start};

/// The first byte of a command, and of its reply. A number is never reused.
pub(super) mod tag {
    pub(crate) const FETCH: u8 = 120;
    pub(crate) const SETTLE: u8 = 121;
    pub(crate) const REDRIVE_RANGE: u8 = 122;
    pub(crate) const GROUP_ENSURE: u8 = 123;
    pub(crate) const STREAM_PAGE: u8 = 124;
    pub(crate) const GROUP_PAGE: u8 = 125;
}

/// Writes a command of this file; `false` if it is another one.
pub(super) fn put_command(to: &mut Vec<u8>, command: &Command) -> bool {
    match command {
        Command::Fetch(fetch) => {
            to.put_tagged(tag::FETCH, &[&fetch.key, &fetch.group, &fetch.consumer]);
            to.put_number(fetch.entries_max);
            to.put_number(fetch.bytes_max);
        }
        Command::Settle { key, group, settlements } => {
            to.put_tagged(tag::SETTLE, &[key, group]);
            to.put_list(settlements, put_settlement);
        }
        Command::RedriveRange(range) => {
            to.put_tagged(tag::REDRIVE_RANGE, &[&range.key]);
            to.put_id(range.start);
            to.put_id(range.end);
            to.put_option(range.origin.as_ref(), |to, (stream, group)| {
                to.put_bytes(stream);
                to.put_bytes(group);
            });
            to.put_bool(range.add_missing);
        }
        Command::GroupEnsure { key, group, start, policy } => {
            to.put_tagged(tag::GROUP_ENSURE, &[key, group]);
            put_start(to, *start);
            put_policy(to, policy);
        }
        _ => return false,
    }
    true
}

/// Reads a command of this file behind its tag.
pub(super) fn read_command(tag: u8, from: &mut Reader) -> Result<Command, Fault> {
    Ok(match tag {
        tag::FETCH => Command::Fetch(Fetch {
            key: from.bytes()?,
            group: from.bytes()?,
            consumer: from.bytes()?,
            entries_max: from.number()?,
            bytes_max: from.number()?,
        }),
        tag::SETTLE => Command::Settle {
            key: from.bytes()?,
            group: from.bytes()?,
            settlements: from.list(read_settlement)?,
        },
        tag::REDRIVE_RANGE => Command::RedriveRange(RedriveRange {
            key: from.bytes()?,
            start: from.id()?,
            end: from.id()?,
            origin: from.option(|from| Ok((from.bytes()?, from.bytes()?)))?,
            add_missing: from.bool()?,
        }),
        tag::GROUP_ENSURE => Command::GroupEnsure {
            key: from.bytes()?,
            group: from.bytes()?,
            start: read_start(from)?,
            policy: Box::new(read_policy(from)?),
        },
        _ => return Err(from.damaged("unknown command")),
    })
}

fn put_settlement(to: &mut Vec<u8>, (token, action): &(Token, Action)) {
    to.put_id(token.id);
    to.put_number(token.number);
    match action {
        Action::Ack => to.put_u8(1),
        Action::Retry { delay_ms } => {
            to.put_u8(2);
            to.put_option(*delay_ms, Put::put_number);
        }
        Action::Release => to.put_u8(3),
        Action::Extend => to.put_u8(4),
        Action::DeadLetter { reason } => to.put_tagged(5, &[reason]),
    }
}

fn read_settlement(from: &mut Reader) -> Result<(Token, Action), Fault> {
    let token = Token { id: from.id()?, number: from.number()? };
    let action = match from.u8()? {
        1 => Action::Ack,
        2 => Action::Retry { delay_ms: from.option(Reader::number)? },
        3 => Action::Release,
        4 => Action::Extend,
        5 => Action::DeadLetter { reason: from.bytes()? },
        _ => return Err(from.damaged("unknown settlement")),
    };
    Ok((token, action))
}
