//! Fuzzing of snapshot chunks: arbitrary bytes are accepted as a complete snapshot or refused,
//! nothing panics, and the position of an accepted snapshot can be read. Most inputs get valid
//! checksums first. The receiver has some blocks to keep. Installing is tested in `tests.rs`.

use ::fuzz::feed_varied;
use base::ShardId;
use base::sum::crc32c_append;
use store::{CheckpointNumber, Memory, Part, Store, Switch};
use streams::id::StreamNumber;

use super::inbox::Inbox;
use super::ranges::{BlockRange, BlockRanges};
use super::*;
use crate::runtime::offload::Offload;
use crate::runtime::types::{FieldReader, log_id};

const SHARD: ShardId = ShardId(3);
/// Separator between chunks.
const BETWEEN: &[u8] = b"\xfe\xff|";
/// First byte of an input whose checksums are to be corrected.
const REPAIRED: u8 = 1;
/// The blocks in the receiver's inbox.
const ARRIVED: BlockRange = BlockRange { stream: StreamNumber(1), first: 2, last: 4 };

fn pieces(input: &[u8]) -> Vec<Vec<u8>> {
    let mut pieces = Vec::new();
    let mut rest = input;
    while let Some(at) = rest.windows(BETWEEN.len()).position(|window| window == BETWEEN) {
        pieces.push(rest[..at].to_vec());
        rest = &rest[at + BETWEEN.len()..];
    }
    pieces.push(rest.to_vec());
    pieces
}

/// Corrects the checksum over all parts in the last chunk, and the checksum of each chunk.
fn correct_checksums(chunks: &mut [Vec<u8>]) {
    let mut count = 0u64;
    let mut sum = 0;
    for chunk in chunks {
        match chunk.get(..2) {
            Some([1, TAG_PARTS]) => {
                let mut reader = FieldReader::new("chunk", &chunk[2..]);
                for _ in 0..reader.u32().unwrap_or(0) {
                    let mut next = || -> Result<(), DecodeError> {
                        let bytes = reader.u16()?;
                        if bytes == KEEP {
                            sum = crc32c_append(sum, reader.take(ARRIVED.encode().len())?);
                            return Ok(());
                        }
                        sum = crc32c_append(sum, reader.take(bytes.into())?);
                        let bytes = reader.u32()?;
                        sum = crc32c_append(sum, reader.take(bytes as usize)?);
                        Ok(())
                    };
                    if next().is_err() {
                        break;
                    }
                    count += 1;
                }
            }
            Some([1, TAG_END]) if chunk.len() >= 14 => {
                chunk[2..10].copy_from_slice(&count.to_le_bytes());
                chunk[10..14].copy_from_slice(&sum.to_le_bytes());
            }
            _ => {}
        }
        let crc = crc32c(chunk);
        chunk.put_u32_le(crc);
    }
}

/// A writer after an interrupted transfer.
fn writer() -> SnapshotWriter {
    let store: Arc<dyn Store> = Arc::new(Memory::new());
    let block = |number| Part { key: ARRIVED.key(number), value: Bytes::from_static(b"block") };
    let blocks: Vec<Part> = (ARRIVED.first..=ARRIVED.last).map(block).collect();
    Inbox::of(SHARD).put(&*store, &blocks).unwrap();
    store
        .switch(SHARD.inbox(), Switch { number: CheckpointNumber(2), ..Switch::default() })
        .unwrap();
    let mut inbox = Inbox::of(SHARD);
    inbox.open(&*store, 0).unwrap();
    let inbox = Arc::new(tokio::sync::Mutex::new(inbox)).try_lock_owned().unwrap();
    let writer = SnapshotWriter::without_replica(store, SHARD, Offload::inline());
    writer.with_inbox(inbox).keeping(BlockRanges::default())
}

/// Whether the chunks are accepted as a snapshot.
fn accepts(input: &[u8]) -> bool {
    let Some((kind, input)) = input.split_first() else { return false };
    let mut chunks = pieces(input);
    if kind & REPAIRED != 0 {
        correct_checksums(&mut chunks);
    }
    let mut writer = writer();
    for chunk in chunks {
        if writer.accept(&Bytes::from(chunk)).is_err() {
            return false;
        }
    }
    let Ok(staged) = writer.finish() else { return false };
    staged.position().expect("a root that was taken decodes");
    true
}

fn corpus() -> Vec<Vec<u8>> {
    let part = |key: &[u8], value: &[u8]| {
        let mut part = (key.len() as u16).to_le_bytes().to_vec();
        part.extend_from_slice(key);
        part.extend_from_slice(&(value.len() as u32).to_le_bytes());
        part.extend_from_slice(value);
        part
    };
    let parts = |parts: &[Vec<u8>]| {
        let count = (parts.len() as u32).to_le_bytes();
        [&[1, TAG_PARTS], &count[..], &parts.concat()].concat()
    };
    let meta = SnapshotMeta { last_log_id: Some(log_id(2, 9)), ..SnapshotMeta::default() };
    let root = RootMeta::encode(&meta, b"header");
    let end = [&[1, TAG_END], &[0; 12][..], &root].concat();
    let first = parts(&[part(b"a", b"one"), part(b"b", &[7; 700])]);
    let second = parts(&[part(b"c", b"")]);
    let keep = [&KEEP.to_le_bytes()[..], &BlockRange { first: 3, ..ARRIVED }.encode()].concat();
    let blocks = parts(&[keep, part(&ARRIVED.key(5), b"new")]);
    let with = |chunks: &[&[u8]]| [&[REPAIRED][..], &chunks.join(BETWEEN)].concat();
    vec![with(&[&first, &second, &end]), with(&[&first, &blocks, &end]), with(&[&end])]
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn fuzz_snapshots() {
    feed_varied("snapshots", 100_000, &corpus(), accepts);
}
