//! The documented bytes, and decoders that meet arbitrary ones.

use base::ShardId;
use bytes::Bytes;
use zstd::bulk::Decompressor;

use super::records::{EXTENTS, Extent, FileFacts, Listing, ScrubPosition, Stripe};
use super::stripe::{self, FileOffset, Table};
use super::{FileId, Malformed};
use crate::compressor::Compressor;
use crate::numbers::Numbers;
use crate::series::Series;

const FILE: FileId = FileId { shard: ShardId(2), random: 0xab };
const PLACE: FileOffset = FileOffset { file: FILE, offset: 7 };
const SERIES: Series = Series(*b"s12345678b");

fn numbers() -> Numbers {
    let mut numbers = Numbers::of(1..=2);
    numbers.insert(9..=9);
    numbers
}

fn extent() -> Extent {
    let stripe = Stripe { start: PLACE, frames_bytes: 3, table_bytes: 4, part_bytes: 5 };
    Extent { series: SERIES, stripe, live: numbers() }
}

fn table() -> Table {
    let mut table = Table::new(SERIES);
    table.numbers = numbers();
    table.push(40, 2).unwrap();
    table.push(30, 1).unwrap();
    table
}

fn listing() -> Listing {
    let facts = FileFacts { bytes_on_disk: 1, parts_bytes: 2, written_ms: 3 };
    Listing { facts, live_bytes: 4, removed_ms: Some(5) }
}

/// Little-endian numbers of one width.
fn wide<const N: usize>(width: usize, numbers: [u64; N]) -> Vec<u8> {
    numbers.iter().flat_map(|number| number.to_le_bytes().into_iter().take(width)).collect()
}

fn with_checksum(body: &[u8]) -> Vec<u8> {
    let summed = [&wide(2, [2]), &wide(8, [0xab, 7]), body].concat();
    [body, &base::sum::crc32c(&summed).to_le_bytes()].concat()
}

#[test]
fn records_have_the_documented_bytes() {
    let file = [wide(2, [2]), wide(8, [0xab])].concat();
    let ranges = [wide(4, [2]), wide(8, [1, 2, 9, 9])].concat();
    let key = extent().record_key();
    assert_eq!(key, &b"\xff\xffaes12345678b\0\0\0\0\0\0\0\x09"[..]);
    let value = [vec![1], file.clone(), wide(8, [7]), wide(4, [3, 4, 5]), ranges].concat();
    assert_eq!(extent().encode(), value);
    assert_eq!(Extent::decode(&key, &value), Ok(extent()));

    let key = Listing::record_key(FILE);
    assert_eq!(key, [b"\xff\xffaf", &file[..]].concat());
    let value = [vec![1], wide(8, [1, 2, 3, 4, 5])].concat();
    assert_eq!(listing().encode(), value);
    assert_eq!(Listing::decode(&key, &value), Ok((FILE, listing())));

    let position = ScrubPosition { ended_ms: 6, after: Bytes::from_static(b"key") };
    assert_eq!(position.encode(), &b"\x01\x06\0\0\0\0\0\0\0key"[..]);
    assert_eq!(ScrubPosition::decode(&position.encode()), Ok(position));
}

#[test]
fn stripes_have_the_documented_bytes() {
    let ranges = [wide(4, [2]), wide(8, [1, 2, 9, 9])].concat();
    let body = [b"\x01s12345678b".to_vec(), ranges, wide(4, [2, 40, 2, 30, 1])].concat();
    assert_eq!(table().encode(PLACE), with_checksum(&body));
    assert_eq!(Table::decode(PLACE, &with_checksum(&body)), Ok(table()));

    // zstd's magic number and header, and one block of 6 bytes that is not compressed.
    let frame = with_checksum(b"\x01\x06\0\0\0\x28\xb5\x2f\xfd\x20\x06\x31\0\0\x02\0\0\0hi");
    let content = stripe::decode_frame(PLACE, &frame, &mut Decompressor::default()).unwrap();
    assert_eq!(stripe::value_at(&content, 0).unwrap(), "hi");
    let mut written = Vec::new();
    stripe::put_frame(&mut written, PLACE, &content, &mut Compressor::new().unwrap());
    assert_eq!(written, frame);
}

#[test]
fn bytes_of_another_file_or_offset_fail_their_checksum() {
    let bytes = table().encode(PLACE);
    let other_file = FileOffset { file: FileId { random: 0xac, ..FILE }, ..PLACE };
    for place in [other_file, FileOffset { offset: 8, ..PLACE }] {
        assert_eq!(Table::decode(place, &bytes), Err(Malformed::Checksum));
    }
}

#[test]
fn only_the_names_that_the_archive_gives_are_its_files() {
    assert_eq!(FileId::of_name("2-00000000000000ab"), Some(FILE));
    for name in ["2-ab", "02-00000000000000ab", "2-00000000000000ab.bak", "lost+found"] {
        assert_eq!(FileId::of_name(name), None, "{name}");
    }
}

/// Whether the input decodes as what its first byte selects. Checksums are added, or no input would
/// get past them.
fn reads(input: &[u8]) -> bool {
    let Some((kind, bytes)) = input.split_first() else { return false };
    match kind % 4 {
        0 => Table::decode(PLACE, &with_checksum(bytes)).is_ok_and(|table| {
            let first = *table.numbers.span().unwrap().start();
            table.find(first).is_some() && table.encode(PLACE) == with_checksum(bytes)
        }),
        1 => Extent::decode(&[EXTENTS, &SERIES.key(9)].concat(), bytes).is_ok(),
        2 => Listing::decode(&Listing::record_key(FILE), bytes).is_ok(),
        _ => stripe::value_at(bytes, 1).is_ok(),
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn fuzz_archive() {
    let table = table().encode(PLACE);
    let inputs = [
        PLACE.verify(&table).unwrap(),
        &extent().encode(),
        &listing().encode(),
        b"\x01\0\0\0a\x02\0\0\0bc",
    ];
    let corpus: Vec<_> = (0..).zip(inputs).map(|(kind, bytes)| [&[kind], bytes].concat()).collect();
    fuzz::feed_varied("archive", 50_000, &corpus, reads);
}
