//! Compares the store on disk with the one in memory, reopens it at any moment and puts it under
//! churn. Damaged files are the subject of `damage`.

use std::path::PathBuf;

use base::{Entropy, SeededEntropy};
use tempfile::TempDir;

use super::error::write_error;
use super::*;
use crate::{Memory, PUT_PARTS_MAX};

const SHARD: ShardId = ShardId(1);

/// A directory whose store can be opened repeatedly.
struct StoreDir {
    dir: TempDir,
}

impl StoreDir {
    fn new() -> Self {
        Self { dir: tempfile::tempdir().unwrap() }
    }

    fn path(&self) -> PathBuf {
        self.dir.path().join("store")
    }

    fn open(&self) -> Sled {
        Sled::open(&self.path(), Options::default()).unwrap()
    }
}

fn part(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Part {
    Part { key: key.into(), value: value.into() }
}

fn switch_to(store: &dyn Store, number: u64) {
    let number = CheckpointNumber(number);
    store.switch(SHARD, Switch { number, ..Switch::default() }).unwrap();
}

fn sweep_all(store: &dyn Store) -> usize {
    (0..1_000_000).find(|_| !store.sweep(SHARD).unwrap()).expect("sweeping ends")
}

/// Everything that is visible: root, keys and values.
fn visible(store: &dyn Store) -> (Option<Root>, Vec<(Bytes, Bytes)>) {
    let keys = store.keys(SHARD, b"", None, usize::MAX).unwrap();
    let value = |key: &Bytes| store.get(SHARD, key).unwrap().expect("a listed part is there");
    let parts = keys.into_iter().map(|key| (key.clone(), value(&key))).collect();
    (store.root(SHARD).unwrap(), parts)
}

fn pinned(pin: &dyn Pin) -> (Root, Vec<(Bytes, Bytes)>) {
    let keys = pin.keys(None, usize::MAX).unwrap();
    let value = |key: &Bytes| pin.get(key).unwrap().expect("a pinned part is there");
    (pin.root(), keys.into_iter().map(|key| (key.clone(), value(&key))).collect())
}

#[test]
fn the_format_stays_the_first_until_it_is_raised() {
    let place = StoreDir::new();
    let version = || std::fs::read(place.path().join("format")).unwrap()[0];
    switch_to(&place.open(), 1);
    assert_eq!(version(), 1);
    for (cluster, expected) in [(Format::OLDEST, 12), (Format::NEWEST, 13), (Format::OLDEST, 13)] {
        place.open().raise_format(cluster).unwrap();
        assert_eq!(version(), expected);
    }
    assert_eq!(place.open().root(SHARD).unwrap().unwrap().number, CheckpointNumber(1));
}

#[test]
fn keeps_the_rules_of_a_store() {
    let places = std::cell::RefCell::new(Vec::new());
    crate::conformance::all(|| {
        let place = StoreDir::new();
        let store = place.open();
        places.borrow_mut().push(place);
        Box::new(store)
    });
}

/// A store on disk and one in memory that receive the same calls.
struct Pair {
    place: StoreDir,
    /// `None` only while it is reopened.
    sled: Option<Sled>,
    memory: Memory,
    entropy: SeededEntropy,
    pins: Vec<(Box<dyn Pin>, Box<dyn Pin>)>,
}

impl Pair {
    fn new(seed: u64) -> Self {
        let place = StoreDir::new();
        let sled = Some(place.open());
        let entropy = SeededEntropy::new(seed);
        Self { place, sled, memory: Memory::new(), entropy, pins: Vec::new() }
    }

    fn sled(&self) -> &Sled {
        self.sled.as_ref().unwrap()
    }

    fn both<T: PartialEq + std::fmt::Debug>(&self, act: impl Fn(&dyn Store) -> T) {
        assert_eq!(act(self.sled()), act(&self.memory));
    }

    fn reopen(&mut self) {
        self.pins.clear();
        self.sled = None;
        self.memory.crash();
        self.sled = Some(self.place.open());
    }

    fn key(&self) -> Bytes {
        let stream = self.entropy.below(4) as u8;
        Bytes::from(vec![b's', stream, self.entropy.below(12) as u8])
    }

    fn parts(&self) -> Vec<Part> {
        let mut parts: Vec<Part> = Vec::new();
        for _ in 0..=self.entropy.below(8) {
            let key = self.key();
            let length = [0, 3, 512, 513, 5_995, 5_996, 20_000][self.entropy.below(7) as usize];
            if parts.iter().all(|part| part.key != key) {
                parts.push(part(key, vec![self.entropy.next_u64() as u8; length]));
            }
        }
        parts
    }

    fn current(&self) -> u64 {
        self.memory.root(SHARD).unwrap().map_or(0, |root| root.number.0)
    }

    fn switch(&self) -> Switch {
        let keys = |count| (0..self.entropy.below(count)).map(|_| self.key()).collect();
        let removed = keys(4);
        let dropped_prefixes: Vec<Bytes> = keys(2);
        Switch {
            number: CheckpointNumber(self.current() + 1 + self.entropy.below(3)),
            meta: Bytes::from(vec![7; self.entropy.below(1_000) as usize]),
            removed,
            dropped_prefixes: dropped_prefixes.into_iter().map(|key| key.slice(..2)).collect(),
        }
    }

    fn step(&mut self) {
        let number = CheckpointNumber(self.current() + 1 + self.entropy.below(3));
        match self.entropy.below(16) {
            0..6 => {
                let parts = self.parts();
                self.both(|store| store.put(SHARD, number, &parts).is_ok());
            }
            6..9 => {
                let switch = self.switch();
                self.both(|store| store.switch(SHARD, switch.clone()).is_ok());
            }
            9 => self.both(|store| store.abandon(SHARD, number).unwrap()),
            10 if self.entropy.below(4) == 0 => {
                self.both(|store| store.replace(SHARD, number, Bytes::from("new")).unwrap());
            }
            11 if self.entropy.below(8) == 0 => {
                self.pins.clear();
                self.both(|store| store.forget(SHARD).unwrap());
            }
            12 => {
                let pins = (self.sled().pin(SHARD).unwrap(), self.memory.pin(SHARD).unwrap());
                if let (Some(sled), Some(memory)) = pins {
                    self.pins.push((sled, memory));
                }
            }
            13 => drop(self.pins.pop()),
            _ => drop(self.sled().sweep(SHARD).unwrap()),
        }
    }

    fn compare(&self) {
        self.both(visible);
        for (sled, memory) in &self.pins {
            assert_eq!(pinned(sled.as_ref()), pinned(memory.as_ref()));
        }
    }

    /// Checks that sweeping leaves only the visible parts' entries and chunks, the root and the
    /// sum.
    fn check_nothing_leaks(&mut self) {
        self.pins.clear();
        for throttle in 1..=3 {
            self.sled().abandon(SHARD, CheckpointNumber(self.current() + throttle)).unwrap();
        }
        sweep_all(self.sled());
        let (root, parts) = visible(self.sled());
        let chunks = |length: usize| length.div_ceil(5_995) * usize::from(length > 512);
        let mut expected: usize = parts.iter().map(|(_, value)| 1 + chunks(value.len())).sum();
        if let Some(root) = root {
            let meta = root.meta.len();
            expected += 2 + usize::from(meta > 512) + chunks(meta);
        } else {
            // The sum exists once anything has been written.
            expected += self.sled().records_count(SHARD).unwrap().min(1);
        }
        assert_eq!(self.sled().records_count(SHARD).unwrap(), expected);
        assert_eq!(self.sled().orphans_count(SHARD).unwrap(), 0);
    }
}

fn runs() -> u64 {
    test_size::of(4, 200)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn does_what_the_store_in_memory_does_with_pins_and_sweeping() {
    for seed in 0..runs() {
        let mut pair = Pair::new(seed);
        for step in 0..250 {
            pair.step();
            if step % 4 == 0 {
                pair.compare();
            }
        }
        pair.compare();
        pair.check_nothing_leaks();
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn reopened_after_every_call() {
    for seed in 1_000..1_000 + runs() {
        let mut pair = Pair::new(seed);
        for _ in 0..50 {
            pair.step();
            pair.reopen();
            pair.compare();
        }
        pair.check_nothing_leaks();
    }
}

#[test]
fn records_left_by_a_crash_are_swept_and_never_appear() {
    let place = StoreDir::new();
    let store = place.open();
    store.put(SHARD, CheckpointNumber(1), &[part("a", vec![1; 30_000])]).unwrap();
    switch_to(&store, 1);
    sweep_all(&store);
    let clean = store.records_count(SHARD).unwrap();
    store.put(SHARD, CheckpointNumber(2), &[part("a", vec![2; 30_000])]).unwrap();
    store.put(SHARD, CheckpointNumber(9), &[part("b", vec![2; 30_000])]).unwrap();
    drop(store);
    let store = place.open();
    store.put(SHARD, CheckpointNumber(2), &[part("c", "new")]).unwrap();
    switch_to(&store, 2);
    assert_eq!(store.keys(SHARD, b"", None, 9).unwrap(), ["a", "c"]);
    assert_eq!(store.get(SHARD, b"a").unwrap().unwrap(), vec![1; 30_000]);
    drop(store);
    let store = place.open();
    switch_to(&store, 20);
    assert_eq!(store.keys(SHARD, b"", None, 9).unwrap(), ["a", "c"]);
    sweep_all(&store);
    assert_eq!(store.records_count(SHARD).unwrap(), clean + 1);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn dropping_a_stream_writes_one_record_and_sweeps_in_small_steps() {
    let place = StoreDir::new();
    let store = place.open();
    let number = CheckpointNumber(1);
    for first in (0..6_400u32).step_by(64) {
        let key = |at: u32| [&b"s"[..], &at.to_be_bytes()].concat();
        let parts: Vec<Part> = (first..first + 64).map(|at| part(key(at), "x")).collect();
        store.put(SHARD, number, &parts).unwrap();
    }
    store.put(SHARD, number, &[part("other", "x")]).unwrap();
    switch_to(&store, 1);
    sweep_all(&store);
    let before = store.records_count(SHARD).unwrap();
    let dropped_prefixes = vec![Bytes::from("s")];
    let number = CheckpointNumber(2);
    store.switch(SHARD, Switch { number, dropped_prefixes, ..Switch::default() }).unwrap();
    assert_eq!(store.records_count(SHARD).unwrap(), before + 2, "the drop and its change record");
    assert_eq!(store.orphans_count(SHARD).unwrap(), 0);
    assert_eq!(store.keys(SHARD, b"", None, 9).unwrap(), ["other"]);
    assert!(store.sweep(SHARD).unwrap());
    drop(store);
    let store = place.open();
    assert_eq!(store.keys(SHARD, b"", None, 9).unwrap(), ["other"], "half swept and reopened");
    assert!(sweep_all(&store) > 6_000 / crate::limits::SWEEP_KEYS_MAX);
    assert_eq!(store.records_count(SHARD).unwrap(), 3, "sum, root, the other part");
}

/// Drops share a batch. The sum would be wrong if two of them removed the same entry.
#[test]
fn many_drops_are_swept_together_although_some_contain_others() {
    let place = StoreDir::new();
    let store = place.open();
    let keys: Vec<Bytes> = (100..160).map(|at| format!("s{at}").into()).collect();
    let parts: Vec<Part> = keys.iter().map(|key| part(key.clone(), "x")).collect();
    store.put(SHARD, CheckpointNumber(1), &parts).unwrap();
    switch_to(&store, 1);
    let dropped_prefixes = [&["s10".into()], &keys[..], &["s1".into(), keys[7].clone()]].concat();
    let switch = Switch { number: CheckpointNumber(2), dropped_prefixes, ..Switch::default() };
    store.switch(SHARD, switch).unwrap();
    sweep_all(&store);
    drop(store);
    let store = place.open();
    assert_eq!(store.keys(SHARD, b"", None, 9).unwrap(), [""; 0]);
    assert_eq!(store.records_count(SHARD).unwrap(), 2, "sum and root");
}

/// Uses values of the greatest length and removes them in random order: sled's pages are largest
/// then.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn no_order_of_removals_makes_sled_create_a_blob_file() {
    let place = StoreDir::new();
    let store = place.open();
    let entropy = SeededEntropy::new(5);
    let mut live: Vec<Bytes> = Vec::new();
    for number in 1..=60u64 {
        let parts: Vec<Part> = (0..20)
            .map(|_| part(entropy.next_u64().to_be_bytes().to_vec(), vec![number as u8; 5_995 * 2]))
            .collect();
        store.put(SHARD, CheckpointNumber(number), &parts).unwrap();
        let mut removed = Vec::new();
        while live.len() > 80 {
            removed.push(live.swap_remove(entropy.below(live.len() as u64) as usize));
        }
        live.extend(parts.into_iter().map(|part| part.key));
        let number = CheckpointNumber(number);
        store.switch(SHARD, Switch { number, removed, ..Switch::default() }).unwrap();
        sweep_all(&store);
        assert_eq!(store.file.read().synced.blobs_count().unwrap(), 0);
    }
    assert_eq!(store.keys(SHARD, b"", None, 999).unwrap().len(), live.len());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn the_file_size_stays_bounded_under_churn() {
    let place = StoreDir::new();
    let store = place.open();
    let live_bytes = 64 * 30_000;
    let mut greatest = 0;
    for number in 1..=100u64 {
        let key = |at: u64| format!("{:03}", (number * 20 + at) % 64);
        let parts: Vec<Part> =
            (0..20).map(|at| part(key(at), vec![number as u8; 30_000])).collect();
        store.put(SHARD, CheckpointNumber(number), &parts).unwrap();
        switch_to(&store, number);
        sweep_all(&store);
        greatest = greatest.max(store.bytes_on_disk().unwrap());
    }
    // 60 MB were written in total.
    assert!(greatest < 10 * live_bytes, "{greatest} bytes for {live_bytes} live");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn readers_and_pins_see_complete_checkpoints_during_writes_and_sweeps() {
    let place = StoreDir::new();
    let store = place.open();
    let value = |number: u64| vec![number as u8; 8_000];
    let write = |number: u64| {
        let parts: Vec<Part> = (0..8u8).map(|at| part(vec![at], value(number))).collect();
        store.put(SHARD, CheckpointNumber(number), &parts).unwrap();
        switch_to(&store, number);
    };
    write(1);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for number in 2..150 {
                write(number);
                sweep_all(&store);
            }
        });
        let mut looks = 0;
        while !writer.is_finished() || looks < 10 {
            let pin = store.pin(SHARD).unwrap().unwrap();
            let number = pin.root().number.0;
            for at in 0..8u8 {
                assert_eq!(pin.get(&[at]).unwrap().unwrap(), value(number));
                assert_eq!(store.get(SHARD, &[at]).unwrap().unwrap().len(), 8_000);
            }
            assert_eq!(pin.keys(None, 99).unwrap().len(), 8);
            looks += 1;
        }
        writer.join().unwrap();
    });
    sweep_all(&store);
    assert_eq!(store.records_count(SHARD).unwrap(), 2 + 8 * 3);
}

#[test]
fn opening_a_store_twice_is_refused_and_not_called_damage() {
    let place = StoreDir::new();
    let _store = place.open();
    let error = Sled::open(&place.path(), Options::default()).unwrap_err();
    assert!(matches!(error, Error::Io(_)), "{error}");
}

#[test]
fn a_half_created_store_is_recreated_and_half_snapshots_are_removed() {
    let place = StoreDir::new();
    let making = place.dir.path().join("store.making");
    std::fs::create_dir(&making).unwrap();
    std::fs::write(making.join("conf"), "half").unwrap();
    std::fs::create_dir(place.path()).unwrap(); // an empty directory is no store
    let store = place.open();
    store.put(SHARD, CheckpointNumber(1), &[part("a", "1")]).unwrap();
    switch_to(&store, 1);
    drop(store);
    let half = place.path().join("snap.00FF.generating");
    std::fs::write(&half, "half").unwrap();
    let store = place.open();
    assert!(!half.exists() && !making.exists());
    assert_eq!(store.get(SHARD, b"a").unwrap().unwrap(), "1");
}

#[test]
fn an_emptied_store_is_damage_and_not_taken_for_a_new_one() {
    let place = StoreDir::new();
    let store = place.open();
    store.put(SHARD, CheckpointNumber(1), &[part("a", "1")]).unwrap();
    switch_to(&store, 1);
    drop(store);
    for (what, length) in [("cut to nothing", 0), ("cut to a segment of zeros", 512 << 10)] {
        let file = std::fs::File::options().write(true).open(place.path().join("db")).unwrap();
        file.set_len(0).unwrap();
        file.set_len(length).unwrap();
        let error = Sled::open(&place.path(), Options::default()).unwrap_err();
        assert!(matches!(error, Error::Unreadable(_)), "{what}: {error}");
    }
}

#[test]
fn a_forgotten_shard_is_swept_although_nothing_replaces_it() {
    for reopens in [false, true] {
        let place = StoreDir::new();
        let number = CheckpointNumber(1);
        let mut store = place.open();
        store.put(SHARD, number, &[part("a", vec![1; 9_000])]).unwrap();
        store.switch(SHARD, Switch { number, ..Switch::default() }).unwrap();
        store.forget(SHARD).unwrap();
        if reopens {
            drop(store);
            store = place.open();
        }
        while store.sweep(SHARD).unwrap() {}
        assert!(store.file.read().db.open_tree(catalogue::tree_name(SHARD, 0)).unwrap().is_empty());
        assert_eq!(store.root(SHARD).unwrap(), None);
    }
}

#[test]
fn a_damaged_shard_fails_every_call_until_it_is_forgotten_and_replaced() {
    let place = StoreDir::new();
    let store = place.open();
    let other = ShardId(2);
    for shard in [SHARD, other] {
        store.put(shard, CheckpointNumber(1), &[part("a", vec![1; 9_000])]).unwrap();
        let number = CheckpointNumber(1);
        store.switch(shard, Switch { number, ..Switch::default() }).unwrap();
    }
    let tree = store.file.read().db.open_tree(catalogue::tree_name(SHARD, 0)).unwrap();
    let keys: Vec<_> = tree.iter().keys().map(Result::unwrap).collect();
    for key in keys.iter().filter(|key| key[0] != crate::layout::chunk::KIND) {
        tree.remove(key).unwrap();
    }
    drop((tree, store));
    let store = place.open();
    let error = store.root(SHARD).unwrap_err().to_string();
    assert!(error.contains("shard 1"), "{error}");
    assert!(store.put(SHARD, CheckpointNumber(2), &[]).is_err());
    assert_eq!(store.get(other, b"a").unwrap().unwrap().len(), 9_000);
    store.forget(SHARD).unwrap();
    assert_eq!(store.root(SHARD).unwrap(), None);
    store.put(SHARD, CheckpointNumber(5), &[part("b", "2")]).unwrap();
    store.replace(SHARD, CheckpointNumber(5), Bytes::new()).unwrap();
    drop(store);
    let store = place.open();
    assert_eq!(store.keys(SHARD, b"", None, 9).unwrap(), ["b"]);
    sweep_all(&store);
    let old = store.file.read().db.open_tree(catalogue::tree_name(SHARD, 0)).unwrap();
    assert!(old.is_empty(), "the forgotten tree is emptied, too");
}

/// Sled's file doesn't shrink, so its length alone would keep a disk full for ever.
#[test]
fn trimmed_data_leaves_reusable_room_in_the_file() {
    let place = StoreDir::new();
    let store = place.open();
    let value = vec![7; 1 << 20];
    let parts = |number: u64| (0..12).map(move |key| part(format!("{number}-{key}"), vec![]));
    for part in parts(1) {
        store
            .put(SHARD, CheckpointNumber(1), &[Part { value: value.clone().into(), ..part }])
            .unwrap();
    }
    switch_to(&store, 1);
    assert_eq!(store.reusable_bytes().unwrap(), 0);
    drop(store);
    let store = place.open();
    assert_eq!(store.reusable_bytes().unwrap(), 0, "the same after reopening");
    let dropped_prefixes = vec![Bytes::new()];
    let number = CheckpointNumber(2);
    store.switch(SHARD, Switch { number, dropped_prefixes, ..Switch::default() }).unwrap();
    sweep_all(&store);
    let free = store.reusable_bytes().unwrap();
    let all = store.bytes_on_disk().unwrap();
    assert!(free > all / 2, "{free} of {all}");
}

#[test]
fn a_failed_sync_inside_sled_is_reported_as_an_io_error() {
    for errno in [libc::ENOSPC, libc::EDQUOT] {
        let full = || sled::Error::Io(std::io::Error::from_raw_os_error(errno));
        // Sled answers reads with a copy of an earlier error. It must not count as damage, or the
        // whole store would be set aside.
        let copy = full().clone();
        for error in [write_error(full()), read_error(full()), read_error(copy)] {
            let Error::Io(error) = error else { panic!("another error") };
            assert!(base::is_full(&error), "{error:?}");
            assert!(error.to_string().contains("syncing it: "), "{error}");
        }
    }
}

mod damage;
mod kill;
mod shrink;

/// spacejam/sled#1269: sled may deadlock when all of its threads are writing.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn sleds_threads_are_never_all_busy_with_writes() {
    use crate::durable::tests::{MOST_IN_PROGRESS, SLOWED_FILE};
    const SLEDS_THREADS: usize = 7;

    let place = StoreDir::new();
    let store = place.open();
    let file = place.path().canonicalize().unwrap().join("db");
    *SLOWED_FILE.lock() = Some(file);
    let long = |number: u64, key: u64| {
        let part = part(format!("long-{key}"), vec![key as u8; 1 << 20]);
        store.put(SHARD, CheckpointNumber(number), &[part]).unwrap();
    };
    let short = |number: u64| {
        let parts = (0..PUT_PARTS_MAX).map(|key| part(format!("short-{key}"), vec![1; 3_000]));
        store.put(SHARD, CheckpointNumber(number), &parts.collect::<Vec<_>>()).unwrap();
    };
    for number in 1..=3 {
        (0..2).for_each(|key| long(number, key));
        short(number);
        switch_to(&store, number);
        sweep_all(&store);
    }
    *SLOWED_FILE.lock() = None;
    let most = MOST_IN_PROGRESS.load(std::sync::atomic::Ordering::SeqCst);
    assert!((2..SLEDS_THREADS).contains(&most), "{most} under way at one time");
}

/// Fails if sled splits or rewrites its pages otherwise than `Batch::reserve_chunk` expects.
#[test]
fn long_values_are_written_about_once() {
    const MEBIBYTES: u64 = 16;
    let place = StoreDir::new();
    let store = place.open();
    for key in 0..MEBIBYTES {
        let part = part(format!("long-{key}"), vec![key as u8; 1 << 20]);
        store.put(SHARD, CheckpointNumber(1), &[part]).unwrap();
    }
    switch_to(&store, 1);
    let bytes = store.bytes_on_disk().unwrap();
    assert!(bytes < (MEBIBYTES << 20) * 3 / 2, "{bytes} bytes on disk");
}

#[test]
fn setting_a_store_aside_again_after_a_power_cut_is_no_error() {
    use crate::{OnDisk, Stores};
    let place = StoreDir::new();
    drop(place.open());
    let stores = OnDisk::default();
    assert!(stores.set_aside(&place.path()).unwrap().is_some());
    assert_eq!(stores.set_aside(&place.path()).unwrap(), None);
    drop(stores.open(&place.path()).unwrap());
}
