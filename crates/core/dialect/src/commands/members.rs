//! Commands on sets. `set.rs` has SET, which is about strings.

use streams::collection::CollectionType::Set;
use streams::collection::{Change, ElementAttribute, Reading, SetOperation, Shown};
use streams::command::Command;
use streams::query::Query;

use super::collection::{command, many, one, popped_count, query, removal, sample_of, scan_of};
use crate::protocol::arguments::Args;
use crate::protocol::error::SyntaxError;

pub fn add(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(command(args, Change::AddMembers { members: args[2..].to_vec() }))
}

pub fn remove(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(removal(args, Set))
}

pub fn pop(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(command(args, Change::PopAny { count: popped_count(args)? }))
}

pub fn has(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(one(args, Set, ElementAttribute::Exists))
}

pub(crate) fn has_each(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(many(args, Set, ElementAttribute::Exists))
}

pub fn length(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(query(args, Set, Reading::Length))
}

pub fn members(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(query(args, Set, Reading::All { shown: Shown::Names }))
}

pub fn scan(args: Args<'_>) -> Result<Query, SyntaxError> {
    scan_of(args, Set)
}

pub fn sample(args: Args<'_>) -> Result<Query, SyntaxError> {
    sample_of(args, Set, None)
}

pub(crate) fn difference(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(Query::CombinedSets { keys: args[1..].to_vec(), operation: SetOperation::Difference })
}

pub(crate) fn common(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(Query::CombinedSets { keys: args[1..].to_vec(), operation: SetOperation::Intersection })
}

pub(crate) fn union(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(Query::CombinedSets { keys: args[1..].to_vec(), operation: SetOperation::Union })
}
