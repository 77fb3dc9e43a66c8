//! A shard as a backup reads it.

use base::{NodeId, ShardId};
use streams::IncrementExporter;
use streams::restore::{Item, Piece};

use crate::unavailable::Unavailable;

/// Why this node can't give a backup of a shard. The client should ask another replica, or retry.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("node {node} has no replica of shard {shard}")]
    NoReplica { node: NodeId, shard: ShardId },
    #[error("node {node} is behind in shard {shard}")]
    Behind { node: NodeId, shard: ShardId },
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    #[error("shard {0} is being split: wait for the end")]
    Splitting(ShardId),
    #[error("shard {0} was split meanwhile")]
    WasSplit(ShardId),
    #[error("the store of node {0} is too busy for a checkpoint")]
    StoreBusy(NodeId),
    #[error("the shard has no checkpoint")]
    NoCheckpoint,
    #[error("disk space is running short on node {0}")]
    DiskShort(NodeId),
    /// The store is damaged, which ends the node.
    #[error(transparent)]
    Broken(std::io::Error),
}

/// A shard as of one moment. Dropping it releases the checkpoint.
pub trait ShardBackup: Send {
    /// Checks whether the backup may continue, given the node's free disk space.
    ///
    /// # Errors
    /// The disk is short and fills further. The backup ends while the node still has room for
    /// appends.
    fn check(&self) -> Result<(), BackupError>;

    /// Reads the next pieces of the backup, perhaps none; `None` at the end. Blocks on the disk.
    ///
    /// # Errors
    /// The store is damaged, which ends the node.
    fn read(&mut self) -> Result<Option<Vec<Piece>>, BackupError>;

    /// As [`ShardBackup::read`], for an incremental backup. The exporter chooses the keys.
    ///
    /// # Errors
    /// The store is damaged, which ends the node.
    fn read_increment(
        &self,
        exporter: &mut IncrementExporter,
    ) -> Result<Option<Vec<Item>>, BackupError>;
}
