//! The interface of a shard's deterministic state machine. The replica feeds it with log entries
//! and writes its changes to the store. A machine knows nothing of consensus, and doesn't decide
//! when a checkpoint is created.

pub mod data;

use std::io;
use std::time::Duration;

use base::{NodeId, ShardId};
use bytes::Bytes;
use journal::{OpenError, ReadError};
use store::Unwanted;
pub(crate) use streams::Dirty;
use streams::error::Fault;

use crate::runtime::types::{DecodeError, Outcomes};

/// A state machine. Calls are never concurrent. Data that a machine needs to apply a log entry
/// (sealed blocks) it reads itself, from the store that it was created with.
pub trait Machine: Send + 'static {
    /// Applies one log entry. `answer` says whether a caller waits for the outcome; if not, replies
    /// may be left out. A refused command is an outcome; an error means that this node can't be
    /// trusted.
    fn apply(&mut self, proposal: &Bytes, answer: bool) -> Result<Outcomes, Broken>;

    /// Publishes the Pub/Sub messages of the log entry that was applied last, which has this index.
    fn publish(&mut self, _index: u64, _is_proposer: bool) {}

    /// A generous estimate of how long the longest rare command in these log entries takes to apply.
    fn rare_time(&self, _proposals: &mut dyn Iterator<Item = Bytes>) -> Duration {
        Duration::ZERO
    }

    /// What changed since the last [`Machine::checkpoint`].
    fn dirty(&self) -> Dirty;

    /// Whether the node's shards together hold so much dirty data that it should shrink, however
    /// little each of them holds.
    fn is_filling(&self) -> bool {
        false
    }

    /// Whether this node has too much dirty data: it must neither propose log entries nor accept
    /// them from a leader until checkpoints have caught up.
    fn is_pressed(&self) -> bool {
        false
    }

    /// Whether a checkpoint would change the store although nothing was applied since the last.
    fn wants_checkpoint(&self) -> bool {
        false
    }

    /// Returns everything that changed since the last call, and marks it clean. The returned data
    /// stays readable in the machine until [`Machine::switched`].
    fn checkpoint(&mut self) -> Contents;

    /// Does some of the work of [`Machine::switched`] ahead of it, taking only a short time. Returns false if there was
    /// none left.
    fn release_some(&mut self) -> bool {
        false
    }

    /// The contents of the last checkpoint are in the store: the machine may release what it kept
    /// only for reading.
    fn switched(&mut self);

    /// Frees some memory whose contents the store also has, taking only a short time. Returns whether
    /// there is more to free.
    fn shrink(&mut self) -> bool {
        false
    }

    /// The parts that [`Machine::load`] doesn't need.
    fn unwanted(&self) -> Unwanted<'static>;

    /// Replaces the machine's state by that of a checkpoint. `header` is the header of the last
    /// checkpoint, or empty if there is none.
    fn load(&mut self, header: &[u8], parts: &mut Parts<'_>) -> Result<(), Broken>;

    /// Hash of the state: equal on every replica that has applied the same log entries.
    fn hash(&self) -> u64;
}

/// Parts of a checkpoint, in order of their keys.
pub type Parts<'a> = dyn Iterator<Item = Result<(Bytes, Bytes), Broken>> + 'a;

/// The changes that a checkpoint makes in the store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    /// Data that belongs to the state as a whole; small.
    pub header: Bytes,
    /// Parts to write, as keys and values.
    pub put: Vec<(Bytes, Bytes)>,
    pub removed: Vec<Bytes>,
    pub dropped_prefixes: Vec<Bytes>,
}

/// An error after which this node can't be trusted: the process ends without answering anybody.
#[derive(Debug, thiserror::Error)]
pub enum Broken {
    #[error(transparent)]
    Store(#[from] store::Error),
    #[error(transparent)]
    Fault(#[from] Fault),
    #[error(transparent)]
    Decode(#[from] DecodeError),
    /// The journal failed to sync or to be read.
    #[error("journal: {0}")]
    Journal(#[from] JournalFault),
    #[error("its leader, node {leader}, has another history")]
    Contradicted { leader: NodeId },
}

/// How the journal failed a replica.
#[derive(Debug, thiserror::Error)]
pub enum JournalFault {
    #[error(transparent)]
    Sync(io::Error),
    #[error("it failed to sync")]
    SyncForCheckpoint,
    /// A running group can't read a log entry.
    #[error("{0}; start again: the node then checks its journal and says what to do")]
    Read(#[source] ReadError),
    #[error(transparent)]
    ReadForRepair(ReadError),
    /// The journal of a stopped node can't be read.
    #[error(transparent)]
    ReadOffline(OpenError),
    #[error("no entry {0}")]
    EntryMissing(u64),
}

/// Called once when a replica is broken, to end the process. In a test it may return.
pub type OnBroken = std::sync::Arc<dyn Fn(ShardId, &Broken) + Send + Sync>;

#[cfg(any(test, feature = "doubles"))]
pub mod cells;
