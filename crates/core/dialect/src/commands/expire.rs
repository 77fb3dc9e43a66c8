//! EXPIRE, TTL and their relatives. Times are compared with the shard's clock, not with the clock
//! of this node.

use bytes::Bytes;
use streams::command::{Command, ExpireCondition, ExpireTime, KeyCommand};
use streams::query::Query;

use crate::protocol::arguments::{Args, integer, is_word};
use crate::protocol::error::{Echo, SyntaxError};

/// An upper bound on any clock reading, in Unix milliseconds. A relative expiry time plus this bound must fit
/// an `i64`.
const CLOCK_MS_MAX: i64 = 1 << 43;

pub fn expire(args: Args<'_>) -> Result<Command, SyntaxError> {
    set(args, |time| from_now(time.checked_mul(1000)?), "expire")
}

pub(crate) fn expire_ms(args: Args<'_>) -> Result<Command, SyntaxError> {
    set(args, from_now, "pexpire")
}

pub(crate) fn expire_at(args: Args<'_>) -> Result<Command, SyntaxError> {
    set(args, |time| time.checked_mul(1000).map(ExpireTime::AtMs), "expireat")
}

pub(crate) fn expire_at_ms(args: Args<'_>) -> Result<Command, SyntaxError> {
    set(args, |time| Some(ExpireTime::AtMs(time)), "pexpireat")
}

/// The expiry time `ms` milliseconds from now; `None` if adding it to the clock could overflow.
pub(super) fn from_now(ms: i64) -> Option<ExpireTime> {
    (ms <= i64::MAX - CLOCK_MS_MAX).then_some(ExpireTime::InMs(ms))
}

fn set(
    args: Args<'_>,
    time: impl Fn(i64) -> Option<ExpireTime>,
    name: &'static str,
) -> Result<Command, SyntaxError> {
    let condition = condition(&args[3..])?;
    let time = time(integer(&args[2])?).ok_or(SyntaxError::ExpireTime(name))?;
    Ok(Command::Key(KeyCommand::Expire { key: args[1].clone(), time, condition }))
}

fn condition(options: &[Bytes]) -> Result<ExpireCondition, SyntaxError> {
    let mut without = false;
    let mut with = false;
    let mut later = false;
    let mut earlier = false;
    for option in options {
        let place = match option {
            option if is_word(option, "NX") => &mut without,
            option if is_word(option, "XX") => &mut with,
            option if is_word(option, "GT") => &mut later,
            option if is_word(option, "LT") => &mut earlier,
            option => return Err(SyntaxError::ExpireOption(Echo::new(option))),
        };
        *place = true;
    }
    match (without, with, later, earlier) {
        (true, true, _, _) | (true, _, true, _) | (true, _, _, true) => Err(SyntaxError::ExpireNx),
        (_, _, true, true) => Err(SyntaxError::ExpireGtLt),
        (true, ..) => Ok(ExpireCondition::WithoutExpiry),
        (_, _, true, _) => Ok(ExpireCondition::Later),
        (_, true, _, true) => Ok(ExpireCondition::WithExpiryEarlier),
        (_, _, _, true) => Ok(ExpireCondition::Earlier),
        (_, true, ..) => Ok(ExpireCondition::WithExpiry),
        (false, false, false, false) => Ok(ExpireCondition::Always),
    }
}

pub fn persist(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(Command::Key(KeyCommand::Persist { key: args[1].clone() }))
}

pub(crate) fn ttl(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(lifetime(args, false, false))
}

pub(crate) fn ttl_ms(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(lifetime(args, false, true))
}

pub fn time(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(lifetime(args, true, false))
}

pub(crate) fn time_ms(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(lifetime(args, true, true))
}

fn lifetime(args: Args<'_>, absolute: bool, in_ms: bool) -> Query {
    Query::Lifetime { key: args[1].clone(), absolute, in_ms }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::arguments::args;

    #[test]
    fn times_are_relative_or_unix_times_in_milliseconds() {
        let set = |time, condition| {
            Ok(Command::Key(KeyCommand::Expire { key: "k".into(), time, condition }))
        };
        assert_eq!(
            expire(&args("EXPIRE k 10")),
            set(ExpireTime::InMs(10_000), ExpireCondition::Always)
        );
        let earlier = set(ExpireTime::InMs(-10), ExpireCondition::WithExpiryEarlier);
        assert_eq!(expire_ms(&args("PEXPIRE k -10 lt xx")), earlier);
        let later = set(ExpireTime::AtMs(5000), ExpireCondition::Later);
        assert_eq!(expire_at(&args("EXPIREAT k 5 GT XX")), later);
        let always = set(ExpireTime::AtMs(i64::MAX), ExpireCondition::Always);
        assert_eq!(expire_at_ms(&args("PEXPIREAT k 9223372036854775807")), always);
        let query = |absolute, in_ms| Ok(Query::Lifetime { key: "k".into(), absolute, in_ms });
        assert_eq!(ttl(&args("TTL k")), query(false, false));
        assert_eq!(ttl_ms(&args("PTTL k")), query(false, true));
        assert_eq!(time(&args("EXPIRETIME k")), query(true, false));
        assert_eq!(time_ms(&args("PEXPIRETIME k")), query(true, true));
        assert_eq!(
            persist(&args("PERSIST k")),
            Ok(Command::Key(KeyCommand::Persist { key: "k".into() }))
        );
    }

    #[test]
    fn conditions_that_exclude_each_other_are_refused() {
        let condition_of = |line: &str| condition(&args(line));
        for (line, expected) in [
            ("", Ok(ExpireCondition::Always)),
            ("nx nx", Ok(ExpireCondition::WithoutExpiry)),
            ("XX", Ok(ExpireCondition::WithExpiry)),
            ("GT", Ok(ExpireCondition::Later)),
            ("LT", Ok(ExpireCondition::Earlier)),
            ("NX XX", Err(SyntaxError::ExpireNx)),
            ("GT NX", Err(SyntaxError::ExpireNx)),
            ("GT LT", Err(SyntaxError::ExpireGtLt)),
            ("FOO", Err(SyntaxError::ExpireOption(Echo::new(b"FOO")))),
        ] {
            assert_eq!(condition_of(line), expected, "{line}");
        }
    }

    #[test]
    fn a_time_beyond_the_largest_number_is_refused() {
        let refused = |name| Err(SyntaxError::ExpireTime(name));
        assert_eq!(expire(&args("EXPIRE k 9223372036854776")), refused("expire"));
        assert_eq!(expire(&args("EXPIRE k -9223372036854776")), refused("expire"));
        assert_eq!(expire_ms(&args("PEXPIRE k 9223372036854775807")), refused("pexpire"));
        assert_eq!(expire_at(&args("EXPIREAT k 9223372036854776")), refused("expireat"));
        assert_eq!(expire(&args("EXPIRE k x")), Err(SyntaxError::NotInteger));
    }
}
