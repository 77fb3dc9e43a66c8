//! Deletes records that nothing refers to, a few per call, and never one that a reader can still see.
//! The records that list what to delete are deleted last, so after a crash between two batches the next
//! sweep continues.

use std::ops::Bound;
use std::sync::Arc;

use super::batch::Batch;
use super::error::{catching_panic, damaged, read_error, write_error};
use super::shard::ShardReader;
use super::write::ShardWriter;
use crate::api::Error;
use crate::layout::entry::{self, Entry};
use crate::layout::{Version, change, chunk, dropped, unframe};
use crate::limits::{BATCH_OPERATIONS_MAX, BATCH_WRITES, SWEEP_KEYS_MAX};

/// The limits on the remaining work of one sweep call.
struct Budget {
    /// Keys to remove or inspect.
    keys: usize,
    /// The chunks of versions up to this one are not removed with their entries.
    orphans_upto: Option<Version>,
}

impl Budget {
    fn unlimited() -> Self {
        Self { keys: usize::MAX, orphans_upto: None }
    }

    fn spend(&mut self, keys: usize) {
        self.keys = self.keys.saturating_sub(keys);
    }

    fn is_spent(&self) -> bool {
        self.keys == 0
    }
}

impl ShardWriter {
    /// Sweeps until the budget is spent. True if there may be more to sweep.
    pub(super) fn sweep(&mut self) -> Result<bool, Error> {
        let mut budget = Budget { keys: SWEEP_KEYS_MAX, orphans_upto: self.orphans_upto };
        while let (Some(version), false) = (self.abandoned.first().copied(), budget.is_spent()) {
            self.sweep_version(version, &mut budget)?;
        }
        if let (Some(oldest), false) = (self.shard.oldest_observed(), budget.is_spent()) {
            self.sweep_changes(oldest, &mut budget)?;
            self.sweep_drops(oldest, &mut budget)?;
        }
        if self.orphans_upto.is_none() {
            self.sweep_old_trees(&mut budget)?;
        }
        Ok(budget.is_spent())
    }

    /// Sets whether the sweep skips the chunks that exist now, and the trees of a forgotten shard. Later
    /// chunks are swept as always, so that new checkpoints don't make the file grow.
    pub(super) fn leave_orphans(&mut self, leaves: bool) {
        let current = self.shard.view().map(|view| view.version);
        self.orphans_upto = self.orphans_upto.or(current).filter(|_| leaves);
    }

    /// Removes all records of the oldest abandoned version.
    pub(super) fn sweep_oldest_abandoned(&mut self) -> Result<(), Error> {
        if let Some(version) = self.abandoned.first().copied() {
            self.sweep_version(version, &mut Budget::unlimited())?;
        }
        Ok(())
    }

    /// Removes all records of an abandoned version: first those whose keys start with the version,
    /// then its entries, each with the change record that lists it.
    fn sweep_version(&mut self, version: Version, budget: &mut Budget) -> Result<(), Error> {
        let tree = self.shard.tree.clone();
        let mut batch = Batch::new(&tree, &mut self.tally, &self.throttle);
        for kind in [chunk::prefix(version), dropped::prefix(version)] {
            for key in tree.scan_prefix(&kind).keys() {
                if budget.is_spent() {
                    return batch.commit();
                }
                let key = key.map_err(read_error)?;
                match kind.first() {
                    Some(&chunk::KIND) => batch.remove_chunk(&key)?,
                    _ => batch.remove(&key)?,
                }
                budget.spend(1);
            }
        }
        batch.commit()?;
        for record in tree.scan_prefix(change::prefix(version)) {
            if budget.is_spent() {
                return Ok(());
            }
            let (key, value) = record.map_err(read_error)?;
            let mut batch = Batch::new(&tree, &mut self.tally, &self.throttle);
            for name in self.shard.names_of(&key, &value)? {
                let key = entry::key(&name, version);
                if tree.contains_key(&key).map_err(read_error)? {
                    batch.remove(&key)?;
                    budget.spend(1);
                }
            }
            batch.remove(&key)?;
            batch.commit()?;
            budget.spend(1);
        }
        if !budget.is_spent() {
            self.abandoned.remove(&version);
            self.update_view(|view| {
                view.abandoned.remove(&version);
            });
        }
        Ok(())
    }

    /// Removes entries that were replaced at or before `oldest`, the oldest version observed.
    fn sweep_changes(&mut self, oldest: Version, budget: &mut Budget) -> Result<(), Error> {
        let tree = self.shard.tree.clone();
        for record in tree.scan_prefix([change::KIND]) {
            let (key, value) = record.map_err(read_error)?;
            let decoded = change::decode_key(&key);
            let version = decoded.map_err(|error| damaged(self.shard.id, &key, error))?;
            if version > oldest {
                return Ok(());
            }
            let names = self.shard.names_of(&key, &value)?;
            let mut batch = Batch::new(&tree, &mut self.tally, &self.throttle);
            for name in &names {
                if budget.is_spent() {
                    return batch.commit();
                }
                sweep_older(&self.shard, &mut batch, name, version, budget)?;
            }
            batch.remove(&key)?;
            batch.commit()?;
            budget.spend(1 + names.len());
        }
        Ok(())
    }

    /// Removes entries under dropped prefixes, then the drop records, up to version `oldest`.
    fn sweep_drops(&mut self, oldest: Version, budget: &mut Budget) -> Result<(), Error> {
        let shard = Arc::clone(&self.shard);
        let mut batch = Batch::new(&shard.tree, &mut self.tally, &self.throttle);
        let mut uncommitted: Vec<Vec<u8>> = Vec::new();
        while let Some((&(version, at), prefix)) = self.drops.first_key_value() {
            if version > oldest || budget.is_spent() {
                break;
            }
            let front = entry::prefix(&entry::part_name(prefix));
            // Drops share a batch, which costs two syncs, unless they could remove the same entry.
            if uncommitted.iter().any(|it| it.starts_with(&front) || front.starts_with(it)) {
                batch.commit()?;
                uncommitted.clear();
            }
            let swept = self.drop_swept.take();
            self.drop_swept = sweep_dropped(&shard, &mut batch, &front, version, swept, budget)?;
            if self.drop_swept.is_some() {
                break;
            }
            batch.remove(&dropped::key(version, at))?;
            budget.spend(1);
            self.drops.remove(&(version, at));
            uncommitted.push(front);
        }
        batch.commit()?;
        // A swept drop hides no existing entry, so readers may keep it in their view for a while.
        if self.shard.view().is_some_and(|view| view.drops.len() > 2 * self.drops.len()) {
            let left = self.all_drops();
            self.update_view(|view| view.drops = left);
        }
        Ok(())
    }

    /// Empties the trees that the shard had before it was forgotten. Each attempt to restore the
    /// shard leaves one. They may be damaged: what can't be read stays.
    fn sweep_old_trees(&mut self, budget: &mut Budget) -> Result<(), Error> {
        if self.retired.iter().any(|shard| shard.strong_count() > 0) {
            return Ok(());
        }
        while let (Some(tree), false) = (self.old.last(), budget.is_spent()) {
            let throttle = &self.throttle;
            let emptied = catching_panic(|| {
                let keys: Result<Vec<_>, _> =
                    tree.iter().keys().take(BATCH_OPERATIONS_MAX).collect();
                let keys = keys.map_err(read_error)?;
                let mut batch = sled::Batch::default();
                keys.iter().for_each(|key| batch.remove(key));
                throttle.wait_for_room(tree, BATCH_WRITES)?;
                tree.apply_batch(batch).map_err(write_error)?;
                Ok(keys.len())
            });
            match emptied {
                Ok(0) => drop(self.old.pop()),
                Ok(keys) => budget.spend(keys),
                Err(error) => {
                    tracing::warn!(shard = %self.shard.id, %error, "cannot remove the records \
                         of a forgotten shard");
                    self.old.pop();
                }
            }
        }
        Ok(())
    }

    /// Changes the current view without changing what is visible in it.
    fn update_view(&self, less: impl FnOnce(&mut super::view::View)) {
        if let Some(view) = self.shard.view() {
            let mut view = (*view).clone();
            less(&mut view);
            self.shard.set_view(view);
        }
    }
}

/// Removes the entries of `name` that are older than `version`. Also removes the entry at `version` if it is a
/// tombstone (`Entry::Removed`).
fn sweep_older(
    shard: &ShardReader,
    batch: &mut Batch<'_>,
    name: &[u8],
    version: Version,
    budget: &mut Budget,
) -> Result<(), Error> {
    let at = entry::key(name, version);
    let mut newest = None;
    for record in shard.tree.range((Bound::Included(at.clone()), entry::after(name))) {
        let (key, value) = record.map_err(read_error)?;
        if key == at {
            newest = Some(value)
        } else {
            remove_entry(shard, batch, &key, &value, budget)?
        }
    }
    let Some(value) = newest else { return Ok(()) };
    let entry = unframe(&at, &value).and_then(Entry::decode);
    if entry.map_err(|error| damaged(shard.id, name, error))? == Entry::Removed {
        remove_entry(shard, batch, &at, &value, budget)?;
    }
    Ok(())
}

/// Removes entries older than one drop. Returns the last key inspected if the budget ran out.
fn sweep_dropped(
    shard: &ShardReader,
    batch: &mut Batch<'_>,
    front: &[u8],
    version: Version,
    swept: Option<Vec<u8>>,
    budget: &mut Budget,
) -> Result<Option<Vec<u8>>, Error> {
    let start = swept.map_or(Bound::Included(front.to_vec()), Bound::Excluded);
    for record in shard.tree.range((start, Bound::<Vec<u8>>::Unbounded)) {
        let (key, value) = record.map_err(read_error)?;
        if !key.starts_with(front) {
            break;
        }
        let decoded = entry::decode_key(&key);
        let (_, written) = decoded.map_err(|error| damaged(shard.id, &key, error))?;
        if written < version {
            remove_entry(shard, batch, &key, &value, budget)?;
        }
        budget.spend(1);
        if budget.is_spent() {
            batch.commit()?;
            return Ok(Some(key.to_vec()));
        }
    }
    Ok(None)
}

/// Removes an entry and all its chunks.
pub(super) fn erase_entry(
    shard: &ShardReader,
    batch: &mut Batch<'_>,
    key: &[u8],
    value: &[u8],
) -> Result<(), Error> {
    remove_entry(shard, batch, key, value, &mut Budget::unlimited())
}

/// Removes an entry's chunks, then the entry. The chunks of versions up to `budget.orphans_upto` stay as
/// orphans.
fn remove_entry(
    shard: &ShardReader,
    batch: &mut Batch<'_>,
    key: &[u8],
    value: &[u8],
    budget: &mut Budget,
) -> Result<(), Error> {
    let bad = |error| damaged(shard.id, key, error);
    let (_, version) = entry::decode_key(key).map_err(bad)?;
    let entry = unframe(key, value).and_then(Entry::decode).map_err(bad)?;
    match entry {
        Entry::Removed | Entry::Here(_) => {}
        Entry::Chunks { bytes, .. } if Some(version) <= budget.orphans_upto => {
            batch.leave_chunks(u64::from(bytes));
        }
        Entry::Chunks { sequence, chunks, .. } => {
            for number in 0..chunks {
                batch.remove_chunk(&chunk::key(version, sequence, number))?;
            }
            budget.spend(chunks as usize);
        }
    }
    batch.remove(key)?;
    budget.spend(1);
    Ok(())
}

impl ShardReader {
    pub(super) fn names_of(&self, key: &[u8], value: &[u8]) -> Result<Vec<Vec<u8>>, Error> {
        let names = unframe(key, value).and_then(change::decode);
        names.map_err(|error| damaged(self.id, key, error))
    }
}
