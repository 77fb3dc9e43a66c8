//! Copies the replicas that are damaged or new, one at a time, and deletes those that have moved
//! away. A replica neither votes nor acknowledges log entries until it is complete.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId};
use journal::guard;
use parking_lot::Mutex;
use replica::repair::RefillError;
use replica::{checkpoint, repair};
use replication::group::snapshot_receive::IncomingSnapshots;
use replication::peers::memory::MemoryGauge;
use replication::peers::router::Router;
use shard_api::problem::CopyStatus;
use store::Stores;
use tokio::time::sleep;
use topology::Meta;

use crate::common::CommonParts;
use crate::disk::data_dir::DataDir;
use crate::disk::gauge::DiskGauge;
use crate::fatal::FatalCause;
use crate::local::groups::Groups;
use crate::local::shards::{LocalShards, Presence};
use crate::options::Options;
use crate::repair::inboxes::InboxCleaner;
use crate::repair::refill::Refill;
use crate::repair::repairer::{Remedy, Repairer};
use crate::repair::unrepaired::UnrepairedShards;

/// Time between two rounds.
const EVERY: Duration = Duration::from_millis(500);

/// The rate of a repair, in bytes per second.
const UNLIMITED: u64 = u64::MAX;

/// Keeps this node's replicas as the meta group has placed them.
pub(crate) struct ReplicaKeeper {
    me: NodeId,
    options: Arc<Options>,
    groups: Arc<Groups>,
    router: Arc<Router>,
    gauge: Arc<DiskGauge>,
    memory: Arc<MemoryGauge>,
    data_dir: Arc<DataDir>,
    stores: Arc<dyn Stores>,
    snapshots: Arc<IncomingSnapshots>,
    last_error: Mutex<Option<String>>,
    pub(crate) unrepaired: UnrepairedShards,
}

impl ReplicaKeeper {
    pub(crate) fn new(
        parts: &CommonParts,
        groups: Arc<Groups>,
        snapshots: Arc<IncomingSnapshots>,
    ) -> Self {
        Self {
            me: parts.me,
            options: parts.options.clone(),
            groups,
            router: parts.router.clone(),
            gauge: parts.gauge.clone(),
            memory: parts.memory.clone(),
            data_dir: parts.data_dir.clone(),
            stores: parts.environment.stores.clone(),
            snapshots,
            last_error: Mutex::default(),
            unrepaired: UnrepairedShards::default(),
        }
    }

    /// Why the last copy failed, until one succeeds.
    pub(crate) fn last_error(&self) -> Option<String> {
        self.last_error.lock().clone()
    }

    /// The checkpoints that this node is receiving, from any sender.
    pub(crate) fn copies(&self) -> Vec<CopyStatus> {
        self.snapshots.copies.status()
    }

    /// Keeps this node's replicas in place, repairs them and cleans their inboxes, until the node stops
    /// or a fatal error occurs.
    pub(crate) async fn run(self: Arc<Self>) -> Result<(), FatalCause> {
        let Self { me, groups, gauge, snapshots, .. } = &*self;
        let cleaner = InboxCleaner { me: *me, groups, gauge, snapshots };
        let repairer = self.repairer();
        // A copy may take hours, which the other shards must not wait for.
        tokio::select! {
            biased;
            failed = self.keep_replicas() => failed,
            failed = cleaner.run() => failed,
            failed = repairer.run() => failed,
        }
    }

    fn repairer(&self) -> Repairer<'_> {
        let Self { groups, router, data_dir, unrepaired, .. } = self;
        Repairer { groups, router, data_dir, unrepaired }
    }

    async fn keep_replicas(&self) -> Result<(), FatalCause> {
        // Only a node that has started with data can have remains of damage.
        let mut may_have_remains = self.groups.shards().is_some();
        let mut announced = BTreeSet::new();
        loop {
            if let Some(shards) = self.groups.shards() {
                for shard in self.in_order(shards) {
                    self.step(shards, shard, &mut announced).await?;
                }
                if may_have_remains && shards.has_started_data() && shards.damaged().is_empty() {
                    self.delete_remains(shards)?;
                    may_have_remains = false;
                }
            }
            sleep(EVERY).await;
        }
    }

    /// All shards that may run, with the shards that are moving to this node last. Moves are copied at a
    /// limited rate, and repairs must not wait for them.
    fn in_order(&self, shards: &LocalShards) -> Vec<ShardId> {
        let meta = shards.meta().unwrap_or_default();
        let is_arriving = |shard: &ShardId| {
            !shard.is_meta() && meta.holds(self.me, *shard) && !meta.keeps_vote(self.me, *shard)
        };
        let mut all = all_shards(&meta);
        all.retain(|shard| shard.is_meta() || shards.has_started_data());
        all.sort_by_key(is_arriving);
        all
    }

    /// Takes the next step for one shard. `announced` has the shards whose damage was logged.
    async fn step(
        &self,
        shards: &LocalShards,
        shard: ShardId,
        announced: &mut BTreeSet<ShardId>,
    ) -> Result<(), FatalCause> {
        let me = self.me;
        let local = shards.local_shard(shard);
        let Ok(_filling) = local.filling.try_lock() else { return Ok(()) };
        let meta = shards.meta().unwrap_or_default();
        let presence = shards.presence(shard);
        if !meta.holds(me, shard) {
            return match presence {
                Presence::Empty | Presence::Released => Ok(()),
                Presence::Started | Presence::Stopped | Presence::Damaged(_) => {
                    self.release(shards, shard).await
                }
            };
        }
        let is_replacement = meta.replacements().any(|(_, new)| new == me) && !meta.is_standby(me);
        let is_voter = meta.placements().get(&shard).is_none_or(|it| it.voters.contains(&me));
        match presence {
            Presence::Started => Ok(()),
            Presence::Stopped => shards.restart(shard).await,
            Presence::Empty if meta.state_of(me).is_none() => Ok(()),
            // Until its split ends, a new shard comes from this node's replica of the old one.
            Presence::Empty if meta.split().is_some_and(|it| it.new == shard) => Ok(()),
            // The leader fills an empty replica, as fast as it can: its group is a replica short.
            Presence::Empty if is_replacement || is_voter => shards.restart(shard).await,
            Presence::Damaged(why) if shard.is_meta() || meta.keeps_replica(me, shard) => {
                let repaired = self.repairer().repair_stopped(shards, shard).await;
                let from = match repaired.map_err(|it| self.data_dir.record_damage(shard, &it))? {
                    Remedy::Done => return shards.restart(shard).await,
                    Remedy::Waits => return Ok(()),
                    Remedy::CopyFrom(peers) => peers,
                };
                if announced.insert(shard) {
                    tracing::warn!(%shard, %why, "a store is damaged: a peer's checkpoint is fetched");
                }
                self.copy(shards, shard, from, UNLIMITED, "the shard is refilled and started").await
            }
            Presence::Empty | Presence::Damaged(_) | Presence::Released => {
                let rate = self.options.move_bytes_per_second;
                let from = Vec::from_iter(self.router.connected_peers());
                self.copy(shards, shard, from, rate, "copied a shard that moves to this node").await
            }
        }
    }

    /// Copies a shard from one of these peers and starts its group, and then logs `done`.
    async fn copy(
        &self,
        shards: &LocalShards,
        shard: ShardId,
        from: Vec<NodeId>,
        bytes_per_second: u64,
        done: &str,
    ) -> Result<(), FatalCause> {
        let Self { me, router, gauge, memory, snapshots, .. } = self;
        let refill =
            Refill { me: *me, shard, bytes_per_second, shards, router, gauge, memory, snapshots };
        if let Err(error) = refill.run(from).await {
            *self.last_error.lock() = Some(error.to_string());
            return self.retry_later(shard, error);
        }
        *self.last_error.lock() = None;
        shards.restart(shard).await?;
        tracing::info!(%shard, "{done}");
        Ok(())
    }

    /// Deletes the replica. The meta group is asked again after the group has stopped: until then,
    /// the shard may have moved back, and this replica may have acknowledged log entries that
    /// count.
    async fn release(&self, shards: &LocalShards, shard: ShardId) -> Result<(), FatalCause> {
        if shards.presence(shard) == Presence::Started {
            if self.moved_away_since(shard).await.is_none() {
                return Ok(());
            }
            let was_running = shards.close_group(shard).await?;
            if !was_running {
                return Ok(());
            }
            shards.set_presence(shard, Presence::Stopped);
        }
        let Some(since) = self.moved_away_since(shard).await else { return Ok(()) };
        let Ok(meta_group) = self.groups.meta_group() else { return Ok(()) };
        // From the meta group's checkpoint, `weir verify` learns that the shard is not lost.
        let is_saved = checkpoint::save_applied(&meta_group.replica).await;
        if !is_saved {
            return Ok(());
        }
        let storage = shards.storage();
        let released =
            repair::release(storage.store(), storage.journal(), storage.offload(), shard, since);
        if let Err(error) = released.await {
            return self.retry_later(shard, error);
        }
        if shards.presence(shard) == Presence::Stopped {
            tracing::info!(%shard, "deleted a shard that has moved to other nodes");
        }
        storage.free_forgotten(shard);
        shards.set_presence(shard, Presence::Released);
        Ok(())
    }

    /// The term and index of a log entry from which on this node's replica doesn't count towards the shard's
    /// quorum. `None` unless the meta group confirms now that this node no longer holds the shard.
    async fn moved_away_since(&self, shard: ShardId) -> Option<(u64, u64)> {
        let meta = self.groups.current_meta().await.ok()?;
        if meta.holds(self.me, shard) {
            return None;
        }
        Some(meta.placements()[&shard].since)
    }

    /// Leaves a failed step to the next round, unless the node must end.
    fn retry_later(&self, shard: ShardId, error: RefillError) -> Result<(), FatalCause> {
        if let RefillError::Broken(broken) = &error {
            return Err(self.data_dir.record_damage(shard, broken));
        }
        tracing::debug!(%shard, %error, "a replica is not ready yet");
        Ok(())
    }

    /// Deletes the damage notes and the store that was set aside, and allows the archive to delete its stray
    /// files. Call this once every damaged shard has been refilled.
    fn delete_remains(&self, shards: &LocalShards) -> Result<(), FatalCause> {
        let storage = shards.storage();
        if storage.had_damage_notes() {
            self.data_dir.forget_damage()?;
        }
        storage.archive().allow_deleting_strays();
        let store_dir = self.options.data_dir.join(guard::STORE_DIR);
        self.stores.remove_set_aside(&store_dir).map_err(store::Error::from)?;
        Ok(())
    }
}

/// The meta group, and then every data shard.
pub(crate) fn all_shards(meta: &Meta) -> Vec<ShardId> {
    let mut all = vec![ShardId::META];
    if let Some(map) = meta.map() {
        all.extend(map.shards());
    }
    all
}
