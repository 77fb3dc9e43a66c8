//! XCFGSET: sets how long a stream remembers the ids of idempotent producers, and the stream's retention
//! limits.

use bytes::Bytes;
use streams::command::{Command, StreamCommand};
use streams::policy::Retention;

use crate::protocol::arguments::{Args, integer, is_word};
use crate::protocol::error::SyntaxError;

const DURATION_SECONDS_MAX: i64 = 86_400;
const IDS_MAX: i64 = 10_000;

pub fn parse(args: Args<'_>) -> Result<Command, SyntaxError> {
    let mut duration = None;
    let mut ids_max = None;
    let mut changes = Retention::default();
    let mut rest = &args[2..];
    while let [option, value, behind @ ..] = rest {
        let option = OPTIONS.into_iter().find(|name| is_word(option, name));
        let option = option.ok_or(SyntaxError::Syntax)?;
        let (setting, value) = match option {
            "IDMP-DURATION" => {
                (&mut duration, within(value, DURATION_SECONDS_MAX, SyntaxError::IdmpDuration)?)
            }
            "IDMP-MAXSIZE" => (&mut ids_max, within(value, IDS_MAX, SyntaxError::IdmpMaxSize)?),
            "KEEP-MS" => (&mut changes.age_ms, limit(option, value)?),
            "KEEP-BYTES" => (&mut changes.bytes, limit(option, value)?),
            _ => (&mut changes.entries, limit(option, value)?),
        };
        if setting.replace(value).is_some() {
            return Err(SyntaxError::SpecifiedTwice(option));
        }
        rest = behind;
    }
    if !rest.is_empty() {
        return Err(SyntaxError::Syntax);
    }
    let key = Bytes::clone(&args[1]);
    let duration_ms = duration.map(|seconds| seconds * 1000);
    match (changes == Retention::default(), duration_ms.or(ids_max)) {
        (true, None) => Err(SyntaxError::ParameterMissing),
        (true, Some(_)) => Ok(Command::Stream(StreamCommand::Configure {
            key,
            duration_ms,
            ids_max,
            retention: None,
        })),
        (false, _) => Ok(Command::Stream(StreamCommand::Configure {
            key,
            retention: Some(changes),
            duration_ms,
            ids_max,
        })),
    }
}

const OPTIONS: [&str; 5] = ["IDMP-DURATION", "IDMP-MAXSIZE", "KEEP-MS", "KEEP-BYTES", "KEEP-LEN"];

/// Parses the value of a retention option such as KEEP-MS, which must be a non-negative integer.
pub fn limit(name: &'static str, value: &[u8]) -> Result<u64, SyntaxError> {
    let out_of_range = SyntaxError::NotBetween { name, least: 0, most: i64::MAX.unsigned_abs() };
    u64::try_from(integer(value)?).map_err(|_| out_of_range)
}

fn within(value: &[u8], greatest: i64, wrong: SyntaxError) -> Result<u64, SyntaxError> {
    let value = Some(integer(value)?).filter(|value| (1..=greatest).contains(value));
    value.and_then(|value| u64::try_from(value).ok()).ok_or(wrong)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::arguments::args;

    #[test]
    fn each_setting_is_given_once_and_has_a_range() {
        use SyntaxError as E;
        let set = |duration_ms, ids_max| {
            Ok(Command::Stream(StreamCommand::Configure {
                key: "s".into(),
                duration_ms,
                ids_max,
                retention: None,
            }))
        };
        for (rest, expected) in [
            ("idmp-duration 86400", set(Some(86_400_000), None)),
            ("IDMP-MAXSIZE 10000", set(None, Some(10_000))),
            ("IDMP-MAXSIZE 1 IDMP-DURATION 1", set(Some(1000), Some(1))),
            ("", Err(E::ParameterMissing)),
            ("IDMP-DURATION", Err(E::Syntax)),
            ("FOO 1", Err(E::Syntax)),
            ("IDMP-DURATION 0", Err(E::IdmpDuration)),
            ("IDMP-DURATION 86401", Err(E::IdmpDuration)),
            ("IDMP-MAXSIZE 0", Err(E::IdmpMaxSize)),
            ("IDMP-MAXSIZE 10001", Err(E::IdmpMaxSize)),
            ("IDMP-MAXSIZE 000000000", Err(E::NotInteger)),
            ("IDMP-DURATION x", Err(E::NotInteger)),
            ("IDMP-DURATION 5 IDMP-DURATION 5", Err(E::SpecifiedTwice("IDMP-DURATION"))),
            ("IDMP-MAXSIZE 5 IDMP-MAXSIZE 5", Err(E::SpecifiedTwice("IDMP-MAXSIZE"))),
            ("KEEP-LEN 5 KEEP-LEN 6", Err(E::SpecifiedTwice("KEEP-LEN"))),
        ] {
            assert_eq!(parse(&args(&format!("XCFGSET s {rest}"))), expected, "{rest}");
        }
    }

    #[test]
    fn limits_of_the_retention_are_optional_and_zero_removes_one() {
        let changes = |age_ms, bytes, entries| Retention { age_ms, bytes, entries };
        for (rest, changes, duration_ms) in [
            ("KEEP-MS 5", changes(Some(5), None, None), None),
            ("keep-bytes 7 KEEP-LEN 0", changes(None, Some(7), Some(0)), None),
            ("KEEP-LEN 1 IDMP-DURATION 1", changes(None, None, Some(1)), Some(1000)),
        ] {
            let expected = Command::Stream(StreamCommand::Configure {
                key: "s".into(),
                retention: Some(changes),
                duration_ms,
                ids_max: None,
            });
            assert_eq!(parse(&args(&format!("XCFGSET s {rest}"))), Ok(expected), "{rest}");
        }
    }
}
