//! Checks that refuse a request that is invalid regardless of its stream's state. No I/O.

use bytes::Bytes;
use streams::Texts;
use streams::controls::Pause;
use streams::limits::POLICY_MS_MAX;

use super::failure::CallFailure;
use super::limits::{ATOMIC_BYTES_ROOM, ITEMS_MAX};

/// Fails if `value` is above `max`. The error names `what`.
pub fn at_most(what: &str, value: u64, max: u64) -> Result<(), CallFailure> {
    if value > max {
        let message = format!("{what} is {value}; at most {max} is allowed");
        return Err(CallFailure::invalid("ABOVE_LIMIT", message));
    }
    Ok(())
}

/// The fields of a new entry, from their names and values.
pub fn fields<'a>(
    fields: impl Iterator<Item = [&'a Bytes; 2]> + Clone,
    entry_bytes_max: usize,
) -> Result<Texts, CallFailure> {
    let texts = fields.flatten();
    let bytes: usize = texts.clone().map(Bytes::len).sum();
    if bytes > entry_bytes_max {
        let message = format!("the entry has {bytes} bytes; at most {entry_bytes_max} are allowed");
        return Err(CallFailure::invalid("ENTRY_TOO_BIG", message));
    }
    if texts.clone().next().is_none() {
        return Err(CallFailure::invalid("NO_FIELDS", "an entry needs at least one field"));
    }
    Ok(Texts::of(texts))
}

/// Fails unless these entries, each from [`fields`], fit into one atomic append.
pub fn atomic(entries: &[Texts], entry_bytes_max: usize) -> Result<(), CallFailure> {
    if entries.is_empty() {
        return Err(CallFailure::invalid(
            "NO_ENTRIES",
            "an atomic append needs at least one entry",
        ));
    }
    at_most("the number of entries", entries.len() as u64, ITEMS_MAX.into())?;
    let bytes: usize = entries.iter().map(Texts::encoded_bytes).sum();
    let bytes_max = entry_bytes_max.saturating_add(ATOMIC_BYTES_ROOM);
    at_most("the size of all entries in bytes", bytes as u64, bytes_max as u64)
}

/// Validates a group's pause of `ms` milliseconds. 0 pauses the group until it is resumed.
pub fn pause(ms: u64) -> Result<Pause, CallFailure> {
    at_most("the pause in milliseconds", ms, POLICY_MS_MAX)?;
    Ok(if ms == 0 { Pause::UntilResumed } else { Pause::ForMs(ms) })
}

/// The Unix times in milliseconds from 1973 to the year 5138. The same times in seconds or in microseconds lie outside.
pub const UNIX_MS: std::ops::Range<u64> = 100_000_000_000..100_000_000_000_000;

/// Refuses a Unix time that looks like seconds, microseconds or nanoseconds. Small numbers and the greatest ones pass, since they
/// stand for no bound.
pub fn time_ms(what: &str, ms: u64) -> Result<(), CallFailure> {
    let unit = match ms {
        1_000_000_000.. if ms < UNIX_MS.start => "seconds",
        _ if (UNIX_MS.end..i64::MAX.unsigned_abs()).contains(&ms) => "microseconds or nanoseconds",
        _ => return Ok(()),
    };
    Err(CallFailure::invalid(
        "BAD_TIME",
        format!("{what} looks like a time in {unit}; it must be in milliseconds"),
    ))
}
