//! Parsers for the commands that read, extend, increment and delete strings. `set.rs` has the commands
//! that replace them.

use streams::command::{Command, KeyCommand};
use streams::query::Query;
use streams::string::{Expiry, StringAttribute, StringCommand};

use super::string_options::{COMPARISONS, TIMES, condition_of, parse};
use crate::protocol::arguments::{Args, integer, is_word};
use crate::protocol::error::SyntaxError;

pub fn get(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(Query::String { key: args[1].clone(), attribute: StringAttribute::Value })
}

pub fn length(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(Query::String { key: args[1].clone(), attribute: StringAttribute::Length })
}

pub fn digest(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(Query::String { key: args[1].clone(), attribute: StringAttribute::Digest })
}

pub(crate) fn get_many(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(Query::Strings { keys: args[1..].to_vec() })
}

pub(crate) fn get_delete(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(Command::String(StringCommand::GetDelete { key: args[1].clone() }))
}

pub(crate) fn get_expire(args: Args<'_>) -> Result<Command, SyntaxError> {
    let expiry = parse("getex", &[&["PERSIST"], TIMES], &args[2..])?.expiry.unwrap_or(Expiry::Keep);
    Ok(Command::String(StringCommand::GetExpire { key: args[1].clone(), expiry }))
}

pub fn append(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(Command::String(StringCommand::Append { key: args[1].clone(), suffix: args[2].clone() }))
}

/// Parses INCR or INCRBY.
pub fn increment(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(Command::String(StringCommand::Increment { key: args[1].clone(), by: amount(args)? }))
}

/// Parses DECR or DECRBY.
pub(crate) fn decrement(args: Args<'_>) -> Result<Command, SyntaxError> {
    let by = amount(args)?.checked_neg().ok_or(SyntaxError::DecrementOverflow)?;
    Ok(Command::String(StringCommand::Increment { key: args[1].clone(), by }))
}

fn amount(args: Args<'_>) -> Result<i64, SyntaxError> {
    args.get(2).map_or(Ok(1), |amount| integer(amount))
}

pub(crate) fn delete_if(args: Args<'_>) -> Result<Command, SyntaxError> {
    match &args[1..] {
        [key] => Ok(Command::Key(KeyCommand::Delete { keys: vec![key.clone()] })),
        [key, option, value] => {
            let name = COMPARISONS.iter().find(|name| is_word(option, name));
            let condition = condition_of(name.ok_or(SyntaxError::DeleteCondition)?, value.clone())?;
            Ok(Command::String(StringCommand::DeleteIf { key: key.clone(), condition }))
        }
        _ => Err(SyntaxError::Arity("delex".to_owned())),
    }
}
