//! Parsers for the values of arguments: durations, times, sizes, and positions in a stream.

use std::ops::Range;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base::{Clock, SystemClock};
use node_config::units;
use port_common::times;
use weir_client::{EntryId, EntryIdError};

use super::error::ValueError;

/// The years 1973 to 2286. The present time in seconds lies below, and in microseconds above.
const PLAUSIBLE_MS: Range<u64> = 100_000_000_000..10_000_000_000_000;

pub(crate) fn duration(text: &str) -> Result<Duration, ValueError> {
    units::duration(text).ok_or(ValueError::Duration)
}

pub(crate) fn size(text: &str) -> Result<u64, ValueError> {
    units::size(text).ok_or(ValueError::Size)
}

/// Parses a rate such as `100/1s` or `100/s`. `0` is none.
pub(crate) fn rate(text: &str) -> Result<(u64, Duration), ValueError> {
    if text == "0" {
        return Ok((0, Duration::ZERO));
    }
    let (count, window) = text.split_once('/').ok_or(ValueError::Rate)?;
    let window = units::duration(window).or_else(|| units::duration(&format!("1{window}")));
    count.parse().ok().filter(|count| *count > 0).zip(window).ok_or(ValueError::Rate)
}

/// Parses a share such as `20` or `20%`.
pub(crate) fn percent(text: &str) -> Result<u8, ValueError> {
    let number = text.strip_suffix('%').unwrap_or(text).parse().ok();
    number.filter(|percent| *percent <= 100).ok_or(ValueError::Percent)
}

/// Parses milliseconds since 1970, or a date and time.
pub(crate) fn time(text: &str) -> Result<SystemTime, ValueError> {
    // A date alone is most likely one whose time was forgotten.
    let ms = text.parse().ok().or_else(|| times::date_ms(text).filter(|_| text.contains(':')));
    let time = ms.and_then(|ms| UNIX_EPOCH.checked_add(Duration::from_millis(ms)));
    time.ok_or(ValueError::Time)
}

/// Parses the last id of a stream. `0` is short for `0-0`, which a new stream has.
pub(crate) fn last_id(text: &str) -> Result<EntryId, EntryIdError> {
    if text == "0" { Ok(EntryId::MIN) } else { text.parse() }
}

/// Parses an id, or a time that gets the sequence number `seq`.
pub(crate) fn position(text: &str, seq: u64) -> Result<EntryId, ValueError> {
    position_at(text, seq, SystemClock.wall_ms())
}

/// Parses the inclusive end of a range, where a bare day means its end.
pub(crate) fn last_position(text: &str) -> Result<EntryId, ValueError> {
    match times::past_period_ms(text, SystemClock.wall_ms()) {
        Some(period) => Ok(EntryId::new(*period.end(), u64::MAX)),
        None => position(text, u64::MAX),
    }
}

/// An id with the time that it stands for, so that the user sees what was understood.
pub(crate) fn with_time(id: EntryId) -> String {
    times::shown(id.ms).map_or_else(|| id.to_string(), |time| format!("{id} ({time})"))
}

fn position_at(text: &str, seq: u64, now_ms: u64) -> Result<EntryId, ValueError> {
    match time_ms(text, now_ms) {
        Some(ms) => Ok(EntryId::new(ms, seq)),
        None => text.parse().map_err(ValueError::Position),
    }
}

/// Parses milliseconds since 1970, an age, or a date and time.
fn time_ms(text: &str, now_ms: u64) -> Option<u64> {
    text.parse().ok().or_else(|| times::past_ms(text, now_ms))
}

/// A warning for a position that is no plausible time, in a stream whose last id is one.
pub(crate) fn implausible_time_warning(position: EntryId, last_id: EntryId) -> Option<String> {
    let ms = position.ms;
    if !PLAUSIBLE_MS.contains(&last_id.ms) || PLAUSIBLE_MS.contains(&ms) || ms == 0 {
        return None;
    }
    let side = if ms < last_id.ms { "before" } else { "after" };
    let advice = match ms.checked_mul(1000).filter(|it| PLAUSIBLE_MS.contains(it)) {
        Some(meant) => format!("if you mean seconds, write {meant}"),
        None => "write a time such as 2026-01-31 12:00".to_owned(),
    };
    Some(format!(
        "warning: {ms} counts as milliseconds since 1970, which is long {side} the last entry; {advice}"
    ))
}

pub(crate) fn ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_follows_its_offset_and_is_never_taken_from_a_delay() {
        let minute = Ok(UNIX_EPOCH + Duration::from_secs(60));
        for text in [
            "60000",
            "1970-01-01T01:01:00+01:00",
            "1969-12-31T19:01:00-05:00",
            "1970-01-01T00:01:00Z",
            "1970-01-01 00:01:00",
        ] {
            assert_eq!(time(text), minute, "{text}");
        }
        for text in ["", "1h", "12:00", "2026-01-31", "2026-01-31T12:00:00 CET"] {
            assert_eq!(time(text), Err(ValueError::Time), "{text}");
        }
    }

    #[test]
    fn a_position_is_an_id_an_age_or_a_time() {
        for (text, ms, seq) in [
            ("5-1", 5, 1),
            ("0", 0, 9),
            ("2h", 2_800_000, 9),
            ("1m 30s", 9_910_000, 9),
            ("7d", 0, 9),
            ("1970-01-01T00:01:00Z", 60_000, 9),
            ("1970-01-01 00:01:00", 60_000, 9),
        ] {
            assert_eq!(position_at(text, 9, 10_000_000), Ok(EntryId::new(ms, seq)), "{text}");
        }
        for text in ["", "2x", "31.01.2026", "2026-01-31T12:00:00 CET"] {
            let error = position_at(text, 0, 0).unwrap_err().to_string();
            assert!(error.contains("such as 2h"), "{text}");
        }
    }
}
