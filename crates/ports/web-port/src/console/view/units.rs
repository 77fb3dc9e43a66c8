//! Numbers, sizes and times: as people read them, and as they type them.

use std::time::{Duration, UNIX_EPOCH};

use base::EntryId;
use bytesize::ByteSize;
use port_common::failure::CallFailure;
use port_common::times;
use streams::schedule::When;

use crate::params::{self, invalid};

/// The Unix milliseconds that are plausible timestamps: the years 2001 to 2286. An entry id outside this range
/// is assumed to be chosen by its producer.
const TIMES_MS: std::ops::Range<u64> = 1_000_000_000_000..10_000_000_000_000;

const SECOND_MS: u64 = 1000;
const MINUTE_MS: u64 = 60 * SECOND_MS;
const HOUR_MS: u64 = 60 * MINUTE_MS;
const DAY_MS: u64 = 24 * HOUR_MS;

/// The units of exact sizes, the largest first.
const SIZE_UNITS: [(u64, &str); 5] = [
    (1 << 30, "GiB"),
    (1_000_000_000, "GB"),
    (1 << 20, "MiB"),
    (1_000_000, "MB"),
    (1 << 10, "KiB"),
];

/// Formats a number with all its digits and with thousands separators, such as `20,000`.
pub(crate) fn count(number: u64) -> String {
    let digits = number.to_string();
    let groups = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy);
    groups.collect::<Vec<_>>().join(",")
}

/// Formats a number with the singular or the plural of a noun: `1 entry`, `2 entries`.
pub(crate) fn counted(number: u64, one: &str, many: &str) -> String {
    format!("{} {}", count(number), if number == 1 { one } else { many })
}

pub(crate) fn entries(number: u64) -> String {
    counted(number, "entry", "entries")
}

pub(crate) fn size(bytes: u64) -> String {
    ByteSize(bytes).to_string()
}

/// Formats a duration roughly. Minutes, hours and days are used only from two on, because "1 h" could
/// stand for nearly two hours.
pub(crate) fn span(ms: u64) -> String {
    match ms {
        _ if ms < SECOND_MS => format!("{ms} ms"),
        _ if ms < 2 * MINUTE_MS => format!("{} s", ms / SECOND_MS),
        _ if ms < 2 * HOUR_MS => format!("{} min", ms / MINUTE_MS),
        _ if ms < 2 * DAY_MS => format!("{} h", ms / HOUR_MS),
        _ => format!("{} days", count(ms / DAY_MS)),
    }
}

/// Formats Unix milliseconds in UTC, as `2026-01-31 12:00:00`; empty if `ms` is no plausible timestamp.
pub(crate) fn time(ms: u64) -> String {
    if !TIMES_MS.contains(&ms) {
        return String::new();
    }
    let rfc3339 = humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(ms));
    rfc3339.to_string().replace('T', " ").replace('Z', "")
}

/// Formats an age in milliseconds, such as `5 s ago`.
pub(crate) fn ago(ms: u64) -> String {
    if ms < SECOND_MS { "just now".to_owned() } else { format!("{} ago", span(ms)) }
}

/// Formats the age of an entry id, such as `5 s ago`; empty if the id is no plausible timestamp.
pub(crate) fn age(id: EntryId, now_ms: u64) -> String {
    if TIMES_MS.contains(&id.ms) { ago(now_ms.saturating_sub(id.ms)) } else { String::new() }
}

/// Whether an id is a time that has passed, so that the next new entry gets a greater one.
pub(crate) fn is_past(id: EntryId, now_ms: u64) -> bool {
    (TIMES_MS.start..now_ms).contains(&id.ms)
}

/// An exact length of time, which [`parse_ms`] reads back.
pub(crate) fn exact_span(ms: u64) -> String {
    // `humantime` would write 45 days as a month, days, hours, minutes and seconds.
    if ms > 0 && ms.is_multiple_of(DAY_MS) {
        format!("{}d", ms / DAY_MS)
    } else {
        humantime::format_duration(Duration::from_millis(ms)).to_string()
    }
}

/// Formats a list of durations exactly, such as `1s, 10s, 1m`.
pub(crate) fn exact_spans(all_ms: &[u64]) -> String {
    let spans: Vec<String> = all_ms.iter().copied().map(exact_span).collect();
    spans.join(", ")
}

/// An exact size, which [`parse_bytes`] reads back.
pub(crate) fn exact_size(bytes: u64) -> String {
    match SIZE_UNITS.into_iter().find(|(unit, _)| bytes.is_multiple_of(*unit)) {
        Some((unit, name)) => format!("{} {name}", bytes / unit),
        None => format!("{bytes} B"),
    }
}

/// Parses a duration with its unit, such as `30s`, into milliseconds. A duration between zero and one
/// millisecond is refused: it would become 0, which means "no limit".
pub(crate) fn parse_ms(what: &str, text: &str) -> Result<u64, CallFailure> {
    let unreadable = || invalid(what, text, "a time with its unit, such as 500ms, 30s, 5m or 7d");
    let duration = node_config::units::duration(text).ok_or_else(unreadable)?;
    if duration.as_millis() == 0 && !duration.is_zero() {
        return Err(invalid(what, text, "at least 1ms"));
    }
    u64::try_from(duration.as_millis()).map_err(|_| unreadable())
}

/// Parses a size with its unit, such as `500 MiB`. A bare number is refused: if the user meant
/// megabytes, a limit of that many bytes would remove nearly everything.
pub(crate) fn parse_bytes(what: &str, text: &str) -> Result<u64, CallFailure> {
    node_config::units::size_with_unit(text)
        .ok_or_else(|| invalid(what, text, "a size with its unit, such as 500 MiB"))
}

/// Parses a position in a stream: an entry id, a date or time in UTC, or an age such as `15m ago`.
pub(crate) fn parse_place(what: &str, text: &str, now_ms: u64) -> Result<EntryId, CallFailure> {
    let time = || times::past_ms(text, now_ms).map(|ms| EntryId::new(ms, 0));
    let place = params::id(what, text).ok().or_else(time);
    place.ok_or_else(|| invalid(what, text, &format!("an id, {}", times::PAST_FORMS)))
}

/// As [`parse_place`], for the end of a range: the last id that the text stands for. A day is meant whole, and so is a
/// second, since pages show times without milliseconds.
pub(crate) fn parse_end(what: &str, text: &str, now_ms: u64) -> Result<EntryId, CallFailure> {
    let first = parse_place(what, text, now_ms)?;
    Ok(match (params::id(what, text), times::past_period_ms(text, now_ms)) {
        (Ok(id), _) if text.contains('-') => id,
        (Err(_), Some(period)) if period.end().is_multiple_of(SECOND_MS) => {
            EntryId::new(period.end() + SECOND_MS - 1, u64::MAX)
        }
        (Err(_), Some(period)) => EntryId::new(*period.end(), u64::MAX),
        (Ok(_), _) | (Err(_), None) => EntryId::new(first.ms, u64::MAX),
    })
}

/// Parses a moment in the future: a time in UTC, or a duration from now.
pub(crate) fn parse_when(what: &str, text: &str, now_ms: u64) -> Result<When, CallFailure> {
    let text = text.trim();
    match times::date_ms(text) {
        // Most likely a local time, or a date whose time was forgotten.
        Some(ms) if ms < now_ms => {
            Err(invalid(what, text, &format!("later than {} UTC", time(now_ms))))
        }
        Some(ms) => Ok(When::AtMs(ms)),
        None => {
            let expected = "a time in UTC such as 2026-01-31 12:00, or in 15m";
            let delay_ms = parse_ms(what, text.trim_start_matches("in"));
            delay_ms.map(When::InMs).map_err(|_| invalid(what, text, expected))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_number_is_rounded() {
        assert_eq!(count(u64::MAX), "18,446,744,073,709,551,615");
        for number in [1, 999, 1024, 1_500_000, 86_400_000, 90_061_001, 45 * 86_400_000, 3 << 29] {
            assert_eq!(parse_ms("", &exact_span(number)), Ok(number));
            assert_eq!(parse_bytes("", &exact_size(number)), Ok(number));
        }
        assert!(parse_ms("", "30").is_err() && parse_bytes("", "500").is_err());
    }

    #[test]
    fn a_tiny_time_does_not_become_no_limit() {
        assert!(parse_ms("age", "500us").unwrap_err().message().contains("at least 1ms"));
        assert_eq!(parse_ms("age", "0s"), Ok(0));
    }

    #[test]
    fn a_due_time_is_a_delay_or_a_time_that_has_yet_to_come() {
        let when = |text| parse_when("due", text, 1_000_000).ok();
        assert_eq!(when(" in 15m"), Some(When::InMs(900_000)));
        assert_eq!(when("2h"), Some(When::InMs(7_200_000)));
        assert_eq!(when("1970-01-02"), Some(When::AtMs(86_400_000)));
        for slip in ["1970-01-01 00:01", "15", "15m ago"] {
            assert_eq!(when(slip), None, "{slip}");
        }
    }

    #[test]
    fn the_end_of_a_range_includes_all_that_its_text_names() {
        let end = |text| parse_end("until", text, 1_000_000).unwrap();
        assert_eq!(end("5-1"), EntryId::new(5, 1));
        for (text, ms) in [("5", 5), ("1970-01-01 00:00:01", 1999), ("1970-01-01", DAY_MS - 1)] {
            assert_eq!(end(text), EntryId::new(ms, u64::MAX), "{text}");
        }
    }

    #[test]
    fn a_place_is_an_id_a_time_or_an_age() {
        let place = |text| parse_place("from", text, 1_000_000).map(|id| id.to_string()).ok();
        for (text, id) in [
            (" 5-1 ", "5-1"),
            ("0", "0-0"),
            ("1970-01-02", "86400000-0"),
            ("1970-01-01 00:01", "60000-0"),
            ("1970-01-01T00:00:01Z", "1000-0"),
            ("15m ago", "100000-0"),
        ] {
            assert_eq!(place(text).as_deref(), Some(id), "{text}");
        }
        assert_eq!(place("last week"), None);
    }
}
