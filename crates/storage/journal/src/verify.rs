//! The offline check behind `weir verify`. Reads everything and changes nothing.

use std::collections::BTreeMap;
use std::path::Path;

use base::{Disk, ShardId};

use crate::error::OpenError;
use crate::guard::Witness;
use crate::index::ShardLog;
use crate::survey::survey;
use crate::types::{LogState, Position};

/// Contents of an undamaged journal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    pub segments: u64,
    pub batches: u64,
    pub records: u64,
    /// The position up to which the journal is known to be synced.
    pub synced: Position,
    /// Valid batches after `synced`, which may never have been synced. An open copies them to a new
    /// segment.
    pub tail_batches: u64,
    /// End of the valid batches in the newest segment. A torn write may follow, which an open
    /// discards.
    pub end: Position,
    /// Each shard's log up to `synced`.
    pub shards: BTreeMap<ShardId, LogState>,
}

/// Checks the journal in `dir` against itself and against the witness. A journal that was never
/// created gives an empty report.
///
/// # Errors
/// The same errors as when opening the journal.
pub fn verify(disk: &dyn Disk, dir: &Path, witness: &Witness) -> Result<Report, OpenError> {
    let Some(found) = survey(disk, dir, witness)? else { return Ok(Report::default()) };
    let state = |(shard, log): (&ShardId, &ShardLog)| (*shard, log.log_state());
    Ok(Report {
        segments: found.heads.len() as u64,
        batches: found.replay.positions.len() as u64,
        records: found.replay.records,
        synced: found.synced,
        tail_batches: found.tail.len() as u64,
        end: found.end,
        shards: found.replay.logs.iter().map(state).collect(),
    })
}
