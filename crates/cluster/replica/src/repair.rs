//! Repair of a shard whose store is incomplete: installs a peer's checkpoint before Raft starts.
//! Fetching that checkpoint is up to the caller. The vote is never changed.

pub mod archived;

use std::io;
use std::path::Path;
use std::sync::Arc;

use base::{Disk, NodeId, ShardId};
use journal::guard::{DamagedPart, GuardError, note_contradicted, note_damaged};
use journal::{Journal, Witness};
use shard_api::NodeError;
use store::Store;
use streams::error::Fault;
use topology::Meta;

use crate::log::{restart_after, sync, to_journal};
use crate::machine::{Broken, JournalFault};
use crate::root_meta::RootMeta;
use crate::runtime::offload::Offload;
use crate::runtime::types::{LogId, log_id};
use crate::snapshot::writer::SnapshotWriter;
use crate::snapshot::{SnapshotError, Staged};

/// The damage to record in the data directory (`journal::guard::note_damaged`) before the process
/// ends, because the shard's store is incomplete. `None` if the store is not the cause.
pub fn damaged_part(shard: ShardId, broken: &Broken) -> Option<DamagedPart> {
    let key = match broken {
        // A log entry, perhaps of a newer program: no checkpoint repairs that.
        Broken::Fault(Fault::Damaged { what: BATCH, .. }) => return None,
        Broken::Store(store::Error::Damaged { key, .. }) => key.clone(),
        Broken::Store(store::Error::ArchiveDamaged { key, .. }) => archived::note_key(key),
        Broken::Store(store::Error::Unreadable(_)) => WHOLE_STORE.to_owned(),
        Broken::Fault(fault) => fault.to_string(),
        Broken::Store(
            store::Error::Io(_) | store::Error::Misuse(_) | store::Error::Newer { .. },
        )
        | Broken::Decode(_)
        | Broken::Contradicted { .. }
        | Broken::Journal(_) => return None,
    };
    Some(DamagedPart { shard, key: key.into() })
}

/// The failure with which a node ends after a fatal error. Records damage for the next start.
pub fn record_damage(disk: &dyn Disk, dir: &Path, shard: ShardId, broken: &Broken) -> NodeError {
    if let Broken::Contradicted { leader } = *broken {
        // Without the note, the leader contradicts the node again after its next start.
        if let Err(error) = note_contradicted(disk, dir, shard, leader) {
            tracing::error!(%error, "cannot record the contradiction in the data directory");
        }
        return GuardError::Contradicted { dir: dir.to_owned(), shard, leader }.into();
    }
    match damaged_part(shard, broken).map(|part| note_damaged(disk, dir, part)) {
        Some(Ok(())) => {
            // A value that doesn't decode comes from the store, and its error names only the
            // expected type.
            let broken = match broken {
                Broken::Fault(fault) => {
                    format!("damaged value in the store of shard {shard}, {fault}")
                }
                broken => broken.to_string(),
            };
            NodeError::Untrusted(format!(
                "{broken}; start again: the node then restores the missing data from its peers"
            ))
        }
        Some(Err(error)) => {
            tracing::error!(%error, "cannot record the damage in the data directory");
            failure_of(broken)
        }
        None => failure_of(broken),
    }
}

pub fn failure_of(broken: &Broken) -> NodeError {
    match broken {
        Broken::Fault(fault @ Fault::Damaged { what: BATCH, .. }) => NodeError::Untrusted(format!(
            "this program can't read an entry of the log ({fault}): use the newer one that wrote it"
        )),
        Broken::Store(store::Error::Io(_)) | Broken::Journal(_) => {
            NodeError::Refused(broken.to_string())
        }
        _ => NodeError::Untrusted(broken.to_string()),
    }
}

/// The value of `what` in `Fault::Damaged` when the state machine cannot decode a log entry.
pub(crate) const BATCH: &str = "batch";

/// Whether a damage note is about a log entry. The first released version recorded an unknown log
/// entry as damage to its store. Started once on all nodes of a newer cluster, it left no node from
/// which the others could be refilled.
pub fn is_of_log(part: &DamagedPart) -> bool {
    part.key.starts_with(format!("damaged {BATCH}: ").as_bytes())
}

/// Recorded when sled itself can't read: the page may belong to any shard, or to a deleted one.
const WHOLE_STORE: &str = "the whole store";

/// Whether a damage note concerns the whole store: refilling single shards doesn't help, and the
/// store must be deleted.
pub fn is_whole_store(part: &DamagedPart) -> bool {
    part.key == WHOLE_STORE
}

/// Why a shard can't start from its store; `None` if it can. Raft is then not started for the
/// shard, so that it neither votes nor acknowledges, until a peer's checkpoint is installed.
/// `notes` and `witness` come from the data directory; `notes` lists recorded damage.
///
/// # Errors
/// The disk fails: the state of the store is unknown.
pub fn damage(
    store: &dyn Store,
    journal: &Journal,
    shard: ShardId,
    notes: &[DamagedPart],
    witness: &Witness,
) -> Result<Option<String>, Broken> {
    let is_of_store = |part: &&DamagedPart| archived::archived_key_of(part).is_none();
    if let Some(part) = notes.iter().filter(is_of_store).find(|part| part.shard == shard) {
        return Ok(Some(format!("a value is damaged: {:?}", part.key)));
    }
    let root = match store.root(shard) {
        Ok(root) => root,
        Err(error @ (store::Error::Damaged { .. } | store::Error::Unreadable(_))) => {
            return Ok(Some(error.to_string()));
        }
        Err(error) => return Err(error.into()),
    };
    let witnessed = witness.checkpoints.get(&shard).copied();
    Ok(lost_checkpoint(root.as_ref(), witnessed, journal.log_state(shard).purged))
}

/// Detects a checkpoint that is older than expected, although all its bytes may be intact: sled
/// treats a damaged tail as one that was never written, and returns the data before it. `witnessed`
/// is the last checkpoint that the witness saw, `purged` the position after which the shard's log
/// begins.
pub fn lost_checkpoint(
    root: Option<&store::Root>,
    witnessed: Option<journal::LogId>,
    purged: Option<journal::LogId>,
) -> Option<String> {
    let meta = match root.map(|root| RootMeta::decode(&root.meta)).transpose() {
        Ok(meta) => meta,
        Err(error) => return Some(error.to_string()),
    };
    let at = meta.and_then(|meta| meta.snapshot.last_log_id).map(to_journal);
    let index = |id: Option<journal::LogId>| id.map(|id| id.index);
    let text = |id: Option<journal::LogId>| {
        id.map_or_else(|| "none".to_owned(), |id| format!("{} of term {}", id.index, id.term))
    };
    if index(at) >= index(witnessed).max(index(purged)) {
        return None;
    }
    Some(format!(
        "the store was at a checkpoint and lost it: it has {}, the witness recorded {}, and the log begins after {}",
        text(at),
        text(witnessed),
        text(purged),
    ))
}

/// Deletes a shard's state from the store and starts receiving a peer's checkpoint, chunk by chunk.
/// Until [`install`] the shard has no state, and Raft must not be started for it. Blocks on the disk.
pub fn begin(
    store: Arc<dyn Store>,
    shard: ShardId,
    offload: Offload,
) -> Result<SnapshotWriter, Broken> {
    store.forget(shard)?;
    Ok(SnapshotWriter::without_replica(store, shard, offload))
}

/// Whether a checkpoint of the meta group says that a node needs no replica of a shard.
pub fn is_placed_elsewhere(meta: &store::Root, node: NodeId, shard: ShardId) -> bool {
    let Ok(root) = RootMeta::decode(&meta.meta) else { return false };
    Meta::decode(&root.header).is_ok_and(|meta| !meta.holds(node, shard))
}

/// Deletes this node's replica of a shard, which no quorum has needed since the committed log entry
/// `since` (term and index). The vote is kept, and the log begins after that entry, or after a later
/// one known to be committed. The shard thus looks as if its store were lost, and can start again only
/// from a peer's checkpoint that has everything this node has ever helped to commit.
pub async fn release(
    store: &Arc<dyn Store>,
    journal: &Journal,
    offload: &Offload,
    shard: ShardId,
    since: (u64, u64),
) -> Result<(), RefillError> {
    let root = store.root(shard).ok().flatten().and_then(|root| RootMeta::decode(&root.meta).ok());
    let log = journal.log_state(shard);
    let saved = root.and_then(|root| root.snapshot.last_log_id);
    let committed = [log.purged, log.committed, saved.map(to_journal)].into_iter().flatten();
    let (term, index) = committed.map(|id| (id.term, id.index)).fold(since, Ord::max);
    restart_after(journal, shard, log_id(term, index)).await?;
    // After a restart the replica is released again; it need not be forgotten again.
    if !matches!(store.root(shard), Ok(None)) {
        let store = store.clone();
        offload.run(move || store.forget(shard)).await.map_err(Broken::from)?;
    }
    Ok(())
}

/// Why a peer's checkpoint can't be fetched or used.
#[derive(Debug, thiserror::Error)]
pub enum RefillError {
    /// The checkpoint is older than the beginning of this node's log: retry, or use another peer.
    #[error("the peer's checkpoint is at {theirs:?}, this node's log begins after {purged}")]
    TooOld { theirs: Option<u64>, purged: u64 },
    #[error("no peer is connected")]
    NoPeer,
    /// The peer has no checkpoint, or the connection to it failed: retry, or use another peer.
    #[error("node {peer}: {source}")]
    Peer { peer: NodeId, source: Box<dyn std::error::Error + Send + Sync> },
    /// The shard is moving to other nodes, so this node no longer needs the checkpoint.
    #[error("the shard moves elsewhere")]
    MovedElsewhere,
    /// This node's disk is full. A move continues once the operator has freed disk space.
    #[error("this node's disk is full")]
    DiskFull,
    /// This node has too little memory for the shard. A move continues once the shard is smaller, or this node
    /// has more free memory.
    #[error("this node has too little memory for the shard")]
    OutOfMemory,
    /// The received checkpoint is incomplete.
    #[error(transparent)]
    Snapshot(SnapshotError),
    /// This node can't continue.
    #[error(transparent)]
    Broken(#[from] Broken),
    /// The journal failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl From<SnapshotError> for RefillError {
    fn from(error: SnapshotError) -> Self {
        match error {
            SnapshotError::Broken(broken) => Self::Broken(broken),
            error => Self::Snapshot(error),
        }
    }
}

/// Installs a peer's checkpoint before Raft starts. If the log doesn't contain the checkpoint's
/// position, the log is first discarded, durably, and starts after that position. A node that ends
/// at this point therefore accepts no older checkpoint at its next start. The vote is kept.
pub async fn install(journal: &Journal, shard: ShardId, staged: Staged) -> Result<(), RefillError> {
    prepare_log(journal, shard, staged.position()?.last_log_id).await?;
    Ok(staged.replace_checkpoint().await?)
}

/// Makes the log continue from the position of a checkpoint that is about to be installed.
pub async fn prepare_log(
    journal: &Journal,
    shard: ShardId,
    position: Option<LogId>,
) -> Result<(), RefillError> {
    let state = journal.log_state(shard);
    let theirs = position.map(|log_id| log_id.index);
    if let Some(purged) = state.purged
        && theirs < Some(purged.index)
    {
        return Err(RefillError::TooOld { theirs, purged: purged.index });
    }
    if let Some(position) = position
        && !log_contains(journal, shard, position.leader_id.term, position.index)?
    {
        restart_after(journal, shard, position).await?;
    }
    Ok(sync(journal).await?)
}

/// Whether this node's log contains this position.
fn log_contains(journal: &Journal, shard: ShardId, term: u64, index: u64) -> Result<bool, Broken> {
    let state = journal.log_state(shard);
    if state.purged.is_some_and(|purged| (purged.term, purged.index) == (term, index)) {
        return Ok(true);
    }
    let read = journal.read(shard, index..index + 1, 1);
    let records = read.map_err(JournalFault::ReadForRepair)?;
    Ok(records.first().is_some_and(|record| (record.term, record.index) == (term, index)))
}

#[cfg(test)]
mod tests;
