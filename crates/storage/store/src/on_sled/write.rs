//! Writes a shard: staged parts and the switch to a checkpoint. The store syncs after the switch
//! and before the new checkpoint becomes visible.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use base::ShardId;
use bytes::Bytes;

use super::batch::{Batch, Tally, Throttle};
use super::check::Checked;
use super::error::{damaged, read_error};
use super::shard::ShardReader;
use super::view::{Drops, View};
use crate::api::{CheckpointNumber, Error, Part, Switch};
use crate::layout::entry::{self, Entry};
use crate::layout::root::{self, RootRecord};
use crate::layout::{Version, change, chunk, dropped};
use crate::limits::{ABANDONED_MAX, CHUNK_BYTES, INLINE_BYTES_MAX, check_parts, check_switch};

/// The writer's state of one shard.
#[derive(Debug)]
pub(super) struct ShardWriter {
    pub(super) shard: Arc<ShardReader>,
    pub(super) tally: Tally,
    pub(super) throttle: Arc<Throttle>,
    /// Checkpoint numbers with staged parts.
    open: BTreeMap<u64, OpenCheckpoint>,
    /// The attempt counter for checkpoints that are staged from now on. It is higher than that of any
    /// version left over from an earlier attempt.
    pub(super) next_attempt: u32,
    /// Versions that will never become current and may have records.
    pub(super) abandoned: BTreeSet<Version>,
    /// The key prefixes that checkpoints have dropped, and whose records are not deleted yet.
    pub(super) drops: BTreeMap<(Version, u32), Bytes>,
    /// The last key that the sweep has deleted under the first prefix in `drops`.
    pub(super) drop_swept: Option<Vec<u8>>,
    /// While this is set, the sweep leaves the chunks of versions up to this one as orphans.
    pub(super) orphans_upto: Option<Version>,
    /// The trees that the shard had before it was forgotten.
    pub(super) old: Vec<sled::Tree>,
    /// Readers that may still use the sled trees in `old`, which the shard had before it was forgotten.
    pub(super) retired: Vec<Weak<ShardReader>>,
    /// The view of the last switch, to be published once it is synced.
    next_view: Option<View>,
    /// Whether the current meta has an entry of its own.
    meta_entry: bool,
}

/// A checkpoint that is being written: some of its parts are in the tree, and it is not committed yet.
#[derive(Debug)]
pub(super) struct OpenCheckpoint {
    version: Version,
    next_sequence: u32,
    next_change: u32,
    /// The greatest name written under this version. A greater name needs no lookup in the check for
    /// duplicates.
    greatest: Vec<u8>,
}

impl ShardWriter {
    /// Builds a shard's writer from its sled tree and the result of checking that tree.
    pub(super) fn load(
        id: ShardId,
        tree: sled::Tree,
        checked: Checked,
        throttle: Arc<Throttle>,
        old: Vec<sled::Tree>,
    ) -> Result<Self, Error> {
        let Checked { sum, root, drops, versions, chunks_bytes, .. } = checked;
        let current = root.as_ref().map(|root| root.version);
        let passed: BTreeSet<Version> =
            root.iter().flat_map(|root| root.abandoned.iter().copied()).collect();
        let dead = |version: &Version| Some(*version) > current || passed.contains(version);
        let abandoned: BTreeSet<Version> = versions.into_iter().filter(dead).collect();
        let next_attempt = abandoned.iter().map(|version| version.attempt + 1).max().unwrap_or(0);
        let live = |(version, _): &(Version, u32)| !abandoned.contains(version);
        let drops = drops.into_iter().filter(|(at, _)| live(at)).collect();
        let shard = Arc::new(ShardReader::new(id, tree));
        let shard_writer = Self {
            shard,
            tally: Tally { sum, chunks_bytes, new_orphans_bytes: 0 },
            throttle,
            open: BTreeMap::new(),
            next_attempt,
            abandoned,
            drops,
            drop_swept: None,
            orphans_upto: None,
            old,
            retired: Vec::new(),
            next_view: None,
            meta_entry: root.as_ref().is_some_and(|root| root.meta.is_none()),
        };
        if let Some(root) = root {
            let meta = root.meta.map_or_else(Bytes::new, Bytes::from);
            let mut view = shard_writer.view_at(root.version, meta, shard_writer.all_drops());
            if shard_writer.meta_entry {
                view.meta = shard_writer.read_meta(&view)?;
            }
            shard_writer.shard.set_view(view);
        }
        Ok(shard_writer)
    }

    pub(super) fn shard(&self) -> &Arc<ShardReader> {
        &self.shard
    }

    pub(super) fn has_staged(&self) -> bool {
        !self.open.is_empty()
    }

    fn view_at(&self, version: Version, meta: Bytes, drops: Arc<Drops>) -> View {
        let abandoned =
            self.abandoned.iter().copied().filter(|abandoned| *abandoned < version).collect();
        View { version, meta, abandoned, drops }
    }

    pub(super) fn all_drops(&self) -> Arc<Drops> {
        let drops = self.drops.iter();
        Arc::new(drops.map(|((version, _), prefix)| (prefix.clone(), *version)).collect())
    }

    fn read_meta(&self, view: &View) -> Result<Bytes, Error> {
        let name = entry::meta_name();
        let meta = match self.shard.visible(view, &name)? {
            Some((version, entry)) => self.shard.value(&name, version, entry)?,
            None => None,
        };
        meta.ok_or_else(|| damaged(self.shard.id, &name, "the meta is missing"))
    }

    /// Refuses a number that isn't above the current one.
    fn check_number(&self, number: CheckpointNumber) -> Result<(), Error> {
        match self.shard.view() {
            Some(view) if number.0 <= view.version.number => {
                Err(Error::Misuse("a checkpoint's number must be above the current one"))
            }
            _ => Ok(()),
        }
    }

    fn take_open(&mut self, number: CheckpointNumber) -> OpenCheckpoint {
        let version = Version { number: number.0, attempt: self.next_attempt };
        self.open.remove(&number.0).unwrap_or_else(|| OpenCheckpoint::new(version))
    }

    pub(super) fn put(&mut self, number: CheckpointNumber, parts: &[Part]) -> Result<(), Error> {
        check_parts(parts)?;
        self.check_number(number)?;
        let mut open = self.take_open(number);
        let names: Vec<Vec<u8>> = parts.iter().map(|part| entry::part_name(&part.key)).collect();
        let result = self.check_unwritten(&open, &names).and_then(|()| {
            let mut batch = Batch::new(&self.shard.tree, &mut self.tally, &self.throttle);
            open.begin(&mut batch)?;
            open.note_changes(&mut batch, &names)?;
            let values = parts.iter().map(|part| &part.value[..]);
            open.insert(&mut batch, &names, values)?;
            batch.commit()
        });
        self.open.insert(number.0, open);
        result
    }

    /// Fails if a name occurs twice in `names` or already has an entry under this version. The tree's `Sum`
    /// must count each record only once.
    fn check_unwritten(&self, open: &OpenCheckpoint, names: &[Vec<u8>]) -> Result<(), Error> {
        let mut seen = BTreeSet::new();
        for name in names {
            let is_written = || self.shard.tree.contains_key(entry::key(name, open.version));
            if !seen.insert(name) || *name <= open.greatest && is_written().map_err(read_error)? {
                return Err(Error::Misuse("a key is written twice under one number"));
            }
        }
        Ok(())
    }

    /// Discards what was staged under a number. Sweeping removes its records.
    pub(super) fn abandon(&mut self, number: CheckpointNumber) {
        if let Some(open) = self.open.remove(&number.0) {
            self.abandoned.insert(open.version);
            self.next_attempt = self.next_attempt.max(open.version.attempt + 1);
        }
    }

    /// Writes everything that a switch needs, the root last. [`ShardWriter::publish`] makes it
    /// visible.
    pub(super) fn switch(&mut self, switch: &Switch) -> Result<(), Error> {
        self.check_number(switch.number)?;
        check_switch(switch)?;
        let removed: BTreeSet<Vec<u8>> =
            switch.removed.iter().map(|key| entry::part_name(key)).collect();
        let removed: Vec<Vec<u8>> = removed.into_iter().collect();
        let mut open = self.take_open(switch.number);
        let version = open.version;
        if let Err(error) = self.check_unwritten(&open, &removed) {
            self.open.insert(switch.number.0, open);
            return Err(error);
        }
        let drops = switch.dropped_prefixes.iter().enumerate();
        let drops: Vec<((Version, u32), Bytes)> =
            drops.map(|(at, prefix)| ((version, at as u32), prefix.clone())).collect();
        let mut batch = Batch::new(&self.shard.tree, &mut self.tally, &self.throttle);
        if !removed.is_empty() {
            open.note_changes(&mut batch, &removed)?;
        }
        for name in &removed {
            batch.insert(entry::key(name, version), &Entry::Removed.encode())?;
        }
        if !drops.is_empty() {
            open.begin(&mut batch)?;
        }
        for ((_, at), prefix) in &drops {
            batch.insert(dropped::key(version, *at), prefix)?;
        }
        let here = switch.meta.len() <= INLINE_BYTES_MAX;
        if !here || self.meta_entry {
            let name = entry::meta_name();
            open.begin(&mut batch)?;
            open.note_changes(&mut batch, std::slice::from_ref(&name))?;
            if here {
                batch.insert(entry::key(&name, version), &Entry::Removed.encode())?
            } else {
                open.insert(&mut batch, &[name], std::iter::once(&switch.meta[..]))?
            }
        }
        batch.commit()?;
        let dropped = !drops.is_empty();
        self.drops.extend(drops);
        self.meta_entry = !here;
        self.write_root(version, &switch.meta, dropped)
    }

    fn write_root(&mut self, version: Version, meta: &Bytes, dropped: bool) -> Result<(), Error> {
        let later = self.open.split_off(&version.number);
        let closed = std::mem::replace(&mut self.open, later);
        self.abandoned.extend(closed.into_values().map(|open| open.version));
        while self.abandoned.len() > ABANDONED_MAX {
            self.sweep_oldest_abandoned()?;
        }
        let record = RootRecord {
            version,
            abandoned: self
                .abandoned
                .iter()
                .copied()
                .filter(|abandoned| *abandoned < version)
                .collect(),
            meta: (!self.meta_entry).then(|| meta.to_vec()),
        };
        let mut batch = Batch::new(&self.shard.tree, &mut self.tally, &self.throttle);
        match self.shard.view() {
            Some(_) => batch.overwrite(root::KEY.to_vec(), &record.encode()),
            None => batch.insert(root::KEY.to_vec(), &record.encode())?,
        }
        batch.commit()?;
        let known = self.shard.view().filter(|_| !dropped).map(|view| Arc::clone(&view.drops));
        let drops = known.unwrap_or_else(|| self.all_drops());
        self.next_view = Some(self.view_at(version, meta.clone(), drops));
        Ok(())
    }

    /// Makes the last switch visible to readers.
    pub(super) fn publish(&mut self) {
        if let Some(view) = self.next_view.take() {
            self.shard.set_view(view);
        }
    }
}

impl OpenCheckpoint {
    pub(super) fn new(version: Version) -> Self {
        Self { version, next_sequence: 0, next_change: 0, greatest: Vec::new() }
    }

    /// Records that the version exists, before its first chunk: after a crash the sweep finds its
    /// chunks by this record.
    fn begin(&mut self, batch: &mut Batch<'_>) -> Result<(), Error> {
        if self.next_change > 0 {
            return Ok(());
        }
        self.note_changes(batch, &[])?;
        batch.commit()
    }

    /// Records which names this version is about to write.
    fn note_changes(&mut self, batch: &mut Batch<'_>, names: &[Vec<u8>]) -> Result<(), Error> {
        if let Some(greatest) = names.iter().max().filter(|it| **it > self.greatest) {
            self.greatest.clone_from(greatest);
        }
        for record in change::encode(names) {
            batch.insert(change::key(self.version, self.next_change), &record)?;
            self.next_change += 1;
        }
        Ok(())
    }

    /// Writes the value of each name. Reserves the keys of all chunks before it writes the first value.
    pub(super) fn insert<'a>(
        &mut self,
        batch: &mut Batch<'_>,
        names: &[Vec<u8>],
        values: impl Iterator<Item = &'a [u8]> + Clone,
    ) -> Result<(), Error> {
        let long = values.clone().filter(|value| value.len() > INLINE_BYTES_MAX);
        for (sequence, value) in (self.next_sequence..).zip(long) {
            for (number, _) in (0..).zip(value.chunks(CHUNK_BYTES)) {
                batch.reserve_chunk(&chunk::key(self.version, sequence, number))?;
            }
        }
        names.iter().zip(values).try_for_each(|(name, value)| self.insert_one(batch, name, value))
    }

    /// Writes a value: chunks first, if it is long, then its entry.
    fn insert_one(
        &mut self,
        batch: &mut Batch<'_>,
        name: &[u8],
        value: &[u8],
    ) -> Result<(), Error> {
        let entry = if value.len() <= INLINE_BYTES_MAX {
            Entry::Here(value.to_vec())
        } else {
            let sequence = self.next_sequence;
            self.next_sequence += 1;
            let mut chunks = 0;
            for piece in value.chunks(CHUNK_BYTES) {
                batch.insert_chunk(&chunk::key(self.version, sequence, chunks), piece)?;
                chunks += 1;
            }
            let bytes = u32::try_from(value.len()).expect("checked against the limit");
            Entry::Chunks { sequence, chunks, bytes }
        };
        batch.insert(entry::key(name, self.version), &entry.encode())
    }
}
