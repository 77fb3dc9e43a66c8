//! SCAN, KEYS, RANDOMKEY: keys of all shards. `dispatch/scan.rs` describes cursors.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use streams::query::Query;

use crate::protocol::arguments::{Args, integer, is_word, unsigned};
use crate::protocol::error::SyntaxError;
use crate::protocol::key_type;

/// Redis's default for COUNT.
const COUNT_DEFAULT: u64 = 10;

/// The options of SCAN and its relatives. Each command refuses those that are not its own.
pub(super) struct ScanOptions<'a> {
    pub count: u64,
    pub pattern: Option<Bytes>,
    pub(super) type_name: Option<&'a Bytes>,
    pub(super) has_no_values: bool,
}

impl<'a> ScanOptions<'a> {
    pub(crate) fn parse(mut args: Args<'a>) -> Result<Self, SyntaxError> {
        let mut options =
            Self { count: COUNT_DEFAULT, pattern: None, type_name: None, has_no_values: false };
        while let Some(option) = args.split_off_first() {
            if is_word(option, "NOVALUES") {
                options.has_no_values = true;
                continue;
            }
            let value = args.split_off_first().ok_or(SyntaxError::Syntax)?;
            if is_word(option, "COUNT") {
                let count = u64::try_from(integer(value)?).ok().filter(|count| *count > 0);
                options.count = count.ok_or(SyntaxError::Syntax)?;
            } else if is_word(option, "MATCH") {
                options.pattern = Some(value.clone()).filter(|pattern| pattern != "*");
            } else if is_word(option, "TYPE") {
                options.type_name = Some(value);
            } else {
                return Err(SyntaxError::Syntax);
            }
        }
        Ok(options)
    }
}

pub fn cursor(arg: &[u8]) -> Result<u64, SyntaxError> {
    unsigned(arg).map_err(|_| SyntaxError::Cursor)
}

pub fn scan(args: Args<'_>) -> Result<Query, SyntaxError> {
    let position = cursor(&args[1])?;
    let ScanOptions { count, pattern, type_name, has_no_values } = ScanOptions::parse(&args[2..])?;
    if has_no_values {
        return Err(SyntaxError::Syntax);
    }
    let (position, only) = match type_name.map(|name| key_type::named(name)) {
        None => (position, None),
        Some(Some(only)) => (position, Some(only)),
        // There are no keys of other types: this cursor ends the scan.
        Some(None) => (u64::MAX, None),
    };
    Ok(Query::Scan { position, count, pattern, only })
}

pub fn keys(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(Query::Keys { pattern: args[1].clone() })
}

pub(crate) fn random_key(_: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(Query::KeyAt { position: next_position() })
}

/// Returns the next pseudo-random position, at which RANDOMKEY looks for a key or which seeds a random
/// sample. Positions are multiples of the golden ratio: they spread evenly, so no part of the key space
/// is left out for long.
pub(super) fn next_position() -> u64 {
    const GOLDEN: u64 = 0x9e37_79b9_7f4a_7c15;
    static CALLS: AtomicU64 = AtomicU64::new(1);
    let calls = CALLS.fetch_add(1, Ordering::Relaxed);
    calls.wrapping_mul(GOLDEN) >> (u64::BITS - streams::SCAN_POSITION_BITS)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use streams::KeyType;

    use super::*;
    use crate::protocol::arguments::args;

    #[test]
    fn options_of_scan_come_in_any_order() {
        let query = |position, count, pattern: Option<&'static str>| {
            Ok(Query::Scan { position, count, pattern: pattern.map(Bytes::from), only: None })
        };
        let of_type =
            |only| Ok(Query::Scan { position: 0, count: 10, pattern: None, only: Some(only) });
        for (line, expected) in [
            ("SCAN 0", query(0, 10, None)),
            ("SCAN 17 match a* count 5", query(17, 5, Some("a*"))),
            ("SCAN 0 TYPE STREAM MATCH *", of_type(KeyType::Stream)),
            ("SCAN 0 TYPE string", of_type(KeyType::String)),
            ("SCAN 3 COUNT 2 TYPE array", query(u64::MAX, 2, None)),
            ("SCAN x", Err(SyntaxError::Cursor)),
            ("SCAN -1", Err(SyntaxError::Cursor)),
            ("SCAN 18446744073709551616", Err(SyntaxError::Cursor)),
            ("SCAN 0 COUNT 0", Err(SyntaxError::Syntax)),
            ("SCAN 0 COUNT -1", Err(SyntaxError::Syntax)),
            ("SCAN 0 COUNT x", Err(SyntaxError::NotInteger)),
            ("SCAN 0 MATCH", Err(SyntaxError::Syntax)),
            ("SCAN 0 FOO 1", Err(SyntaxError::Syntax)),
        ] {
            assert_eq!(scan(&args(line)), expected, "{line}");
        }
    }

    #[test]
    fn random_keys_come_from_every_quarter_of_the_places() {
        let mut seen = [0; 4];
        for _ in 0..40 {
            seen[usize::try_from(next_position() >> (streams::SCAN_POSITION_BITS - 2)).unwrap()] +=
                1;
        }
        assert!(seen.iter().all(|times| *times > 4), "{seen:?}");
    }
}
