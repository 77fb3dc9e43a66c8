//! The catalogue and the shards of one file of sled, as the writer knows them. It syncs nothing.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use base::ShardId;

use super::batch::Throttle;
use super::check;
use super::error::{read_error, write_error};
use super::shard::ShardReader;
use super::write::ShardWriter;
use crate::api::Error;
use crate::layout::catalogue::{self, ShardRecord};
use crate::layout::frame;
use crate::limits::RECORD_BYTES;

#[derive(Debug)]
pub(super) struct Contents {
    pub(super) catalogue: sled::Tree,
    pub(super) records: BTreeMap<ShardId, ShardRecord>,
    pub(super) shards: BTreeMap<ShardId, ShardWriter>,
    /// Readers of forgotten shards that pins may still use.
    pub(super) retired: BTreeMap<ShardId, Vec<Weak<ShardReader>>>,
    pub(super) throttle: Arc<Throttle>,
    /// Bytes of orphaned chunks that the sweep has left in the file. Only copying the store frees them.
    pub(super) orphans_bytes: u64,
}

impl Contents {
    pub(super) fn new(catalogue: sled::Tree) -> Self {
        Self {
            catalogue,
            records: BTreeMap::new(),
            shards: BTreeMap::new(),
            retired: BTreeMap::new(),
            throttle: Arc::default(),
            orphans_bytes: 0,
        }
    }

    /// Estimates the bytes that all shards take in the store, without chunks that no entry refers to and
    /// without forgotten shards.
    pub(super) fn stored_bytes(&self) -> u64 {
        let tallies = self.shards.values().map(|shard_writer| &shard_writer.tally);
        tallies.map(|tally| tally.chunks_bytes + tally.sum.count * RECORD_BYTES).sum()
    }

    pub(super) fn save_record(&mut self, id: ShardId, record: ShardRecord) -> Result<(), Error> {
        let key = catalogue::key(id);
        self.catalogue.insert(key, frame(&key, &record.encode())).map_err(write_error)?;
        self.records.insert(id, record);
        Ok(())
    }

    /// Adds to the stored total of orphaned chunks, those that no entry refers to. A crash may lose the
    /// last addition, but the total only decides how soon the store is copied to shrink it.
    pub(super) fn add_orphans(&mut self, bytes: u64) -> Result<(), Error> {
        if bytes == 0 {
            return Ok(());
        }
        self.orphans_bytes += bytes;
        let value = frame(catalogue::ORPHANS_KEY, &catalogue::encode_orphans(self.orphans_bytes));
        self.catalogue.insert(catalogue::ORPHANS_KEY, value).map(drop).map_err(write_error)
    }

    /// All readers that a pin or a read in progress may use.
    pub(super) fn into_readers(self) -> Vec<Weak<ShardReader>> {
        let mut readers: Vec<_> = self.retired.into_values().flatten().collect();
        for writer in self.shards.into_values() {
            readers.push(Arc::downgrade(writer.shard()));
            readers.extend(writer.retired);
        }
        readers
    }
}

/// Opens a shard's tree and checks it.
pub(super) fn load(
    db: &sled::Db,
    throttle: &Arc<Throttle>,
    id: ShardId,
    record: ShardRecord,
) -> Result<ShardWriter, Error> {
    let tree = db.open_tree(catalogue::tree_name(id, record.generation)).map_err(read_error)?;
    let checked = check::shallow(id, &tree, record)?;
    let old = (0..record.generation).map(|generation| catalogue::tree_name(id, generation));
    let names = db.tree_names();
    let old = old.filter(|name| names.iter().any(|there| there == name.as_bytes()));
    let old: Result<Vec<_>, _> = old.map(|name| db.open_tree(name)).collect();
    ShardWriter::load(id, tree, checked, Arc::clone(throttle), old.unwrap_or_default())
}
