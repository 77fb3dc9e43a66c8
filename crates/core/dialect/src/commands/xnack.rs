//! XNACK releases pending entries for other consumers. XGROUP REASONS shows why entries were released.

use base::EntryId;
use bytes::Bytes;
use streams::command::{Command, Nack, NackMode, SettlementCommand};
use streams::delivery::cut_reason;
use streams::query::Query;
use streams::scripting::Edition;

use super::xgroup_policy::milliseconds;
use crate::protocol::arguments::{Args, ids, interval_end, interval_start, is_word};
use crate::protocol::error::{Echo, SyntaxError};

pub(crate) fn reasons(args: Args<'_>) -> Result<Query, SyntaxError> {
    let (start, end) = match &args[4..] {
        [] => (EntryId::MIN, EntryId::MAX),
        [start, end] => (interval_start(start)?, interval_end(end)?),
        _ => {
            return Err(
                SyntaxError::Syntax.with_form("XGROUP REASONS <key> <group> [<start> <end>]")
            );
        }
    };
    Ok(Query::Reasons { key: args[2].clone(), group: args[3].clone(), start, end })
}

pub(crate) fn parse(args: Args<'_>) -> Result<Command, SyntaxError> {
    parse_in(Edition::NEWEST, args)
}

/// Parses XNACK with the syntax that this edition (version) of scripts has.
pub(crate) fn parse_in(edition: Edition, args: Args<'_>) -> Result<Command, SyntaxError> {
    let mode = mode(&args[3])?;
    let mut ids = None;
    let mut deliveries = None;
    let mut force = false;
    let mut delay_ms = None;
    let mut reason = Bytes::new();
    let mut rest = &args[4..];
    while let [option, behind @ ..] = rest {
        rest = match behind {
            [count, list @ ..] if is_word(option, "IDS") => {
                let (found, rest) = counted(count, list)?;
                ids = Some(found);
                rest
            }
            [count, rest @ ..] if is_word(option, "RETRYCOUNT") => {
                deliveries = Some(retry_count(count)?);
                rest
            }
            rest if is_word(option, "FORCE") => {
                force = true;
                rest
            }
            [delay, rest @ ..] if is_word(option, "DELAY") => {
                delay_ms = Some(milliseconds("DELAY", 0, delay)?);
                rest
            }
            [text, rest @ ..] if edition >= Edition::Third && is_word(option, "REASON") => {
                reason = cut_reason(text);
                rest
            }
            // REASON lacks its text, or the text has several words.
            _ if edition >= Edition::Third && is_word(option, "REASON") || !reason.is_empty() => {
                let error = Box::new(SyntaxError::NackUnknownOption(Echo::new(option)));
                return Err(SyntaxError::WithForm {
                    error,
                    form: "REASON <text>, with the text as one argument".to_owned(),
                });
            }
            _ => return Err(SyntaxError::NackUnknownOption(Echo::new(option))),
        };
    }
    let ids = ids.ok_or(SyntaxError::NackIdsMissing)?;
    let key = args[1].clone();
    let group = args[2].clone();
    Ok(Command::Settlement(SettlementCommand::Nack(Nack {
        key,
        group,
        mode,
        ids,
        deliveries,
        force,
        delay_ms,
        reason,
    })))
}

fn mode(arg: &[u8]) -> Result<NackMode, SyntaxError> {
    let named =
        [("SILENT", NackMode::Silent), ("FAIL", NackMode::Fail), ("FATAL", NackMode::Fatal)];
    let found = named.into_iter().find(|(name, _)| is_word(arg, name));
    found.map(|(_, mode)| mode).ok_or(SyntaxError::NackMode)
}

fn retry_count(arg: &[u8]) -> Result<u64, SyntaxError> {
    let count = resp::signed(arg).and_then(|count| u64::try_from(count).ok());
    count.ok_or(SyntaxError::NackRetryCount)
}

/// Parses the first `count` arguments of a list as ids. Returns the rest, too.
fn counted<'a>(
    count: &[u8],
    list: &'a [Bytes],
) -> Result<(Vec<EntryId>, &'a [Bytes]), SyntaxError> {
    let count = resp::signed(count).filter(|count| *count > 0);
    let count = count.ok_or(SyntaxError::NotPositive("numids"))?;
    let count = usize::try_from(count).unwrap_or(usize::MAX);
    let (found, rest) = list.split_at_checked(count).ok_or(SyntaxError::NackIdsCount)?;
    Ok((ids(found)?, rest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::arguments::args;

    fn nack(mode: NackMode, deliveries: Option<u64>, force: bool) -> Result<Command, SyntaxError> {
        let ids = vec![EntryId::new(5, 1), EntryId::new(6, 0)];
        let key = "s".into();
        let group = "g".into();
        Ok(Command::Settlement(SettlementCommand::Nack(Nack {
            key,
            group,
            mode,
            ids,
            deliveries,
            force,
            reason: Bytes::new(),
            delay_ms: None,
        })))
    }

    #[test]
    fn options_come_before_or_after_the_ids() {
        let parsed = |line| parse(&args(line));
        assert_eq!(parsed("XNACK s g silent IDS 2 5-1 6"), nack(NackMode::Silent, None, false));
        assert_eq!(parsed("XNACK s g FAIL ids 2 5-1 6 FORCE"), nack(NackMode::Fail, None, true));
        let counted = nack(NackMode::Fatal, Some(3), true);
        assert_eq!(parsed("XNACK s g FATAL RETRYCOUNT 3 FORCE IDS 2 5-1 6"), counted);
        assert_eq!(parsed("XNACK s g FATAL force IDS 2 5-1 6 retrycount 3"), counted);
        let Ok(Command::Settlement(SettlementCommand::Nack(nack))) =
            nack(NackMode::Fail, None, false)
        else {
            panic!()
        };
        let later =
            Ok(Command::Settlement(SettlementCommand::Nack(Nack { delay_ms: Some(500), ..nack })));
        assert_eq!(parsed("XNACK s g FAIL DELAY 500 IDS 2 5-1 6"), later);
    }

    #[test]
    fn wrong_requests_are_refused_in_redis_words() {
        use SyntaxError as E;
        for (rest, error) in [
            ("FOO IDS 1 5-1", E::NackMode),
            ("FAIL 1 5-1 x", E::NackUnknownOption(Echo::new(b"1"))),
            ("FAIL FORCE RETRYCOUNT 3", E::NackIdsMissing),
            ("FAIL IDS 0 5-1", E::NotPositive("numids")),
            ("FAIL IDS x 5-1", E::NotPositive("numids")),
            ("FAIL IDS 2 5-1", E::NackIdsCount),
            ("FAIL IDS 1 5-1 6-1", E::NackUnknownOption(Echo::new(b"6-1"))),
            ("FAIL IDS 1 x", E::InvalidId),
            ("FAIL IDS 1 5-1 RETRYCOUNT -1", E::NackRetryCount),
            ("FAIL IDS 1 5-1 RETRYCOUNT x", E::NackRetryCount),
            ("FAIL IDS 1 5-1 RETRYCOUNT", E::NackUnknownOption(Echo::new(b"RETRYCOUNT"))),
        ] {
            assert_eq!(parse(&args(&format!("XNACK s g {rest}"))), Err(error), "{rest}");
        }
    }
}
