//! The copy of one shard. Nobody reads it before it is complete, so it has no history: all parts are
//! stored under one version, and a changed part is replaced in place.
//!
//! A walk copies the parts that have not changed since the copy began. Each switch meanwhile leaves
//! the prefixes that it dropped and the keys that it changed. Those prefixes are erased first, and
//! those keys are then read again, so their order in time doesn't matter.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::walk::Walk;
use crate::api::{CheckpointNumber, Error, Part, Switch};
use crate::layout::{Version, change, entry};
use crate::limits::{COPY_STEP_BYTES, ERASE_STEP_PARTS, PUT_PARTS_MAX};
use crate::on_sled::batch::Batch;
use crate::on_sled::error::{catching_panic, damaged, read_error};
use crate::on_sled::shard::{Observer, ShardReader};
use crate::on_sled::sweep::erase_entry;
use crate::on_sled::write::{OpenCheckpoint, ShardWriter};

/// The version of all copied parts. The copy's root has a later attempt, whatever its checkpoint number.
/// Attempt 0 of number 0 can't be used, because its entry key equals the bound [`entry::after`].
const COPIED: Version = Version { number: 0, attempt: 1 };

/// Why a step of copying a shard has failed: an error of the source store, or of the target store.
pub(super) enum CopyError {
    Source(Error),
    Target(Error),
}

#[derive(Debug)]
pub(super) struct ShardCopy {
    source: Arc<ShardReader>,
    target: ShardWriter,
    values: OpenCheckpoint,
    /// The source's version when the copy began.
    began_at: Version,
    walk: Walk,
    dropped: BTreeSet<Bytes>,
    changed: BTreeSet<Bytes>,
}

/// Records of the copy, by their keys in sled.
type Records = BTreeMap<sled::IVec, sled::IVec>;

impl ShardCopy {
    /// Starts to copy a shard into a new store. `source` must have a checkpoint, and `target` must be
    /// empty.
    pub(super) fn new(source: Arc<ShardReader>, mut target: ShardWriter) -> Self {
        target.next_attempt = COPIED.attempt + 1;
        Self {
            began_at: source.view().expect("the shard has a checkpoint").version,
            source,
            target,
            values: OpenCheckpoint::new(COPIED),
            walk: Walk::Start,
            dropped: BTreeSet::new(),
            changed: BTreeSet::new(),
        }
    }

    /// Notes what the source shard's newest checkpoint has changed, so that the copy can catch up. Must
    /// be called before the source's next sweep.
    pub(super) fn follow(&mut self, switch: &Switch) -> Result<(), Error> {
        let version = self.source.view().expect("the shard has a checkpoint").version;
        self.dropped.extend(switch.dropped_prefixes.iter().cloned());
        for record in self.source.tree.scan_prefix(change::prefix(version)) {
            let (key, value) = record.map_err(read_error)?;
            let names = self.source.names_of(&key, &value)?;
            let keys = names.iter().filter_map(|name| entry::part_key(name));
            self.changed.extend(keys.map(Bytes::copy_from_slice));
        }
        Ok(())
    }

    /// How many changed keys and dropped prefixes of the source the copy has yet to catch up with.
    pub(super) fn changes_count(&self) -> usize {
        self.dropped.len() + self.changed.len()
    }

    pub(super) fn is_complete(&self) -> bool {
        self.walk == Walk::End && self.changes_count() == 0
    }

    /// Does one bounded piece of work. Returns the bytes that the walk has copied.
    pub(super) fn step(&mut self) -> Result<u64, CopyError> {
        if !self.dropped.is_empty() {
            catching_panic(|| self.erase_dropped()).map_err(CopyError::Target)?;
            return Ok(0);
        }
        if !self.changed.is_empty() {
            let (keys, parts) = self.read_changed().map_err(CopyError::Source)?;
            catching_panic(|| self.replace(&keys, &parts)).map_err(CopyError::Target)?;
            return Ok(0);
        }
        let (bytes, parts) = self.read_unchanged().map_err(CopyError::Source)?;
        catching_panic(|| self.write(&Records::new(), &parts)).map_err(CopyError::Target)?;
        Ok(bytes)
    }

    fn observe(&self) -> Observer {
        ShardReader::observe(&self.source).expect("the shard has a checkpoint")
    }

    fn read_unchanged(&mut self) -> Result<(u64, Vec<Part>), Error> {
        let observer = self.observe();
        let is_enough = |parts, bytes| parts >= PUT_PARTS_MAX || bytes >= COPY_STEP_BYTES;
        let mut bytes = 0;
        let mut parts = Vec::new();
        for part in self.walk.next(&self.source, is_enough)? {
            if part.version > self.began_at {
                continue;
            }
            let missing = || damaged(self.source.id, &entry::part_name(&part.key), "it is missing");
            let value = observer.get(&part.key)?.ok_or_else(missing)?;
            bytes += part.bytes;
            parts.push(Part { key: part.key, value });
        }
        Ok((bytes, parts))
    }

    /// Takes the next batch of keys from `changed`. Returns these keys, and the parts that still exist under
    /// them in the source.
    fn read_changed(&mut self) -> Result<(Vec<Bytes>, Vec<Part>), Error> {
        let observer = self.observe();
        let mut keys = Vec::new();
        let mut parts = Vec::new();
        let mut bytes = 0;
        while keys.len() < ERASE_STEP_PARTS && bytes < COPY_STEP_BYTES {
            let Some(key) = self.changed.pop_first() else { break };
            if let Some(value) = observer.get(&key)? {
                bytes += value.len() as u64;
                parts.push(Part { key: key.clone(), value });
            }
            keys.push(key);
        }
        Ok((keys, parts))
    }

    fn erase_dropped(&mut self) -> Result<(), Error> {
        let mut obsolete = Records::new();
        for _ in 0..PUT_PARTS_MAX {
            let Some(prefix) = self.dropped.first() else { break };
            let front = entry::prefix(&entry::part_name(prefix));
            for record in self.target.shard.tree.scan_prefix(front) {
                if obsolete.len() == ERASE_STEP_PARTS {
                    return self.write(&obsolete, &[]);
                }
                let (key, value) = record.map_err(read_error)?;
                obsolete.insert(key, value);
            }
            self.dropped.pop_first();
        }
        self.write(&obsolete, &[])
    }

    fn replace(&mut self, keys: &[Bytes], parts: &[Part]) -> Result<(), Error> {
        let mut obsolete = Records::new();
        for key in keys {
            let key = entry::key(&entry::part_name(key), COPIED);
            if let Some(value) = self.target.shard.tree.get(&key).map_err(read_error)? {
                obsolete.insert(key.into(), value);
            }
        }
        self.write(&obsolete, parts)
    }

    fn write(&mut self, obsolete: &Records, parts: &[Part]) -> Result<(), Error> {
        let ShardWriter { shard, tally, throttle, .. } = &mut self.target;
        let mut batch = Batch::new(&shard.tree, tally, throttle);
        for (key, value) in obsolete {
            erase_entry(shard, &mut batch, key, value)?;
        }
        let names: Vec<Vec<u8>> = parts.iter().map(|part| entry::part_name(&part.key)).collect();
        self.values.insert(&mut batch, &names, parts.iter().map(|part| &part.value[..]))?;
        batch.commit()
    }

    /// Gives a complete copy the source's root.
    pub(super) fn seal(mut self) -> Result<ShardWriter, Error> {
        let view = self.source.view().expect("the shard has a checkpoint");
        let number = CheckpointNumber(view.version.number);
        self.target.switch(&Switch { number, meta: view.meta.clone(), ..Switch::default() })?;
        self.target.publish();
        Ok(self.target)
    }
}
