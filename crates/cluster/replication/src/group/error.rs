//! Why a group doesn't start, or refuses a peer's call. A refusal travels to the peer as its text.

use openraft::ConfigError;
use openraft::errors::{Fatal, RaftError};
use replica::machine::Broken;
use replica::runtime::types::{DecodeError, TypeConfig};
use replica::snapshot::SnapshotError;

use crate::peers::router::call::CallError;

/// Why a group doesn't start. The node ends.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// openraft can't load the log or the applied state.
    #[error(transparent)]
    Load(Box<Fatal<TypeConfig>>),
}

/// Why an append, a vote, a transfer of leadership or a part of a snapshot is refused.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    // The caller's program is wrong.
    #[error("not a Raft call")]
    NotRaft,
    #[error(transparent)]
    Malformed(#[from] DecodeError),

    // The caller must send the snapshot again from its beginning.
    #[error("no snapshot transfer has begun")]
    NotBegun,
    #[error("a chunk of the snapshot is missing")]
    ChunkMissing,
    #[error("a later leader is sending a snapshot")]
    LaterLeader,
    #[error("the snapshot's log position differs from the announced one")]
    OtherPosition,
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),

    #[error("this replica has another history")]
    OtherHistory,
    #[error("cannot compare the histories: {0}")]
    HistoryUnknown(#[source] CallError),

    // The group has ended on this node; the caller tries again later.
    #[error(transparent)]
    Ended(Box<RaftError<TypeConfig>>),
    #[error(transparent)]
    Broken(#[from] Broken),
}

impl From<RaftError<TypeConfig>> for ServeError {
    fn from(error: RaftError<TypeConfig>) -> Self {
        Self::Ended(Box::new(error))
    }
}

impl From<Fatal<TypeConfig>> for ServeError {
    fn from(fatal: Fatal<TypeConfig>) -> Self {
        RaftError::Fatal(fatal).into()
    }
}

/// Why a request for a chunk of this node's checkpoint is refused.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RefillRefusal {
    // The caller's program is wrong.
    #[error(transparent)]
    Malformed(#[from] DecodeError),

    // The caller must start again with the first chunk.
    #[error("no transfer has begun")]
    NotBegun,
    #[error("a chunk of the checkpoint is missing")]
    ChunkMissing,
    #[error("disk space is low: start the transfer again")]
    DiskSpaceLow,

    // The caller must ask another peer.
    #[error("this node has not applied that log entry yet")]
    NotApplied,
    #[error("this node has no checkpoint")]
    NoCheckpoint,
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Broken(#[from] Broken),
}
