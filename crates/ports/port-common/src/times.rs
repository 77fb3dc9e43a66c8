//! Times as people type them, for the command line, the HTTP API and the console. A time without an
//! offset or a zone is UTC. Results are milliseconds since 1970.

use std::ops::RangeInclusive;

use jiff::Timestamp;
use jiff::civil::{Date, Time};
use jiff::tz::{Offset, TimeZone, TimeZoneDatabase};

/// What [`past_ms`] accepts, for error messages.
pub const PAST_FORMS: &str = "an age such as 2h, `yesterday 9:00`, or a time such as 2026-01-31 12:00, which is UTC unless it ends with an offset such as +01:00 or a zone such as Europe/Berlin";

/// Parses a date, with a time or without. A bare number is no date.
pub fn date_ms(text: &str) -> Option<u64> {
    calendar_ms(text, None).map(|period| *period.start())
}

/// Parses a date, an age such as `2h` or `15 min ago`, `now`, `today` or `yesterday` with an optional
/// time of day, or a time of today. A bare day is its beginning.
pub fn past_ms(text: &str, now_ms: u64) -> Option<u64> {
    past_period_ms(text, now_ms).map(|period| *period.start())
}

/// The first and the last millisecond that a text of [`past_ms`] names. They differ only for a bare day.
pub fn past_period_ms(text: &str, now_ms: u64) -> Option<RangeInclusive<u64>> {
    calendar_ms(text, timestamp(now_ms)).or_else(|| {
        let age_ms = if text.trim().eq_ignore_ascii_case("now") { 0 } else { age_ms(text)? };
        let ms = now_ms.saturating_sub(age_ms);
        Some(ms..=ms)
    })
}

/// A time as `2026-01-31 12:00:00 UTC`; `None` beyond the year 9999.
pub fn shown(ms: u64) -> Option<String> {
    Some(format!("{} UTC", Offset::UTC.to_datetime(timestamp(ms)?).to_string().replace('T', " ")))
}

fn timestamp(ms: u64) -> Option<Timestamp> {
    Timestamp::from_millisecond(ms.try_into().ok()?).ok()
}

/// Parses a day, a time of day, or both, and a zone. Without `now`, the day must be a date.
fn calendar_ms(text: &str, now: Option<Timestamp>) -> Option<RangeInclusive<u64>> {
    let ms = |time: Timestamp| u64::try_from(time.as_millisecond()).ok();
    let moment = |time| Some(ms(time)?..=ms(time)?);
    // Programs such as git print a space before the offset, and Go also prints UTC behind it.
    let text = text.trim().to_ascii_lowercase().replace(" +", "+").replace(" -", "-");
    let text = text.trim_end_matches("utc").trim_end_matches("gmt").trim_end();
    if let Ok(time) = text.parse() {
        return moment(time);
    }
    let (local, zone) = split_zone(text)?;
    let (day, time) = split_day(local.trim_end(), now.map(|now| zone.to_datetime(now).date()))?;
    if time.is_empty() {
        let beginning =
            |day: Date| ms(zone.to_timestamp(day.to_datetime(Time::midnight())).ok()?);
        let next_ms = day.tomorrow().ok().and_then(beginning).unwrap_or(u64::MAX);
        return Some(beginning(day)?..=next_ms.checked_sub(1)?);
    }
    // A time that a change of the clocks skips or repeats names no single moment.
    moment(zone.to_ambiguous_timestamp(day.to_datetime(time_of_day(time)?)).unambiguous().ok()?)
}

/// Takes the name of a zone or an offset from the end. Abbreviations such as CST are ambiguous, and stay.
fn split_zone(text: &str) -> Option<(&str, TimeZone)> {
    if let Some((local, name)) =
        text.trim_end_matches(']').rsplit_once([' ', '[']).filter(|(_, it)| it.contains('/'))
    {
        return Some((local, TimeZoneDatabase::bundled().get(name).ok()?));
    }
    let Some(sign) = text.rfind(['+', '-', 'z']).filter(|at| text[..*at].contains(':')) else {
        return Some((text, TimeZone::UTC));
    };
    let (local, offset) = text.split_at(sign);
    let epoch_there: Timestamp = format!("1970-01-01T00:00{offset}").parse().ok()?;
    let offset = Offset::from_seconds((-epoch_there.as_second()).try_into().ok()?).ok()?;
    Some((local.trim_end_matches("utc").trim_end_matches("gmt"), TimeZone::fixed(offset)))
}

/// Takes the day from the beginning, and returns it with the time of day.
fn split_day(text: &str, today: Option<Date>) -> Option<(Date, &str)> {
    if let Some(time) = text.strip_prefix("today") {
        return Some((today?, time));
    }
    if let Some(time) = text.strip_prefix("yesterday") {
        return Some((today?.yesterday().ok()?, time));
    }
    match text.split_once([' ', 't']).unwrap_or((text, "")) {
        (time, "") if time.contains(':') => Some((today?, time)),
        // The library would take eight digits for a date, and ignore a zone in brackets.
        (date, time) if date.contains('-') && !date.contains('[') => {
            Some((date.parse().ok()?, time))
        }
        _ => None,
    }
}

fn age_ms(text: &str) -> Option<u64> {
    let age = node_config::units::duration(text.trim().trim_end_matches("ago"))?;
    let has_unit = text.contains(char::is_alphabetic);
    has_unit.then(|| u64::try_from(age.as_millis()).unwrap_or(u64::MAX))
}

fn time_of_day(text: &str) -> Option<Time> {
    match text.trim() {
        // The library would ignore an offset or a zone.
        zoned if zoned.contains(['+', '-', '[']) => None,
        short if short.find(':') == Some(1) => format!("0{short}").parse().ok(),
        time => time.parse().ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 86_400_000;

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
            "yesterday 0:00 GMT",
            "yesterday 1:00 GMT+0100",
            "yesterday 1:00 Europe/Berlin",
            "1970-01-02T01:00[Europe/Berlin]",
            "yesterday 19:00 America/New_York",
            "1d 1m",
            "1441 min ago",
        ] {
            assert_eq!(parse(text), Some(DAY_MS), "{text}");
        }
        for text in [
            "",
            "0",
            "19700102",
            "02.01.1970",
            "1970-02-30",
            "1970-01-02 01:00 CET",
            "1970-01-02 01:00 Europe/Bonn",
            "2026-10-25 02:30 Europe/Berlin",
            "yesterday 9:00 pm",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn only_a_bare_day_lasts_until_its_end() {
        let period = |text| past_period_ms(text, 2 * DAY_MS).unwrap();
        assert_eq!(period("yesterday"), DAY_MS..=2 * DAY_MS - 1);
        assert_eq!(period("0:00 GMT"), 2 * DAY_MS..=2 * DAY_MS);
        let (first, last) = period("2026-10-25 Europe/Berlin").into_inner();
        assert_eq!(
            [first, last].map(|ms| shown(ms).unwrap()),
            ["2026-10-24 22:00:00 UTC", "2026-10-25 22:59:59.999 UTC"]
        );
    }

    #[test]
    fn fuzz_times() {
        let corpus = [
            "2026-01-31 12:00:00.5 +0100",
            "9999-12-30 UTC",
            "yesterday 9:00 Asia/Tokyo",
            "1h 5 min ago",
        ]
        .map(Vec::from);
        fuzz::feed_varied("times", 5_000, &corpus, |bytes| {
            past_ms(&String::from_utf8_lossy(bytes), 1 << 40).is_some()
        });
    }
}
