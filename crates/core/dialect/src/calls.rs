//! Parses the commands that Lua scripts call, with the parsers of the command table, and gives their
//! replies the shapes of RESP2.
//!
//! This code runs in `apply`, on every replica.

use bytes::{Bytes, BytesMut};
use resp::{Protocol, ReplyParser, Writer};
use script::Value;
use streams::command::{Command, DeliveryCommand, Stamp, Step};
use streams::reply::{Entry, Reply};
use streams::scripting::{Edition, Script};
use streams::{Call, Dialect};

use crate::commands::{publish, xgroup_pause, xgroup_policy, xnack, xschedule};
use crate::protocol::arguments::{Args, integer};
use crate::protocol::callable;
use crate::protocol::entry_size::check_entry_size;
use crate::protocol::error::SyntaxError;
use crate::protocol::reply::{self, ReplyForm};
use crate::spec::Spec;
use crate::table::{self, Parser};

/// Redis's syntax for commands and replies. Every node gives it to its shards, which use it for the
/// commands that scripts call.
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

    fn path_of(
        &self,
        name: &[u8],
        first_argument: Option<&Bytes>,
        edition: Edition,
    ) -> Option<String> {
        callable::path_of(name, first_argument.map(AsRef::as_ref))
            .filter(|path| callable::is_in(edition, path))
    }

    fn removes(&self, path: &str) -> bool {
        callable::removes(path)
    }

    fn value_of(&self, reply: &Reply<Entry>) -> Value {
        written(|out| drop(reply::write(out, reply, ReplyForm::NullString)))
    }
}

fn call_of(words: Args<'_>, script: &Script, now: Stamp) -> Result<Call, SyntaxError> {
    callable::check_known(script.edition, words)?;
    let bytes_max = usize::try_from(script.entry_bytes_max).unwrap_or(usize::MAX);
    let admit = |path: &str, has_its_arity: bool| {
        if !has_its_arity {
            return Err(SyntaxError::CallArity);
        }
        callable::is_in(script.edition, path).then_some(()).ok_or(SyntaxError::CallNotAllowed)
    };
    if let Some((spec, parser)) = table::find(words) {
        admit(&spec.path(), spec.accepts(words.len()))?;
        return step_of(words, &spec, parser, script, bytes_max)
            .map(|step| Call::Step(Box::new(step)));
    }
    // These have no keys. For a client, the port answers them.
    let name = words.first().map(|name| name.to_ascii_lowercase()).unwrap_or_default();
    match str::from_utf8(&name) {
        Ok(path) if callable::publishes(path) => {
            admit(path, words.len() == 3)?;
            publish::message_of(words, bytes_max).map(Call::Publish)
        }
        Ok(path @ "time") => {
            admit(path, words.len() == 1)?;
            Ok(Call::Answered(written(|out| reply::write_time(out, now.now_ms))))
        }
        Ok(path @ "select") => {
            admit(path, words.len() == 2)?;
            match integer(&words[1])? {
                0 => Ok(Call::Answered(Value::Status("OK".into()))),
                _ => Err(SyntaxError::DbIndex),
            }
        }
        _ => Err(SyntaxError::CallNotAllowed),
    }
}

/// Parses a script's call into a command or a query. BLOCK is ignored, as in a transaction.
fn step_of(
    words: Args<'_>,
    spec: &Spec,
    parser: Parser,
    script: &Script,
    bytes_max: usize,
) -> Result<Step, SyntaxError> {
    Ok(match parser {
        Parser::Read(_) if spec.name == "HOLDS" => {
            Step::Query(xgroup_pause::holds_in(script.edition, words)?)
        }
        Parser::Read(parse) => Step::Query(parse(words)?),
        Parser::ReadStreams(parse) => Step::Query(parse(words)?.0),
        Parser::ReadSelection(_) | Parser::WriteSelection(_) => {
            return Err(SyntaxError::CallNotAllowed);
        }
        Parser::ReadGroup(parse) => {
            Step::Command(Command::Delivery(DeliveryCommand::Read(parse(words)?.0)))
        }
        Parser::Write(parse) => {
            let command = match spec.name {
                "XSCHEDULE" => xschedule::schedule_in(script.edition, words)?,
                "XNACK" => xnack::parse_in(script.edition, words)?,
                "SETPOLICY" => xgroup_policy::set_in(script.edition, words)?,
                "REDRIVE" => xgroup_policy::redrive_in(script.edition, words)?,
                _ => parse(words)?,
            };
            check_entry_size(&command, bytes_max)?;
            Step::Command(command)
        }
        Parser::Container { .. } => return Err(SyntaxError::CallNotAllowed),
    })
}

/// Converts the reply that `write` produces to a script value. The reply is encoded as RESP2 and parsed again,
/// so that each reply's shape is defined in only one place.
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
