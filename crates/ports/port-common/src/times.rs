//! Times as people type them, for the command line, the HTTP API and the console. A time without an
//! offset is UTC. Results are milliseconds since 1970.

use jiff::Timestamp;
use jiff::civil::{DateTime, Time};
use jiff::tz::Offset;

/// What [`past_ms`] accepts, for error messages.
pub const PAST_FORMS: &str = "an age such as 2h, `yesterday`, or a time such as 2026-01-31 12:00, which is UTC unless it ends with an offset such as +01:00";

const DAY_MS: u64 = 86_400_000;

/// Parses a date, with a time or without. A bare number is no date.
pub fn date_ms(text: &str) -> Option<u64> {
    let text = text.trim().trim_end_matches("UTC").trim_end();
    // Programs such as git print a space before the offset.
    let text = text.replace(" +", "+").replace(" -", "-");
    let time = match text.parse::<Timestamp>() {
        Ok(time) => time,
        // The library would ignore a zone in brackets, and take eight digits for a date.
        Err(_) if text.contains('[') || text.matches('-').count() != 2 => return None,
        Err(_) => Offset::UTC.to_timestamp(text.parse::<DateTime>().ok()?).ok()?,
    };
    u64::try_from(time.as_millisecond()).ok()
}

/// Parses a date, an age such as `2h` or `15 min ago`, `now`, or `today` or `yesterday` with an optional
/// time of day.
pub fn past_ms(text: &str, now_ms: u64) -> Option<u64> {
    let lowered = text.trim().to_ascii_lowercase();
    let today_ms = now_ms - now_ms % DAY_MS;
    match lowered.split_once(' ').unwrap_or((&lowered, "")) {
        ("now", "") => Some(now_ms),
        ("today", time) => Some(today_ms + time_of_day_ms(time)?),
        ("yesterday", time) => Some(today_ms.saturating_sub(DAY_MS) + time_of_day_ms(time)?),
        _ => date_ms(text).or_else(|| Some(now_ms.saturating_sub(age_ms(text)?))),
    }
}

fn age_ms(text: &str) -> Option<u64> {
    let age = node_config::units::duration(text.trim().trim_end_matches("ago"))?;
    let has_unit = text.contains(char::is_alphabetic);
    has_unit.then(|| u64::try_from(age.as_millis()).unwrap_or(u64::MAX))
}

fn time_of_day_ms(text: &str) -> Option<u64> {
    match text.trim() {
        "" => Some(0),
        // The library would ignore an offset or a zone.
        zoned if zoned.contains(['+', '-', '[']) => None,
        time => {
            time.parse::<Time>().ok()?.duration_since(Time::midnight()).as_millis().try_into().ok()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_gives_the_moment_that_it_names_or_is_refused() {
        let parse = |text| past_ms(text, 2 * DAY_MS + 60_000);
        for text in [
            "1970-01-02",
            " 1970-01-02 00:00 ",
            "1970-01-02T00:00:00.000Z",
            "1970-01-02 00:00:00,000 UTC",
            "1970-01-02 01:00:00 +0100",
            "1970-01-01T19:00-05:00",
            "Yesterday",
            "yesterday 00:00",
            "1d 1m",
            "1441 min ago",
        ] {
            assert_eq!(parse(text), Some(DAY_MS), "{text}");
        }
        for text in [
            "",
            "0",
            "19700102",
            "14:00",
            "02.01.1970",
            "1970-02-30",
            "1970-01-02 01:00 CET",
            "1970-01-02T01:00[Europe/Berlin]",
            "today 01:00+01:00",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn fuzz_times() {
        let corpus =
            ["2026-01-31 12:00:00.5 +0100", "9999-12-30 UTC", "yesterday 14:00", "1h 5 min ago"]
                .map(Vec::from);
        fuzz::feed_varied("times", 5_000, &corpus, |bytes| {
            past_ms(&String::from_utf8_lossy(bytes), 1 << 40).is_some()
        });
    }
}
