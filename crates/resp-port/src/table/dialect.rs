//! Redis's syntax for the calls of scripts: the parsers of the table, and the replies of RESP2.
//!
//! This code runs in `apply`, on every replica. It sees no port, session or setting.

use bytes::{Bytes, BytesMut};
use resp::{Protocol, ReplyParser, Writer};
use script::Value;
use streams::command::{Command, Stamp, Step};
use streams::reply::{Entry, Reply};
use streams::scripting::Script;
use streams::{Call, Dialect};

use super::{Handler, find};
use crate::commands::{info, pubsub, xschedule};
use crate::protocol::arguments::{Args, integer};
use crate::protocol::callable;
use crate::protocol::entry_size::check_entry_size;
use crate::protocol::error::SyntaxError;
use crate::protocol::reply::{self, ReplyForm};

/// The dialect that every node hands to its shards.
#[derive(Clone, Copy, Debug)]
pub struct RedisDialect;

impl Dialect for RedisDialect {
    fn parse(&self, words: &[Bytes], script: &Script, now: Stamp) -> Call {
        call_of(words, script, now).unwrap_or_else(|error| {
            let text = error.to_string();
            if error.is_limit() {
                Call::OverLimit(text.into())
            } else {
                Call::Answered(written(|out| out.error(&text)))
            }
        })
    }

    fn value_of(&self, reply: &Reply<Entry>) -> Value {
        written(|out| drop(reply::write(out, reply, ReplyForm::NullString)))
    }
}

fn call_of(words: Args<'_>, script: &Script, now: Stamp) -> Result<Call, SyntaxError> {
    let row = find(words).map_err(|error| match error {
        SyntaxError::Arity(_) => SyntaxError::CallArity,
        _ => SyntaxError::CallNotAllowed,
    })?;
    if !callable::is_in(script.edition, &row.spec.path()) {
        return Err(SyntaxError::CallNotAllowed);
    }
    let bytes_max = usize::try_from(script.entry_bytes_max).unwrap_or(usize::MAX);
    // BLOCK is ignored, as in a transaction.
    let step = match row.handler {
        Handler::Read(parse) => Step::Query(parse(words)?),
        Handler::ReadStreams(parse) => Step::Query(parse(words)?.0),
        Handler::ReadGroup(parse) => Step::Command(Command::ReadGroup(parse(words)?.0)),
        Handler::Write(parse) => {
            let command = match row.spec.name {
                "XSCHEDULE" => xschedule::schedule_in(script.edition, words)?,
                _ => parse(words)?,
            };
            check_entry_size(&command, bytes_max)?;
            Step::Command(command)
        }
        Handler::Local(_) if row.spec.publishes() => {
            return pubsub::message_of(words, bytes_max).map(Call::Publish);
        }
        Handler::Local(_) if row.spec.name == "TIME" => {
            return Ok(Call::Answered(written(|out| info::write_time(out, now.now_ms))));
        }
        Handler::Local(_) if row.spec.name == "SELECT" => {
            return match integer(&words[1])? {
                0 => Ok(Call::Answered(Value::Status("OK".into()))),
                _ => Err(SyntaxError::DbIndex),
            };
        }
        _ => return Err(SyntaxError::CallNotAllowed),
    };
    Ok(Call::Step(Box::new(step)))
}

/// The value of a reply. It is written and parsed again, so that each shape is defined once.
fn written(write: impl FnOnce(&mut Writer<'_>)) -> Value {
    let mut bytes = BytesMut::new();
    write(&mut Writer::new(&mut bytes, Protocol::Resp2));
    match ReplyParser::new().next(&mut bytes) {
        Ok(Some(reply)) => value_of(reply),
        // A panic would stop every replica, at every start.
        Ok(None) | Err(_) => Value::Error("ERR the reply to this call is malformed".into()),
    }
}

fn value_of(reply: resp::Value) -> Value {
    match reply {
        resp::Value::Simple(text) => Value::Status(text),
        resp::Value::Error(text) => Value::Error(text),
        resp::Value::Integer(number) => Value::Integer(number),
        resp::Value::Bulk(text) => Value::Bulk(text),
        resp::Value::Array(items) => Value::Array(items.into_iter().map(value_of).collect()),
        // RESP2 has only its two nulls besides.
        _ => Value::Nil,
    }
}

#[cfg(test)]
mod tests;
