//! Commands that read, count or remove a range of a sorted set.

use bytes::Bytes;
use streams::collection::CollectionType::SortedSet;
use streams::collection::{Change, Edge, End, MemberRange, Reading, Score, Shown, StoreRange};
use streams::command::{CollectionCommand, Command};
use streams::query::Query;

use super::collection::{command, query};
use crate::protocol::arguments::{Args, float, integer, is_word};
use crate::protocol::error::SyntaxError;

/// Whether the bounds of a range are ranks, scores or member names.
#[derive(Clone, Copy, PartialEq, Eq)]
enum By {
    Rank,
    Score,
    Name,
}

pub(crate) fn any(args: Args<'_>) -> Result<Query, SyntaxError> {
    read(args, None, None)
}

/// Parses ZRANGESTORE. After the destination key it takes the arguments of ZRANGE, except for WITHSCORES.
pub(crate) fn store(args: Args<'_>) -> Result<Command, SyntaxError> {
    let Query::Collection { key: source, reading, .. } = any(&args[1..])? else {
        return Err(SyntaxError::Syntax);
    };
    let Reading::Range { range, from, skipped, count, shown: Shown::Names } = reading else {
        return Err(SyntaxError::Syntax);
    };
    let target = args[1].clone();
    Ok(Command::Collection(CollectionCommand::StoreRange(Box::new(StoreRange {
        source,
        target,
        range,
        from,
        skipped,
        count,
    }))))
}

pub(crate) fn by_score(args: Args<'_>) -> Result<Query, SyntaxError> {
    read(args, Some(By::Score), Some(End::Lowest))
}

pub(crate) fn by_name(args: Args<'_>) -> Result<Query, SyntaxError> {
    read(args, Some(By::Name), Some(End::Lowest))
}

pub(crate) fn reverse_by_rank(args: Args<'_>) -> Result<Query, SyntaxError> {
    read(args, Some(By::Rank), Some(End::Highest))
}

pub(crate) fn reverse_by_score(args: Args<'_>) -> Result<Query, SyntaxError> {
    read(args, Some(By::Score), Some(End::Highest))
}

pub(crate) fn reverse_by_name(args: Args<'_>) -> Result<Query, SyntaxError> {
    read(args, Some(By::Name), Some(End::Highest))
}

pub(crate) fn count_by_score(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(query(args, SortedSet, Reading::Count(range(By::Score, &args[2], &args[3])?)))
}

pub(crate) fn count_by_name(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(query(args, SortedSet, Reading::Count(range(By::Name, &args[2], &args[3])?)))
}

pub(crate) fn remove_by_rank(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(command(args, Change::RemoveRange(range(By::Rank, &args[2], &args[3])?)))
}

pub(crate) fn remove_by_score(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(command(args, Change::RemoveRange(range(By::Score, &args[2], &args[3])?)))
}

pub(crate) fn remove_by_name(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(command(args, Change::RemoveRange(range(By::Name, &args[2], &args[3])?)))
}

/// Parses ZRANGE or one of its relatives. `by` and `from` are `None` if the command's name leaves them to the
/// options.
fn read(args: Args<'_>, mut by: Option<By>, mut from: Option<End>) -> Result<Query, SyntaxError> {
    let mut shown = Shown::Names;
    let mut offset = 0;
    let mut limit = -1;
    let mut options = &args[4..];
    while let Some(option) = options.split_off_first() {
        match options {
            _ if is_word(option, "WITHSCORES") => shown = Shown::Both,
            _ if is_word(option, "REV") && from.is_none() => from = Some(End::Highest),
            _ if is_word(option, "BYSCORE") && by.is_none() => by = Some(By::Score),
            _ if is_word(option, "BYLEX") && by.is_none() => by = Some(By::Name),
            [first, second, rest @ ..] if is_word(option, "LIMIT") => {
                offset = integer(first)?;
                limit = integer(second)?;
                options = rest;
            }
            _ => return Err(SyntaxError::Syntax),
        }
    }
    let by = by.unwrap_or(By::Rank);
    let from = from.unwrap_or(End::Lowest);
    let range = match (by, from) {
        (By::Rank, _) if limit != -1 => return Err(SyntaxError::LimitOfRanks),
        (By::Name, _) if shown == Shown::Both => return Err(SyntaxError::ScoresOfNames),
        (By::Rank, _) | (_, End::Lowest) => range(by, &args[2], &args[3])?,
        (_, End::Highest) => range(by, &args[3], &args[2])?,
    };
    // A negative offset skips all members, and a negative limit is none.
    let skipped = if by == By::Rank { 0 } else { u64::try_from(offset).unwrap_or(u64::MAX) };
    let count = u64::try_from(limit).unwrap_or(u64::MAX);
    Ok(query(args, SortedSet, Reading::Range { range, from, skipped, count, shown }))
}

fn range(by: By, min: &Bytes, max: &Bytes) -> Result<MemberRange, SyntaxError> {
    Ok(match by {
        By::Rank => MemberRange::Ranks { first: integer(min)?, last: integer(max)? },
        By::Score => MemberRange::Scores { min: score_edge(min)?, max: score_edge(max)? },
        By::Name => MemberRange::Names { min: name_edge(min)?, max: name_edge(max)? },
    })
}

fn score_edge(arg: &[u8]) -> Result<Edge<Score>, SyntaxError> {
    let score = |text: &[u8]| {
        // Redis reads an empty bound as 0.
        let number = if text.is_empty() { Some(0.0) } else { float(text) };
        number.and_then(Score::new).ok_or(SyntaxError::ScoreEdge)
    };
    match arg {
        [b'(', excluded @ ..] => score(excluded).map(Edge::Excluded),
        included => score(included).map(Edge::Included),
    }
}

fn name_edge(arg: &Bytes) -> Result<Edge<Bytes>, SyntaxError> {
    match &arg[..] {
        b"-" => Ok(Edge::Beyond(End::Lowest)),
        b"+" => Ok(Edge::Beyond(End::Highest)),
        [b'[', ..] => Ok(Edge::Included(arg.slice(1..))),
        [b'(', ..] => Ok(Edge::Excluded(arg.slice(1..))),
        _ => Err(SyntaxError::NameEdge),
    }
}
