//! Random bytes as the objects of a repository: they are read or refused, and nothing panics.

use bytes::Bytes;

use crate::chunk::{ChunkId, sum_of};
use crate::manifest::{Backup, ShardChunks, Source, Totals};
use crate::records::{self, SpanLocation};
use crate::{Fingerprint, Item, packing};

const CHUNK: ChunkId = ChunkId { sum: [1; 32], writer: 2 };

/// A manifest without its checksum.
fn manifest() -> Vec<u8> {
    let backup = Backup {
        name: String::new(),
        number: 1,
        manifest: backup_format::Manifest { shards: 1, format: 14, ..Default::default() },
        source: Source::Running,
        totals: Totals::default(),
        is_damaged: false,
        shards: vec![ShardChunks { outline: vec![CHUNK], places: vec![CHUNK] }],
    };
    let encoded = backup.encode();
    encoded[..encoded.len() - CHUNK.sum.len()].to_vec()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn fuzz_backups() {
    let long = Bytes::from(vec![7u8; 200]);
    let mut span = Vec::new();
    records::put_span(&mut span, &[(Bytes::from_static(b"a"), long.clone())]);
    let mut outline = Vec::new();
    records::put_outline(&mut outline, &Item::Key(long));
    let plain_length = records::count(span.len());
    let place = SpanLocation { chunk: CHUNK, offset: 0, length: 0, crc: 0, plain_length };
    let mut places = Vec::new();
    records::put_place(&mut places, Fingerprint([3; 16]), &place, true);
    let corpus =
        [packing::compress(&span).unwrap(), records::pack_outline(outline), places, manifest()];
    ::fuzz::feed_varied("backups", 20_000, &corpus, |bytes| {
        let with_sum = [bytes, &sum_of(bytes)].concat();
        let bytes = Bytes::copy_from_slice(bytes);
        let verdicts = [
            Backup::decode("", &with_sum).is_ok(),
            records::read_outline(&bytes).is_ok(),
            records::read_places(&bytes).is_ok(),
            records::read_span(bytes, &place).is_ok(),
        ];
        verdicts.contains(&true)
    });
}
