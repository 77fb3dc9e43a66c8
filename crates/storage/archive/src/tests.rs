//! An archive on a simulated disk, over a store in memory.

mod costs;
mod damage;
mod model;
mod space;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use base::{Disk, Entropy, ManualClock, SeededEntropy, ShardId, SimDisk};
use bytes::Bytes;
use store::{CheckpointNumber, Error, Memory, PUT_PARTS_MAX, Part, Store, Switch};

use crate::series::Series;
use crate::{Archive, Options, Setup};

const SHARD: ShardId = ShardId(1);
const DIR: &str = "/data/archive";

/// What outlives a process.
#[derive(Clone)]
struct Machine {
    disk: SimDisk,
    below: Memory,
    clock: Arc<ManualClock>,
    entropy: Arc<SeededEntropy>,
    options: Options,
}

impl Machine {
    fn new(seed: u64, options: Options) -> Self {
        Self {
            disk: SimDisk::new(seed),
            below: Memory::new(),
            clock: Arc::new(ManualClock::at(1_800_000_000_000)),
            entropy: Arc::new(SeededEntropy::new(seed)),
            options,
        }
    }

    fn without_archive() -> Self {
        Self::new(1, Options { budget_bytes: None, ..Options::tiny(0) })
    }

    fn open(&self) -> Archive {
        self.below.crash();
        let archive = Archive::open(Setup {
            store: Arc::new(self.below.clone()),
            disk: Arc::new(self.disk.clone()),
            dir: DIR.into(),
            clock: self.clock.clone(),
            entropy: self.entropy.clone(),
            is_in_series: |key| key[0] == b's',
            options: self.options.clone(),
        });
        archive.unwrap()
    }

    fn files(&self) -> Vec<PathBuf> {
        let names = self.disk.list(Path::new(DIR)).unwrap_or_default();
        names.iter().map(|name| Path::new(DIR).join(name)).collect()
    }

    fn files_bytes(&self) -> usize {
        self.files().iter().map(|file| self.disk.bytes(file).unwrap().len()).sum()
    }

    /// A part that does not compress.
    fn part(&self, stream: u8, number: u64, bytes: usize) -> Part {
        let words = std::iter::repeat_with(|| self.entropy.next_u64().to_le_bytes());
        Part { key: series(stream).key(number), value: words.flatten().take(bytes).collect() }
    }

    /// Does all background work of the next seconds.
    fn run_for(&self, archive: &Archive, seconds: u64) {
        for _ in 0..seconds {
            self.clock.advance(Duration::from_secs(1));
            for shard in archive.shards() {
                while archive.step(shard).unwrap() || archive.wants_switch(shard) {
                    if archive.wants_switch(shard) {
                        save_to(archive, shard, &[], Switch::default()).unwrap();
                    }
                }
                while archive.sweep(shard).unwrap() {}
            }
        }
    }
}

fn series(stream: u8) -> Series {
    Series([b's', 0, 0, 0, 0, 0, 0, 0, stream, 5])
}

/// Matches all parts of [`series`].
fn stream_prefix(stream: u8) -> Bytes {
    Bytes::copy_from_slice(&series(stream).0[..9])
}

fn next_number(store: &dyn Store, shard: ShardId) -> CheckpointNumber {
    CheckpointNumber(store.root(shard).unwrap().map_or(1, |root| root.number.0 + 1))
}

fn save_to(store: &dyn Store, shard: ShardId, parts: &[Part], switch: Switch) -> Result<(), Error> {
    let number = next_number(store, shard);
    parts.chunks(PUT_PARTS_MAX).try_for_each(|parts| store.put(shard, number, parts))?;
    store.switch(shard, Switch { number, ..switch })
}

fn save(store: &dyn Store, parts: &[Part]) {
    save_to(store, SHARD, parts, Switch::default()).unwrap();
}

fn remove(store: &dyn Store, parts: &[Part]) {
    let removed = parts.iter().map(|part| part.key.clone()).collect();
    save_to(store, SHARD, &[], Switch { removed, ..Switch::default() }).unwrap();
}

fn assert_readable(store: &dyn Store, shard: ShardId, parts: &[Part]) {
    for part in parts {
        let read = store.get(shard, &part.key).unwrap();
        assert!(read.as_ref() == Some(&part.value), "{:?}", part.key);
    }
}

/// A machine with `count` parts of 500 bytes of one series in files.
fn archived(count: u64) -> (Machine, Archive, Vec<Part>) {
    let machine = Machine::new(1, Options::tiny(0));
    let archive = machine.open();
    save(&archive, &[Part { key: Bytes::from_static(b"other"), value: Bytes::new() }]);
    let parts: Vec<Part> = (0..count).map(|number| machine.part(1, number, 500)).collect();
    save(&archive, &parts);
    assert_eq!(archive.status().parts_bytes, count * 500);
    (machine, archive, parts)
}

#[test]
fn the_rules_of_every_store_hold() {
    store::conformance::all(|| Box::new(Machine::new(1, Options::tiny(0)).open()));
}

#[test]
fn nothing_leaves_the_store_below_the_budget_or_if_it_is_turned_off() {
    let below_budget = Machine::new(1, Options::tiny(1 << 20));
    let off = Machine::without_archive();
    for machine in [below_budget, off] {
        let archive = machine.open();
        let parts: Vec<Part> = (0..600).map(|number| machine.part(1, number, 500)).collect();
        save(&archive, &parts);
        machine.run_for(&archive, 30);
        assert!(!machine.disk.exists(Path::new(DIR)));
        assert_eq!(machine.below.keys(SHARD, b"", None, usize::MAX).unwrap().len(), parts.len());
    }
}

#[test]
fn a_backlog_moves_only_if_the_disk_has_room_for_all_of_it() {
    let old = Machine::without_archive();
    let parts: Vec<Part> = (0..1200).map(|number| old.part(1, number, 500)).collect();
    save(&old.open(), &parts);
    let machine = Machine { options: Options::tiny(20_000), ..old };
    machine.disk.set_capacity(machine.disk.used() + 400_000);
    let archive = machine.open();
    machine.run_for(&archive, 30);
    assert_eq!(machine.files().len(), 1, "the one that shows how well the parts compress");
    let lacking_bytes = archive.status().lacking_bytes;
    assert!((200_000..300_000).contains(&lacking_bytes), "{lacking_bytes}");

    machine.disk.set_capacity(machine.disk.used() + 400_000 + lacking_bytes + 50_000);
    machine.run_for(&archive, 30);
    assert_eq!((archive.status().to_move_bytes, archive.status().lacking_bytes), (0, 0));
    assert_readable(&archive, SHARD, &parts);
}

#[test]
fn history_in_the_store_moves_out_oldest_first_until_the_budget_is_met() {
    let budget = 50_000;
    let old = Machine::without_archive();
    let parts: Vec<Part> = (0..600).map(|number| old.part(1, number, 500)).collect();
    save(&old.open(), &parts);
    let machine = Machine { options: Options::tiny(budget), ..old };
    let archive = machine.open();
    assert!(archive.step(SHARD).unwrap());
    assert!(archive.status().to_move_bytes > 250_000);

    machine.run_for(&archive, 30);
    assert_eq!(archive.status().to_move_bytes, 0);
    let stored = machine.below.stored_bytes();
    assert!((budget / 2..=budget).contains(&stored), "{stored}");
    assert!(machine.below.get(SHARD, &parts[599].key).unwrap().is_some());
    assert_readable(&machine.open(), SHARD, &parts);
}
