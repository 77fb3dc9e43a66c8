//! SET and the other commands that replace the values of strings.

use streams::command::Command;
use streams::string::{Condition, Expiry, SetReply, StringCommand};

use super::string_options::{COMPARISONS, TIMES, expiry_of, parse};
use crate::protocol::arguments::{Args, integer};
use crate::protocol::error::SyntaxError;

pub fn set(args: Args<'_>) -> Result<Command, SyntaxError> {
    let options = parse("set", &[&["NX", "XX", "GET", "KEEPTTL"], TIMES, COMPARISONS], &args[3..])?;
    let reply = if options.returns_previous { SetReply::Previous } else { SetReply::Ok };
    Ok(command(&args[1..3], options.condition, options.expiry, reply))
}

/// Parses SETNX or MSETNX, which set strings only if their keys don't exist.
pub(crate) fn if_missing(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(command(pairs("msetnx", args)?, Condition::Missing, None, SetReply::Flag))
}

pub(crate) fn for_seconds(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(expiring(args, expiry_of("setex", "EX", &args[2])?))
}

pub(crate) fn for_ms(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(expiring(args, expiry_of("psetex", "PX", &args[2])?))
}

pub fn swap(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(command(&args[1..], Condition::Always, None, SetReply::Previous))
}

pub fn many(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(command(pairs("mset", args)?, Condition::Always, None, SetReply::Ok))
}

pub(crate) fn many_expiring(args: Args<'_>) -> Result<Command, SyntaxError> {
    let count = integer(&args[1]).ok().and_then(|count| i32::try_from(count).ok());
    let count = count.filter(|count| *count > 0).ok_or(SyntaxError::PairsCountInvalid)?;
    let parts = args[2..].split_at_checked(2 * count as usize);
    let (pairs, options) = parts.ok_or(SyntaxError::PairsMissing)?;
    let options = parse("msetex", &[&["NX", "XX", "KEEPTTL"], TIMES], options)?;
    Ok(command(pairs, options.condition, options.expiry, SetReply::Flag))
}

/// Builds the command for SETEX or PSETEX, whose arguments are `key time value`.
fn expiring(args: Args<'_>, expiry: Expiry) -> Command {
    command(&[args[1].clone(), args[3].clone()], Condition::Always, Some(expiry), SetReply::Ok)
}

/// Returns the key-value pairs after the command's name. Fails if the last key has no value.
fn pairs<'a>(name: &str, args: Args<'a>) -> Result<Args<'a>, SyntaxError> {
    if args.len() % 2 == 1 { Ok(&args[1..]) } else { Err(SyntaxError::Arity(name.to_owned())) }
}

fn command(
    pairs: Args<'_>,
    condition: Condition,
    expiry: Option<Expiry>,
    reply: SetReply,
) -> Command {
    let pairs = pairs.chunks_exact(2).map(|pair| (pair[0].clone(), pair[1].clone())).collect();
    let expiry = expiry.unwrap_or(Expiry::Remove);
    Command::String(StringCommand::Set { pairs, condition, expiry, reply })
}
