//! One replica's applied state: the machine, the last applied log entry, and the current
//! checkpoint. openraft applies log entries through its state machine trait, the shard reads, and
//! the checkpointer writes changes to the store. This file doesn't decide when a checkpoint is
//! created, and doesn't talk to peers.
//!
//! The lock of the applied state is held for one log entry, one query or the start of a checkpoint,
//! and never across an `await`. Code that needs both locks takes the store's lock (`writing`)
//! first.

use std::io;
use std::ops::Deref;
use std::sync::{Arc, Once};
use std::time::Duration;

use base::{NodeId, ShardId};
use bytes::Bytes;
use journal::Journal;
use openraft::EntryPayload;
use parking_lot::Mutex;
use store::{CheckpointNumber, Store};
use streams::error::Fault;
use streams::last_fetched_key;
use tokio::sync::watch;
use topology::WriteOff;

use crate::fork::{Fork, ForkStatus};
use crate::holds::Holds;
use crate::log::to_journal;
use crate::machine::data::{ReplicaMachine, Source, load_state};
use crate::machine::{Broken, Contents, Dirty, OnBroken};
use crate::parts::with_all_parts;
use crate::root_meta::RootMeta;
use crate::runtime::offload::Offload;
use crate::runtime::types::{Applied, Entry, LogId, SnapshotMeta, StoredMembership, is_quorum};
use crate::steps::in_steps;
use crate::term_history::TermHistory;

mod apply_times;
mod numbers;
mod write_offs;

pub use write_offs::{blocks_of, ranges_of};

/// The components of a replica.
pub struct Setup<M> {
    pub shard: ShardId,
    pub journal: Journal,
    pub store: Arc<dyn Store>,
    pub offload: Offload,
    pub machine: M,
    /// Called when the replica is broken, to end the process.
    pub fatal: OnBroken,
    /// Receives the replica's dirty bytes, for the node's memory accounting.
    pub dirty: Box<dyn Fn(usize) + Send + Sync>,
}

/// One replica's applied state. Code that reads the machine names its type `M`. All other code takes
/// a plain `Replica`, to which any other converts.
pub struct Replica<M: ?Sized = dyn ReplicaMachine> {
    pub shard: ShardId,
    pub journal: Journal,
    pub store: Arc<dyn Store>,
    /// Runs calls of the store, so that they don't block the shard's thread.
    pub offload: Offload,
    pub holds: Holds,
    /// Held during every change to the shard's state in the store.
    pub writing: Mutex<Writing>,
    /// The status of the fork in `writing`, which can be read without waiting for the disk.
    fork_status: Mutex<Option<ForkStatus>>,
    /// Changed under the lock of `state`, but locked separately, so that no heartbeat waits for `state`.
    term_history: Mutex<TermHistory>,
    fatal: OnBroken,
    broken: Once,
    /// The longest time taken to apply one log entry since the last [`Replica::take_longest_apply`].
    longest_apply: Mutex<Duration>,
    report_dirty: Box<dyn Fn(usize) + Send + Sync>,
    positions: watch::Sender<Positions>,
    state: Mutex<ReplicaState<M>>,
}

/// The data under the lock for a shard's changes to the store: the copy for a split, if one runs. It
/// needs that lock because it reads the checkpoint and follows each switch to a new one.
#[derive(Default)]
pub struct Writing {
    pub(super) fork: Option<Fork>,
}

struct ReplicaState<M: ?Sized = dyn ReplicaMachine> {
    applied: Option<LogId>,
    membership: StoredMembership,
    checkpoint: Option<Checkpoint>,
    /// Number of the checkpoint that is being written.
    in_progress: Option<CheckpointNumber>,
    /// Dirty bytes in the checkpoint that is being written.
    in_progress_bytes: usize,
    number_next: u64,
    staging_last: u64,
    closed: bool,
    /// Whether applying a log entry failed halfway, or a leader's log contradicts the applied entries. The node
    /// is then about to stop. Until it does, no checkpoint or reply may expose the applied state.
    is_torn: bool,
    /// The next checkpoint is due at once.
    is_requested: bool,
    /// The next checkpoint is due at once, even if nothing is applied until then.
    is_forced: bool,
    /// The write-offs of the shard that the meta group has, past ones included.
    write_offs: Vec<WriteOff>,
    /// The applied index has gone from `start` to `end` entry by entry, without a snapshot.
    replayed: std::ops::Range<u64>,
    machine: M,
}

/// A replica's current checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    pub number: CheckpointNumber,
    pub meta: SnapshotMeta,
}

/// Checkpoint and purge positions to report to openraft: see
/// [`crate::state_machine::follow`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Positions {
    /// Position of the last checkpoint.
    pub checkpoint: Option<LogId>,
    /// Log entries up to and including this index may be purged.
    pub(crate) purge: Option<u64>,
}

/// A checkpoint whose contents are determined but not in the store yet.
pub struct FrozenCheckpoint {
    pub number: CheckpointNumber,
    pub meta: Bytes,
    pub applied: LogId,
    pub contents: Contents,
}

impl<M: ReplicaMachine> Deref for Replica<M> {
    type Target = Replica;

    fn deref(&self) -> &Replica {
        self
    }
}

impl<M: ReplicaMachine> Replica<M> {
    /// Loads the shard's last checkpoint. An incomplete store is an error: see
    /// [`crate::repair`].
    pub fn open(setup: Setup<M>) -> Result<Arc<Self>, Broken> {
        let state = ReplicaState {
            machine: setup.machine,
            applied: None,
            membership: StoredMembership::default(),
            checkpoint: None,
            in_progress: None,
            in_progress_bytes: 0,
            number_next: 1,
            staging_last: 0,
            closed: false,
            is_requested: false,
            is_forced: false,
            write_offs: Vec::new(),
            is_torn: false,
            replayed: 0..0,
        };
        let replica = Self {
            shard: setup.shard,
            journal: setup.journal,
            store: setup.store,
            offload: setup.offload,
            holds: Holds::default(),
            writing: Mutex::default(),
            fork_status: Mutex::default(),
            state: Mutex::new(state),
            term_history: Mutex::default(),
            fatal: setup.fatal,
            broken: Once::new(),
            longest_apply: Mutex::default(),
            report_dirty: setup.dirty,
            positions: watch::Sender::new(Positions::default()),
        };
        replica.load(&mut *replica.state.lock())?;
        Ok(Arc::new(replica))
    }

    /// This replica without its machine's type, for code that doesn't read the machine.
    pub fn untyped(self: &Arc<Self>) -> Arc<Replica> {
        self.clone()
    }

    /// Gives access to the machine between two log entries.
    pub fn with<T>(&self, read: impl FnOnce(&mut M) -> T) -> T {
        read(&mut self.state.lock().machine)
    }

    /// Like [`Replica::with`], for another thread than the shard's. Returns `None` rather than wait for a long
    /// command.
    pub fn unless_busy<T>(&self, read: impl FnOnce(&mut M) -> T) -> Option<T> {
        const WAIT_MAX: Duration = Duration::from_millis(1);
        self.state.try_lock_for(WAIT_MAX).map(|mut state| read(&mut state.machine))
    }

    /// Like [`Replica::with`], but returns `None` if applying a log entry has failed halfway, because
    /// the machine's state may then be wrong.
    pub fn unless_torn<T>(&self, read: impl FnOnce(&mut M) -> T) -> Option<T> {
        let mut state = self.state.lock();
        (!state.is_torn).then(|| read(&mut state.machine))
    }
}

impl Replica {
    /// The shard that the replica belongs to.
    pub fn shard(&self) -> ShardId {
        self.shard
    }

    /// The last log entry applied.
    pub fn applied(&self) -> Option<LogId> {
        self.state.lock().applied
    }

    pub fn with_term_history<T>(&self, read: impl FnOnce(&TermHistory) -> T) -> T {
        read(&self.term_history.lock())
    }

    /// Ends the node permanently, because the leader's log contradicts what this replica has applied.
    /// The replica answers nothing while the node ends.
    pub fn contradict(&self, leader: NodeId) {
        self.state.lock().is_torn = true;
        drop(self.break_with(&Broken::Contradicted { leader }));
    }

    /// The shard's current checkpoint.
    pub fn checkpoint(&self) -> Option<Checkpoint> {
        self.state.lock().checkpoint.clone()
    }

    /// The last applied log entry, and a hash of the applied state. The hash is equal on all replicas
    /// that have applied the same log entries. Computing it walks the state's metadata.
    pub fn hash(&self) -> (Option<LogId>, u64) {
        let state = self.state.lock();
        (state.applied, state.machine.hash())
    }

    /// Data that isn't in the store yet, including a checkpoint that is being written.
    pub fn dirty(&self) -> Dirty {
        let state = self.state.lock();
        let dirty = state.machine.dirty();
        Dirty { bytes: dirty.bytes + state.in_progress_bytes, ..dirty }
    }

    /// Whether the state machine has so much dirty data that a checkpoint should be created early: see
    /// [`crate::machine::Machine::is_filling`].
    pub(crate) fn is_filling(&self) -> bool {
        self.state.lock().machine.is_filling()
    }

    /// Whether this node has so much dirty data that it must take no log entries until checkpoints catch
    /// up: see [`crate::machine::Machine::is_pressed`].
    pub fn is_pressed(&self) -> bool {
        self.state.lock().machine.is_pressed()
    }

    /// Whether a checkpoint would have something to save, and none is being written.
    pub(crate) fn has_changes(&self) -> bool {
        self.state.lock().may_freeze()
    }

    /// Asks the checkpointer to save everything that is applied now.
    pub fn request_checkpoint(&self) {
        self.state.lock().is_requested = true;
    }

    /// Asks the checkpointer for a checkpoint even if nothing new was applied, because the store has
    /// changes of its own to save. Returns whether this call made a checkpoint due.
    pub fn force_checkpoint(&self) -> bool {
        let mut state = self.state.lock();
        let was_forced = state.is_forced;
        state.is_forced = true;
        !was_forced && state.may_freeze()
    }

    pub fn is_checkpoint_requested(&self) -> bool {
        let state = self.state.lock();
        state.is_requested || state.is_forced || state.machine.wants_checkpoint()
    }

    /// How far the copy for a split is, while one is under way.
    pub fn fork_status(&self) -> Option<ForkStatus> {
        *self.fork_status.lock()
    }

    /// Sets the copy of this replica that a split is making, or ends it with `None`. A closed replica
    /// never keeps a copy.
    pub(super) fn set_fork(&self, writing: &mut Writing, fork: Option<Fork>) {
        writing.fork = fork.filter(|_| !self.state.lock().closed);
        *self.fork_status.lock() = writing.fork.as_ref().map(Fork::status);
    }

    /// Stops writing to the store and abandons a checkpoint that is being written, so that another
    /// replica of the shard may be opened in this process.
    ///
    /// # Errors
    /// The store can't be trusted.
    pub fn close(&self) -> Result<(), Broken> {
        let mut writing = self.writing.lock();
        self.set_fork(&mut writing, None);
        let mut state = self.state.lock();
        state.closed = true;
        if let Some(number) = state.in_progress.take() {
            self.store.abandon(self.shard, number)?;
        }
        Ok(())
    }

    /// Whether [`Replica::close`] was called. If so, the store may hold a newer state of the shard
    /// than this replica does.
    pub fn is_closed(&self) -> bool {
        self.state.lock().closed
    }

    /// Whether a log entry has failed halfway. What was read from the machine may then be wrong.
    pub fn is_torn(&self) -> bool {
        self.state.lock().is_torn
    }

    /// A receiver that sees each change of the checkpoint and purge positions.
    pub fn positions(&self) -> watch::Receiver<Positions> {
        self.positions.subscribe()
    }

    /// Reports an error after which this node can't be trusted; the process ends. Returns the error
    /// for tests, which continue. A part that the archive has lost only fails its reader, who can
    /// try again when a peer has supplied it.
    pub fn break_with(&self, broken: &Broken) -> io::Error {
        if matches!(broken, Broken::Store(store::Error::ArchiveDamaged { .. })) {
            return io::Error::other(broken.to_string());
        }
        self.break_in_apply(broken)
    }

    /// Reports an error in applying a log entry as fatal for the node. Unlike [`Replica::break_with`],
    /// it does so for every kind of error: a half-applied log entry can't be tried again.
    pub(crate) fn break_in_apply(&self, broken: &Broken) -> io::Error {
        if !self.is_late_read(broken) {
            // Later callers wait here. Their errors could end the node before the damage is recorded.
            self.broken.call_once(|| {
                tracing::error!(shard = %self.shard, error = %broken, "this node can't be trusted");
                (self.fatal)(self.shard, broken);
            });
        }
        io::Error::other(broken.to_string())
    }

    /// Whether an error may come from reading this replica after it was closed. The store moves on
    /// without a closed replica, so such a read may miss its stream or a block. If that is damage, the
    /// shard's next replica finds it.
    pub fn is_late_read(&self, broken: &Broken) -> bool {
        let is_missing = matches!(
            broken,
            Broken::Fault(Fault::StreamMissing(_)) | Broken::Store(store::Error::Damaged { .. })
        );
        is_missing && self.is_closed()
    }

    /// Index of the last entry of the log.
    pub fn last_index(&self) -> u64 {
        self.journal.log_state(self.shard).last.map_or(0, |last| last.index)
    }

    /// Log entries up to and including this index are to be purged.
    pub fn purge_wanted(&self) -> u64 {
        self.positions.borrow().purge.unwrap_or(0)
    }

    pub fn set_purge(&self, purge: Option<u64>) {
        self.positions.send_if_modified(|positions| {
            let is_higher = purge > positions.purge;
            positions.purge = positions.purge.max(purge);
            is_higher
        });
    }

    /// Whether the nodes that meet a condition are a quorum of the applied membership.
    pub fn is_quorum(&self, meets: impl Fn(NodeId) -> bool) -> bool {
        is_quorum(&self.state.lock().membership, meets)
    }

    /// The last applied log entry and the membership after it.
    pub fn applied_state(&self) -> (Option<LogId>, StoredMembership) {
        let state = self.state.lock();
        (state.applied, state.membership.clone())
    }

    /// Applies one log entry. `answer` says whether a caller waits for the outcome.
    pub fn apply(&self, entry: Entry, answer: bool) -> Result<Applied, Broken> {
        let mut state = self.state.lock();
        debug_assert!(
            state.applied.is_none_or(|applied| applied.index < entry.log_id.index),
            "no log entry is applied twice, or before an earlier one"
        );
        // A snapshot may have come from a peer that had yet to learn of a write-off.
        state.apply_due_write_offs()?;
        let mut proposed = None;
        let applied = match entry.payload {
            EntryPayload::Blank => {
                // This entry begins a term. Followers now catch up from the new leader's log.
                self.holds.release_peers(|_| true);
                Applied::default()
            }
            EntryPayload::Membership(membership) => {
                // A peer that copies a checkpoint to join the shard is in neither membership.
                self.holds.release_peers(|NodeId(peer)| {
                    state.membership.membership().get_node(&peer).is_some()
                        && membership.get_node(&peer).is_none()
                });
                state.membership = StoredMembership::new(Some(entry.log_id), membership);
                Applied::default()
            }
            EntryPayload::Normal(proposal) => {
                let outcomes = state.change(|machine| machine.apply(&proposal.0, answer))?;
                state.machine.publish(entry.log_id.index, answer);
                proposed = Some(proposal.0);
                Applied(Arc::new(outcomes))
            }
        };
        state.applied = Some(entry.log_id);
        self.term_history.lock().add(entry.log_id, proposed.as_deref());
        state.apply_due_write_offs()?;
        let dirty = state.machine.dirty().bytes + state.in_progress_bytes;
        drop(state);
        (self.report_dirty)(dirty);
        Ok(applied)
    }

    /// Determines the contents of a checkpoint, between two log entries. `None` if nothing was
    /// applied since the last checkpoint, or one is being written.
    pub fn freeze(&self) -> Option<FrozenCheckpoint> {
        let mut state = self.state.lock();
        if !state.may_freeze() {
            return None;
        }
        let applied = state.applied?;
        let number = CheckpointNumber(state.number_next);
        state.number_next += 1;
        state.is_requested = false;
        state.is_forced = false;
        state.in_progress = Some(number);
        state.in_progress_bytes = state.machine.dirty().bytes;
        let contents = state.machine.checkpoint();
        let meta =
            RootMeta::encode_with(&self.term_history.lock(), &state.membership, &contents.header);
        Some(FrozenCheckpoint { number, meta, applied, contents })
    }

    /// Whether the store may still switch to this checkpoint: an installed snapshot may have
    /// replaced it.
    pub(crate) fn is_in_progress(&self, number: CheckpointNumber) -> bool {
        self.state.lock().in_progress == Some(number)
    }

    /// Records that the store has switched to the frozen checkpoint.
    pub fn switched(&self, number: CheckpointNumber, meta: &Bytes) -> Result<(), Broken> {
        let snapshot = RootMeta::decode(meta)?.snapshot;
        let checkpoint = snapshot.last_log_id;
        in_steps(&self.state, |state| state.machine.release_some());
        let mut state = self.state.lock();
        state.in_progress = None;
        state.in_progress_bytes = 0;
        state.machine.switched();
        state.checkpoint = Some(Checkpoint { number, meta: snapshot });
        let dirty = state.machine.dirty().bytes;
        drop(state);
        (self.report_dirty)(dirty);
        self.report_checkpoint(checkpoint);
        in_steps(&self.state, |state| state.machine.shrink());
        Ok(())
    }

    /// Reports the store's checkpoint to the witness and to openraft.
    fn report_checkpoint(&self, checkpoint: Option<LogId>) {
        if let Some(checkpoint) = checkpoint {
            self.journal.note_checkpoint(self.shard, to_journal(checkpoint));
        }
        self.positions.send_modify(|positions| positions.checkpoint = checkpoint);
    }

    /// Replaces the whole state by the parts stored under `number`. Returns false if the replica is
    /// closed: another one may have loaded the old state. No log entry may be applied meanwhile.
    pub fn replace(&self, number: CheckpointNumber, meta: Bytes) -> Result<bool, Broken> {
        let mut writing = self.writing.lock();
        self.set_fork(&mut writing, None);
        let mut state = self.state.lock();
        if state.closed {
            return Ok(false);
        }
        state.in_progress = None;
        if let Some(source) = state.machine.as_data().map(|data| data.source()) {
            drop(state);
            self.replace_data(&source, number, meta)?;
        } else {
            self.store.replace(self.shard, number, meta)?;
            self.load(&mut state)?;
        }
        Ok(true)
    }

    /// Installs a staged snapshot as a data shard's checkpoint, and loads its state. This takes seconds for a
    /// large shard. Meanwhile the old state answers from the old checkpoint, so that no thread waits for the
    /// state's lock.
    fn replace_data(
        &self,
        source: &Source,
        number: CheckpointNumber,
        meta: Bytes,
    ) -> Result<(), Broken> {
        let root = RootMeta::decode(&meta)?;
        source.pin()?;
        self.store.replace(self.shard, number, meta)?;
        let loaded = with_all_parts(&*self.store, self.shard, &last_fetched_key, |parts| {
            load_state(&root.header, parts)
        })?;
        let mut state = self.state.lock();
        let old =
            state.machine.as_data().expect("a replica keeps its machine").replace_state(loaded);
        self.note_loaded(&mut state, number, root);
        // Freeing a large state takes long, too.
        drop(state);
        drop(old);
        Ok(())
    }

    /// Loads the state from the store's checkpoint.
    fn load(&self, state: &mut ReplicaState) -> Result<(), Broken> {
        let Some(root) = self.store.root(self.shard)? else { return Ok(()) };
        let meta = RootMeta::decode(&root.meta).map_err(|error| self.damaged("root", &error))?;
        with_all_parts(&*self.store, self.shard, state.machine.unwanted(), |parts| {
            state.machine.load(&meta.header, parts)
        })?;
        self.note_loaded(state, root.number, meta);
        Ok(())
    }

    /// Records that the machine has the state of a checkpoint.
    fn note_loaded(&self, state: &mut ReplicaState, number: CheckpointNumber, meta: RootMeta) {
        state.applied = meta.snapshot.last_log_id;
        *self.term_history.lock() = meta.term_history;
        state.membership = meta.snapshot.last_membership.clone();
        state.in_progress = None;
        state.in_progress_bytes = 0;
        state.number_next = number.0 + 1;
        state.checkpoint = Some(Checkpoint { number, meta: meta.snapshot });
        let dirty = state.machine.dirty().bytes;
        (self.report_dirty)(dirty);
        self.report_checkpoint(state.applied);
    }

    fn damaged(&self, key: &str, detail: &dyn std::fmt::Display) -> Broken {
        let key = key.to_owned();
        let detail = detail.to_string();
        store::Error::Damaged { shard: self.shard, key, detail }.into()
    }
}

impl ReplicaState {
    /// Changes the machine in a way that may fail halfway.
    fn change<T>(
        &mut self,
        change: impl FnOnce(&mut dyn ReplicaMachine) -> Result<T, Broken>,
    ) -> Result<T, Broken> {
        let was_torn = std::mem::replace(&mut self.is_torn, true);
        let result = change(&mut self.machine)?;
        self.is_torn = was_torn;
        Ok(result)
    }

    fn may_freeze(&self) -> bool {
        let done = self.checkpoint.as_ref().and_then(|checkpoint| checkpoint.meta.last_log_id);
        let is_wanted =
            self.applied.is_some() && (self.is_forced || self.machine.wants_checkpoint());
        self.may_write() && (self.applied > done || is_wanted)
    }

    fn may_write(&self) -> bool {
        !self.closed && !self.is_torn && self.in_progress.is_none()
    }
}

#[cfg(test)]
mod on_disk;
#[cfg(test)]
mod tests;
