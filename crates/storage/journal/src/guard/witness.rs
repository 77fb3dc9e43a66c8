//! `data/witness`: a record of the journal's synced position and of each shard's vote, last entry and
//! checkpoint. It is kept apart from the journal so that the loss of journal data is detected. It may
//! lag behind the journal but is never ahead.
//!
//! ```text
//! synced segment 8, offset 8 (zeros: nothing was synced)
//! | votes 4 | each: shard 2, length 4, vote
//! | checkpoints 4 | each: shard 2, term 8, index 8
//! | ends 4 | each: shard 2, term 8, index 8      (from version 2 on)
//! ```

use std::collections::BTreeMap;
use std::path::Path;

use base::{Disk, Fields, ShardId};
use bytes::Bytes;

use super::GuardError;
use super::sealed::{Kind, fields, load, put_bytes, replace};
use crate::error::{Damage, DiskError};
use crate::types::{LogId, Position};

pub(crate) const FILE: &str = "witness";
pub(crate) const KIND: Kind = Kind { magic: *b"WEIRWITN", version: 2 };

/// The contents of the witness file, a record of the journal's progress that is kept outside the journal
/// so that lost journal data is detected.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Witness {
    /// The journal is synced up to this position.
    pub synced: Option<Position>,
    /// Each shard's vote at `synced`.
    pub votes: BTreeMap<ShardId, Bytes>,
    /// Each shard's last entry at `synced`: a repair must end there. Empty in files older than
    /// version 2.
    pub ends: BTreeMap<ShardId, LogId>,
    /// Each shard's last checkpoint, as reported by the journal's owner.
    pub checkpoints: BTreeMap<ShardId, LogId>,
}

/// Reads the witness in a data directory; `None` if there is none.
///
/// # Errors
/// The file is damaged or can't be read.
pub fn load_witness(disk: &dyn Disk, dir: &Path) -> Result<Option<Witness>, GuardError> {
    let path = dir.join(FILE);
    let Some(body) = load(disk, dir, FILE, &KIND)? else { return Ok(None) };
    let mut body = fields(&path, &body);
    let synced = Position { segment: body.u64()?, offset: body.u64()? };
    let synced = (synced != Position::default()).then_some(synced);
    let mut witness = Witness { synced, ..Witness::default() };
    for _ in 0..body.u32()? {
        let shard = ShardId(body.u16()?);
        witness.votes.insert(shard, Bytes::copy_from_slice(body.bytes()?));
    }
    witness.checkpoints = log_ids(&mut body)?;
    if !body.rest().is_empty() {
        witness.ends = log_ids(&mut body)?;
    }
    Ok(Some(witness))
}

fn log_ids(body: &mut Fields<'_, Damage>) -> Result<BTreeMap<ShardId, LogId>, Damage> {
    let mut ids = BTreeMap::new();
    for _ in 0..body.u32()? {
        let shard = ShardId(body.u16()?);
        ids.insert(shard, LogId { term: body.u64()?, index: body.u64()? });
    }
    Ok(ids)
}

/// Writes the witness of a data directory durably.
///
/// # Errors
/// The operating system reported an error. The file is the old one or the new one.
pub fn save_witness(disk: &dyn Disk, dir: &Path, witness: &Witness) -> Result<(), DiskError> {
    replace(disk, dir, FILE, &KIND, &encode(witness))
}

pub(crate) fn encode(witness: &Witness) -> Vec<u8> {
    let count = |length: usize| u32::try_from(length).expect("at most 65,536 shards").to_le_bytes();
    let synced = witness.synced.unwrap_or_default();
    let mut body = Vec::new();
    body.extend_from_slice(&synced.segment.to_le_bytes());
    body.extend_from_slice(&synced.offset.to_le_bytes());
    body.extend_from_slice(&count(witness.votes.len()));
    for (shard, vote) in &witness.votes {
        body.extend_from_slice(&shard.0.to_le_bytes());
        put_bytes(&mut body, vote);
    }
    for ids in [&witness.checkpoints, &witness.ends] {
        body.extend_from_slice(&count(ids.len()));
        for (shard, id) in ids {
            body.extend_from_slice(&shard.0.to_le_bytes());
            body.extend_from_slice(&id.term.to_le_bytes());
            body.extend_from_slice(&id.index.to_le_bytes());
        }
    }
    body
}
