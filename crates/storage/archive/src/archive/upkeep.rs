//! The archive's background work between checkpoints, and its status report.

use std::sync::atomic::{AtomicU64, Ordering};

use base::{ShardId, is_full};
use store::Error;

use super::state::{Archive, Writing};
use crate::damage::Damage;
use crate::layout::FileId;

/// Files that one sweep deletes. Each takes some milliseconds.
const DELETIONS_MAX: usize = 4;

/// The status of a node's archive. The counters of work done and damage found start at zero in each
/// process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    pub files_count: u64,
    pub bytes_on_disk: u64,
    /// The size of the archived parts before compression.
    pub parts_bytes: u64,
    /// Bytes by which the store exceeds its budget, while parts wait to be moved to the archive.
    pub to_move_bytes: u64,
    /// Bytes of free disk space that are lacking for moving parts to the archive. The move waits until
    /// there is enough.
    pub lacking_bytes: u64,
    /// Files that no checkpoint lists, and that are kept until all shards are whole.
    pub strays_count: u64,
    pub damage: Vec<Damage>,
    /// Reads of archive files since the process started.
    pub reads_count: u64,
    pub moved_bytes: u64,
    pub compacted_bytes: u64,
    pub scrubbed_bytes: u64,
    pub damaged_files_count: u64,
    pub repaired_parts_count: u64,
}

impl Archive {
    /// Does one bounded step of a shard's compaction, scrub or move to the archive, and returns whether
    /// there was any work. Work that its rate limit has delayed is due again within a second.
    pub fn step(&self, shard: ShardId) -> Result<bool, Error> {
        let mut writing = self.writing.lock();
        let worked = self.step_jobs(&mut writing, shard);
        if worked.is_err() {
            writing.moving.take_if(|(of, _)| *of == shard);
        }
        match worked {
            // No checkpoint lists the file, so it is given up with whatever state it is in.
            Err(Error::Io(error)) if is_full(&error) => {
                tracing::debug!(%shard, %error, "the archive waits for free disk space");
                Ok(false)
            }
            worked => worked,
        }
    }

    fn step_jobs(&self, writing: &mut Writing, shard: ShardId) -> Result<bool, Error> {
        // Jobs with a rate come first: they take little of the time, and moving may take all.
        if self.compact_some(writing, shard)? || self.scrub_some(writing, shard)? {
            return Ok(true);
        }
        self.move_some(writing, shard)
    }

    /// Whether the shard's next switch would list a file or record progress. The shard should then
    /// get a checkpoint, even if nothing else has changed.
    pub fn wants_switch(&self, shard: ShardId) -> bool {
        self.awaiting_switch.lock().contains(&shard)
    }

    /// Sets whether disk space is short. While it is, few parts move from the store to the archive, and
    /// compaction frees more space.
    pub fn set_disk_short(&self, is_short: bool) {
        self.is_disk_short.store(is_short, Ordering::Relaxed);
    }

    /// Allows deleting the files that no checkpoint lists. Every shard of the node must be whole or
    /// forgotten.
    pub fn allow_deleting_strays(&self) {
        self.may_delete_strays.store(true, Ordering::Relaxed);
    }

    /// The archive's current sizes, damage and counters. Never waits for the disk.
    pub fn status(&self) -> Status {
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let counters = &self.counters;
        let totals = self.shared.inventory.totals();
        let is_moving = counters.is_moving.load(Ordering::Relaxed);
        let budget = self.options.budget_bytes.filter(|_| is_moving).unwrap_or(u64::MAX);
        Status {
            files_count: totals.files_count,
            bytes_on_disk: totals.bytes_on_disk,
            parts_bytes: totals.live_bytes,
            to_move_bytes: count(&counters.stored_bytes).saturating_sub(budget),
            lacking_bytes: count(&counters.lacking_bytes),
            strays_count: count(&counters.strays),
            damage: self.shared.damage.all(|file| self.shared.files.path(file)),
            reads_count: self.shared.files.reads_count(),
            moved_bytes: count(&counters.moved_bytes),
            compacted_bytes: count(&counters.compacted_bytes),
            scrubbed_bytes: count(&counters.scrubbed_bytes),
            damaged_files_count: self.shared.damage.found_count(),
            repaired_parts_count: count(&counters.repaired_parts),
        }
    }

    pub(super) fn sweep_files_and_records(&self, shard: ShardId) -> Result<bool, Error> {
        let mut writing = self.writing.lock();
        // Files first: on a full disk, the store needs their space for its own deletions.
        let has_more_files = self.delete_some(&mut writing)?;
        let has_more_records = self.store.sweep(shard)?;
        if let Some(work) = writing.work.get_mut(&shard)
            && !has_more_records
            && work.ready.is_empty()
        {
            work.unswept_bytes = 0;
        }
        Ok(has_more_files || has_more_records)
    }

    /// Returns whether there may be more to delete.
    fn delete_some(&self, writing: &mut Writing) -> Result<bool, Error> {
        if !writing.may_delete {
            return Ok(false);
        }
        let inventory = &self.shared.inventory;
        writing.missing.retain(|file| inventory.facts(*file).is_some());
        // A store that lists a missing file may have lost the checkpoint that lists its successor.
        if self.may_delete_strays.load(Ordering::Relaxed) && writing.missing.is_empty() {
            self.give_up_strays(writing, |_| true);
        }
        for _ in 0..DELETIONS_MAX {
            let Some(file) = inventory.take_unneeded() else { return Ok(false) };
            self.shared.files.delete(file)?;
        }
        Ok(true)
    }

    /// Releases for deletion those stray files (files that no checkpoint lists) for which `meets` is
    /// true. The next sweeps delete them.
    pub(super) fn give_up_strays(&self, writing: &mut Writing, meets: impl Fn(&FileId) -> bool) {
        for file in writing.strays.extract_if(.., |file| meets(file)) {
            drop(self.shared.inventory.claim(file));
        }
        self.counters.strays.store(writing.strays.len() as u64, Ordering::Relaxed);
    }
}
