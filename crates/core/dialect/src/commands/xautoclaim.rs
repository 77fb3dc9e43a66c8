//! XAUTOCLAIM: transfers idle pending entries to another consumer.

use streams::command::{AutoClaim, Command, DeliveryCommand};

use crate::protocol::arguments::{Args, interval_start, is_word};
use crate::protocol::error::SyntaxError;

/// Redis's default for COUNT.
const COUNT_DEFAULT: u64 = 100;

/// The largest COUNT that Redis accepts. It scans ten times as many entries, and a larger number
/// would overflow (CVE-2022-35951).
const COUNT_MAX: i64 = i64::MAX / 16;

pub(crate) fn parse(args: Args<'_>) -> Result<Command, SyntaxError> {
    let min_idle = resp::signed(&args[4]).ok_or(SyntaxError::MinIdle("XAUTOCLAIM"))?;
    let start = interval_start(&args[5])?;
    let mut count = COUNT_DEFAULT;
    let mut just_id = false;
    let mut options = &args[6..];
    loop {
        options = match options {
            [] => break,
            [option, value, rest @ ..] if is_word(option, "COUNT") => {
                let given = resp::signed(value).filter(|count| (1..=COUNT_MAX).contains(count));
                count = given.ok_or(SyntaxError::AutoClaimCount)?.unsigned_abs();
                rest
            }
            [option, rest @ ..] if is_word(option, "JUSTID") => {
                just_id = true;
                rest
            }
            _ => return Err(SyntaxError::Syntax),
        };
    }
    Ok(Command::Delivery(DeliveryCommand::AutoClaim(AutoClaim {
        key: args[1].clone(),
        group: args[2].clone(),
        consumer: args[3].clone(),
        min_idle_ms: u64::try_from(min_idle).unwrap_or(0),
        start,
        count,
        just_id,
    })))
}

#[cfg(test)]
mod tests {
    use base::EntryId;

    use super::*;
    use crate::protocol::arguments::args;

    fn check(line: &str, expected: Result<(u64, EntryId, u64, bool), SyntaxError>) {
        let expected = expected.map(|(min_idle_ms, start, count, just_id)| {
            let key = "s".into();
            let group = "g".into();
            let consumer = "c".into();
            Command::Delivery(DeliveryCommand::AutoClaim(AutoClaim {
                key,
                group,
                consumer,
                min_idle_ms,
                start,
                count,
                just_id,
            }))
        });
        assert_eq!(parse(&args(line)), expected, "{line}");
    }

    #[test]
    fn entries_are_claimed_from_an_id_on() {
        check("XAUTOCLAIM s g c 0 0", Ok((0, EntryId::MIN, 100, false)));
        check("XAUTOCLAIM s g c -7 - JUSTID", Ok((0, EntryId::MIN, 100, true)));
        check("XAUTOCLAIM s g c 7 (5-1 count 3", Ok((7, EntryId::new(5, 2), 3, false)));
    }

    #[test]
    fn wrong_requests_are_refused_in_redis_order() {
        check("XAUTOCLAIM s g c x y", Err(SyntaxError::MinIdle("XAUTOCLAIM")));
        check("XAUTOCLAIM s g c 0 y FOO", Err(SyntaxError::InvalidId));
        check("XAUTOCLAIM s g c 0 0 FOO", Err(SyntaxError::Syntax));
        check("XAUTOCLAIM s g c 0 0 COUNT", Err(SyntaxError::Syntax));
        check("XAUTOCLAIM s g c 0 0 COUNT 0", Err(SyntaxError::AutoClaimCount));
        // CVE-2022-35951: in Redis, a COUNT near the largest number overflowed.
        let overflow = "XAUTOCLAIM s g c 0 0 COUNT 9223372036854775807";
        check(overflow, Err(SyntaxError::AutoClaimCount));
        check("XAUTOCLAIM s g c 0 0 COUNT 18446744073709551616", Err(SyntaxError::AutoClaimCount));
    }
}
