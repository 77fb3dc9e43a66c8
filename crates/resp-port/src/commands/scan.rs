//! SCAN, KEYS, RANDOMKEY: keys of all shards. `dispatch/scan.rs` describes cursors.

use std::sync::atomic::{AtomicU64, Ordering};

use streams::KeyType;
use streams::query::Query;

use crate::protocol::arguments::{Args, integer, is_word, unsigned};
use crate::protocol::error::SyntaxError;
use crate::spec::{Doc, Group};

/// Redis's default for COUNT.
const COUNT_DEFAULT: u64 = 10;

pub(crate) static SCAN: Doc = Doc {
    summary: "Iterates over the keys, shard by shard. A key that exists during the whole \
              iteration is returned; it is returned twice only if it was deleted and created \
              again.",
    group: Group::Generic,
    since: "2.8.0",
    complexity: "O(N) in COUNT",
};

pub(crate) static KEYS: Doc = Doc {
    summary: "Returns the keys that match a pattern. Shards answer separately, not at one moment.",
    group: Group::Generic,
    since: "1.0.0",
    complexity: "O(N) in the number of keys",
};

pub(crate) static RANDOMKEY: Doc = Doc {
    summary: "Returns a random key.",
    group: Group::Generic,
    since: "1.0.0",
    complexity: "O(1) for each shard",
};

pub(crate) fn scan(args: Args<'_>) -> Result<Query, SyntaxError> {
    let position = unsigned(&args[1]).map_err(|_| SyntaxError::Cursor)?;
    let mut count = COUNT_DEFAULT;
    let mut pattern = None;
    let mut type_name = None;
    let mut options = &args[2..];
    while let [option, value, rest @ ..] = options {
        if is_word(option, "COUNT") {
            count = u64::try_from(integer(value)?).unwrap_or(0);
            if count == 0 {
                return Err(SyntaxError::Syntax);
            }
        } else if is_word(option, "MATCH") {
            pattern = Some(value.clone()).filter(|pattern| pattern != "*");
        } else if is_word(option, "TYPE") {
            type_name = Some(value);
        } else {
            return Err(SyntaxError::Syntax);
        }
        options = rest;
    }
    if !options.is_empty() {
        return Err(SyntaxError::Syntax);
    }
    let (position, only) = match type_name {
        None => (position, None),
        Some(name) if is_word(name, "STREAM") => (position, Some(KeyType::Stream)),
        Some(name) if is_word(name, "STRING") => (position, Some(KeyType::String)),
        // There are no keys of other types: this cursor ends the scan.
        Some(_) => (u64::MAX, None),
    };
    Ok(Query::Scan { position, count, pattern, only })
}

pub(crate) fn keys(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(Query::Keys { pattern: args[1].clone() })
}

pub(crate) fn random_key(_: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(Query::KeyAt { position: next_position() })
}

/// The position at which RANDOMKEY looks next. Multiples of the golden ratio spread evenly, which
/// leaves no part of the keys out for long.
fn next_position() -> u64 {
    const GOLDEN: u64 = 0x9e37_79b9_7f4a_7c15;
    static CALLS: AtomicU64 = AtomicU64::new(1);
    let calls = CALLS.fetch_add(1, Ordering::Relaxed);
    calls.wrapping_mul(GOLDEN) >> (u64::BITS - streams::SCAN_POSITION_BITS)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::protocol::arguments::tests::args;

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
            ("SCAN 3 COUNT 2 TYPE list", query(u64::MAX, 2, None)),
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
