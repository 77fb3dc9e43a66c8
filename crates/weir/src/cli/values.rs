//! Parsers for the values of arguments: durations, sizes, and positions in a stream.

use std::time::{Duration, UNIX_EPOCH};

use base::{Clock, SystemClock};
use weir_client::EntryId;

pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    humantime::parse_duration(text)
        .map_err(|_| "write a number with a unit, such as 500ms, 30s, 5m, 2h or 7d".to_owned())
}

pub(crate) fn size(text: &str) -> Result<u64, String> {
    let size = text.parse::<bytesize::ByteSize>();
    size.map(|size| size.0).map_err(|_| "write a size such as 500MB or 2GiB".to_owned())
}

/// Parses an id, or a time that gets the sequence number `seq`.
pub(crate) fn position(text: &str, seq: u64) -> Result<EntryId, String> {
    position_at(text, seq, SystemClock.wall_ms())
}

fn position_at(text: &str, seq: u64, now_ms: u64) -> Result<EntryId, String> {
    let age = || Some(now_ms.saturating_sub(ms(duration(text).ok()?)));
    let time = || humantime::parse_rfc3339_weak(text).ok()?.duration_since(UNIX_EPOCH).ok().map(ms);
    match text.parse().ok().or_else(age).or_else(time) {
        Some(ms) => Ok(EntryId::new(ms, seq)),
        None => text.parse().map_err(|error| {
            format!("{error}, an age such as 2h, or a UTC time such as 2026-01-31T12:00:00Z")
        }),
    }
}

pub(crate) fn ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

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
        for text in ["", "2x", "2026-01-31", "2026-01-31T12:00:00+02:00"] {
            assert!(position_at(text, 0, 0).unwrap_err().contains("such as 2h"), "{text}");
        }
    }
}
