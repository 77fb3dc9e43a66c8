//! `data/contradicted`: records that a leader's history conflicts with that of one of this node's
//! replicas. The node never starts again, so that its data stays as it is until somebody has saved it.
//!
//! ```text
//! shard 2 | leader 8
//! ```

use std::path::Path;
use std::sync::{Mutex, PoisonError};

use base::{Disk, NodeId, ShardId};

use super::GuardError;
use super::sealed::{Kind, fields, load, replace};
use crate::error::DiskError;

const FILE: &str = "contradicted";
const KIND: Kind = Kind { magic: *b"WEIRHIST", version: 1 };

/// Serialises writes of the file. Several shards may find a conflict with their leader's history at once, and
/// would overwrite each other's temporary file.
static WRITING: Mutex<()> = Mutex::new(());

/// Records durably that the history of `leader` conflicts with this node's replica of `shard`. The
/// process must end afterwards.
///
/// # Errors
/// The file can't be written.
pub fn note_contradicted(
    disk: &dyn Disk,
    dir: &Path,
    shard: ShardId,
    leader: NodeId,
) -> Result<(), DiskError> {
    let _writing = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
    let body = [&shard.0.to_le_bytes()[..], &leader.0.to_le_bytes()].concat();
    replace(disk, dir, FILE, &KIND, &body)
}

/// Checks that no contradiction is recorded.
///
/// # Errors
/// A contradiction is recorded, or the file can't be read.
pub fn check_uncontradicted(disk: &dyn Disk, dir: &Path) -> Result<(), GuardError> {
    let path = dir.join(FILE);
    let Some(body) = load(disk, dir, FILE, &KIND)? else { return Ok(()) };
    let mut body = fields(&path, &body);
    let shard = ShardId(body.u16()?);
    let leader = NodeId(body.u64()?);
    Err(GuardError::Contradicted { dir: dir.to_owned(), shard, leader })
}
