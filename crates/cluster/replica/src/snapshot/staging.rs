//! Stages the parts of an arriving snapshot in the store, under a checkpoint number of their own. Staged
//! parts don't survive an interruption of the transfer.

use std::sync::Arc;

use base::ShardId;
use bytes::Bytes;
use store::{CheckpointNumber, Error, Part, Store};
use streams::block_of_part;

use super::inbox::InboxGuard;
use super::ranges::BlockRange;
use crate::runtime::offload::Offload;
use crate::state::Replica;

/// Where a snapshot is staged.
#[derive(Clone)]
pub(super) struct Target {
    pub(super) store: Arc<dyn Store>,
    /// `None` if the shard's group does not run.
    pub(super) replica: Option<Arc<Replica>>,
    pub(super) shard: ShardId,
    pub(super) number: CheckpointNumber,
}

impl Target {
    /// Runs `change` on the store. If the shard has a replica, holds its `writing` lock so that their writes
    /// don't overlap.
    fn change<T>(&self, change: impl FnOnce(&dyn Store) -> T) -> T {
        let _writing = self.replica.as_ref().map(|replica| replica.writing.lock());
        change(&*self.store)
    }

    pub(super) fn put(&self, parts: &[Part]) -> Result<(), Error> {
        self.change(|store| store.put(self.shard, self.number, parts))
    }

    /// Stages the first blocks of `range` by sharing the archived copy of shard `from` instead of
    /// copying them. Returns the number of the last shared block; `None` if none was shared.
    pub(super) fn share(&self, from: ShardId, range: BlockRange) -> Result<Option<u64>, Error> {
        let first = range.key(range.first);
        let last = range.key(range.last);
        let keys = &first[..]..=&last[..];
        let shared = self.change(|store| store.share(from, self.shard, self.number, keys))?;
        Ok(shared.and_then(|key| block_of_part(&key)).map(|last| last.block.0))
    }

    fn abandon(&self) {
        if let Err(error) = self.change(|store| store.abandon(self.shard, self.number)) {
            tracing::warn!(shard = %self.shard, %error, "cannot delete a failed snapshot's parts");
        }
    }
}

/// The parts of a received snapshot, staged in the store under their own checkpoint number. Dropping
/// this value without closing it deletes the parts on another thread.
pub(super) struct StagedParts {
    pub(super) target: Target,
    /// Locked until the parts are installed or deleted: the next transfer may use the same number.
    pub(super) inbox: Option<InboxGuard>,
    offload: Offload,
    is_closed: bool,
}

impl StagedParts {
    pub(super) fn new(target: Target, offload: Offload) -> Self {
        Self { target, inbox: None, offload, is_closed: false }
    }

    pub(super) fn number(&self) -> CheckpointNumber {
        self.target.number
    }

    pub(super) fn offload(&self) -> &Offload {
        &self.offload
    }

    /// Makes the staged parts the shard's checkpoint, with `meta` as its metadata.
    pub(super) fn replace(self, meta: Bytes) -> Result<(), Error> {
        let Target { store, shard, number, .. } = &self.target;
        let replaced = store.replace(*shard, *number, meta);
        self.close();
        replaced
    }

    /// Marks the staged parts as installed, so that dropping this value does not delete them from the
    /// store.
    pub(super) fn close(mut self) {
        self.is_closed = true;
        if let Some(inbox) = &mut self.inbox {
            inbox.note_installed();
        }
    }
}

impl Drop for StagedParts {
    fn drop(&mut self) {
        if self.is_closed {
            return;
        }
        let target = self.target.clone();
        let inbox = self.inbox.take();
        self.offload.spawn(move || {
            target.abandon();
            drop(inbox);
        });
    }
}
