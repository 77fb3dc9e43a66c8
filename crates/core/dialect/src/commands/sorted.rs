//! Commands on the members of sorted sets. `zrange.rs` has those on ranges.

use streams::collection::CollectionType::SortedSet;
use streams::collection::{Change, ElementAttribute, End, Reading, Score, ScoreCondition, Updates};
use streams::command::Command;
use streams::query::Query;

use super::collection::{command, many, one, popped_count, query, removal, sample_of, scan_of};
use crate::protocol::arguments::{Args, float, is_word};
use crate::protocol::error::SyntaxError;

const ADD_OPTIONS: [&str; 6] = ["NX", "XX", "GT", "LT", "CH", "INCR"];

pub fn add(args: Args<'_>) -> Result<Command, SyntaxError> {
    let is_option = |arg: &[u8]| ADD_OPTIONS.iter().any(|option| is_word(arg, option));
    let options_count = args[2..].iter().take_while(|arg| is_option(arg)).count();
    let (options, rest) = args[2..].split_at(options_count);
    let has = |option: &str| options.iter().any(|arg| is_word(arg, option));
    let (pairs @ [_, ..], []) = rest.as_chunks() else { return Err(SyntaxError::Syntax) };
    let condition = condition(has)?;
    let change = match (has("INCR"), pairs) {
        (true, [[by, member]]) => {
            Change::IncrementScore { member: member.clone(), by: score_of(by)?, condition }
        }
        (true, _) => return Err(SyntaxError::IncrementOfSeveral),
        (false, _) => {
            let members =
                pairs.iter().map(|[score, member]| Ok((member.clone(), score_of(score)?)));
            let members = members.collect::<Result<_, SyntaxError>>()?;
            Change::SetScores { members, condition, counts_changed: has("CH") }
        }
    };
    Ok(command(args, change))
}

fn condition(has: impl Fn(&str) -> bool) -> Result<ScoreCondition, SyntaxError> {
    if has("NX") && has("XX") {
        return Err(SyntaxError::MissingAndExisting);
    }
    let updates = match (has("NX"), has("GT"), has("LT")) {
        (false, false, false) => Updates::Always,
        (true, false, false) => Updates::Never,
        (false, true, false) => Updates::IfGreater,
        (false, false, true) => Updates::IfLess,
        _ => return Err(SyntaxError::ScoreConditions),
    };
    Ok(ScoreCondition { adds: !has("XX"), updates })
}

/// As in Redis, a number that is too large or too small for a double is refused, not rounded.
fn score_of(arg: &[u8]) -> Result<Score, SyntaxError> {
    let mut mantissa = arg.iter().take_while(|byte| !byte.eq_ignore_ascii_case(&b'e'));
    let is_nonzero_finite = mantissa.any(|byte| matches!(byte, b'1'..=b'9'));
    let fits = |number: &f64| !is_nonzero_finite || (number.is_finite() && *number != 0.0);
    float(arg).filter(fits).and_then(Score::new).ok_or(SyntaxError::NotFloat)
}

pub fn increment(args: Args<'_>) -> Result<Command, SyntaxError> {
    let member = args[3].clone();
    let by = score_of(&args[2])?;
    Ok(command(args, Change::IncrementScore { member, by, condition: ScoreCondition::ALWAYS }))
}

pub fn remove(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(removal(args, SortedSet))
}

pub(crate) fn pop_lowest(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(command(args, Change::Pop { end: End::Lowest, count: popped_count(args)? }))
}

pub(crate) fn pop_highest(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(command(args, Change::Pop { end: End::Highest, count: popped_count(args)? }))
}

pub fn score(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(one(args, SortedSet, ElementAttribute::Content))
}

pub fn scores(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(many(args, SortedSet, ElementAttribute::Content))
}

pub fn length(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(query(args, SortedSet, Reading::Length))
}

pub(crate) fn rank(args: Args<'_>) -> Result<Query, SyntaxError> {
    rank_from(args, "zrank", End::Lowest)
}

pub(crate) fn reverse_rank(args: Args<'_>) -> Result<Query, SyntaxError> {
    rank_from(args, "zrevrank", End::Highest)
}

fn rank_from(args: Args<'_>, name: &str, from: End) -> Result<Query, SyntaxError> {
    let with_score = match &args[3..] {
        [] => false,
        [option] if is_word(option, "WITHSCORE") => true,
        [_] => return Err(SyntaxError::Syntax),
        _ => return Err(SyntaxError::Arity(name.to_owned())),
    };
    Ok(query(args, SortedSet, Reading::Rank { member: args[2].clone(), from, with_score }))
}

pub fn scan(args: Args<'_>) -> Result<Query, SyntaxError> {
    scan_of(args, SortedSet)
}

pub fn sample(args: Args<'_>) -> Result<Query, SyntaxError> {
    sample_of(args, SortedSet, Some("WITHSCORES"))
}
