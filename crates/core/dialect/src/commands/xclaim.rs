//! XCLAIM: transfers the given pending entries to another consumer.

use streams::command::{Claim, Command, Delivered, DeliveryCommand};

use crate::protocol::arguments::{Args, id, is_word};
use crate::protocol::error::{Echo, SyntaxError};

pub(crate) fn parse(args: Args<'_>) -> Result<Command, SyntaxError> {
    let min_idle = resp::signed(&args[4]).ok_or(SyntaxError::MinIdle("XCLAIM"))?;
    let mut claim = Claim {
        key: args[1].clone(),
        group: args[2].clone(),
        consumer: args[3].clone(),
        min_idle_ms: u64::try_from(min_idle).unwrap_or(0),
        // The first argument that is no id starts the options.
        ids: args[5..].iter().map_while(|arg| id(arg).ok()).collect(),
        delivered: None,
        deliveries: None,
        force: false,
        just_id: false,
        last_id: None,
    };
    let mut options = &args[5 + claim.ids.len()..];
    while let [option, behind @ ..] = options {
        options = &behind[take(&mut claim, option, behind)?..];
    }
    Ok(Command::Delivery(DeliveryCommand::Claim(claim)))
}

/// Parses one option into `claim`. Returns how many arguments it consumed after the option's name.
fn take(claim: &mut Claim, option: &[u8], behind: Args<'_>) -> Result<usize, SyntaxError> {
    if is_word(option, "FORCE") {
        claim.force = true;
        return Ok(0);
    }
    if is_word(option, "JUSTID") {
        claim.just_id = true;
        return Ok(0);
    }
    let Some(value) = behind.first() else { return Err(unknown(option)) };
    let number = |name| resp::signed(value).ok_or(SyntaxError::ClaimOption(name));
    if is_word(option, "IDLE") {
        claim.delivered = u64::try_from(number("IDLE")?).ok().map(Delivered::IdleMs);
    } else if is_word(option, "TIME") {
        claim.delivered = u64::try_from(number("TIME")?).ok().map(Delivered::AtMs);
    } else if is_word(option, "RETRYCOUNT") {
        claim.deliveries = u64::try_from(number("RETRYCOUNT")?).ok();
    } else if is_word(option, "LASTID") {
        claim.last_id = Some(id(value)?);
    } else {
        return Err(unknown(option));
    }
    Ok(1)
}

fn unknown(option: &[u8]) -> SyntaxError {
    SyntaxError::ClaimUnknownOption(Echo::new(option))
}

#[cfg(test)]
mod tests {
    use base::EntryId;

    use super::*;
    use crate::protocol::arguments::args;

    fn claim(change: impl Fn(&mut Claim)) -> Result<Command, SyntaxError> {
        let mut claim = Claim {
            key: "s".into(),
            group: "g".into(),
            consumer: "c".into(),
            min_idle_ms: 0,
            ids: vec![EntryId::new(5, 2)],
            delivered: None,
            deliveries: None,
            force: false,
            just_id: false,
            last_id: None,
        };
        change(&mut claim);
        Ok(Command::Delivery(DeliveryCommand::Claim(claim)))
    }

    fn check(line: &str, expected: &Result<Command, SyntaxError>) {
        assert_eq!(&parse(&args(line)), expected, "{line}");
    }

    #[test]
    fn options_follow_the_ids() {
        check("XCLAIM s g c -5 5-2", &claim(|_| {}));
        check(
            "XCLAIM s g c 7 5-2 6 force",
            &claim(|claim| {
                claim.min_idle_ms = 7;
                claim.ids.push(EntryId::new(6, 0));
                claim.force = true;
            }),
        );
        check(
            "XCLAIM s g c 0 5-2 JUSTID IDLE 9 RETRYCOUNT 3 LASTID 8",
            &claim(|claim| {
                claim.just_id = true;
                claim.delivered = Some(Delivered::IdleMs(9));
                claim.deliveries = Some(3);
                claim.last_id = Some(EntryId::new(8, 0));
            }),
        );
        check(
            "XCLAIM s g c 0 5-2 TIME 9",
            &claim(|claim| {
                claim.delivered = Some(Delivered::AtMs(9));
            }),
        );
        check("XCLAIM s g c 0 5-2 IDLE 9 TIME -1 RETRYCOUNT -7", &claim(|_| {}));
        check(
            "XCLAIM s g c 0 FORCE",
            &claim(|claim| {
                claim.ids.clear();
                claim.force = true;
            }),
        );
    }

    #[test]
    fn wrong_requests_are_refused_in_redis_order() {
        let refused = |option: &str| Err(unknown(option.as_bytes()));
        check("XCLAIM s g c x abc", &Err(SyntaxError::MinIdle("XCLAIM")));
        check("XCLAIM s g c 0 5-2 BADOPT", &refused("BADOPT"));
        check("XCLAIM s g c 0 abc", &refused("abc"));
        check("XCLAIM s g c 0 5-2 FORCE 6-0", &refused("6-0"));
        check("XCLAIM s g c 0 5-2 IDLE", &refused("IDLE"));
        check("XCLAIM s g c 0 5-2 IDLE x", &Err(SyntaxError::ClaimOption("IDLE")));
        check("XCLAIM s g c 0 5-2 TIME x", &Err(SyntaxError::ClaimOption("TIME")));
        check("XCLAIM s g c 0 5-2 RETRYCOUNT x", &Err(SyntaxError::ClaimOption("RETRYCOUNT")));
        check("XCLAIM s g c 0 5-2 LASTID x", &Err(SyntaxError::InvalidId));
    }
}
