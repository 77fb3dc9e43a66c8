//! Transfers each leadership of this node for which the view of health knows a clearly healthier voter.

use std::collections::BTreeMap;
use std::sync::Arc;

use base::NodeId;
use base::planted::{Bug, is_planted};
use replication::group::shard::RaftGroup;
use replication::peers::router::Router;
use topology::Meta;
use topology::health::BackOff;

use crate::common::CommonParts;
use crate::leadership::successors::{Successors, prefer, request_transfer, take_turn};
use crate::local::shards::LocalShards;

pub(crate) struct SickTransfers {
    router: Arc<Router>,
    successors: Successors,
    back_off: BackOff,
}

impl SickTransfers {
    pub(crate) fn new(parts: &CommonParts) -> Self {
        Self {
            router: parts.router.clone(),
            successors: Successors::new(parts),
            back_off: BackOff::default(),
        }
    }

    pub(crate) fn is_resting(&self) -> bool {
        self.back_off.is_resting()
    }

    /// Transfers leaderships to healthier nodes, with a back-off. Must be called after each health sample.
    pub(crate) fn step(&mut self, shards: &LocalShards) {
        if self.router.is_silence_expected() || is_planted(Bug::SickLeaderStays) {
            return;
        }
        let meta = shards.meta().unwrap_or_default();
        let led = shards.groups().into_iter().filter(RaftGroup::leads);
        let wanted: BTreeMap<_, _> = led
            .filter_map(|group| Some((group.shard, (self.successor(&group, &meta)?, group))))
            .collect();
        for shard in self.back_off.due(&wanted.keys().copied().collect()) {
            let (to, group) = wanted[&shard].clone();
            tracing::warn!(%shard, %to, "transferring a leadership to a healthier node");
            // The group's queue may be full, and the next sample must not wait for it.
            shard_api::tasks::spawn(async move { request_transfer(&group, to).await });
        }
    }

    fn successor(&self, group: &RaftGroup, meta: &Meta) -> Option<NodeId> {
        let health = self.router.health();
        let voters = group.voters();
        let mut healthier = health.healthier_voters(&voters);
        if healthier.is_empty() {
            return None;
        }
        let caught_up = self.successors.caught_up(group);
        let would_keep_it = |it: NodeId| {
            caught_up.contains(&it)
                && self.successors.may_keep(group, meta, it)
                && self.successors.has_right_clock(it)
        };
        if health.can_lead(health.me, &voters) {
            healthier.retain(|it| would_keep_it(*it));
        } else {
            // Even a transfer that fails ends this leader's heartbeats, so that the others can elect one.
            prefer(&mut healthier, would_keep_it);
        }
        self.successors.keep_healthiest(group, &mut healthier);
        prefer(&mut healthier, |it| meta.is_preferred_leader(it));
        take_turn(&healthier, usize::from(group.shard.0))
    }
}
