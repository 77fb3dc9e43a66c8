//! The lineage in the directory of a stopped node.

use std::path::Path;

use base::Disk;
use journal::guard::{self, DataLock, GuardError};
use shard_api::NodeError;
use topology::lineage::{Lineage, Successor};

use super::directory::identity_of;

pub(super) fn load(disk: &dyn Disk, dir: &Path) -> Result<Lineage, GuardError> {
    Ok(guard::load_lineage(disk, dir, Lineage::decode)?.unwrap_or_default())
}

pub(super) fn save(disk: &dyn Disk, dir: &Path, lineage: &Lineage) -> Result<(), GuardError> {
    Ok(guard::save_lineage(disk, dir, &lineage.encode())?)
}

/// Lifts the fence that a stopped node has accepted. The node tells the other members once it runs.
/// Returns the cluster that had replaced this one; `None` if the node was not fenced.
///
/// # Errors
/// The node runs, or the directory cannot be read or written.
pub fn lift_fence(disk: &dyn Disk, dir: &Path) -> Result<Option<Successor>, NodeError> {
    let cluster = identity_of(disk, dir)?.cluster;
    let _lock = DataLock::take(disk, dir)?;
    let mut lineage = load(disk, dir)?.of_cluster(cluster);
    let successor = lineage.successor().cloned();
    if successor.is_some() {
        lineage.lift();
        save(disk, dir, &lineage)?;
    }
    Ok(successor)
}
