//! A *fork* makes the first checkpoint of a split's new shard from the old shard's parts, inside
//! this node's store. The copy begins before the cut and then follows the old shard's checkpoints,
//! so that only the last changes are left to copy while clients wait. Parts in the archive are not
//! copied: both shards list their files.
//!
//! ```text
//! the old shard's parts, by key:   | copied, and kept in step | not copied yet |
//!                                                       copied_upto
//! ```
//! Nothing here has to survive a crash. The old shard keeps the departed keys until the split ends,
//! so the copy can always begin again. The checkpointer runs the steps; when to begin, and starting
//! the new replica, are up to the caller.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use base::ShardId;
use bytes::Bytes;
use shard_api::DiskSpace;
use store::{CheckpointNumber, PUT_PARTS_MAX, Part, Root, Switch};
use streams::split::SplitProgress;
use streams::{State, last_fetched_key};
use tokio::sync::oneshot;

use crate::machine::Broken;
use crate::machine::data::Data;
use crate::root_meta::RootMeta;
use crate::runtime::types::SnapshotMeta;
use crate::state::Replica;

/// A step ends after this many bytes, so that it delays a checkpoint by little.
const STEP_BYTES: usize = 1 << 20;

/// The fork is ready once the old shard has fewer unsaved bytes and parts than these limits. The last
/// checkpoint and its copy then take some ten milliseconds.
const READY_BYTES: usize = 512 << 10;
const READY_PARTS: usize = 256;

/// If the load keeps the unsaved changes above `READY_BYTES` or `READY_PARTS`, the fork is ready after this
/// many checkpoints. Each checkpoint is smaller than the last, since fewer changes arrive while it is
/// written.
const READY_CHECKPOINTS: u32 = 3;

/// A running copy of the parts that a split's new shard needs. Dropping it fails the receiver that
/// [`begin`] has returned.
pub struct Fork {
    /// The old shard.
    replica: Weak<Replica<Data>>,
    status: ForkStatus,
    new: ShardId,
    /// The checkpoint number under which the new shard's parts are staged.
    checkpoint: CheckpointNumber,
    has_staged: bool,
    copied_upto: Option<Bytes>,
    /// Whether the copy has reached the last key, and how many checkpoints it has followed since.
    has_copied_all: bool,
    followed: u32,
    /// The old shard's checkpoints that the copy has yet to follow, oldest first.
    changes: VecDeque<Changes>,
    done: Option<oneshot::Sender<Forked>>,
}

/// The progress of the copy for a split.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForkStatus {
    /// The number of the split.
    pub number: u64,
    /// The bytes copied so far. Archived parts don't count, because both shards share them.
    pub copied_bytes: u64,
    /// A progress counter. It rises as the copy advances over keys, even if their parts need no
    /// copying.
    pub(crate) steps_count: u64,
    /// Whether all parts are copied, and the old shard has as few unsaved changes as its load allows.
    pub is_ready: bool,
    /// Whether the old shard has applied the split's cut, so that clients are waiting for the copy.
    pub is_awaited: bool,
    pub waits_for_space: bool,
}

/// The finished copy for a split. It becomes the new replica's checkpoint when the store switches to
/// `checkpoint`.
pub struct Forked {
    pub checkpoint: CheckpointNumber,
    /// The new shard's state, equal to the result of loading `checkpoint` from the store.
    pub state: State,
}

/// What a checkpoint of the old shard has changed.
struct Changes {
    put: VecDeque<Part>,
    removed: Vec<Bytes>,
    dropped_prefixes: Vec<Bytes>,
}

/// Whether a shard in the store is only the unfinished copy of a split. Every checkpoint of a
/// replica has a log position.
pub fn is_unfinished_fork(root: &Root) -> bool {
    RootMeta::decode(&root.meta).is_ok_and(|meta| meta.snapshot.last_log_id.is_none())
}

/// Begins the copy for the split `number`, and returns a receiver for the result. The store must have
/// nothing of the shard `new`. The receiver fails if the split ends first, or if the replica is
/// replaced or closed.
pub fn begin(replica: &Arc<Replica<Data>>, number: u64, new: ShardId) -> oneshot::Receiver<Forked> {
    let (done, forked) = oneshot::channel();
    let status = ForkStatus {
        number,
        copied_bytes: 0,
        steps_count: 0,
        is_ready: false,
        is_awaited: false,
        waits_for_space: false,
    };
    let fork = Fork {
        replica: Arc::downgrade(replica),
        status,
        new,
        checkpoint: CheckpointNumber(1),
        has_staged: false,
        copied_upto: None,
        has_copied_all: false,
        followed: 0,
        changes: VecDeque::new(),
        done: Some(done),
    };
    replica.set_fork(&mut replica.writing.lock(), Some(fork));
    forked
}

/// Ends a replica's fork, if it has one. Blocks while a step runs.
pub fn cancel(replica: &Replica) {
    replica.set_fork(&mut replica.writing.lock(), None);
}

/// Does a bounded piece of a replica's copy for a split, and returns whether there was work to do.
pub fn step(replica: &Replica, space: DiskSpace) -> Result<bool, Broken> {
    let mut writing = replica.writing.lock();
    let Some(mut fork) = writing.fork.take() else { return Ok(false) };
    let source = fork.replica.upgrade().expect("the caller has the replica that owns the fork");
    let worked = fork.step(&source, space)?;
    let continues = fork.done.is_some();
    replica.set_fork(&mut writing, continues.then_some(fork));
    Ok(worked)
}

impl Fork {
    pub(super) fn status(&self) -> ForkStatus {
        self.status
    }

    /// Whether the copy is behind the old shard's last checkpoint.
    pub(super) fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    /// Queues the changes of a checkpoint of the shard that is being split, so that the copy for the new
    /// shard receives them too.
    pub(super) fn follow(&mut self, put: Vec<Part>, switch: &Switch) {
        let Switch { removed, dropped_prefixes, .. } = switch.clone();
        self.changes.push_back(Changes { put: put.into(), removed, dropped_prefixes });
    }

    fn step(&mut self, replica: &Replica<Data>, space: DiskSpace) -> Result<bool, Broken> {
        let (progress, is_cut_stored) = replica.with(|data| {
            (data.state().split_progress(self.status.number), data.state().can_fork())
        });
        self.status.is_awaited = progress == SplitProgress::Cut;
        let is_wanted = self.done.as_ref().is_some_and(|done| !done.is_closed());
        if !is_wanted || !progress.can_copy() {
            self.done = None;
        } else if let Some(changes) = self.changes.pop_front() {
            self.copy_changes(replica, changes)?;
        } else if !self.has_copied_all {
            if !self.may_grow(replica, space) {
                return Ok(false);
            }
            self.copy_next(replica)?;
        } else if is_cut_stored {
            self.finish(replica);
        } else {
            self.request_checkpoints(replica);
            return Ok(false);
        }
        Ok(true)
    }

    /// Whether the disk has space for more of the copy. Logs when a wait for space begins.
    fn may_grow(&mut self, replica: &Replica<Data>, space: DiskSpace) -> bool {
        let may_grow = match space {
            DiskSpace::Enough => true,
            DiskSpace::Short => self.status.is_awaited,
            DiskSpace::Exhausted => false,
        };
        if !may_grow && !self.status.waits_for_space {
            tracing::warn!(shard = %replica.shard, "a split waits for free disk space");
        }
        self.status.waits_for_space = !may_grow;
        may_grow
    }

    /// Requests another checkpoint whenever the old shard has changes, so that the checkpoint with the split's
    /// cut is small. Also decides whether the fork is ready.
    fn request_checkpoints(&mut self, replica: &Replica<Data>) {
        let unsaved = replica.dirty();
        self.status.is_ready |= self.followed >= READY_CHECKPOINTS
            || (unsaved.bytes < READY_BYTES && unsaved.parts < READY_PARTS);
        if replica.has_changes() {
            replica.request_checkpoint();
        }
    }

    /// Copies the parts after `copied_upto` from the old shard's current checkpoint.
    fn copy_next(&mut self, replica: &Replica<Data>) -> Result<(), Broken> {
        let store = &replica.store;
        let shard = replica.shard;
        let keys = store.keys(shard, b"", self.copied_upto.as_deref(), PUT_PARTS_MAX)?;
        let departing = self.with_state(replica, |state| {
            keys.iter().map(|key| state.part_departs(key)).collect::<Vec<_>>()
        });
        let Some(departing) = departing else { return Ok(()) };
        self.has_copied_all = keys.is_empty();
        self.status.steps_count += 1;
        let mut parts = Vec::new();
        let mut bytes = 0;
        for (key, departs) in keys.into_iter().zip(departing) {
            if bytes >= STEP_BYTES {
                break;
            }
            if Some(&key) <= self.copied_upto.as_ref() {
                continue;
            }
            if !departs {
                self.copied_upto = last_fetched_key(&key).or(Some(key));
                continue;
            }
            if let Some(last) = self.share(replica, &key)? {
                self.copied_upto = Some(last);
                self.has_staged = true;
                continue;
            }
            let value = store.get(shard, &key)?.ok_or_else(|| store::Error::Damaged {
                shard,
                key: key.escape_ascii().to_string(),
                detail: "it is listed, but missing".to_owned(),
            })?;
            bytes += value.len();
            self.copied_upto = Some(key.clone());
            parts.push(Part { key, value });
        }
        self.put(replica, &parts)?;
        self.has_staged |= !parts.is_empty();
        // The changes that follow may write the same keys, and a number has each key only once.
        if self.has_copied_all {
            self.switch_staged(replica)?;
        }
        Ok(())
    }

    /// If the part at `key` is archived, stages it and some following parts for the new shard without copying
    /// them. Returns the key of the last staged part.
    fn share(&self, replica: &Replica<Data>, key: &[u8]) -> Result<Option<Bytes>, Broken> {
        let Some(last) = last_fetched_key(key) else { return Ok(None) };
        Ok(replica.store.share(replica.shard, self.new, self.checkpoint, key..=&last[..])?)
    }

    /// Copies one batch of a checkpoint's changes to the new shard. Skips changes to parts that the copy has
    /// not reached yet.
    fn copy_changes(
        &mut self,
        replica: &Replica<Data>,
        mut changes: Changes,
    ) -> Result<(), Broken> {
        self.switch_staged(replica)?;
        let upto = self.copied_upto.as_ref();
        let is_copied = |key: &Bytes| self.has_copied_all || Some(key) <= upto;
        let parts = self.with_state(replica, |state| {
            let is_followed = |key: &Bytes| is_copied(key) && state.part_departs(key);
            let all = std::iter::from_fn(|| changes.put.pop_front());
            let parts: Vec<_> = all.filter(|it| is_followed(&it.key)).take(PUT_PARTS_MAX).collect();
            if changes.put.is_empty() {
                changes.removed.retain(is_followed);
            }
            parts
        });
        let Some(parts) = parts else { return Ok(()) };
        self.put(replica, &parts)?;
        if changes.put.is_empty() {
            if self.has_copied_all {
                self.followed += 1;
            }
            return self.switch(replica, changes.removed, changes.dropped_prefixes);
        }
        self.changes.push_front(changes);
        Ok(())
    }

    /// Reads the old shard's state. `None` if the split has begun to end meanwhile: the state then no
    /// longer knows all departed keys.
    fn with_state<T>(&self, replica: &Replica<Data>, read: impl FnOnce(&State) -> T) -> Option<T> {
        replica.with(|data| {
            let progress = data.state().split_progress(self.status.number);
            progress.can_copy().then(|| read(data.state()))
        })
    }

    fn put(&mut self, replica: &Replica<Data>, parts: &[Part]) -> Result<(), Broken> {
        if !parts.is_empty() {
            replica.store.put(self.new, self.checkpoint, parts)?;
        }
        self.status.copied_bytes += parts.iter().map(|part| part.value.len() as u64).sum::<u64>();
        Ok(())
    }

    fn switch_staged(&mut self, replica: &Replica<Data>) -> Result<(), Broken> {
        if self.has_staged { self.switch(replica, Vec::new(), Vec::new()) } else { Ok(()) }
    }

    fn switch(
        &mut self,
        replica: &Replica<Data>,
        removed: Vec<Bytes>,
        dropped_prefixes: Vec<Bytes>,
    ) -> Result<(), Broken> {
        let number = self.checkpoint;
        let meta = RootMeta::encode(&SnapshotMeta::default(), &[]);
        replica.store.switch(self.new, Switch { number, meta, removed, dropped_prefixes })?;
        self.checkpoint = number.next();
        self.has_staged = false;
        Ok(())
    }

    fn finish(&mut self, replica: &Replica<Data>) {
        let state = self.with_state(replica, State::fork).flatten();
        if let (Some(done), Some(state)) = (self.done.take(), state) {
            drop(done.send(Forked { checkpoint: self.checkpoint, state }));
        }
    }
}

#[cfg(test)]
mod tests;
