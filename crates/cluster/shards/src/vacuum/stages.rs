//! The work of one node in a vacuum. Each stage removes copies that the ones before it have left behind.
//!
//! *Invariant:* afterwards no file of the node has a byte of what was removed before [`Stages::prepare`], unless
//! [`Stages::arrivals`] has changed since the work began.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId, is_full};
use bytes::Bytes;
use replica::machine::Broken;
use replica::parts::Pinned;
use replica::state::Replica;
use replica::vacuum::Purge;
use replica::{checkpoint, log, vacuum};
use replication::group::shard::RaftGroup;
use replication::group::snapshot_receive::IncomingSnapshots;
use replication::requests::replica_acks;
use shard_api::{NodeState, ProposeError, Turn, VacuumStage};
use store::{Obstacle, Part, Shrinking};
use streams::command::{Command, ShardCommand};
use streams::id::{BlockKey, StreamNumber};
use streams::{Remains, blanked_blocks, open_blocks_to_blank};
use tokio::time::timeout;

use super::progress::{Failure, Progress, Wait};
use crate::common::CommonParts;
use crate::local::groups::Groups;
use crate::local::intake::Intake;
use crate::local::shards::LocalShards;
use crate::local::storage::Storage;
use crate::repair::keeper::all_shards;

/// The time for one attempt to catch up with a leader.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(4);

/// Blanked blocks take room beside their old copies. After this many bytes, the archive first gets rid of those.
const BLANKED_BYTES_MAX: u64 = 1 << 30;

/// What the stages need of the node.
pub(super) struct Stages {
    pub(super) common: Arc<CommonParts>,
    pub(super) groups: Arc<Groups>,
    pub(super) intake: Arc<Intake>,
    pub(super) snapshots: Arc<IncomingSnapshots>,
}

/// Counts the ways in which old bytes can come back to this node, or get into a new shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Arrivals {
    copies_count: u64,
    repaired_count: u64,
    next_split: u64,
}

impl Stages {
    pub(super) fn arrivals(&self) -> Arrivals {
        Arrivals {
            copies_count: self.snapshots.copies.begun_count(),
            repaired_count: self
                .groups
                .storage()
                .map_or(0, |it| it.archive().status().repaired_parts_count),
            next_split: self.groups.meta().map_or(0, |meta| meta.split_next()),
        }
    }

    /// Checks the room, and has all shards forget the replies that they keep for this node, which may contain a user's data.
    /// All nodes do this before the first one works.
    pub(super) async fn prepare(&self, progress: &Progress) -> Result<(), Failure> {
        // A node that has yet to join has no data.
        let Some(shards) = self.groups.shards() else { return Ok(()) };
        let store = shards.storage().store().clone();
        let stored_bytes = shards.storage().offload().run(move || store.stored_bytes()).await;
        self.check_room(stored_bytes.saturating_mul(store::limits::ROOM_PER_LIVE))?;
        let meta = loop {
            match self.groups.current_meta().await {
                Ok(meta) => break meta,
                Err(_) => progress.wait(Some(Wait::Leader(ShardId::META))).await?,
            }
        };
        let gone: Vec<NodeId> = meta.nodes_that(NodeState::is_lost).into_iter().collect();
        for shard in all_shards(&meta).into_iter().filter(|shard| !shard.is_meta()) {
            // A command displaces the replies that have arrived when it is sent. Only for the second are those all earlier ones.
            for _ in 0..2 {
                self.propose(progress, shard, ShardCommand::ForgetReplies { gone: gone.clone() })
                    .await?;
            }
        }
        Ok(())
    }

    /// Goes through all stages. Returns the arrivals at their beginning.
    pub(super) async fn run(&self, progress: &Progress) -> Result<Arrivals, Failure> {
        let Some(shards) = self.groups.shards() else { return Ok(self.arrivals()) };
        let storage = shards.storage();
        let arrivals = self.settle(progress, shards).await?;
        self.delete_inboxes(storage).await?;
        for group in shards.data_groups() {
            while group.replica.with(|data| data.state().has_abandoned_outcomes())
                && !group.replica.is_closed()
            {
                progress.wait(Some(Wait::Outcomes(group.shard))).await?;
            }
        }
        let groups = shards.groups();
        for group in &groups {
            self.catch_up(progress, group).await?;
        }
        // The log is purged only at the end, when the followers are well beyond these positions.
        self.check_room(0)?;
        log::retire_segments(storage.journal()).await.map_err(Failure::Disk)?;
        let retired_logs =
            BTreeMap::from_iter(groups.iter().map(|it| (it.shard, it.replica.last_index())));
        for group in groups.iter().filter(|group| !group.shard.is_meta()) {
            self.blank_open_blocks(progress, group).await?;
            self.blank_sealed_blocks(progress, storage, &group.replica).await?;
            self.empty_removed_blocks(progress, storage, &group.replica).await?;
        }
        progress.begin(VacuumStage::Archive);
        compact_archive(progress, storage).await?;
        progress.begin(VacuumStage::Store);
        self.copy_store(progress, storage).await?;
        progress.begin(VacuumStage::Journal);
        purge_journal(progress, shards, &retired_logs).await?;
        Ok(arrivals)
    }

    /// Fails unless the disk has room for `bytes`, and for the two segments that a vacuum begins in the journal.
    fn check_room(&self, bytes: u64) -> Result<(), Failure> {
        let needed_bytes = bytes.saturating_add(2 * self.common.options.segment_bytes);
        match needed_bytes.saturating_sub(self.common.gauge.room_for_copy()) {
            0 => Ok(()),
            lacking_bytes => Err(Failure::NoRoom { lacking_bytes }),
        }
    }

    /// Waits until the node has exactly its replicas, all of them running, and no copy arrives.
    async fn settle(&self, progress: &Progress, shards: &LocalShards) -> Result<Arrivals, Failure> {
        loop {
            let arrivals = self.arrivals();
            let meta = shards.meta().unwrap_or_default();
            let store = shards.storage().store();
            let is_stored = |shard| !matches!(store.root(shard), Ok(None));
            let mut held = all_shards(&meta);
            held.retain(|shard| meta.holds(self.common.me, *shard));
            let is_unsettled = |shard: &ShardId| match shards.group(*shard) {
                Some(_) => !held.contains(shard),
                None => held.contains(shard) || is_stored(*shard),
            };
            let known = held.iter().copied().chain(store.shards()).filter(|it| !it.is_inbox());
            let arriving = self.snapshots.copies.status().into_iter().map(|copy| copy.shard);
            match known.filter(is_unsettled).chain(arriving).next() {
                _ if meta.split().is_some() => progress.wait(Some(Wait::Split)).await?,
                Some(shard) => progress.wait(Some(Wait::Replica(shard))).await?,
                None => return Ok(arrivals),
            }
        }
    }

    async fn delete_inboxes(&self, storage: &Storage) -> Result<(), Failure> {
        for id in storage.store().shards().into_iter().filter(|id| id.is_inbox()) {
            let mut inbox = self.snapshots.inbox(id.owner()).lock_owned().await;
            let store = storage.store().clone();
            let deleted = storage.offload().bulk().run(move || inbox.delete(&*store)).await;
            deleted.map_err(store_failure)?;
        }
        Ok(())
    }

    /// Waits until a checkpoint has all that was committed before this call.
    async fn catch_up(&self, progress: &Progress, group: &RaftGroup) -> Result<(), Failure> {
        let RaftGroup { shard, replica, .. } = group;
        let attempt =
            || timeout(CATCH_UP_TIMEOUT, replica_acks::catch_up(&self.common.router, group));
        while !matches!(attempt().await, Ok(Ok(()))) {
            check_open(replica)?;
            progress.wait(Some(Wait::Leader(*shard))).await?;
        }
        while !checkpoint::save_applied(replica).await {
            check_open(replica)?;
            progress.wait(Some(Wait::Checkpoint(*shard))).await?;
        }
        progress.add(0);
        Ok(())
    }

    /// Proposes a command that may be repeated, until it is applied.
    async fn propose(
        &self,
        progress: &Progress,
        shard: ShardId,
        command: ShardCommand,
    ) -> Result<(), Failure> {
        loop {
            match self.intake.write(shard, Command::Shard(command.clone()), Turn::default()).await {
                Ok(streams::reply::Reply::Ok) => return Ok(()),
                Err(error @ (ProposeError::Fenced { .. } | ProposeError::NeedsFormat { .. })) => {
                    return Err(Failure::Refused { shard, error });
                }
                Ok(_) | Err(_) => progress.wait(Some(Wait::Leader(shard))).await?,
            }
        }
    }

    /// An open block is part of the replicated state, so a command blanks it on all replicas. One that is sealed meanwhile is
    /// among the sealed blocks of the checkpoint that follows.
    async fn blank_open_blocks(
        &self,
        progress: &Progress,
        group: &RaftGroup,
    ) -> Result<(), Failure> {
        let mut next = Some(StreamNumber(0));
        while let Some(from) = next {
            let step =
                read(&group.replica, move |stored| open_blocks_to_blank(stored, from)).await?;
            if !step.found.is_empty() {
                self.propose(progress, group.shard, ShardCommand::BlankOpenBlocks(step.found))
                    .await?;
            }
            progress.add(0);
            next = step.next;
        }
        self.catch_up(progress, group).await
    }

    async fn blank_sealed_blocks(
        &self,
        progress: &Progress,
        storage: &Storage,
        replica: &Arc<Replica>,
    ) -> Result<(), Failure> {
        let mut next = Some(BlockKey::default());
        let mut uncompacted_bytes = 0;
        while let Some(from) = next {
            let step = read(replica, move |stored| blanked_blocks(stored, from)).await?;
            uncompacted_bytes += self.rewrite(progress, storage, replica, step.found).await?;
            if uncompacted_bytes >= BLANKED_BYTES_MAX {
                uncompacted_bytes = 0;
                let blanked_bytes = progress.report().bytes;
                progress.begin(VacuumStage::Archive);
                compact_archive(progress, storage).await?;
                progress.begin(VacuumStage::Blocks);
                progress.add(blanked_bytes);
            }
            next = step.next;
        }
        Ok(())
    }

    /// A bundle keeps the bytes of its removed blocks until it is written again.
    async fn empty_removed_blocks(
        &self,
        progress: &Progress,
        storage: &Storage,
        replica: &Arc<Replica>,
    ) -> Result<(), Failure> {
        let mut next = Some(Bytes::new());
        while let Some(after) = next {
            let bundles = storage.bundles().clone();
            let shard = replica.shard();
            let step = read(replica, move |stored| {
                let Remains { found, next } = bundles.blocks_beside_removed(shard, &after)?;
                let mut blocks = Vec::new();
                for key in found {
                    blocks.extend(stored.0.get(&key)?.map(|value| (key, value)));
                }
                Ok(Remains { found: blocks, next })
            });
            let step = step.await?;
            self.rewrite(progress, storage, replica, step.found).await?;
            next = step.next;
        }
        Ok(())
    }

    /// Returns the size of the blocks.
    async fn rewrite(
        &self,
        progress: &Progress,
        storage: &Storage,
        replica: &Arc<Replica>,
        blocks: Vec<(Bytes, Bytes)>,
    ) -> Result<u64, Failure> {
        let bytes = blocks.iter().map(|(_, value)| value.len() as u64).sum();
        if !blocks.is_empty() {
            self.check_room(bytes)?;
            let parts = blocks.into_iter().map(|(key, value)| Part { key, value }).collect();
            let rewritten = vacuum::rewrite(replica, storage.checkpointer(), parts).await;
            if !rewritten.map_err(|broken| replica_failure(replica, &broken))? {
                return Err(Failure::Closed);
            }
        }
        progress.add(bytes);
        Ok(bytes)
    }

    async fn copy_store(&self, progress: &Progress, storage: &Storage) -> Result<(), Failure> {
        let demand = storage.shrinker().demand_copy();
        storage.wake_checkpointer();
        while !storage.shrinker().has_met(demand) {
            let state = storage.shrinker().get();
            progress.set_left(state.to_copy_bytes());
            let cause = match state {
                Shrinking::Postponed(Obstacle::NoRoom { needed_bytes }) => {
                    let room_bytes = self.common.gauge.room_for_copy();
                    return Err(Failure::NoRoom {
                        lacking_bytes: needed_bytes.saturating_sub(room_bytes).max(1),
                    });
                }
                Shrinking::Postponed(Obstacle::Mounted) => return Err(Failure::Mounted),
                Shrinking::Postponed(Obstacle::NameTaken) => return Err(Failure::NameTaken),
                Shrinking::Postponed(Obstacle::Damage) => Some(Wait::Repair),
                Shrinking::Postponed(Obstacle::InUse) => Some(Wait::Readers),
                Shrinking::Postponed(Obstacle::Emptying)
                | Shrinking::Idle
                | Shrinking::Measuring
                | Shrinking::Copying { .. }
                | Shrinking::Deleting => None,
            };
            progress.wait(cause).await?;
        }
        Ok(())
    }
}

async fn compact_archive(progress: &Progress, storage: &Storage) -> Result<(), Failure> {
    let offload = storage.offload().bulk();
    let archive = storage.archive().clone();
    offload.run(move || archive.retire_files()).await.map_err(store_failure)?;
    loop {
        let archive = storage.archive().clone();
        let left = offload.run(move || archive.retired_files()).await.map_err(store_failure)?;
        if left.count == 0 {
            return Ok(());
        }
        if left.lacking_bytes > 0 {
            return Err(Failure::NoRoom { lacking_bytes: left.lacking_bytes });
        }
        progress.set_left(left.live_bytes);
        let is_damaged = !storage.archive().status().damage.is_empty();
        let is_read = (left.live_bytes == 0).then_some(Wait::Readers);
        progress.wait(if is_damaged { Some(Wait::Repair) } else { is_read }).await?;
    }
}

/// `retired_logs` has the last index that each shard may have in a retired segment.
async fn purge_journal(
    progress: &Progress,
    shards: &LocalShards,
    retired_logs: &BTreeMap<ShardId, u64>,
) -> Result<(), Failure> {
    let journal = shards.storage().journal();
    while journal.has_retired_segments() {
        let mut cause = None;
        for RaftGroup { shard, replica, .. } in shards.groups() {
            let index = retired_logs.get(&shard).copied().unwrap_or(u64::MAX);
            if replica.purge_wanted() < index {
                replica.request_checkpoint();
                if vacuum::purge_up_to(&replica, index) == Purge::HeldForFollower {
                    cause = Some(Wait::Follower(shard));
                }
            }
        }
        // The journal deletes segments only between two syncs.
        log::sync(journal).await.map_err(|broken| Failure::Disk(std::io::Error::other(broken)))?;
        progress.wait(cause).await?;
    }
    Ok(())
}

/// Reads from the replica's current checkpoint, on another thread.
async fn read<T: Send + 'static>(
    replica: &Arc<Replica>,
    read: impl FnOnce(&Pinned<'_>) -> Result<T, Broken> + Send + 'static,
) -> Result<T, Failure> {
    let store = replica.store.clone();
    let shard = replica.shard();
    let job = move || store.pin(shard)?.map(|pin| read(&Pinned(&*pin))).transpose();
    let found = replica.offload.bulk().run(job).await;
    check_open(replica)?;
    found.map_err(|broken| replica_failure(replica, &broken))?.ok_or(Failure::Closed)
}

fn check_open(replica: &Replica) -> Result<(), Failure> {
    if replica.is_closed() { Err(Failure::Closed) } else { Ok(()) }
}

/// Ends the node, as any reader would, unless the disk is only full or the archive can be repaired.
fn replica_failure(replica: &Replica, broken: &Broken) -> Failure {
    match broken {
        Broken::Store(store::Error::Io(error)) if is_full(error) => Failure::DiskFull,
        broken => Failure::Disk(replica.break_with(broken)),
    }
}

fn store_failure(error: store::Error) -> Failure {
    Failure::Disk(std::io::Error::other(error))
}
