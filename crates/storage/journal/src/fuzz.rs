//! Fuzzes the files of a data directory (segments, identity, witness, damaged values) with
//! arbitrary bytes. They are read or refused without a panic, and opening a journal agrees with
//! verifying it. Checksums are mostly corrected after a mutation, or no input would get past them.
//! `tests/hazards.rs` covers the effects of power cuts.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use ::fuzz::{Random, Target};
use base::sum::{crc32c, crc32c_append};
use base::{Access, ClusterId, Disk, Incarnation, NodeId, ShardId, SimDisk};
use bytes::Bytes;

use crate::format::{
    BATCH_HEADER_BYTES, BATCH_MAGIC, Kind, RECORD_HEADER_BYTES, RecordHead, SEGMENT_HEADER_BYTES,
    Seed, SegmentHead, ShardState, padded, put_record, put_segment_head, seal_batch,
};
use crate::guard::{self, Forming, Identity, identity, sealed, witness};
use crate::segment::file_name;
use crate::{LogId, Options, Position, Witness, open, verify};

const DIR: &str = "/data";
/// The kind of file, in an input's first byte. With `FIXED` its checksums are corrected before
/// use.
const SEGMENT: u8 = 0;
const IDENTITY: u8 = 1;
const WITNESS: u8 = 2;
const DAMAGED: u8 = 3;
const CONTRADICTED: u8 = 4;
const KINDS: u8 = 5;
const FIXED: u8 = 0x80;

fn disk_with(name: &str, bytes: &[u8]) -> Arc<SimDisk> {
    let disk = SimDisk::new(1);
    let dir = Path::new(DIR);
    disk.create_dir_all(dir).unwrap();
    disk.open(&dir.join(name), Access::Create).unwrap().write_at(bytes, 0).unwrap();
    Arc::new(disk)
}

/// Whether the input is accepted as its kind of file.
fn reads(input: &[u8]) -> bool {
    let Some((kind, bytes)) = input.split_first() else { return false };
    let mut bytes = bytes.to_vec();
    let fixes_checksums = kind & FIXED != 0;
    let dir = Path::new(DIR);
    match (kind & !FIXED) % KINDS {
        SEGMENT => {
            if fixes_checksums {
                fix_segment(&mut bytes);
            }
            open_as_verified(&bytes)
        }
        other => {
            if fixes_checksums && bytes.len() >= 12 {
                let sum = crc32c(&bytes[12..]);
                put_u32(&mut bytes, 8, sum);
            }
            match other {
                IDENTITY => {
                    let disk = disk_with(identity::FILE, &bytes);
                    Identity::load(&*disk, dir).is_ok()
                }
                WITNESS => guard::load_witness(&*disk_with(witness::FILE, &bytes), dir).is_ok(),
                CONTRADICTED => matches!(
                    guard::check_uncontradicted(&*disk_with("contradicted", &bytes), dir),
                    Err(guard::GuardError::Contradicted { .. })
                ),
                _ => guard::damaged_parts(&*disk_with("damaged", &bytes), dir).is_ok(),
            }
        }
    }
}

/// Opens and verifies a segment; both must agree on whether it is valid and on its contents.
pub(crate) fn open_as_verified(bytes: &[u8]) -> bool {
    let disk = disk_with(&file_name(1), bytes);
    let dir = Path::new(DIR);
    let witness = Witness::default();
    let report = verify(&*disk, dir, &witness);
    let collected = crate::repair::collect(&*disk, dir, &witness);
    let options = Options { segment_bytes: crate::SEGMENT_BYTES_MIN, ..Options::default() };
    let opened = open(disk.clone(), dir, options, &witness);
    let Ok(report) = report else {
        assert!(opened.is_err(), "open accepts what verify refuses");
        return false;
    };
    let is_whole = collected.is_ok_and(|found| found.damage.is_empty());
    assert!(report.tail_batches > 0 || is_whole, "repair finds damage in an undamaged journal");
    match opened {
        Ok((journal, _)) => {
            for (shard, state) in report.shards {
                let found = journal.log_state(shard);
                assert!(report.tail_batches > 0 || found == state, "{found:?}, {state:?}");
                let first = found.first_index.unwrap_or(0);
                drop(journal.read(shard, first..first.saturating_add(10), 1 << 20));
            }
            true
        }
        // Only an open replays batches that may never have been synced.
        Err(_) => {
            assert!(report.tail_batches > 0, "open refuses what verify accepts");
            false
        }
    }
}

fn u32_at(bytes: &[u8], at: usize) -> usize {
    u32::from_le_bytes(bytes[at..at + 4].try_into().unwrap()) as usize
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().unwrap())
}

fn put_u32(bytes: &mut [u8], at: usize, number: u32) {
    bytes[at..at + 4].copy_from_slice(&number.to_le_bytes());
}

/// Corrects the checksums of a segment as far as it is complete.
fn fix_segment(bytes: &mut [u8]) {
    if bytes.len() < SEGMENT_HEADER_BYTES {
        return;
    }
    let mut at = u32_at(bytes, 16);
    if !(SEGMENT_HEADER_BYTES..=bytes.len()).contains(&at) {
        return;
    }
    let sum = crc32c(&bytes[12..at]);
    put_u32(bytes, 8, sum);
    let number = u64_at(bytes, 24);
    let salt = u64_at(bytes, 32);
    let seed = crc32c_append(crc32c(&number.to_le_bytes()), &salt.to_le_bytes());
    while at + BATCH_HEADER_BYTES <= bytes.len() {
        let length = u32_at(bytes, at + 8);
        let end = at + BATCH_HEADER_BYTES + length;
        if bytes[at..].starts_with(&BATCH_MAGIC) && end <= bytes.len() {
            fix_batch(&mut bytes[at..end], crc32c_append(seed, &(at as u64).to_le_bytes()));
            at = end;
        } else {
            at += 1;
        }
    }
}

fn fix_batch(batch: &mut [u8], seed: u32) {
    let body = &mut batch[BATCH_HEADER_BYTES..];
    let mut from = 0;
    while from + RECORD_HEADER_BYTES <= body.len() {
        let end = from + RECORD_HEADER_BYTES + u32_at(body, from + 4);
        if end > body.len() {
            break;
        }
        let sum = crc32c(&body[from + 4..end]);
        put_u32(body, from, sum);
        from = padded(end);
    }
    let sum = crc32c_append(seed, body);
    put_u32(batch, 32, sum);
    let sum = crc32c_append(seed, &batch[8..BATCH_HEADER_BYTES]);
    put_u32(batch, 4, sum);
}

/// A segment with records of every kind.
fn segment() -> Vec<u8> {
    let id = |term, index| Some(LogId { term, index });
    let vote = Some(Bytes::from_static(b"vote"));
    let state = ShardState { vote, committed: id(3, 4), purged: id(2, 3) };
    let shards = BTreeMap::from([(ShardId(1), state), (ShardId::META, ShardState::default())]);
    let head = SegmentHead { number: 1, salt: 5, previous_end: 0, oldest: 1, shards };
    let mut bytes = put_segment_head(&head);
    let mut synced = Position::default();
    for batch in 0..3u64 {
        let mut buffer = vec![0; BATCH_HEADER_BYTES];
        let record = |kind, index| RecordHead {
            shard: ShardId(1),
            kind,
            entry_kind: u8::from(kind == Kind::Entry),
            term: 3,
            index,
        };
        put_record(&mut buffer, record(Kind::Entry, 4 + batch), b"payload");
        put_record(&mut buffer, record(Kind::Vote, 0), b"another vote");
        put_record(&mut buffer, record(Kind::Committed, 4), b"");
        if batch == 1 {
            put_record(&mut buffer, record(Kind::Truncate, 5), b"");
            put_record(&mut buffer, record(Kind::Entry, 5), b"again");
            put_record(&mut buffer, record(Kind::Purge, 4), b"");
        }
        let offset = bytes.len() as u64;
        let records = if batch == 1 { 6 } else { 3 };
        seal_batch(&mut buffer, records, synced, Seed::new(1, 5), offset);
        synced = Position { segment: 1, offset };
        bytes.extend(buffer);
    }
    bytes
}

fn corpus() -> Vec<Vec<u8>> {
    let identity = Identity {
        cluster: ClusterId(7),
        node: NodeId(2),
        incarnation: Incarnation { count: 3, random: 4 },
        forming: Forming::Formed,
    };
    let id = LogId { term: 3, index: 4 };
    let witness = Witness {
        synced: Some(Position { segment: 2, offset: 8 }),
        votes: BTreeMap::from([(ShardId(1), Bytes::from_static(b"vote"))]),
        checkpoints: BTreeMap::from([(ShardId(1), id), (ShardId::META, id)]),
        ends: BTreeMap::from([(ShardId(1), id)]),
    };
    let part = b"\x01\0\0\0\x02\0\x03\0\0\0key";
    let damaged = sealed::Kind { magic: *b"WEIRDAMG", version: 1 };
    let contradicted = sealed::Kind { magic: *b"WEIRHIST", version: 1 };
    let files = [
        (SEGMENT, segment()),
        (IDENTITY, sealed::seal(&identity::KIND, &identity.encode())),
        (WITNESS, sealed::seal(&witness::KIND, &witness::encode(&witness))),
        (DAMAGED, sealed::seal(&damaged, part)),
        (CONTRADICTED, sealed::seal(&contradicted, &[1; 10])),
    ];
    let inputs = files.iter().map(|(kind, file)| [&[kind | FIXED][..], file].concat());
    inputs.collect()
}

/// Mutates an input of the corpus: sets a field to a boundary value, or makes any other change.
fn make(random: &mut Random, corpus: &[Vec<u8>]) -> Vec<u8> {
    const EDGES: [u64; 8] =
        [0, 1, 0x7fff_ffff, 0xffff_ffff, 0x1_0000_0000, u64::MAX - 1, u64::MAX, 1 << 63];
    // Mostly segments: the other files are small.
    let mut input = corpus[random.below(9).saturating_sub(4) % corpus.len()].clone();
    for _ in 0..1 + random.below(3) {
        let bytes = if random.one_in(2) { 4 } else { 8 };
        if random.one_in(2) && input.len() > 16 {
            let at = 1 + random.below((input.len() - 8) / 4) * 4;
            let number =
                if random.one_in(2) { *random.pick(&EDGES) } else { random.below(64) as u64 };
            input[at..at + bytes].copy_from_slice(&number.to_le_bytes()[..bytes]);
        } else {
            random.vary(&mut input, &[]);
        }
    }
    if random.one_in(8) && !input.is_empty() {
        input[0] &= !FIXED;
    }
    input
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn fuzz_journal() {
    let corpus = corpus();
    assert!(corpus.iter().all(|input| reads(input)), "the whole corpus is accepted");
    let make = |random: &mut Random| make(random, &corpus);
    let corpus = corpus.clone();
    let target = Target { name: "journal", inputs_count: 30_000, corpus, make: &make };
    target.run(|| {
        |input: &[u8]| {
            reads(input);
        }
    });
}
