//! Shrinks the store's file beside checkpoints, pins, snapshots, crashes and damage.

use std::fs;
use std::os::unix::fs::MetadataExt;

use super::*;
use crate::layout::chunk;
use crate::{Obstacle, ShrinkTerms, Shrinking};

const MIB: u64 = 1 << 20;
const VALUE_BYTES: u64 = 32 << 10;

/// Any waste is worth a copy.
pub(super) const EAGER: ShrinkTerms = ShrinkTerms {
    slack_bytes: 0,
    room_bytes: u64::MAX,
    is_emptying: false,
    may_begin: true,
    demand: crate::Demand(0),
};

/// An empty store has up to two segments.
const TERMS: ShrinkTerms = ShrinkTerms { slack_bytes: 2 * MIB, ..EAGER };

fn key(at: u64) -> Bytes {
    Bytes::from(format!("s{at:05}"))
}

fn next_number(store: &Sled) -> CheckpointNumber {
    CheckpointNumber(store.root(SHARD).unwrap().map_or(1, |root| root.number.0 + 1))
}

/// One checkpoint that adds parts.
fn add(store: &Sled, keys: std::ops::Range<u64>) {
    let number = next_number(store);
    let parts: Vec<_> =
        keys.map(|at| part(key(at), vec![at as u8; VALUE_BYTES as usize])).collect();
    for parts in parts.chunks(PUT_PARTS_MAX) {
        store.put(SHARD, number, parts).unwrap();
    }
    switch_to(store, number.0);
}

/// One checkpoint that removes parts.
fn remove(store: &Sled, keys: std::ops::Range<u64>) {
    let removed = keys.map(key).collect();
    store
        .switch(SHARD, Switch { number: next_number(store), removed, ..Switch::default() })
        .unwrap();
}

/// A store of 8 MiB, of which 1 MiB and a little are left. Nothing is swept.
fn sparse(place: &StoreDir) -> Sled {
    let store = place.open();
    add(&store, 0..256);
    sweep_all(&store);
    assert_eq!(settle(&store, TERMS), Shrinking::Idle);
    remove(&store, 0..216);
    assert!(store.sweep(SHARD).unwrap(), "the sweep has only begun");
    store
}

/// Runs steps until one does not work, and returns its state.
fn settle(store: &Sled, terms: ShrinkTerms) -> Shrinking {
    let mut states = (0..100_000).map(|_| store.shrink(terms).unwrap().state);
    states.find(|state| !state.is_working()).expect("shrinking ends")
}

/// Runs steps until the copy has some parts, but not all.
fn begin_copy(store: &Sled) {
    let mut states = (0..1_000).map(|_| store.shrink(TERMS).unwrap().state);
    assert!(states.any(|it| matches!(it, Shrinking::Copying { copied_bytes: 1.., .. })));
}

/// Changes with each swap.
fn inode(place: &StoreDir) -> u64 {
    fs::metadata(place.path().join("db")).unwrap().ino()
}

fn names(place: &StoreDir) -> Vec<String> {
    let entries = fs::read_dir(place.dir.path()).unwrap();
    let mut names: Vec<_> =
        entries.map(|it| it.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

fn assert_small(store: &Sled, live_bytes: u64) {
    let bytes = store.bytes_on_disk().unwrap();
    assert!(bytes <= 2 * live_bytes + MIB, "{bytes} bytes for {live_bytes} live");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn copies_change_nothing_that_checkpoints_pins_or_restarts_show() {
    let mut swaps = 0;
    let mut follows = 0;
    for seed in 2_000..2_000 + test_size::of(3, 200) {
        let mut pair = Pair::new(seed);
        for _ in 0..300 {
            pair.step();
            for _ in 0..pair.entropy.below(4) {
                let before = inode(&pair.place);
                follows += u32::from(pair.sled().shrink(EAGER).unwrap().is_behind);
                if inode(&pair.place) != before {
                    swaps += 1;
                    pair.compare();
                }
            }
            match pair.entropy.below(60) {
                0 => pair.reopen(),
                1..10 => pair.compare(),
                10..16 => pair.pins.clear(),
                _ => {}
            }
        }
        pair.reopen();
        pair.compare();
        if pair.sled().writer.lock().contents.orphans_bytes == 0 {
            pair.check_nothing_leaks();
        }
    }
    assert!(swaps >= 3 && follows >= 3, "{swaps} swaps, {follows} steps behind a checkpoint");
}

#[test]
fn a_large_deletion_is_copied_away_instead_of_swept() {
    let place = StoreDir::new();
    let store = sparse(&place);
    store.raise_format(Format::NEWEST).unwrap();
    let format = fs::read(place.path().join("format")).unwrap();
    let before = visible(&store);
    assert_eq!(settle(&store, TERMS), Shrinking::Idle);
    assert_small(&store, 40 * VALUE_BYTES);
    assert_eq!(sweep_all(&store), 0);
    assert_eq!(names(&place), ["store"]);
    assert_eq!(fs::read(place.path().join("format")).unwrap(), format);
    assert!(visible(&store) == before);
    drop(store);
    assert!(visible(&place.open()) == before);
}

#[test]
fn the_copy_follows_checkpoints_on_both_sides_of_its_position() {
    let place = StoreDir::new();
    let store = sparse(&place);
    begin_copy(&store);
    add(&store, 0..3);
    add(&store, 250..260);
    remove(&store, 216..218);
    remove(&store, 248..249);
    let number = next_number(&store);
    store.put(SHARD, number, &[part(key(221), "survives the drop")]).unwrap();
    let dropped_prefixes = vec![Bytes::from("s0022")];
    let meta = Bytes::from(vec![7; 9_000]);
    store.switch(SHARD, Switch { number, meta, dropped_prefixes, removed: Vec::new() }).unwrap();
    sweep_all(&store);
    assert!(store.shrink(TERMS).unwrap().is_behind);
    let before = visible(&store);
    let old = inode(&place);
    assert_eq!(settle(&store, TERMS), Shrinking::Idle);
    assert_ne!(inode(&place), old);
    assert_eq!(store.orphans_count(SHARD).unwrap(), 0);
    drop(store);
    assert!(visible(&place.open()) == before);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_store_that_is_being_emptied_leaves_orphans_and_is_copied_once_at_the_end() {
    for parts in [160, test_size::of(640, 16_000)] {
        let place = StoreDir::new();
        let mut store = place.open();
        add(&store, 0..parts);
        sweep_all(&store);
        let old = inode(&place);
        let emptying = ShrinkTerms { is_emptying: true, slack_bytes: MIB / 2, ..TERMS };
        let mut sweeps = 0;
        for first in (0..parts - 32).step_by(32) {
            assert_eq!(settle(&store, emptying), Shrinking::Postponed(Obstacle::Emptying));
            remove(&store, first..first + 32);
            sweeps += sweep_all(&store);
        }
        assert!(sweeps <= 1, "only the first removal sweeps chunks, but {sweeps} sweeps had more");
        assert_eq!(inode(&place), old);
        drop(store);
        store = place.open();
        assert_eq!(store.reusable_bytes().unwrap(), 0, "orphans take their space");
        assert_eq!(settle(&store, TERMS), Shrinking::Idle);
        assert_small(&store, 32 * VALUE_BYTES);
        assert_eq!(store.orphans_count(SHARD).unwrap(), 0);
        assert_eq!(visible(&store).1.len(), 32);
    }
}

#[test]
fn without_room_nothing_is_copied_and_the_sweep_frees_space_inside_the_file() {
    let place = StoreDir::new();
    let store = sparse(&place);
    let short = ShrinkTerms { room_bytes: MIB, is_emptying: true, ..TERMS };
    let state = settle(&store, short);
    assert!(matches!(state, Shrinking::Postponed(Obstacle::NoRoom { .. })), "{state:?}");
    sweep_all(&store);
    assert_eq!(store.orphans_count(SHARD).unwrap(), 0);

    let old = inode(&place);
    begin_copy(&store);
    settle(&store, ShrinkTerms { room_bytes: 0, ..TERMS });
    assert_eq!(inode(&place), old, "a copy is given up when the disk fills");
    assert_eq!(names(&place), ["store"]);
}

#[test]
fn a_pin_keeps_the_old_file_and_staged_parts_delay_the_swap() {
    let place = StoreDir::new();
    let store = sparse(&place);
    begin_copy(&store);
    let pin = store.pin(SHARD).unwrap().unwrap();
    let before = pinned(&*pin);
    let snapshot = CheckpointNumber(1_000);
    store.put(SHARD, snapshot, &[part("staged", vec![1; 9_000])]).unwrap();
    assert_eq!(settle(&store, TERMS), Shrinking::Postponed(Obstacle::InUse));
    assert_eq!(names(&place), ["store", "store.copy", "store.shrinking"]);

    switch_to(&store, snapshot.0);
    assert_eq!(settle(&store, TERMS), Shrinking::Postponed(Obstacle::InUse));
    assert_eq!(names(&place), ["store", "store.old", "store.shrinking"]);
    assert_eq!(store.get(SHARD, b"staged").unwrap().unwrap().len(), 9_000);
    remove(&store, 216..256);
    sweep_all(&store);
    assert!(pinned(&*pin) == before);
    drop(pin);
    settle(&store, TERMS);
    assert_eq!(names(&place), ["store"]);
}

#[test]
fn a_copy_does_not_wait_for_a_snapshot_for_ever() {
    let place = StoreDir::new();
    let store = sparse(&place);
    begin_copy(&store);
    store.put(SHARD, CheckpointNumber(1_000), &[part("staged", "x")]).unwrap();
    for _ in 0..=crate::limits::COPY_WAITS_MAX {
        settle(&store, TERMS);
    }
    assert_eq!(names(&place), ["store"]);
}

#[test]
fn an_operators_copies_of_the_store_are_neither_deleted_nor_taken_for_the_store() {
    let place = StoreDir::new();
    drop(place.open());
    let copies = ["store.copy", "store.old"].map(|name| place.dir.path().join(name));
    copies.iter().for_each(|copy| crate::verify::copy_dir(&place.path(), copy).unwrap());

    assert_eq!(locate(&place.path()), place.path());
    let store = place.open();
    add(&store, 0..256);
    sweep_all(&store);
    remove(&store, 0..216);
    sweep_all(&store);
    let before = visible(&store);
    assert_eq!(settle(&store, TERMS), Shrinking::Postponed(Obstacle::NameTaken));
    assert_eq!(names(&place), ["store", "store.copy", "store.old"]);
    assert_eq!(foreign_copy(&place.path()).as_ref(), copies.last());

    copies.iter().for_each(|copy| fs::remove_dir_all(copy).unwrap());
    let large = inode(&place);
    settle(&store, TERMS);
    assert_ne!(inode(&place), large);
    assert!(visible(&store) == before);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn after_a_crash_at_any_point_of_the_swap_readers_and_the_node_find_the_store() {
    // The directories that the old and the new store have after a crash.
    let crashes = [("store", "store.copy"), ("store.old", "store.copy"), ("store.old", "store")];
    let done = StoreDir::new();
    let store = sparse(&done);
    let before = visible(&store);
    let old = StoreDir::new();
    store.file.read().sync().unwrap();
    crate::verify::copy_dir(&done.path(), &old.path()).unwrap();
    settle(&store, TERMS);
    drop(store);
    for (old_name, new_name) in crashes {
        let place = StoreDir::new();
        crate::verify::copy_dir(&old.path(), &place.dir.path().join(old_name)).unwrap();
        crate::verify::copy_dir(&done.path(), &place.dir.path().join(new_name)).unwrap();
        let unused = if old_name == "store" { new_name } else { old_name };
        fs::write(place.dir.path().join(unused).join("db"), "half written or deleted").unwrap();
        // Between the renames, the swap of a version that claims no names is recognised, too.
        if [old_name, new_name].contains(&"store") {
            fs::write(place.dir.path().join("store.shrinking"), "").unwrap();
        }
        let left = names(&place);

        let scratch = StoreDir::new();
        let (report, _) = crate::verify(&place.path(), &scratch.path()).unwrap();
        assert!(report.is_whole() && report.shards[0].parts_count == 40, "{left:?}: {report}");
        let scratch = StoreDir::new();
        assert!(visible(&crate::open_copy(&place.path(), &scratch.path()).unwrap()) == before);
        assert_eq!(names(&place), left);

        let store = place.open();
        assert!(visible(&store) == before, "{left:?}");
        settle(&store, TERMS);
        assert_eq!(names(&place), ["store"]);
    }
}

#[test]
fn a_store_that_is_linked_from_elsewhere_stays_there() {
    let elsewhere = StoreDir::new();
    drop(sparse(&elsewhere));
    let place = StoreDir::new();
    std::os::unix::fs::symlink(elsewhere.path(), place.path()).unwrap();
    let store = place.open();
    sweep_all(&store);
    assert_eq!(settle(&store, EAGER), Shrinking::Postponed(Obstacle::Mounted));
    assert_eq!(names(&place), ["store"]);
}

#[test]
fn a_copy_never_hides_damage() {
    let place = StoreDir::new();
    let store = sparse(&place);
    let old = inode(&place);
    let tree = store.reader(SHARD).unwrap().unwrap().tree.clone();
    let (last_chunk, value) = tree.scan_prefix([chunk::KIND]).next_back().unwrap().unwrap();
    tree.insert(&last_chunk, "flipped").unwrap();
    let failed = (0..1_000).find_map(|_| store.shrink(TERMS).err());
    assert!(matches!(failed, Some(Error::Damaged { shard: SHARD, .. })), "{failed:?}");
    tree.insert(&last_chunk, value).unwrap();

    let other = ShardId(2);
    store.switch(other, Switch { number: CheckpointNumber(1), ..Switch::default() }).unwrap();
    store.reader(other).unwrap().unwrap().tree.remove(crate::layout::root::KEY).unwrap();
    sweep_all(&store);
    drop((tree, store));
    let store = place.open();
    assert_eq!(settle(&store, TERMS), Shrinking::Postponed(Obstacle::Damage));
    assert_eq!(inode(&place), old);
    store.forget(other).unwrap();
    assert_eq!(settle(&store, TERMS), Shrinking::Idle);
    assert_ne!(inode(&place), old);
}

#[test]
fn a_forgotten_shard_no_longer_counts_and_does_not_come_back_with_a_copy() {
    let place = StoreDir::new();
    let store = sparse(&place);
    begin_copy(&store);
    store.forget(SHARD).unwrap();
    assert_eq!(store.stored_bytes(), 0);
    assert_eq!(settle(&store, TERMS), Shrinking::Idle);
    assert_small(&store, 0);
    drop(store);
    assert_eq!(place.open().root(SHARD).unwrap(), None);
}

/// A start reads the file at most once, so this bounds its time, too.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn the_file_is_bounded_by_what_lives_however_long_the_churn() {
    const KEPT: u64 = 16;
    let place = StoreDir::new();
    let store = place.open();
    add(&store, 0..KEPT);
    let mut first = 0;
    for round in 0..test_size::of(30, 3_000) {
        // Now and then a backlog builds up, and drains.
        let added = if round % 10 == 3 { 200 } else { 8 };
        add(&store, first + KEPT..first + KEPT + added);
        sweep_all(&store);
        settle(&store, TERMS);
        remove(&store, first..first + added);
        first += added;
        sweep_all(&store);
        assert_eq!(settle(&store, TERMS), Shrinking::Idle);
        let bytes = store.bytes_on_disk().unwrap();
        let bound = 3 * store.stored_bytes() + 2 * TERMS.slack_bytes;
        assert!(bytes <= bound, "{bytes} bytes in round {round}");
    }
}
