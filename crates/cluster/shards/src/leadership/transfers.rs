//! Gives leaderships away: to the preferred zone, to balance the nodes, if this node's clock is off or
//! its disk is full, and before it stops.

use std::cell::LazyCell;
use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use futures::future::join_all;
use replication::group::shard::RaftGroup;
use replication::peers::clock::LeaderClock;
use tokio::time::{Instant, sleep, timeout};
use topology::health::{Leaders, led_count};
use topology::{Meta, Nodes};

use crate::common::CommonParts;
use crate::disk::gauge::DiskGauge;
use crate::leadership::stalls::has_large_entry_in_flight;
use crate::leadership::successors::{Successors, prefer, request_transfer, should_lead, take_turn};
use crate::local::shards::LocalShards;
use crate::transfer_record::TransferRecord;

/// Time limit for transferring all leaderships at shutdown.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(5);

/// Time between two requests for the same transfer at shutdown.
const HAND_OVER_EVERY: Duration = Duration::from_millis(100);

/// A leadership is transferred for balance only to a follower that leads at least this many fewer shards than
/// this node. With a smaller difference, a transfer would only reverse the imbalance.
const IMBALANCE_MIN: usize = 2;

/// Chooses which of this node's leaderships go to which peer.
#[derive(Clone)]
pub(crate) struct LeaderTransfers {
    me: NodeId,
    successors: Successors,
    gauge: Arc<DiskGauge>,
    clock: Arc<LeaderClock>,
    record: Arc<TransferRecord>,
}

impl LeaderTransfers {
    pub(crate) fn new(parts: &CommonParts) -> Self {
        Self {
            me: parts.me,
            successors: Successors::new(parts),
            gauge: parts.gauge.clone(),
            clock: parts.clock.clone(),
            record: parts.transfers.clone(),
        }
    }

    /// Finds out whether the peers have kept the leaderships that this node gave them.
    pub(crate) fn judge_earlier(&self, shards: &LocalShards, leaders: &Leaders) {
        let meta = LazyCell::new(|| shards.meta().unwrap_or_default());
        self.record.judge(leaders, |node, shard| {
            let leader = leaders.get(&shard).copied().flatten().unwrap_or(node);
            should_lead(&meta, node, shard)
                && (meta.is_preferred_leader(node) || !meta.is_preferred_leader(leader))
                && self.successors.has_right_clock(node)
                && self.gauge.has_spare(node)
        });
    }

    /// Transfers one leadership to the follower that leads the fewest shards, if that spreads the
    /// leaderships more evenly. Returns whether a transfer was requested.
    pub(crate) async fn balance(&self, shards: &LocalShards, leaders: &Leaders) -> bool {
        let led_by = |node| led_count(leaders, node);
        let meta = shards.meta().unwrap_or_default();
        for group in shards.groups().iter().filter(|group| group.leads()) {
            let shard = group.shard;
            let mut followers = self.successors.caught_up(group);
            followers.retain(|it| self.may_lead_more(group, *it) && should_lead(&meta, *it, shard));
            if meta.is_preferred_leader(self.me) {
                followers.retain(|it| meta.is_preferred_leader(*it));
            }
            let least_busy = followers.into_iter().min_by_key(|it| (led_by(*it), *it));
            // The next leader would have to resend a large log entry that is still in flight.
            if let Some(to) = least_busy
                && led_by(to) + IMBALANCE_MIN <= led_by(self.me)
                && !has_large_entry_in_flight(shards.storage(), group)
            {
                tracing::info!(%shard, %to, "transferring a leadership to balance the nodes");
                self.record.add(shard, to, leaders);
                request_transfer(group, to).await;
                return true;
            }
        }
        false
    }

    /// Transfers every leadership that a voter in the preferred zone can take, if this node is in
    /// another. Returns whether a transfer was requested.
    pub(crate) async fn return_to_zone(&self, shards: &LocalShards, leaders: &Leaders) -> bool {
        let meta = shards.meta().unwrap_or_default();
        if meta.is_preferred_leader(self.me) {
            return false;
        }
        let mut led = shards.groups();
        led.retain(|group| group.leads() && !has_large_entry_in_flight(shards.storage(), group));
        join_all(led.iter().map(|group| self.return_one(group, &meta, leaders)))
            .await
            .contains(&true)
    }

    async fn return_one(&self, group: &RaftGroup, meta: &Meta, leaders: &Leaders) -> bool {
        let shard = group.shard;
        let mut voters = Nodes::from_iter(group.voters());
        voters.retain(|it| {
            meta.is_preferred_leader(*it)
                && self.may_lead_more(group, *it)
                && should_lead(meta, *it, shard)
        });
        let voters = Vec::from_iter(self.successors.keeping_up(group, &voters, 0).await);
        let Some(to) = take_turn(&voters, usize::from(shard.0)) else { return false };
        tracing::info!(%shard, %to, "transferring a leadership to the preferred zone");
        self.record.add(shard, to, leaders);
        request_transfer(group, to).await;
        true
    }

    /// Whether a peer may get another leadership. The peer needs spare disk space: a node whose free space
    /// hovers around the minimum would get and give up leaderships in turn.
    fn may_lead_more(&self, group: &RaftGroup, peer: NodeId) -> bool {
        self.successors.accepts_entries(peer)
            && self.successors.has_right_clock(peer)
            && self.gauge.has_spare(peer)
            && self.successors.is_as_healthy(group, peer)
            && !self.record.resting().contains(&peer)
    }

    /// Transfers one leadership, because this node's clock is off.
    pub(crate) async fn give_up_one_for_clock(&self, shards: &LocalShards) {
        for group in shards.groups().iter().filter(|group| group.leads()) {
            let meta = shards.meta().unwrap_or_default();
            if let Some(to) = self.clock.nearest(&self.successors.suitable(group, &meta)) {
                tracing::warn!(
                    shard = %group.shard,
                    %to,
                    offset_ms = self.clock.median_offset_ms(),
                    "transferring a leadership: this node's clock differs too much from the other nodes' clocks"
                );
                return request_transfer(group, to).await;
            }
        }
    }

    /// Transfers all leaderships at once if this node's disk is full. Such a node may stop at any
    /// moment, and a leader's failure costs an election.
    pub(crate) async fn give_up_if_full(&self, shards: &LocalShards) {
        if !self.gauge.is_full(self.me) {
            return;
        }
        let meta = shards.meta().unwrap_or_default();
        for group in shards.groups() {
            if group.leads()
                && self.successors.is_too_full(&group, self.me)
                && let Some(to) = self.successor_with_space(&group, &meta)
            {
                let shard = group.shard;
                tracing::warn!(%shard, %to, "this node's disk is full: transferring the leadership");
                request_transfer(&group, to).await;
            }
        }
    }

    fn successor_with_space(&self, group: &RaftGroup, meta: &Meta) -> Option<NodeId> {
        let shard = group.shard;
        let placement = meta.placements().get(&shard);
        // A voter that is leaving the group would hand the leadership back.
        let stays = |voter: &NodeId| placement.is_none_or(|it| it.wanted.contains(voter));
        let mut voters = self.successors.caught_up(group);
        voters.retain(|voter| !self.gauge.is_full(*voter) && stays(voter));
        self.successors.keep_healthiest(group, &mut voters);
        prefer(&mut voters, |it| {
            should_lead(meta, it, shard) && self.successors.has_right_clock(it)
        });
        take_turn(&voters, usize::from(shard.0))
    }

    /// Requests a transfer of a group's leadership, if this node has it.
    pub(crate) async fn step_down(&self, group: &RaftGroup) {
        if group.leads()
            && let Some(to) = self.successors.caught_up(group).first()
        {
            request_transfer(group, *to).await;
        }
    }

    /// Transfers every leadership and waits until other nodes lead, for at most
    /// `HAND_OVER_TIMEOUT`.
    pub(crate) async fn hand_over(&self, shards: &LocalShards) {
        if timeout(HAND_OVER_TIMEOUT, self.transfer_all(shards)).await.is_err() {
            tracing::warn!("some leaderships could not be handed over");
        }
    }

    async fn transfer_all(&self, shards: &LocalShards) {
        let began = Instant::now();
        let meta = shards.meta().unwrap_or_default();
        loop {
            let mut led = shards.groups();
            led.retain(RaftGroup::leads);
            if led.is_empty() {
                return;
            }
            // Each shard keeps its target for 1 s. If a reply takes longer than a round, two
            // targets would otherwise compete in the same election.
            let seconds = usize::try_from(began.elapsed().as_secs()).unwrap_or(0);
            for group in &led {
                let mut voters = self.successors.caught_up(group);
                prefer(&mut voters, |it| !self.gauge.is_full(it));
                self.successors.keep_healthiest(group, &mut voters);
                prefer(&mut voters, |it| meta.is_preferred_leader(it));
                if let Some(to) = take_turn(&voters, usize::from(group.shard.0) + seconds) {
                    request_transfer(group, to).await;
                }
            }
            sleep(HAND_OVER_EVERY).await;
        }
    }
}
