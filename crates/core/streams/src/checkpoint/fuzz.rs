//! Random bytes as checkpoints and as pages of an index: they load or fail with a fault, and nothing
//! panics.

use std::path::{Path, PathBuf};

use bytes::Bytes;

use crate::data::blocks::index_page::IndexPage;
use crate::data::part_key::page_of_part;
use crate::encoding::fuzz::unhex;
use crate::shard::state::State;

/// Separates the header and the parts of a checkpoint, and keys and values.
const SEPARATOR: &[u8] = b"\xfe\xff|";

/// Whether the input loads.
fn check(input: &[u8]) -> bool {
    let mut pieces = Vec::new();
    let mut rest = input;
    while let Some(at) = rest.windows(SEPARATOR.len()).position(|window| window == SEPARATOR) {
        pieces.push(Bytes::copy_from_slice(&rest[..at]));
        rest = &rest[at + SEPARATOR.len()..];
    }
    pieces.push(Bytes::copy_from_slice(rest));
    let parts = pieces[1..].chunks_exact(2).map(|part| (part[0].clone(), part[1].clone()));
    for (_, value) in parts.clone().filter(|(key, _)| page_of_part(key).is_some()) {
        let Ok(page) = IndexPage::decode(&value) else { return false };
        assert_eq!(page.encode(), value, "a page has one encoding");
    }
    let Ok(mut state) = State::load(&pieces[0], parts) else { return false };
    // A state that loads can also be hashed and saved.
    state.hash();
    state.checkpoint();
    true
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn fuzz_checkpoints() {
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden");
    let files = std::fs::read_dir(golden).unwrap().map(|file| file.unwrap().path());
    let is_checkpoint = |path: &PathBuf| path.to_string_lossy().contains("/checkpoint");
    let mut files: Vec<_> = files.filter(is_checkpoint).collect();
    files.sort();
    let bytes_of = |file: &PathBuf| {
        let text = std::fs::read_to_string(file).unwrap();
        let words = text.lines().filter(|line| !line.starts_with("hash "));
        let words: Vec<_> = words.flat_map(|line| line.split(' ')).map(unhex).collect();
        words.join(SEPARATOR)
    };
    let corpus: Vec<Vec<u8>> = files.iter().map(bytes_of).collect();
    assert!(corpus.len() > 3);
    ::fuzz::feed_varied("checkpoints", test_size::of(20_000, 100_000), &corpus, check);
}
