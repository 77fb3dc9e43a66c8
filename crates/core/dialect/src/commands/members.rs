//! Commands on sets. `set.rs` has SET, which is about strings.

use streams::collection::CollectionType::Set;
use streams::collection::{Change, ElementAttribute, Reading, SetOperation, Shown};
use streams::command::Command;
use streams::query::Query;

use super::collection::{command, many, one, popped_count, query, removal, sample_of, scan_of};
use crate::protocol::arguments::Args;
use crate::protocol::error::SyntaxError;
use crate::spec::{Doc, DocGroup};

pub static SADD: Doc = Doc {
    summary: "Adds members to a set, and returns the number of new ones.",
    group: DocGroup::Set,
    since: "1.0.0",
    complexity: "O(log N) for each member",
};

pub static SCARD: Doc = Doc {
    summary: "Returns the number of members in a set.",
    group: DocGroup::Set,
    since: "1.0.0",
    complexity: "O(1)",
};

pub static SDIFF: Doc = Doc {
    summary: "Returns the members of the first set that no other has.",
    group: DocGroup::Set,
    since: "1.0.0",
    complexity: "O(N log N) for N members in all sets",
};

pub static SINTER: Doc = Doc {
    summary: "Returns the members that all sets have.",
    group: DocGroup::Set,
    since: "1.0.0",
    complexity: "O(N log N) for N members in all sets",
};

pub static SUNION: Doc = Doc {
    summary: "Returns the members that any of the sets has.",
    group: DocGroup::Set,
    since: "1.0.0",
    complexity: "O(N log N) for N members in all sets",
};

pub static SISMEMBER: Doc = Doc {
    summary: "Returns whether a set has a member.",
    group: DocGroup::Set,
    since: "1.0.0",
    complexity: "O(log N)",
};

pub static SMEMBERS: Doc = Doc {
    summary: "Returns all members of a set, in the order in which they were added.",
    group: DocGroup::Set,
    since: "1.0.0",
    complexity: "O(N log N)",
};

pub static SMISMEMBER: Doc = Doc {
    summary: "Returns for each member whether a set has it.",
    group: DocGroup::Set,
    since: "6.2.0",
    complexity: "O(log N) for each member",
};

pub static SPOP: Doc = Doc {
    summary: "Removes random members from a set, and returns them.",
    group: DocGroup::Set,
    since: "1.0.0",
    complexity: "O(log N) for each member",
};

pub static SRANDMEMBER: Doc = Doc {
    summary: "Returns random members of a set. With a negative count they may repeat.",
    group: DocGroup::Set,
    since: "1.0.0",
    complexity: "O(log N) for each member",
};

pub static SREM: Doc = Doc {
    summary: "Removes members from a set, and returns their number.",
    group: DocGroup::Set,
    since: "1.0.0",
    complexity: "O(log N) for each member",
};

pub static SSCAN: Doc = Doc {
    summary: "Iterates over the members of a set.",
    group: DocGroup::Set,
    since: "2.8.0",
    complexity: "O(log N) for each member",
};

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
