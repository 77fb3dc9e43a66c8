//! Random bytes as checkpoints, as backups and as pages of an index: they load or fail with a fault, and
//! nothing panics.

use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::contents::Contents;
use super::export::Exporter;
use super::header::{Header, put_header};
use super::outline::Outline;
use super::salvage::Salvage;
use crate::api::id::StreamNumber;
use crate::data::blocks::index_page::IndexPage;
use crate::data::clamp::Lowering;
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
    read_as_backup(parts.clone());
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

/// Reads the parts as a backup, a restore and the rescue of a damaged backup do.
fn read_as_backup(parts: impl Iterator<Item = (Bytes, Bytes)>) {
    let mut exporter = Exporter::default();
    let mut pieces = Vec::new();
    for (key, value) in parts {
        if exporter.wants(&key) {
            pieces.extend(exporter.add(&key, value).ok().flatten());
        }
    }
    pieces.extend(exporter.finish());
    for of_key in pieces.split_inclusive(|piece| piece.is_last) {
        let mut contents = Contents::default();
        let mut outline = Outline::default();
        let mut salvage = Salvage::default();
        for piece in of_key {
            contents.add(piece);
            outline.add(piece);
            salvage.survey(piece);
        }
        contents.entries_missing_in(&contents);
        of_key.iter().for_each(|piece| drop(salvage.mend(piece.clone())));
    }
}

/// The header of a shard whose clock is being lowered. No golden checkpoint has one.
fn header_with_lowering() -> Vec<u8> {
    let mut header = Header::of(&State::new());
    header.counters.lowering = Some(Lowering { from_ms: 9, unclamped: Some(StreamNumber(0)) });
    put_header(&header).to_vec()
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
    let corpus: Vec<Vec<u8>> = files.iter().map(bytes_of).chain([header_with_lowering()]).collect();
    assert!(files.len() > 3);
    ::fuzz::feed_varied("checkpoints", test_size::of(20_000, 100_000), &corpus, check);
}
