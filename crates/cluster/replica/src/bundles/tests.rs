//! A store with bundles shows the same parts as one without.

use base::{Entropy, SeededEntropy};
use store::Memory;
use streams::id::{BlockNumber, StreamNumber};

use super::*;

const SHARD: ShardId = ShardId(1);

/// A store with bundles, and the store below it.
fn bundled() -> (Bundled, Memory) {
    let below = Memory::new();
    (Bundled::new(Arc::new(below.clone()), InUse::default()), below)
}

fn block(stream: u64, number: u64, bytes: usize) -> Part {
    let key = BlockKey { stream: StreamNumber(stream), block: BlockNumber(number) };
    Part { key: block_part_key(key), value: vec![(stream * 31 + number) as u8; bytes].into() }
}

fn save(store: &dyn Store, parts: &[Part], removed: Vec<Bytes>, dropped_prefixes: Vec<Bytes>) {
    let number = CheckpointNumber(store.root(SHARD).unwrap().map_or(1, |it| it.number.0 + 1));
    parts.chunks(PUT_PARTS_MAX).for_each(|parts| store.put(SHARD, number, parts).unwrap());
    store.switch(SHARD, Switch { number, meta: Bytes::new(), removed, dropped_prefixes }).unwrap();
}

fn keys(store: &dyn Store) -> Vec<Bytes> {
    store.keys(SHARD, b"", None, usize::MAX).unwrap()
}

#[test]
fn bundles_have_the_documented_bytes() {
    let (store, below) = bundled();
    let blocks = [block(2, 4, 1), block(2, 5, 2), block(2, 6, 0)];
    save(&store, &blocks, Vec::new(), Vec::new());
    save(&store, &[], vec![blocks[1].key.clone()], Vec::new());
    let last = b"s\0\0\0\0\0\0\0\x02\x05\0\0\0\0\0\0\0\x06";
    let stored = [[&last[..], b"\x03\0\0\x02"].concat(), [&last[..], b"\x03\x01"].concat()];
    assert_eq!(keys(&below), stored);
    let value = below.get(SHARD, &stored[1]).unwrap().unwrap();
    assert_eq!(&value[..], b"\x01\0\0\0B\x02\0\0\0CC\0\0\0\0");
}

#[test]
fn eight_full_blocks_make_one_part_that_goes_with_the_last_of_them() {
    let (store, below) = bundled();
    let blocks: Vec<Part> = (0..16).map(|number| block(1, number, 4096)).collect();
    save(&store, &blocks, Vec::new(), Vec::new());
    assert_eq!(keys(&below).len(), 2);
    let left = blocks.into_iter().map(|part| {
        save(&store, &[], vec![part.key], Vec::new());
        keys(&below).len()
    });
    assert_eq!(left.collect::<Vec<_>>(), [3, 3, 3, 3, 3, 3, 3, 1, 2, 2, 2, 2, 2, 2, 2, 0]);
}

#[test]
fn pages_of_parts_pass_over_bundles_and_never_show_one() {
    let (store, _) = bundled();
    let other = Part { key: Bytes::from_static(b"t"), value: Bytes::new() };
    let parts = [block(1, 0, 1), block(1, 1, 1), block(1, 2, 1), other.clone()];
    save(&store, &parts, Vec::new(), Vec::new());
    save(&store, &[], vec![parts[0].key.clone()], Vec::new());
    let blocks = |key: &[u8]| block_of_part(key).map(|_| block(1, 99, 0).key);
    assert_eq!(store.parts(SHARD, b"", None, &blocks).unwrap().parts, [other]);
    assert!(matches!(store.parts(SHARD, b"", None, &|_| None), Err(Error::Misuse(_))));
}

#[test]
fn the_rules_of_every_store_hold() {
    store::conformance::all(|| Box::new(bundled().0));
}

/// The parts of a random checkpoint. `next` has the number of each stream's next block.
fn new_parts(entropy: &SeededEntropy, next: &mut [u64; 3]) -> Vec<Part> {
    let mut parts = Vec::new();
    for (stream, next) in (0..).zip(next) {
        for _ in 0..entropy.below(25) {
            // A block that is removed before its first checkpoint leaves a gap.
            *next += u64::from(entropy.below(12) == 0);
            let bytes = [10, 4000, 4000, 4000, 40_000][entropy.below(5) as usize];
            parts.push(block(stream, *next, bytes));
            *next += 1;
        }
    }
    parts
}

fn assert_same(entropy: &SeededEntropy, store: &dyn Store, plain: &Memory, written: &[Bytes]) {
    assert_eq!(keys(store), keys(plain));
    let pin = store.pin(SHARD).unwrap().unwrap();
    for key in written {
        let value = plain.get(SHARD, key).unwrap();
        assert_eq!(store.get(SHARD, key).unwrap(), value, "{key:?}");
        assert_eq!(pin.get(key).unwrap(), value, "{key:?}");
        let limit = entropy.below(20) as usize;
        let stream = &key[..9];
        let page = |store: &dyn Store, prefix| store.keys(SHARD, prefix, Some(key), limit).unwrap();
        assert_eq!(page(store, stream), page(plain, stream), "{limit} after {key:?}");
        assert_eq!(pin.keys(Some(key), limit).unwrap(), page(plain, b""), "{limit} after {key:?}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn random_checkpoints_show_the_same_parts_as_without_bundles() {
    for seed in 0..30 {
        let entropy = SeededEntropy::new(seed);
        let plain = Memory::new();
        let (store, below) = bundled();
        let mut next = [0; 3];
        let mut written = Vec::<Bytes>::new();
        for checkpoint in 0..8 {
            // The first release has stored its blocks one by one.
            let writer: &dyn Store = if checkpoint == 0 { &below } else { &store };
            let one_of = 1 + entropy.below(4);
            let removed: Vec<Bytes> =
                written.iter().rev().filter(|_| entropy.below(one_of) == 0).cloned().collect();
            let dropped = (entropy.below(4) == 0).then(|| block(1, 0, 0).key.slice(..9));
            let parts = new_parts(&entropy, &mut next);
            save(writer, &parts, removed.clone(), dropped.iter().cloned().collect());
            save(&plain, &parts, removed, dropped.into_iter().collect());
            written.extend(parts.into_iter().map(|part| part.key));
            assert_same(&entropy, &store, &plain, &written);
        }
        save(&store, &[], keys(&plain), Vec::new());
        assert_eq!(keys(&below), Vec::<Bytes>::new(), "seed {seed}: records are left behind");
    }
}
