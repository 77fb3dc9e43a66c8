//! Gathers a node's status from its parts. It asks no peer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::{Clock, NodeId, ShardId};
use replication::group::shard::RaftGroup;
use replication::peers::clock::LeaderClock;
use replication::peers::memory::MemoryGauge;
use replication::peers::router::Router;
use shard_api::settings::LAST_BACKUP;
use shard_api::{
    NodeStatus, PeerStatus, ShardPlacement, ShardStatus, SplitStatus, reaches_majority,
};
use streams::command::Stamp;
use topology::{Addresses, Meta, NodeState, Split};

use crate::common::CommonParts;
use crate::local::groups::Groups;
use crate::local::intake::Intake;
use crate::local::shards::LocalShards;
use crate::local::storage::Storage;
use crate::membership::forming::Formation;
use crate::options::Options;
use crate::split::state::fork_of;
use crate::standby::lag::LagMeter;
use crate::status::storage;
use crate::users::sync::UserSync;

/// How long a replica that has just started waits for a leader before it concludes that its shard
/// has none. Several elections fit into it.
const FIRST_LEADER_WAIT: Duration = Duration::from_secs(5);

/// Gathers what this node knows about itself, its peers and the shards.
pub(crate) struct StatusReader {
    me: NodeId,
    options: Arc<Options>,
    router: Arc<Router>,
    clock: Arc<dyn Clock>,
    leader_clock: Arc<LeaderClock>,
    groups: Arc<Groups>,
    intake: Arc<Intake>,
    users: Arc<UserSync>,
    formation: Arc<Formation>,
    lag: Arc<LagMeter>,
    memory: Arc<MemoryGauge>,
}

impl StatusReader {
    pub(crate) fn new(
        parts: &CommonParts,
        groups: Arc<Groups>,
        intake: Arc<Intake>,
        users: Arc<UserSync>,
        formation: Arc<Formation>,
        lag: Arc<LagMeter>,
    ) -> Self {
        Self {
            me: parts.me,
            memory: parts.memory.clone(),
            options: parts.options.clone(),
            router: parts.router.clone(),
            clock: parts.environment.clock.clone(),
            leader_clock: parts.clock.clone(),
            groups,
            intake,
            users,
            formation,
            lag,
        }
    }

    /// The node's full status, including the parts that are expensive to compute: the state hashes,
    /// and the moves that are about to begin.
    pub(crate) fn full(&self) -> NodeStatus {
        self.gather(true)
    }

    /// The node's status without the expensive parts: the state hashes, and the moves that are about
    /// to begin.
    pub(crate) fn outline(&self) -> NodeStatus {
        self.gather(false)
    }

    fn gather(&self, is_full: bool) -> NodeStatus {
        let mut status = NodeStatus { memory: self.memory.own(), ..self.of_nodes() };
        let Some(shards) = self.groups.shards() else { return status };
        let meta = shards.meta().unwrap_or_default();
        status.shards = shards.groups().iter().map(|it| self.of_replica(it, is_full)).collect();
        // A leader without a majority keeps its last figures, while another node may lead.
        for replica in status.shards.iter_mut().filter(|it| it.leader != Some(self.me)) {
            replica.lag.clear();
        }
        status.split = meta.split().map(|split| split_status(shards, split));
        status.placements = self.placements(&meta, &status.shards, is_full);
        let takes_part = shards.is_whole() && self.takes_part(&status, &meta);
        let votes = |it: &&ShardStatus| it.shard.is_meta() || meta.keeps_vote(self.me, it.shard);
        let voting = || status.shards.iter().filter(votes);
        status.is_in_service = takes_part
            && !status.is_standby()
            && voting().all(|it| it.is_caught_up() || self.has_no_working_leader(it));
        status.ready = takes_part
            && voting().all(ShardStatus::is_caught_up)
            && status.placements.iter().all(|it| it.leader.is_some());
        status
    }

    /// The status of a replica, with the figures of its state.
    fn of_replica(&self, group: &RaftGroup, is_full: bool) -> ShardStatus {
        let status = group.status(is_full);
        let Some(data) = self.groups.data(group.shard) else { return status };
        let now = Stamp { now_ms: self.leader_clock.median_ms() };
        data.replica.with(|data| ShardStatus {
            keys: data.keys_count(),
            expiring_keys: data.expiring_count(),
            expired_keys: data.expired_count(),
            strings_bytes: data.state().strings_bytes(),
            collections_bytes: data.state().collections_bytes(),
            value_limits: data.state().value_limits(),
            footprint: data.state().footprint(),
            request_id_ms: data.state().settings().idempotence_ms,
            early_drops: data.state().early_drops(now).cloned().collect(),
            idle_deleted_count: data.state().counters().idle_deleted_count,
            interrupted_count: data.state().counters().interrupted_count,
            cross_slot_uses: data.state().counters().cross_slot_uses,
            repeated_count: data.state().counters().repeated_count,
            scheduled_expired_count: data.state().counters().expired_scheduled.count,
            scheduled_count: data.state().scheduled_count(),
            activity: data.state().counters().activity,
            scheduled_overdue_ms: data.state().scheduled_overdue_ms(now.now_ms),
            clock_ahead_ms: data.state().clock_ahead_ms(now).unwrap_or(0),
            ..status
        })
    }

    /// Whether this node is a full member that accepts requests, reaches a majority, and serves no less than a peer.
    fn takes_part(&self, status: &NodeStatus, meta: &Meta) -> bool {
        let me = self.me;
        let is_new = meta.state_of(me).is_none_or(NodeState::is_new);
        let is_replacing = meta.replacements().any(|(lost, new)| new == me && meta.needs(lost));
        let is_joining = !meta.placements().is_empty() && (is_new || is_replacing);
        self.intake.is_open()
            && !status.is_fenced()
            && !is_joining
            && status.format == self.router.format.get()
            && self.users.known().is_current()
            && reaches_majority(&status.peers)
            && !status.health.serves_less(me)
    }

    /// Whether a replica has no leader because no working leader is available. False if the replica may simply
    /// not have heard from its leader yet.
    fn has_no_working_leader(&self, replica: &ShardStatus) -> bool {
        let Some(leaderless) = replica.leaderless else { return false };
        let has_waited = replica.committed_index > 0 || leaderless >= FIRST_LEADER_WAIT;
        let health = self.router.health();
        let works = |(_, leader)| health.is_served_by(leader, &replica.voters);
        has_waited && !self.router.reported_leader(replica.shard).is_some_and(works)
    }

    /// The part of this node's status that describes the cluster and its nodes, without shards and
    /// readiness.
    pub(crate) fn of_nodes(&self) -> NodeStatus {
        let meta = self.groups.meta().unwrap_or_default();
        let peers = if meta.map().is_some() {
            let there = meta.nodes().iter().filter(|(_, node)| node.state != NodeState::Gone);
            there.map(|(id, node)| self.peer(&meta, *id, node.addresses.clone())).collect()
        } else {
            let listed = self.options.members.iter();
            listed.map(|(id, member)| self.peer(&meta, *id, member.clone().into())).collect()
        };
        NodeStatus {
            cluster: self.router.me().cluster,
            node: self.me,
            peers,
            replicas: meta.replicas(),
            unsaved_bytes: self.groups.storage().map_or(0, Storage::dirty_bytes) as u64,
            archive: self.groups.storage().map(storage::archive_status).unwrap_or_default(),
            store_to_copy_bytes: self
                .groups
                .storage()
                .map_or(0, |it| it.shrinker().get().to_copy_bytes()),
            node_id_next: meta.node_next().0,
            format: meta.format(),
            formed: self.formation.has_formed(),
            map: meta.map(),
            lineage: self.router.fence.lineage(),
            health: self.router.health(),
            leader_zone: meta.leader_zone().cloned(),
            last_backup_s: meta.settings().values.get(LAST_BACKUP).copied().unwrap_or(0),
            ..NodeStatus::default()
        }
    }

    fn peer(&self, meta: &Meta, id: NodeId, at: Addresses) -> PeerStatus {
        let known = self.router.peers().remove(&id);
        let is_me = id == self.me;
        let votes =
            |node| meta.placements().get(&ShardId::META).is_none_or(|it| it.voters.contains(&node));
        let replaces_voter = meta.replacements().any(|(lost, new)| new == id && votes(lost));
        let clock_offset_ms = if is_me {
            Some(0)
        } else {
            known.and_then(|known| self.leader_clock.offset_ms(&known))
        };
        PeerStatus {
            node: id,
            resp: at.resp,
            resp_cluster: at.resp_cluster,
            grpc: at.grpc,
            peer: at.peer,
            connected: is_me || known.is_some_and(|known| known.connected),
            silent: known.map_or(Duration::ZERO, |known| known.silent(self.clock.monotonic())),
            leaving: known.is_some_and(|known| known.leaving),
            clock_offset_ms,
            replaced_by: meta.replacements().find(|(lost, _)| *lost == id).map(|(_, new)| new),
            state: meta.state_of(id).unwrap_or_default(),
            is_learner: !votes(id) && !replaces_voter,
            is_standby: meta.settled_standbys().contains(&id),
            standby_lag: if is_me { self.lag.lag() } else { self.router.reported_lag(id) },
        }
    }

    /// The leader, the voters and any move of each shard. With `is_full`, includes moves that are only planned.
    /// `own` has this node's replicas, ordered by shard.
    fn placements(&self, meta: &Meta, own: &[ShardStatus], is_full: bool) -> Vec<ShardPlacement> {
        let planned =
            if is_full { topology::plan(meta, &self.router.connected()) } else { BTreeMap::new() };
        let mut placements = Vec::with_capacity(meta.placements().len());
        for (&shard, placed) in meta.placements() {
            let voters = Vec::from_iter(placed.voters.iter().copied());
            let own_leader = match own.binary_search_by_key(&shard, |it| it.shard) {
                Ok(position) => own[position].leader,
                Err(_) => None,
            };
            let leader = own_leader.or_else(|| self.reported_leader(meta, shard, &voters));
            let wanted = match planned.get(&shard) {
                None if placed.is_moving() => Some(&placed.wanted),
                planned => planned,
            };
            let moving_to = wanted.map(|nodes| nodes.iter().copied().collect());
            placements.push(ShardPlacement { shard, leader, voters, moving_to });
        }
        placements
    }

    /// The leader of a shard in which this node doesn't vote, by the reports of its peers.
    fn reported_leader(&self, meta: &Meta, shard: ShardId, voters: &[NodeId]) -> Option<NodeId> {
        let (_term, leader) = self.router.reported_leader(shard)?;
        let counts = !meta.keeps_vote(self.me, shard) && self.router.reaches_majority(voters);
        counts.then_some(leader)
    }
}

fn split_status(shards: &LocalShards, split: Split) -> SplitStatus {
    let Split { shard, new, cut, stage, .. } = split;
    let copied_bytes = fork_of(shards, &split).map_or(0, |fork| fork.copied_bytes);
    SplitStatus { shard, new, cut, stage, copied_bytes }
}
