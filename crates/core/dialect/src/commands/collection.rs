//! What the commands on hashes, sets, sorted sets and lists share. Each has its key as the first argument.

use streams::collection::{Change, CollectionType, ElementAttribute, Reading, Shown};
use streams::command::{CollectionCommand, Command};
use streams::query::Query;

use super::scan::{ScanOptions, cursor, next_position};
use crate::protocol::arguments::{Args, integer, is_word};
use crate::protocol::error::SyntaxError;

pub fn command(args: Args<'_>, change: Change) -> Command {
    Command::Collection(CollectionCommand::Change { key: args[1].clone(), change })
}

pub fn query(args: Args<'_>, of_type: CollectionType, reading: Reading) -> Query {
    Query::Collection { key: args[1].clone(), of_type, reading }
}

/// Builds the query for one element of a collection from the arguments `key name`.
pub fn one(args: Args<'_>, of_type: CollectionType, attribute: ElementAttribute) -> Query {
    query(args, of_type, Reading::One { name: args[2].clone(), attribute })
}

/// Builds the query for several elements of a collection from the arguments `key name [name ...]`.
pub fn many(args: Args<'_>, of_type: CollectionType, attribute: ElementAttribute) -> Query {
    query(args, of_type, Reading::Many { names: args[2..].to_vec(), attribute })
}

/// Builds the command that removes elements of a collection from the arguments `key name [name ...]`.
pub(super) fn removal(args: Args<'_>, of_type: CollectionType) -> Command {
    command(args, Change::Remove { of_type, names: args[2..].to_vec() })
}

/// Parses the optional count of a pop command, whose arguments are `key [count]`.
pub(super) fn popped_count(args: Args<'_>) -> Result<Option<u64>, SyntaxError> {
    match &args[2..] {
        [] => Ok(None),
        [count] => {
            let count = integer(count).ok().and_then(|count| u64::try_from(count).ok());
            count.map(Some).ok_or(SyntaxError::CountNegative)
        }
        _ => Err(SyntaxError::Syntax),
    }
}

/// Parses HSCAN, SSCAN or ZSCAN: `key cursor [MATCH pattern] [COUNT count]`, and for a hash
/// `[NOVALUES]`.
pub(super) fn scan_of(args: Args<'_>, of_type: CollectionType) -> Result<Query, SyntaxError> {
    let position = cursor(&args[2])?;
    let ScanOptions { count, pattern, type_name, has_no_values } = ScanOptions::parse(&args[3..])?;
    let shown = match (of_type, has_no_values) {
        _ if type_name.is_some() => return Err(SyntaxError::Syntax),
        (CollectionType::Hash | CollectionType::SortedSet, false) => Shown::Both,
        (CollectionType::Hash, true) | (CollectionType::Set, false) => Shown::Names,
        (CollectionType::Set | CollectionType::SortedSet, true) | (CollectionType::List, _) => {
            return Err(SyntaxError::Syntax);
        }
    };
    Ok(query(args, of_type, Reading::Scan { position, count, pattern, shown }))
}

/// Parses a request for random elements of a collection: `key [count [with_contents]]`. The random seed
/// differs between nodes, so scripts can't call such a command.
pub(super) fn sample_of(
    args: Args<'_>,
    of_type: CollectionType,
    with_contents: Option<&str>,
) -> Result<Query, SyntaxError> {
    let count = args.get(2).map(|count| integer(count)).transpose()?;
    let shown = match (args.get(3..).unwrap_or_default(), with_contents) {
        ([], _) => Shown::Names,
        ([option], Some(word)) if is_word(option, word) => Shown::Both,
        _ => return Err(SyntaxError::Syntax),
    };
    Ok(query(args, of_type, Reading::Sample { seed: next_position(), count, shown }))
}
