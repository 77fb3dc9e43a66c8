//! Selects the voters to which this node may transfer the leadership of a Raft group.

use std::sync::Arc;
use std::time::Duration;

use base::planted::{Bug, is_planted};
use base::{NodeId, ShardId};
use replication::group::shard::RaftGroup;
use replication::peers::clock::LeaderClock;
use replication::peers::router::Router;
use tokio::time::{Instant, sleep};
use topology::{Meta, NodeState, Nodes};

use crate::common::CommonParts;
use crate::disk::gauge::DiskGauge;

/// A follower at most this many log entries behind may receive a leadership.
const BEHIND_MAX: u64 = 16;

/// Under load, a follower in another region is always many log entries behind. It keeps up if it gets
/// them within this time, which covers a round trip between continents.
const KEEP_UP_WITHIN: Duration = Duration::from_millis(400);
const KEEP_UP_CHECK_EVERY: Duration = Duration::from_millis(20);

/// Judges the voters of a group that this node leads by their logs, health, disk space and clocks.
#[derive(Clone)]
pub(crate) struct Successors {
    router: Arc<Router>,
    gauge: Arc<DiskGauge>,
    clock: Arc<LeaderClock>,
}

impl Successors {
    pub(crate) fn new(parts: &CommonParts) -> Self {
        Self {
            router: parts.router.clone(),
            gauge: parts.gauge.clone(),
            clock: parts.clock.clone(),
        }
    }

    /// Voters that are available, and have almost all log entries.
    pub(crate) fn caught_up(&self, group: &RaftGroup) -> Vec<NodeId> {
        let metrics = group.metrics();
        let last = metrics.last_log_index.unwrap_or(0);
        let Some(replication) = &metrics.replication else { return Vec::new() };
        let is_near = |follower: &NodeId| {
            let matched = replication.get(&follower.0).copied().flatten();
            matched.is_some_and(|matched| last.saturating_sub(matched.index) <= BEHIND_MAX)
        };
        let mut voters = group.voters();
        voters.retain(|voter| self.is_available(*voter) && is_near(voter));
        voters
    }

    /// The connected followers among `nodes` that get all but `behind_max` of the present log entries
    /// within [`KEEP_UP_WITHIN`]. Returns as soon as all of them have.
    pub(crate) async fn keeping_up(
        &self,
        group: &RaftGroup,
        nodes: &Nodes,
        behind_max: u64,
    ) -> Nodes {
        let deadline = Instant::now() + KEEP_UP_WITHIN;
        let wanted = group.metrics().last_log_index.unwrap_or(0).saturating_sub(behind_max);
        loop {
            let mut followers = group.metrics().replication.unwrap_or_default();
            followers.retain(|id, _| {
                nodes.contains(&NodeId(*id)) && self.router.is_connected(NodeId(*id))
            });
            let count = followers.len();
            followers.retain(|_, matched| matched.is_some_and(|it| it.index >= wanted));
            if followers.len() == count || Instant::now() >= deadline {
                return followers.into_keys().map(NodeId).collect();
            }
            sleep(KEEP_UP_CHECK_EVERY).await;
        }
    }

    /// The healthiest voters that may take over the group's leadership: they have caught up, should lead the
    /// shard, and their disks are not too full. If some of them are in the preferred zone and have a
    /// correct clock, only those are returned.
    pub(crate) fn suitable(&self, group: &RaftGroup, meta: &Meta) -> Vec<NodeId> {
        let mut voters = self.caught_up(group);
        voters.retain(|it| self.may_keep(group, meta, *it));
        self.keep_healthiest(group, &mut voters);
        prefer(&mut voters, |it| meta.is_preferred_leader(it) && self.has_right_clock(it));
        voters
    }

    pub(super) fn may_keep(&self, group: &RaftGroup, meta: &Meta, voter: NodeId) -> bool {
        should_lead(meta, voter, group.shard) && !self.is_too_full(group, voter)
    }

    pub(super) fn keep_healthiest(&self, group: &RaftGroup, candidates: &mut Vec<NodeId>) {
        let health = self.router.health();
        let voters = group.voters();
        let fitness = health.fitness(&voters);
        let best = candidates.iter().map(|it| fitness(*it)).max();
        candidates.retain(|it| Some(fitness(*it)) == best);
    }

    /// Whether a peer is at least as fit to lead as this node, and has not recently given up leaderships
    /// because of poor health.
    pub(super) fn is_as_healthy(&self, group: &RaftGroup, peer: NodeId) -> bool {
        let health = self.router.health();
        let voters = group.voters();
        let fitness = health.fitness(&voters);
        (fitness(peer) >= fitness(health.me) && !health.is_resting(peer))
            || is_planted(Bug::BalancingUndoes)
    }

    /// The connected voter with the most log entries, among the voters that currently accept new log entries.
    /// Any other voter could not become leader, and the attempt would only cost an election.
    pub(super) fn most_advanced(&self, group: &RaftGroup) -> Option<NodeId> {
        let metrics = group.metrics();
        let replication = metrics.replication.as_ref()?;
        let others = group.voters().into_iter().filter(|voter| self.accepts_entries(*voter));
        others.max_by_key(|voter| {
            let matched = replication.get(&voter.0).copied().flatten().map(|id| id.index);
            (matched, !self.is_too_full(group, *voter))
        })
    }

    /// Whether a node's disk is a reason for another voter to lead. If no majority has space, appends
    /// are refused whoever leads, and the other reasons decide.
    pub(super) fn is_too_full(&self, group: &RaftGroup, voter: NodeId) -> bool {
        self.gauge.is_full(voter) && self.gauge.majority_has_space(&group.voters())
    }

    /// Whether a peer's clock is near enough to the others for it to lead.
    pub(super) fn has_right_clock(&self, peer: NodeId) -> bool {
        self.clock.nearest(&[peer]).is_some()
    }

    pub(super) fn accepts_entries(&self, peer: NodeId) -> bool {
        self.is_available(peer) && !self.router.peer(peer).pressed
    }

    /// Whether a peer is connected, is not about to stop, and has a disk that works.
    fn is_available(&self, id: NodeId) -> bool {
        let peer = self.router.peer(id);
        peer.connected && !peer.leaving && self.router.health().disk_fault(id).is_none()
    }
}

/// Whether a node may keep or get a shard's leadership: it is not drained, and the shard stays
/// there.
pub(crate) fn should_lead(meta: &Meta, node: NodeId, shard: ShardId) -> bool {
    meta.placements().get(&shard).is_none_or(|it| {
        it.wanted.contains(&node) && meta.state_of(node) == Some(NodeState::Active)
    })
}

/// Keeps only the preferred voters, unless there are none.
pub(super) fn prefer(voters: &mut Vec<NodeId>, is_preferred: impl Fn(NodeId) -> bool) {
    if voters.iter().any(|voter| is_preferred(*voter)) {
        voters.retain(|voter| is_preferred(*voter));
    }
}

/// Picks a candidate round-robin by the number `turn`; `None` if there are no candidates.
pub(crate) fn take_turn(candidates: &[NodeId], turn: usize) -> Option<NodeId> {
    let position = turn.checked_rem(candidates.len())?;
    Some(candidates[position])
}

/// Requests a transfer of a group's leadership. Doesn't wait for the new leader.
pub(crate) async fn request_transfer(group: &RaftGroup, to: NodeId) {
    drop(group.raft.trigger().transfer_leader(to.0).await);
}
