//! Fuzzes the decoders of everything stored in sled with arbitrary bytes. They either decode to a
//! value with the same encoding or fail, and never panic. Frames are corrected after a mutation, or
//! no input would get past them. `on_sled/tests` damages sled's own file.

use ::fuzz::feed_varied;
use base::ShardId;

use super::catalogue::{self, ShardRecord};
use super::entry::Entry;
use super::root::RootRecord;
use super::sum::Sum;
use super::{Version, change, chunk, dropped, entry, format, frame, unframe};

const KEY: &[u8] = b"key";

/// Whether the input decodes as the kind of record that its first byte selects.
fn reads(input: &[u8]) -> bool {
    let Some((kind, bytes)) = input.split_first() else { return false };
    let framed = frame(KEY, bytes);
    assert_eq!(unframe(KEY, &framed), Ok(bytes));
    let unchanged = |read: Option<Vec<u8>>| {
        if let Some(encoded) = &read {
            assert_eq!(encoded, bytes, "it is encoded differently");
        }
        read.is_some()
    };
    match kind % 11 {
        0 => unchanged(RootRecord::decode(bytes).ok().map(|root| root.encode())),
        1 => unchanged(Entry::decode(bytes).ok().map(|entry| entry.encode())),
        2 => unchanged(
            entry::decode_key(bytes).ok().map(|(name, version)| entry::key(&name, version)),
        ),
        3 => change::decode(bytes).is_ok_and(|names| {
            let decoded: Vec<_> = change::encode(&names)
                .iter()
                .flat_map(|record| change::decode(record).expect("it was just written"))
                .collect();
            assert_eq!(decoded, names);
            true
        }),
        4 => change::decode_key(bytes).is_ok(),
        5 => {
            let key = of_kind(dropped::KIND, bytes);
            let read = dropped::decode_key(&key).map(|(of, at)| dropped::key(of, at));
            read.is_ok_and(|again| again == key || panic!("it is encoded differently"))
        }
        6 => {
            let key = of_kind(chunk::KIND, bytes);
            let read = chunk::decode_key(&key).map(|(of, at, piece)| chunk::key(of, at, piece));
            read.is_ok_and(|again| again == key || panic!("it is encoded differently"))
        }
        7 => unchanged(Sum::decode(bytes).ok().map(Sum::encode)),
        8 => ShardRecord::decode(bytes).is_ok(),
        9 => catalogue::decode_tree_name(bytes).is_some() | catalogue::decode_key(bytes).is_ok(),
        _ => format::newer(bytes).is_ok() | unframe(KEY, bytes).is_ok(),
    }
}

/// `key` with the kind byte that such keys are looked up by.
fn of_kind(kind: u8, key: &[u8]) -> Vec<u8> {
    [&[kind], key.get(1..).unwrap_or_default()].concat()
}

fn corpus() -> Vec<Vec<u8>> {
    let version = Version { number: 258, attempt: 3 };
    let names = [entry::part_name(b"k\0y"), entry::meta_name()];
    let root = RootRecord {
        version,
        abandoned: vec![Version { number: 257, attempt: 3 }],
        meta: Some(b"meta".to_vec()),
    };
    let mut sum = Sum::default();
    sum.add(b"\x05some key");
    let inputs = [
        (0, root.encode()),
        (1, Entry::Here(b"value".to_vec()).encode()),
        (1, Entry::Chunks { sequence: 1, chunks: 2, bytes: 7000 }.encode()),
        (2, entry::key(&names[0], version)),
        (3, change::encode(&names).concat()),
        (4, change::key(version, 7)),
        (5, dropped::key(version, 7)),
        (6, chunk::key(version, 7, 9)),
        (7, sum.encode()),
        (8, ShardRecord { generation: 5, has_checkpoint: true }.encode()),
        (9, catalogue::key(ShardId(258)).to_vec()),
        (9, catalogue::tree_name(ShardId(258), 5).into_bytes()),
        (10, format::encode(format::NEWEST)),
        (10, frame(KEY, b"payload")),
    ];
    inputs.iter().map(|(kind, bytes)| [&[*kind][..], bytes].concat()).collect()
}

#[test]
fn fuzz_layout() {
    feed_varied("layout", 100_000, &corpus(), reads);
}
