//! Random bytes as encodings: what decodes has exactly one valid encoding, anything else is a
//! fault, and nothing panics.

use std::path::Path;

use bytes::Bytes;

use crate::api::command::Command;
use crate::api::error::Fault;
use crate::api::query::Query;
use crate::api::reply::{Entry, EntryRef, Reply};

use super::batch::Batch;

/// The bytes of hexadecimal digits.
pub(crate) fn unhex(text: &str) -> Vec<u8> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16).unwrap() as u8;
    text.as_bytes().chunks(2).map(|pair| digit(&pair[0]) << 4 | digit(&pair[1])).collect()
}

/// The golden files. The first byte of an input selects the decoder of one of them.
const KINDS: [&str; 5] = ["commands", "queries", "replies_named", "replies_held", "batches"];

/// Decodes the bytes, and returns whether that succeeded. The value must encode to the same bytes.
fn decodes<T>(
    bytes: &Bytes,
    decode: impl Fn(&Bytes) -> Result<T, Fault>,
    encode: impl Fn(&T) -> Bytes,
) -> bool {
    let decoded = decode(bytes);
    if let Ok(decoded) = &decoded {
        assert_eq!(encode(decoded), bytes, "there are two valid encodings");
    }
    decoded.is_ok()
}

/// Whether the input decodes.
fn check(input: &[u8]) -> bool {
    let Some((kind, rest)) = input.split_first() else { return false };
    let bytes = Bytes::copy_from_slice(rest);
    match usize::from(*kind) % KINDS.len() {
        0 => decodes(&bytes, Command::decode, Command::encode),
        1 => decodes(&bytes, Query::decode, Query::encode),
        2 => decodes(&bytes, Reply::<EntryRef>::decode, Reply::<EntryRef>::encode),
        3 => decodes(&bytes, Reply::<Entry>::decode, Reply::<Entry>::encode),
        _ => decodes(&bytes, Batch::decode, Batch::encode),
    }
}

#[test]
fn a_settlement_that_fits_its_short_form_has_no_long_one() {
    // The prefix selects the decoder of commands, and begins a `Settle` of one delivery. Its action follows.
    let decodes_with = |action: &str| check(&unhex(&format!("0001790173016701050107{action}")));
    let retry = ("0200", "060000");
    let release = ("03", "070000");
    for (short, long) in [retry, release] {
        assert!(decodes_with(short), "{short}");
        assert!(!decodes_with(long), "{long}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn fuzz_encodings() {
    let mut corpus = Vec::new();
    for (kind, name) in (0u8..).zip(KINDS) {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(name);
        let text = std::fs::read_to_string(path.with_extension("txt")).unwrap();
        corpus.extend(text.lines().map(|line| [&[kind][..], &unhex(line)].concat()));
    }
    assert!(corpus.len() > 100);
    ::fuzz::feed_varied("encodings", 100_000, &corpus, check);
}
