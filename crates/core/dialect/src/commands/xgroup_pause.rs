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
use crate::spec::{Doc, DocGroup, ONLY_WEIR};

pub(crate) static PAUSE: Doc = Doc {
    summary: "Stops the deliveries of a group, for a time or until XGROUP RESUME. Its readers find \
              nothing.",
    group: DocGroup::Stream,
    since: ONLY_WEIR,
    complexity: "O(1)",
};

pub(crate) static RESUME: Doc = Doc {
    summary: "Ends the pause of a group.",
    group: DocGroup::Stream,
    since: ONLY_WEIR,
    complexity: "O(1)",
};

pub(crate) static HOLDS: Doc = Doc {
    summary: "Returns what holds a group back: its pause, the number of entries that are blocked by \
              ORDERBY, and the keys that block most, each with its pending entry and its count. \
              LARGEST adds the keys of FAIRBY with the most blocked entries.",
    group: DocGroup::Stream,
    since: ONLY_WEIR,
    complexity: "O(N) in the number of keys that block entries",
};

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
