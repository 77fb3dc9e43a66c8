//! XGROUP PAUSE, RESUME and HOLDS: stopping the deliveries of a group, and showing what holds them
//! back. Redis has none of them.

use streams::command::{Command, GroupCommand};
use streams::controls::Pause;
use streams::limits::HOLDS_KEYS_MAX;
use streams::query::Query;
use streams::scripting::Edition;

use super::xgroup_policy::{between, milliseconds};
use crate::protocol::arguments::{Args, is_word};
use crate::protocol::error::SyntaxError;

const KEYS_DEFAULT: u64 = 10;

pub(crate) fn pause(args: Args<'_>) -> Result<Command, SyntaxError> {
    let pause = match &args[4..] {
        [] => Pause::UntilResumed,
        [option, ms] if is_word(option, "FOR") => Pause::ForMs(milliseconds("FOR", 1, ms)?),
        _ => return Err(SyntaxError::Syntax),
    };
    Ok(Command::Group(GroupCommand::Pause { key: args[2].clone(), group: args[3].clone(), pause }))
}

pub(crate) fn resume(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(Command::Group(GroupCommand::Pause {
        key: args[2].clone(),
        group: args[3].clone(),
        pause: Pause::None,
    }))
}

pub(crate) fn holds(args: Args<'_>) -> Result<Query, SyntaxError> {
    holds_in(Edition::NEWEST, args)
}

/// Parses XGROUP HOLDS, accepting only the options that this edition (version) of scripts has.
pub(crate) fn holds_in(edition: Edition, args: Args<'_>) -> Result<Query, SyntaxError> {
    let (options, lists_largest) = match &args[4..] {
        [options @ .., last] if edition >= Edition::Fourth && is_word(last, "LARGEST") => {
            (options, true)
        }
        options => (options, false),
    };
    let keys_max = match options {
        [] => KEYS_DEFAULT,
        [option, count] if is_word(option, "COUNT") => between("COUNT", 0, HOLDS_KEYS_MAX, count)?,
        _ => return Err(SyntaxError::Syntax),
    };
    Ok(Query::Holds { key: args[2].clone(), group: args[3].clone(), keys_max, lists_largest })
}
