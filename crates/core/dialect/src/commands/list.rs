//! Commands on lists.

use bytes::Bytes;
use streams::collection::CollectionType::List;
use streams::collection::{Change, End, Reading};
use streams::command::{CollectionCommand, Command};
use streams::list::{ListChange, MoveItem};
use streams::query::Query;

use super::collection::{command, popped_count, query};
use crate::protocol::arguments::{Args, integer, is_word};
use crate::protocol::error::SyntaxError;

const LEFT: End = End::Lowest;
const RIGHT: End = End::Highest;

/// Parses LPUSH, RPUSH, LPUSHX or RPUSHX, which add items to one end of a list.
pub(crate) fn push(args: Args<'_>) -> Result<Command, SyntaxError> {
    let is_one_of = |names: [&str; 2]| names.iter().any(|name| is_word(&args[0], name));
    let end = if is_one_of(["LPUSH", "LPUSHX"]) { LEFT } else { RIGHT };
    let creates_list = is_one_of(["LPUSH", "RPUSH"]);
    Ok(change(args, ListChange::Push { end, items: args[2..].to_vec(), creates_list }))
}

pub(crate) fn pop_left(args: Args<'_>) -> Result<Command, SyntaxError> {
    pop(args, "lpop", LEFT)
}

pub(crate) fn pop_right(args: Args<'_>) -> Result<Command, SyntaxError> {
    pop(args, "rpop", RIGHT)
}

fn pop(args: Args<'_>, name: &str, end: End) -> Result<Command, SyntaxError> {
    if args.len() > 3 {
        return Err(SyntaxError::Arity(name.to_owned()));
    }
    Ok(change(args, ListChange::Pop { end, count: popped_count(args)? }))
}

pub(crate) fn set(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(change(args, ListChange::Set { index: integer(&args[2])?, item: args[3].clone() }))
}

pub(crate) fn remove(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(change(args, ListChange::Remove { item: args[3].clone(), count: integer(&args[2])? }))
}

pub(crate) fn trim(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(change(args, ListChange::Trim { first: integer(&args[2])?, last: integer(&args[3])? }))
}

fn change(args: Args<'_>, change: ListChange) -> Command {
    command(args, Change::List(change))
}

/// Parses LMOVE, which moves an item from one end of a list to one end of another.
pub(crate) fn move_item(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(move_between(args, end_of(&args[3])?, end_of(&args[4])?))
}

/// Parses RPOPLPUSH, which moves the last item of a list to the front of another.
pub(crate) fn move_last(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(move_between(args, RIGHT, LEFT))
}

fn move_between(args: Args<'_>, source_end: End, target_end: End) -> Command {
    let source = args[1].clone();
    let target = args[2].clone();
    Command::Collection(CollectionCommand::MoveItem(MoveItem {
        source,
        source_end,
        target,
        target_end,
    }))
}

fn end_of(word: &Bytes) -> Result<End, SyntaxError> {
    match word {
        word if is_word(word, "LEFT") => Ok(LEFT),
        word if is_word(word, "RIGHT") => Ok(RIGHT),
        _ => Err(SyntaxError::Syntax),
    }
}

pub(crate) fn length(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(query(args, List, Reading::Length))
}

pub(crate) fn item(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(query(args, List, Reading::Item { index: integer(&args[2])? }))
}

pub(crate) fn range(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(query(args, List, Reading::Items { first: integer(&args[2])?, last: integer(&args[3])? }))
}
