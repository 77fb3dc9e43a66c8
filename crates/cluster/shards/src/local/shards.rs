//! The shards that a node knows, whether it has replicas of them or not, and the starting and
//! stopping of their groups. Leaderships are not transferred here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base::{Format, NodeId, ShardId};
use bytes::Bytes;
use journal::Witness;
use journal::guard::{DamagedPart, Identity};
use parking_lot::{Mutex, RwLock};
use replica::machine::Broken;
use replica::machine::data::{Data, ReplicaMachine};
use replica::meta::view;
use replica::repair::archived;
use replica::state::Replica;
use replica::{log, repair};
use replication::group::shard::RaftGroup;
use replication::group::typed::{DataGroup, GroupOf, MetaGroup};
use replication::peers::router::Router;
use replication::requests::gateway::handle::Handle;
use replication::requests::shard::Shard;
use shard_api::{NodeError, Subscriber};
use streams::State;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};
use topology::{Meta, SHARDS_MAX, ShardMap};

use crate::common::CommonParts;
use crate::disk::data_dir::DataDir;
use crate::environment::ShardThreads;
use crate::fatal::FatalCause;
use crate::local::starters::{GatewayStarter, GroupStarter};
use crate::local::storage::{OpenReplica, Storage};
use crate::tasks::Tasks;

/// How long to wait for pending log appends to be answered after a group is shut down, for example after a
/// panic.
const REMAINS_TIMEOUT: Duration = Duration::from_secs(10);

/// Total time limit for stopping the Raft groups and the checkpointer at shutdown.
const ENDS_WITHIN: Duration = Duration::from_secs(7);

/// Keeps the state of each shard on this node, and starts and stops its group.
pub(crate) struct LocalShards {
    me: NodeId,
    by_id: RwLock<BTreeMap<ShardId, Arc<LocalShard>>>,
    /// The meta group, while it runs.
    meta_group: RwLock<Option<MetaGroup>>,
    storage: Storage,
    data_dir: Arc<DataDir>,
    router: Arc<Router>,
    /// The map while the cluster forms.
    first_map: ShardMap,
    threads: ShardThreads,
    gateway_starter: GatewayStarter,
    group_starter: GroupStarter,
    tasks: Tasks,
    /// Whether the groups of data shards may run: see [`LocalShards::start_data`].
    has_started_data: AtomicBool,
    is_stopping: AtomicBool,
}

/// A shard of this node, whether its group runs or not.
pub(crate) struct LocalShard {
    /// A data shard, while its group runs.
    running: watch::Sender<Option<Arc<Shard>>>,
    /// None for the meta group.
    gateway: Option<Handle>,
    /// None for the meta group.
    subscriber: Option<Subscriber>,
    presence: Mutex<Presence>,
    /// The keys of the archived parts that are needed to apply the shard's log. Set only if the loss of such
    /// parts is the sole reason why the shard's group cannot start.
    needed_parts: Mutex<Vec<Bytes>>,
    /// Held while a replica is copied, started or deleted.
    pub(crate) filling: tokio::sync::Mutex<()>,
}

/// The state of a shard's replica on this node: running, stopped, empty, damaged or deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    /// The shard's Raft group runs, or is being rebuilt.
    Started,
    /// The shard's data is intact, and its Raft group is stopped.
    Stopped,
    /// This node has never had a log entry of the shard.
    Empty,
    /// The store lacks the shard's data, for this reason. After a restart, a shard whose replica was
    /// released also has this state.
    Damaged(String),
    /// The node has deleted its replica.
    Released,
}

impl LocalShards {
    /// Opens the journal and the store, and starts every group whose data is intact. Data shards are left to
    /// [`LocalShards::start_data`] if the cluster's format may be below [`Format::OLDEST`]. `restarted` says that the
    /// groups may have run here before: they then don't vote until old leases have expired.
    pub(crate) async fn start(
        parts: &CommonParts,
        identity: Identity,
        witness: &Witness,
        restarted: bool,
    ) -> Result<Self, FatalCause> {
        let (storage, notes) = Storage::open(parts, witness)?;
        let shards = Self {
            me: identity.node,
            by_id: RwLock::default(),
            meta_group: RwLock::default(),
            data_dir: parts.data_dir.clone(),
            router: parts.router.clone(),
            first_map: parts.first_map.clone(),
            threads: parts.threads.clone(),
            gateway_starter: GatewayStarter::new(parts, identity),
            group_starter: GroupStarter::new(
                parts,
                storage.journal().clone(),
                storage.archive().clone(),
            ),
            storage,
            tasks: Tasks::default(),
            has_started_data: AtomicBool::new(false),
            is_stopping: AtomicBool::new(false),
        };
        shards.survey(&notes, witness).await?;
        shards.start_if_intact(ShardId::META, restarted).await?;
        // A cluster that forms has no data, and gets its format only once all groups have leaders.
        let has_format = shards.meta().is_some_and(|meta| meta.format() >= Format::OLDEST);
        if has_format || !shards.data_dir.is_formed() {
            shards.start_data(restarted).await?;
        }
        Ok(shards)
    }

    /// Records the presence of the meta group, and of every data shard of which the data directory has anything.
    async fn survey(&self, notes: &[DamagedPart], witness: &Witness) -> Result<(), FatalCause> {
        let storage = &self.storage;
        // Only the meta group can tell whether a node of a formed cluster gets a shard.
        let mut required = BTreeSet::from([ShardId::META]);
        if !self.data_dir.is_formed() {
            required.extend(self.first_map.shards());
        }
        let mut data_shards = required.clone();
        data_shards.extend(storage.journal().shards());
        data_shards.extend(notes.iter().map(|note| note.shard));
        data_shards.extend(witness.checkpoints.keys());
        data_shards.extend((0..SHARDS_MAX).map(ShardId).filter(|it| storage.is_stored(*it)));
        data_shards.remove(&ShardId::META);

        for shard in [ShardId::META].into_iter().chain(data_shards) {
            if !shard.is_meta() && !storage.has_log(shard) && storage.has_unfinished_fork(shard) {
                storage.forget(shard).await?;
            }
            let damage =
                repair::damage(&**storage.store(), storage.journal(), shard, notes, witness)?;
            let is_empty =
                !required.contains(&shard) && !storage.has_log(shard) && !storage.is_stored(shard);
            let needed =
                if damage.is_none() { archived::needed_parts(shard, notes) } else { Vec::new() };
            let lost = archived::first_unreadable(&**storage.store(), shard, &needed)?;
            let is_lost = lost.is_some();
            let presence = match (damage, lost) {
                (Some(why), _) => Presence::Damaged(why),
                (None, Some(error)) => Presence::Damaged(error.to_string()),
                (None, None) if is_empty => Presence::Empty,
                (None, None) => Presence::Stopped,
            };
            let local = self.new_shard(shard, presence);
            *local.needed_parts.lock() = if is_lost { needed } else { Vec::new() };
            self.by_id.write().insert(shard, local);
        }
        Ok(())
    }

    /// Starts every data shard whose data is intact, unless that is done. As a leader, a shard would switch to the rules
    /// of [`Format::OLDEST`], so the cluster must have that format.
    pub(crate) async fn start_data(&self, restarted: bool) -> Result<(), FatalCause> {
        if self.has_started_data() {
            return Ok(());
        }
        let known = Vec::from_iter(self.by_id.read().keys().copied());
        for shard in known.into_iter().filter(|shard| !shard.is_meta()) {
            self.start_if_intact(shard, restarted).await?;
        }
        // A split that was cancelled may have left parts that no checkpoint refers to.
        if let Some(map) = self.map() {
            let next = ShardId(map.len());
            if !self.storage.has_log(next) {
                self.storage.free_forgotten(next);
            }
        }
        self.has_started_data.store(true, Ordering::SeqCst);
        Ok(())
    }

    pub(crate) fn has_started_data(&self) -> bool {
        self.has_started_data.load(Ordering::SeqCst)
    }

    /// Starts a shard's group. If the shard's data is damaged, records the reason instead.
    async fn start_if_intact(&self, shard: ShardId, restarted: bool) -> Result<(), FatalCause> {
        if self.presence(shard) != Presence::Stopped {
            return Ok(());
        }
        match self.load(shard).await {
            Ok(replica) => self.start_group(replica, restarted).await,
            Err(broken) if repair::damaged_part(shard, &broken).is_some() => {
                self.set_presence(shard, Presence::Damaged(broken.to_string()));
                Ok(())
            }
            Err(broken) => Err(broken.into()),
        }
    }

    /// The keys of the lost archived parts without which a shard's group cannot start: see
    /// [`LocalShard::needed_parts`]. Empty once a refill has deleted the shard's checkpoint.
    pub(crate) fn needed_parts(&self, shard: ShardId) -> Vec<Bytes> {
        let local = self.local_shard(shard);
        let mut needed = local.needed_parts.lock();
        if !matches!(self.storage.store().root(shard), Ok(Some(_))) {
            needed.clear();
        }
        needed.clone()
    }

    /// Records `key` as an archived part without which the shard's group cannot start.
    pub(crate) fn need_part(&self, shard: ShardId, key: Bytes) {
        let local = self.local_shard(shard);
        let mut needed = local.needed_parts.lock();
        if !needed.contains(&key) {
            needed.insert(0, key);
        }
    }

    /// Opens the replica of a data shard whose Raft group is not running, without starting the group.
    pub(crate) async fn load_stopped(&self, shard: ShardId) -> Result<Arc<Replica<Data>>, Broken> {
        self.storage.load_replica(shard).await
    }

    async fn load(&self, shard: ShardId) -> Result<OpenReplica, Broken> {
        if shard.is_meta() {
            self.storage.open_replica(shard, None)
        } else {
            self.storage.load_replica(shard).await.map(OpenReplica::Data)
        }
    }

    /// Starts the group of a shard whose data is intact again.
    pub(crate) async fn restart(&self, shard: ShardId) -> Result<(), FatalCause> {
        let loaded = self.load(shard).await;
        let replica = loaded.map_err(|broken| self.data_dir.record_damage(shard, &broken))?;
        self.start_group(replica, true).await
    }

    /// Starts the group of a shard that a split has made, with the state of its first checkpoint.
    pub(crate) async fn start_forked(
        &self,
        shard: ShardId,
        state: State,
    ) -> Result<(), FatalCause> {
        let has_voted = self.storage.journal().log_state(shard).vote.is_some();
        let opened = self.storage.open_replica(shard, Some(state));
        let replica = opened.map_err(|broken| self.data_dir.record_damage(shard, &broken))?;
        self.start_group(replica, has_voted).await
    }

    async fn start_group(&self, replica: OpenReplica, restarted: bool) -> Result<(), FatalCause> {
        match replica {
            OpenReplica::Meta(replica) => {
                self.start_raft(replica, restarted, |group| *self.meta_group.write() = Some(group))
                    .await
            }
            OpenReplica::Data(replica) => {
                let shard = replica.shard();
                let serve = |group| {
                    let started = self.group_starter.serve(group, self.gateway(shard), &self.tasks);
                    self.local_shard(shard).running.send_replace(Some(started));
                };
                self.start_raft(replica, restarted, serve).await
            }
        }
    }

    /// Starts the Raft group of a replica, and passes it to `publish` on the shard's thread.
    async fn start_raft<M: ReplicaMachine>(
        &self,
        replica: Arc<Replica<M>>,
        restarted: bool,
        publish: impl FnOnce(GroupOf<M>),
    ) -> Result<(), FatalCause> {
        let shard = replica.shard();
        let meta = self.meta().unwrap_or_default();
        let followed = replica.follow_write_offs(&meta);
        followed.map_err(|broken| self.data_dir.record_damage(shard, &broken))?;
        let start = async {
            self.storage.watch(replica.clone());
            let map = self.map_with(shard);
            publish(self.group_starter.start(replica, map, restarted, &self.tasks).await?);
            self.set_presence(shard, Presence::Started);
            Ok(())
        };
        self.threads.of(shard).within(start).await
    }

    /// The shard map that this node knows; `None` if there is no map, or if the map doesn't contain `shard`.
    fn map_with(&self, shard: ShardId) -> Option<ShardMap> {
        let map = match self.map() {
            Some(map) => map,
            None if self.data_dir.is_formed() => return None,
            None => self.first_map.clone(),
        };
        (shard.0 < map.len()).then_some(map)
    }

    /// Rebuilds groups in which openraft panicked, from their last checkpoints: such a panic ends
    /// the group, not the node. The new group doesn't vote until old leases have expired.
    pub(crate) async fn rebuild_panicked(&self) -> Result<(), FatalCause> {
        for group in self.groups() {
            match group.ended().await {
                Some(openraft::errors::Fatal::Panicked) => {
                    let shard = group.shard;
                    tracing::error!(%shard, "openraft panicked: rebuilding the shard's group");
                    let was_running = self.close_group(shard).await?;
                    if was_running {
                        self.restart(shard).await?;
                    }
                }
                Some(openraft::errors::Fatal::StorageError(error)) => {
                    return Err(FatalCause::unlocated(NodeError::Refused(error.to_string())));
                }
                // openraft says no more than this after a panic in `apply`, which may have left the state half changed.
                Some(openraft::errors::Fatal::Stopped) if self.is_meant_to_run(&group) => {
                    let cause = format!("the state machine of shard {} has ended", group.shard);
                    return Err(FatalCause::unlocated(NodeError::Refused(cause)));
                }
                Some(openraft::errors::Fatal::Stopped) | None => {}
            }
        }
        Ok(())
    }

    /// Whether this node has neither closed this very group nor begun to stop.
    fn is_meant_to_run(&self, group: &RaftGroup) -> bool {
        !self.is_stopping() && self.group(group.shard).is_some_and(|it| it.is_clone_of(group))
    }

    /// Ends a shard's group, and syncs everything that its log has received. Returns false if none
    /// runs.
    pub(crate) async fn close_group(&self, shard: ShardId) -> Result<bool, FatalCause> {
        // A data shard's tasks end with `running`, and answer their requests until then.
        let running = self.local_shard(shard).running.send_replace(None);
        let meta = self.meta_group.write().take_if(|_| shard.is_meta());
        let Some(group) = running.as_ref().map(|it| &*it.group).or(meta.as_deref()) else {
            return Ok(false);
        };
        drop(group.raft.shutdown().await);
        let remains = group.feed.stop();
        drop(timeout(REMAINS_TIMEOUT, remains.drained()).await);
        log::sync(self.storage.journal()).await.map_err(FatalCause::of_journal)?;
        group.replica.close()?;
        Ok(true)
    }

    /// Stops all groups, with every accepted write on disk, and within a fixed time even if
    /// something hangs. Returns what it gave up waiting for.
    pub(crate) async fn stop(&self) -> Vec<String> {
        self.is_stopping.store(true, Ordering::SeqCst);
        let deadline = Instant::now() + ENDS_WITHIN;
        let mut skipped = Vec::new();
        let groups = async {
            for group in self.groups() {
                drop(group.raft.shutdown().await);
            }
        };
        if timeout_at(deadline, groups).await.is_err() {
            skipped.push("the end of its shards".to_owned());
        }
        skipped.extend(self.storage.stop(deadline).await);
        self.tasks.abort_all();
        skipped
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::SeqCst)
    }

    pub(crate) fn storage(&self) -> &Storage {
        &self.storage
    }

    /// The shard with this id. One that is new to this node is added without a replica.
    pub(crate) fn local_shard(&self, shard: ShardId) -> Arc<LocalShard> {
        let mut by_id = self.by_id.write();
        by_id.entry(shard).or_insert_with(|| self.new_shard(shard, Presence::Empty)).clone()
    }

    /// Creates a `LocalShard`. For a data shard, also starts the gateway and the subscriptions that serve this
    /// node's clients.
    fn new_shard(&self, shard: ShardId, presence: Presence) -> Arc<LocalShard> {
        let running = watch::Sender::new(None);
        let (gateway, subscriber) = if shard.is_meta() {
            (None, None)
        } else {
            let (gateway, subscriber) = self.gateway_starter.start(shard, &running, &self.tasks);
            (Some(gateway), Some(subscriber))
        };
        let presence = Mutex::new(presence);
        let filling = tokio::sync::Mutex::default();
        let needed_parts = Mutex::default();
        Arc::new(LocalShard { running, gateway, subscriber, presence, needed_parts, filling })
    }

    /// The gateway of a data shard, which is added if it is new.
    pub(crate) fn gateway(&self, shard: ShardId) -> Handle {
        self.local_shard(shard).gateway.clone().expect("a data shard has a gateway")
    }

    /// Creates subscriptions to a shard for this node's clients.
    pub(crate) fn subscriber(&self, shard: ShardId) -> Option<Subscriber> {
        self.by_id.read().get(&shard)?.subscriber.clone()
    }

    pub(crate) fn presence(&self, shard: ShardId) -> Presence {
        self.local_shard(shard).presence.lock().clone()
    }

    pub(crate) fn set_presence(&self, shard: ShardId, presence: Presence) {
        *self.local_shard(shard).presence.lock() = presence;
    }

    pub(crate) fn damaged(&self) -> Vec<ShardId> {
        let by_id = self.by_id.read();
        let damaged =
            by_id.iter().filter(|(_, it)| matches!(*it.presence.lock(), Presence::Damaged(_)));
        damaged.map(|(shard, _)| *shard).collect()
    }

    /// A data shard, if its group runs.
    pub(crate) fn shard(&self, shard: ShardId) -> Option<Arc<Shard>> {
        self.by_id.read().get(&shard)?.running.borrow().clone()
    }

    pub(crate) fn data_group(&self, shard: ShardId) -> Option<DataGroup> {
        self.shard(shard).map(|shard| shard.group.clone())
    }

    pub(crate) fn meta_group(&self) -> Option<MetaGroup> {
        self.meta_group.read().clone()
    }

    /// The group of a data shard, or the meta group.
    pub(crate) fn group(&self, shard: ShardId) -> Option<RaftGroup> {
        if shard.is_meta() {
            self.meta_group().map(|meta| meta.group)
        } else {
            self.shard(shard).map(|shard| shard.group.group.clone())
        }
    }

    /// The running groups of data shards, ordered by shard.
    pub(crate) fn data_groups(&self) -> Vec<DataGroup> {
        let group = |local: &Arc<LocalShard>| Some(local.running.borrow().as_ref()?.group.clone());
        self.by_id.read().values().filter_map(group).collect()
    }

    /// All running groups, ordered by shard: the meta group is the last.
    pub(crate) fn groups(&self) -> Vec<RaftGroup> {
        let data = self.data_groups().into_iter().map(|data| data.group);
        data.chain(self.group(ShardId::META)).collect()
    }

    /// The cluster's state, as applied on this node.
    pub(crate) fn meta(&self) -> Option<Arc<Meta>> {
        self.meta_group().map(|group| view(&group.replica))
    }

    /// The cluster's map, as applied on this node.
    pub(crate) fn map(&self) -> Option<ShardMap> {
        self.meta()?.map()
    }

    /// Whether this node runs the Raft group of every shard that may count on its vote.
    pub(crate) fn is_whole(&self) -> bool {
        let Some(meta) = self.meta() else { return false };
        let runs = |shard| self.shard(shard).is_some() || !meta.keeps_vote(self.me, shard);
        meta.map().is_some_and(|map| map.shards().all(runs))
    }

    /// A shard's leader, according to this node's replica or to the reports of its peers.
    pub(crate) fn leader(&self, shard: ShardId) -> Option<NodeId> {
        match self.group(shard) {
            Some(group) if group.leads() => Some(self.me),
            group => RaftGroup::leader_or(group.as_ref(), self.router.reported_leader(shard)),
        }
    }

    /// A shard's voters, according to this node's replica or to the meta group.
    pub(crate) fn voters(&self, shard: ShardId) -> Vec<NodeId> {
        if let Some(group) = self.group(shard) {
            return group.voters();
        }
        let meta = self.meta().unwrap_or_default();
        match meta.placements().get(&shard) {
            Some(placement) => placement.voters.iter().copied().collect(),
            None => Vec::new(),
        }
    }
}
