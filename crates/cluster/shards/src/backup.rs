//! Reads a shard for a backup, from a checkpoint of this node's replica. It pins the store and not
//! the log, so writes and purges go on; only what is deleted meanwhile stays on disk.

use std::collections::BTreeSet;
use std::sync::Arc;

use base::ShardId;
use bytes::Bytes;
use replica::checkpoint;
use replica::machine::Broken;
use replica::machine::data::Data;
use replica::parts::Pinned;
use replica::state::Replica;
use replication::requests::replica_acks;
use shard_api::{BackupError, ShardBackup};
use streams::limits::PIECE_BYTES;
use streams::restore::{Item, Piece};
use streams::{Exporter, IncrementExporter, StoredParts};
use tokio::time::timeout;

use crate::common::CommonParts;
use crate::disk::gauge::DiskGauge;
use crate::local::groups::Groups;
use crate::options::Options;

/// The most part keys that are listed in one call to the store.
const READ_KEYS: usize = 256;

/// A shard as of one moment. Dropping it releases the checkpoint.
pub(crate) struct PinnedShard {
    options: Arc<Options>,
    gauge: Arc<DiskGauge>,
    replica: Arc<Replica>,
    pin: Box<dyn store::Pin>,
    exporter: Exporter,
    /// The backup fails if space for appends is short and the volume has fewer free bytes than this.
    free_bytes_min: u64,
    /// The keys of the parts that have been listed but not yet read. The next listing continues after the key
    /// in `after`.
    listed: std::vec::IntoIter<Bytes>,
    after: Option<Bytes>,
}

impl PinnedShard {
    /// Pins a shard with every write that was acknowledged before this call.
    pub(super) async fn begin(
        parts: &CommonParts,
        groups: &Groups,
        shard: ShardId,
        only: BTreeSet<Bytes>,
    ) -> Result<Self, BackupError> {
        let CommonParts { options, gauge, router, .. } = parts;
        let node = parts.me;
        let group = groups.data(shard).ok_or(BackupError::NoReplica { node, shard })?;
        let caught_up = timeout(options.request_timeout, replica_acks::catch_up(router, &group));
        caught_up.await.map_err(|_| BackupError::Behind { node, shard })??;

        let replica = group.replica;
        let splits_before = finished_splits(&replica)?;
        let is_saved = checkpoint::save_applied(&replica).await;
        if !is_saved {
            return Err(BackupError::StoreBusy(node));
        }
        let pin = match replica.store.pin(shard) {
            Ok(Some(pin)) => pin,
            Ok(None) => return Err(BackupError::NoCheckpoint),
            Err(error) => return Err(BackupError::Broken(replica.break_with(&error.into()))),
        };
        if finished_splits(&replica)? != splits_before {
            return Err(BackupError::WasSplit(shard));
        }
        Ok(Self {
            options: options.clone(),
            gauge: gauge.clone(),
            replica,
            pin,
            exporter: Exporter::new(only),
            free_bytes_min: free_bytes_min(options, gauge),
            listed: Vec::new().into_iter(),
            after: None,
        })
    }

    fn read_some(&mut self) -> Result<Option<Vec<Piece>>, Broken> {
        if self.listed.as_slice().is_empty() {
            let keys = self.pin.keys(self.after.as_deref(), READ_KEYS)?;
            let Some(last) = keys.last().cloned() else {
                return Ok(self.exporter.finish().map(|last| vec![last]));
            };
            self.after = Some(last);
            self.listed = keys.into_iter();
        }
        let mut pieces = Vec::new();
        let mut bytes = 0;
        while bytes < PIECE_BYTES
            && let Some(key) = self.listed.find(|key| self.exporter.wants(key))
        {
            let value = Pinned(&*self.pin).value(&key)?;
            bytes += value.len();
            pieces.extend(self.exporter.add(&key, value)?);
        }
        Ok(Some(pieces))
    }
}

impl ShardBackup for PinnedShard {
    fn check(&self) -> Result<(), BackupError> {
        let Self { options, gauge, .. } = self;
        let margin = options.kept_bytes.max(options.segment_bytes);
        let is_short =
            gauge.free_for_appends(options.node) < options.disk_free_min.saturating_add(margin);
        if is_short && gauge.free_on_volume() < self.free_bytes_min {
            return Err(BackupError::DiskShort(options.node));
        }
        Ok(())
    }

    fn read(&mut self) -> Result<Option<Vec<Piece>>, BackupError> {
        self.read_some().map_err(|broken| BackupError::Broken(self.replica.break_with(&broken)))
    }

    fn read_increment(
        &self,
        exporter: &mut IncrementExporter,
    ) -> Result<Option<Vec<Item>>, BackupError> {
        let read = exporter.read(&Pinned(&*self.pin));
        read.map_err(|broken| BackupError::Broken(self.replica.break_with(&broken)))
    }
}

/// How often a shard has been split. Fails in the middle of a split, when a checkpoint would have
/// the keys of two shards.
fn finished_splits(replica: &Replica<Data>) -> Result<u16, BackupError> {
    let shard = replica.shard();
    replica.with(|data| {
        if data.state().is_splitting() {
            Err(BackupError::Splitting(shard))
        } else {
            Ok(data.state().splits())
        }
    })
}

/// A backup takes no space itself; it only keeps what is deleted meanwhile. One that begins on a
/// short or full disk may therefore go on while little is written: a new journal segment or two, but
/// at most half of what is left for appends, or else of the volume.
fn free_bytes_min(options: &Options, gauge: &DiskGauge) -> u64 {
    let free = gauge.free_on_volume();
    let left = match gauge.free_for_appends(options.node).checked_sub(options.disk_free_min) {
        Some(for_appends) => for_appends.min(free),
        None => free,
    };
    let two_segments = options.segment_bytes.saturating_mul(2);
    free - two_segments.min(left / 2)
}
