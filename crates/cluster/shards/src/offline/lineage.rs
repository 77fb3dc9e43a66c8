//! Lifts the fence in the directory of a stopped node.

use std::path::Path;

use base::{ClusterId, Disk};
use journal::guard::{DataLock, GuardError};
use shard_api::NodeError;

use super::directory::identity_of;
use crate::disk::lineage_file;

/// What became of a fence at a stopped node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unfenced {
    /// The node was fenced by this cluster. It tells the other members once it runs.
    Lifted { successor: ClusterId },
    /// The node was promoted, and no longer fences this cluster.
    Withdrawn { former: ClusterId },
}

/// Lifts the fence that a stopped node has accepted, or else takes back the one that it has put. `None` if
/// there is neither.
///
/// # Errors
/// The node runs, or the directory cannot be read or written.
pub fn lift_fence(disk: &dyn Disk, dir: &Path) -> Result<Option<Unfenced>, NodeError> {
    let cluster = identity_of(disk, dir)?.cluster;
    let _lock = DataLock::take(disk, dir)?;
    let mut lineage = lineage_file::load(disk, dir)?.of_cluster(cluster);
    let unfenced = match lineage.successor() {
        Some(successor) => Some(Unfenced::Lifted { successor: successor.cluster }),
        // A repetition of the command must not go on to the fence of an earlier promotion.
        None if !lineage.fences.is_empty() => None,
        None => lineage.withdraw_fence().map(|former| Unfenced::Withdrawn { former }),
    };
    if unfenced.is_some() {
        lineage.lift();
        lineage_file::save(disk, dir, &lineage).map_err(GuardError::from)?;
    }
    Ok(unfenced)
}
