//! Tracks which archive files are still needed, and thus which may be deleted. No I/O.
//!
//! A file is needed while a shard's durable checkpoint lists it, or while somebody has a [`Claim`]
//! on it. A file that a checkpoint has stopped listing stays claimed until the shard's older
//! [`Hold`]s have ended.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use base::ShardId;
use parking_lot::Mutex;

use crate::layout::FileId;
use crate::layout::records::{FileFacts, Listing};

/// Tracks which of a node's archive files are still needed. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct Inventory(Arc<Mutex<Needs>>);

#[derive(Default)]
struct Needs {
    files: BTreeMap<FileId, FileNeeds>,
    shards: BTreeMap<ShardId, ShardNeeds>,
    /// Files that nobody needs, and that are not deleted yet.
    unneeded: Vec<FileId>,
    totals: Totals,
}

#[derive(Default)]
struct FileNeeds {
    facts: FileFacts,
    listings: Vec<(ShardId, Listing)>,
    claims: usize,
}

#[derive(Default)]
struct ShardNeeds {
    /// Counts the shard's switches in this process. Unlike checkpoints' numbers it never goes back.
    epoch: u64,
    /// The number of holds that began in each epoch.
    holds: BTreeMap<u64, usize>,
    /// Files that the shard no longer lists, each with the last epoch in which it was listed. A claim keeps
    /// each file until all holds from that epoch or earlier have ended.
    retired: VecDeque<(u64, FileId)>,
    listed_count: usize,
}

/// Sums over the files that are needed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    pub(crate) files_count: u64,
    pub(crate) bytes_on_disk: u64,
    /// Bytes, before compression, of the archived parts that checkpoints list.
    pub(crate) live_bytes: u64,
}

/// How much of a file is in use, by all shards together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Usage {
    pub(crate) facts: FileFacts,
    pub(crate) live_bytes: u64,
    /// The earliest time, in milliseconds, at which a shard has recorded removing parts from the file.
    pub(crate) removed_ms: Option<u64>,
}

impl Usage {
    pub(crate) fn has_garbage(&self) -> bool {
        self.live_bytes < self.facts.parts_bytes
    }
}

/// A guard that keeps one file from being deleted while the guard lives.
pub(crate) struct Claim {
    inventory: Inventory,
    file: FileId,
}

/// A guard that, while it lives, keeps the files that a shard lists now or later from being deleted.
pub(crate) struct Hold {
    inventory: Inventory,
    shard: ShardId,
    epoch: u64,
}

impl Inventory {
    pub(crate) fn claim(&self, file: FileId) -> Claim {
        self.0.lock().file(file).claims += 1;
        Claim { inventory: self.clone(), file }
    }

    /// Keeps the shard's files from being deleted. Call this before pinning the store's checkpoint
    /// whose files are to be kept.
    pub(crate) fn hold(&self, shard: ShardId) -> Hold {
        let mut needs = self.0.lock();
        let of_shard = needs.shards.entry(shard).or_default();
        *of_shard.holds.entry(of_shard.epoch).or_default() += 1;
        Hold { inventory: self.clone(), shard, epoch: of_shard.epoch }
    }

    /// Records that a shard's switch is durable, with the listings that it has set or removed.
    pub(crate) fn switched(&self, shard: ShardId, changes: BTreeMap<FileId, Option<Listing>>) {
        let mut needs = self.0.lock();
        for (file, listing) in changes {
            needs.set_listing(shard, file, listing);
        }
        needs.shards.entry(shard).or_default().epoch += 1;
        needs.release_retired(shard);
    }

    pub(crate) fn facts(&self, file: FileId) -> Option<FileFacts> {
        self.0.lock().files.get(&file).map(|needs| needs.facts)
    }

    pub(crate) fn listing(&self, shard: ShardId, file: FileId) -> Option<Listing> {
        self.0.lock().files.get(&file)?.listing(shard)
    }

    /// `None` unless a checkpoint lists the file.
    pub(crate) fn usage(&self, file: FileId) -> Option<Usage> {
        self.0.lock().files.get(&file).filter(|it| !it.listings.is_empty()).map(FileNeeds::usage)
    }

    pub(crate) fn has_files(&self, shard: ShardId) -> bool {
        self.0.lock().shards.get(&shard).is_some_and(|needs| needs.listed_count > 0)
    }

    /// The files that a shard lists, and whose usage meets a condition.
    pub(crate) fn files_of(
        &self,
        shard: ShardId,
        meets: impl Fn(&Usage) -> bool,
    ) -> BTreeSet<FileId> {
        let needs = self.0.lock();
        let is_wanted = |it: &FileNeeds| it.listing(shard).is_some() && meets(&it.usage());
        needs.files.iter().filter(|(_, it)| is_wanted(it)).map(|(file, _)| *file).collect()
    }

    pub(crate) fn totals(&self) -> Totals {
        self.0.lock().totals
    }

    /// A file that nobody needs, for the caller to delete.
    pub(crate) fn take_unneeded(&self) -> Option<FileId> {
        self.0.lock().unneeded.pop()
    }
}

impl Needs {
    fn file(&mut self, file: FileId) -> &mut FileNeeds {
        self.files.entry(file).or_insert_with(|| {
            self.totals.files_count += 1;
            FileNeeds::default()
        })
    }

    fn set_facts(&mut self, file: FileId, facts: FileFacts) {
        let before = std::mem::replace(&mut self.file(file).facts, facts);
        self.totals.bytes_on_disk += facts.bytes_on_disk;
        self.totals.bytes_on_disk -= before.bytes_on_disk;
    }

    fn set_listing(&mut self, shard: ShardId, file: FileId, listing: Option<Listing>) {
        let before = self.files.get(&file).and_then(|needs| needs.listing(shard));
        if let Some(before) = before {
            self.file(file).listings.retain(|(of, _)| *of != shard);
            self.shards.entry(shard).or_default().listed_count -= 1;
            self.totals.live_bytes -= before.live_bytes;
        }
        if let Some(listing) = listing {
            self.set_facts(file, listing.facts);
            let listings = &mut self.file(file).listings;
            listings.reserve_exact(1);
            listings.push((shard, listing));
            self.shards.entry(shard).or_default().listed_count += 1;
            self.totals.live_bytes += listing.live_bytes;
        } else if before.is_some() {
            self.file(file).claims += 1;
            let of_shard = self.shards.entry(shard).or_default();
            of_shard.retired.push_back((of_shard.epoch, file));
        }
    }

    fn release_retired(&mut self, shard: ShardId) {
        let of_shard = self.shards.entry(shard).or_default();
        let oldest_held = of_shard.holds.first_key_value().map_or(u64::MAX, |(epoch, _)| *epoch);
        let count = of_shard.retired.partition_point(|(epoch, _)| *epoch < oldest_held);
        let released: Vec<_> = of_shard.retired.drain(..count).collect();
        for (_, file) in released {
            self.release(file);
        }
    }

    fn release(&mut self, file: FileId) {
        let needs = self.file(file);
        needs.claims -= 1;
        if needs.claims > 0 || !needs.listings.is_empty() {
            return;
        }
        self.set_facts(file, FileFacts::default());
        self.files.remove(&file);
        self.totals.files_count -= 1;
        self.unneeded.push(file);
    }
}

impl FileNeeds {
    fn listing(&self, shard: ShardId) -> Option<Listing> {
        self.listings.iter().find(|(of, _)| *of == shard).map(|(_, listing)| *listing)
    }

    fn usage(&self) -> Usage {
        Usage {
            facts: self.facts,
            live_bytes: self.listings.iter().map(|(_, it)| it.live_bytes).sum(),
            removed_ms: self.listings.iter().filter_map(|(_, it)| it.removed_ms).min(),
        }
    }
}

impl Claim {
    pub(crate) fn file(&self) -> FileId {
        self.file
    }

    /// Records that the file is complete.
    pub(crate) fn set_facts(&self, facts: FileFacts) {
        self.inventory.0.lock().set_facts(self.file, facts);
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.inventory.0.lock().release(self.file);
    }
}

impl Hold {
    /// The number of checkpoint switches that the shard had made in this process when the hold began.
    /// Two holds of a shard with the same epoch began between the same two switches.
    pub(crate) fn epoch(&self) -> u64 {
        self.epoch
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        let mut needs = self.inventory.0.lock();
        let holds = &mut needs.shards.entry(self.shard).or_default().holds;
        let count = holds.get_mut(&self.epoch).expect("this hold is counted");
        *count -= 1;
        if *count == 0 {
            holds.remove(&self.epoch);
            needs.release_retired(self.shard);
        }
    }
}
