//! Numbers, sizes and times: as people read them, and as they type them.

use std::time::{Duration, UNIX_EPOCH};

use base::EntryId;
use bytesize::ByteSize;

use crate::http::params::{self, invalid};
use crate::service::failure::CallFailure;

/// Ids from 2001 to 2286 count as times. Others were chosen by their producers.
const TIMES_MS: std::ops::Range<u64> = 1_000_000_000_000..10_000_000_000_000;

/// With all its digits.
pub(crate) fn count(number: u64) -> String {
    let digits = number.to_string();
    let groups = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy);
    groups.collect::<Vec<_>>().join(",")
}

/// `1 entry`, `2 entries`.
pub(crate) fn counted(number: u64, one: &str, many: &str) -> String {
    format!("{} {}", count(number), if number == 1 { one } else { many })
}

pub(crate) fn entries(number: u64) -> String {
    counted(number, "entry", "entries")
}

pub(crate) fn size(bytes: u64) -> String {
    ByteSize(bytes).to_string()
}

/// A rough length of time.
pub(crate) fn span(ms: u64) -> String {
    match ms {
        ..1000 => format!("{ms} ms"),
        1000..120_000 => format!("{} s", ms / 1000),
        120_000..7_200_000 => format!("{} min", ms / 60_000),
        7_200_000..172_800_000 => format!("{} h", ms / 3_600_000),
        172_800_000.. => format!("{} days", count(ms / 86_400_000)),
    }
}

/// `2026-01-31 12:00:00`, in UTC; empty if the number is no time.
pub(crate) fn time(ms: u64) -> String {
    let at = TIMES_MS.contains(&ms).then(|| UNIX_EPOCH + Duration::from_millis(ms));
    let text = at.map(|at| humantime::format_rfc3339_seconds(at).to_string()).unwrap_or_default();
    text.replace('T', " ").replace('Z', "")
}

/// `5 s ago`; empty if the id is no time.
pub(crate) fn age(id: EntryId, now_ms: u64) -> String {
    match now_ms.saturating_sub(id.ms) {
        _ if !TIMES_MS.contains(&id.ms) => String::new(),
        ..1000 => "just now".to_owned(),
        ms => format!("{} ago", span(ms)),
    }
}

/// An exact length of time, which [`parse_ms`] reads back.
pub(crate) fn exact_span(ms: u64) -> String {
    match ms.is_multiple_of(86_400_000) && ms > 0 {
        true => format!("{}d", ms / 86_400_000),
        false => humantime::format_duration(Duration::from_millis(ms)).to_string(),
    }
}

/// An exact size, which [`parse_bytes`] reads back.
pub(crate) fn exact_size(bytes: u64) -> String {
    let units = [
        (1 << 30, "GiB"),
        (1_000_000_000, "GB"),
        (1 << 20, "MiB"),
        (1_000_000, "MB"),
        (1 << 10, "KiB"),
    ];
    let (unit, name) =
        units.into_iter().find(|(unit, _)| bytes.is_multiple_of(*unit)).unwrap_or((1, "B"));
    format!("{} {name}", bytes / unit)
}

pub(crate) fn parse_ms(what: &str, text: &str) -> Result<u64, CallFailure> {
    let parsed = humantime::parse_duration(text.trim()).ok();
    let ms = parsed.and_then(|it| u64::try_from(it.as_millis()).ok());
    ms.ok_or_else(|| invalid(what, text, "a time with its unit, such as 500ms, 30s, 5m or 7d"))
}

/// A bare number is refused: meant as megabytes, it would remove nearly everything.
pub(crate) fn parse_bytes(what: &str, text: &str) -> Result<u64, CallFailure> {
    let parsed =
        text.trim().parse::<ByteSize>().ok().filter(|_| text.contains(char::is_alphabetic));
    parsed
        .map(|it| it.0)
        .ok_or_else(|| invalid(what, text, "a size with its unit, such as 500 MiB"))
}

/// An id, a date or a time in UTC, or a length of time before now.
pub(crate) fn parse_place(what: &str, text: &str, now_ms: u64) -> Result<EntryId, CallFailure> {
    let text = text.trim();
    let completed = [" 00:00:00", ":00", ""].map(|rest| format!("{text}{rest}"));
    let date = completed.iter().find_map(|it| humantime::parse_rfc3339_weak(it).ok());
    let date_ms =
        date.and_then(|at| u64::try_from(at.duration_since(UNIX_EPOCH).ok()?.as_millis()).ok());
    let ago_ms = || Some(now_ms.saturating_sub(parse_ms(what, text.trim_end_matches("ago")).ok()?));
    let id = date_ms.map(|ms| EntryId::new(ms, 0)).or_else(|| params::id(what, text).ok());
    id.or_else(|| ago_ms().map(|ms| EntryId::new(ms, 0))).ok_or_else(|| {
        invalid(what, text, "an id, a time in UTC such as 2026-01-31 12:00, or 15m ago")
    })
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
        assert_eq!(place("yesterday"), None);
    }
}
