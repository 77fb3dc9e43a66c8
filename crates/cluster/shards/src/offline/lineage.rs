//! Lifts the fence in the directory of a stopped node.

use std::path::Path;

use base::Disk;
use journal::guard::{DataLock, GuardError};
use shard_api::NodeError;
use topology::lineage::Successor;

use super::directory::identity_of;
use crate::disk::lineage_file;

/// Lifts the fence that a stopped node has accepted. The node tells the other members once it runs.
/// Returns the cluster that had replaced this one; `None` if the node was not fenced.
///
/// # Errors
/// The node runs, or the directory cannot be read or written.
pub fn lift_fence(disk: &dyn Disk, dir: &Path) -> Result<Option<Successor>, NodeError> {
    let cluster = identity_of(disk, dir)?.cluster;
    let _lock = DataLock::take(disk, dir)?;
    let mut lineage = lineage_file::load(disk, dir)?.of_cluster(cluster);
    let successor = lineage.successor().cloned();
    if successor.is_some() {
        lineage.lift();
        lineage_file::save(disk, dir, &lineage).map_err(GuardError::from)?;
    }
    Ok(successor)
}
