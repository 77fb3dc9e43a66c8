//! An operator who switches voters and standbys, and chooses the moments at which a node is promoted.

use base::{Entropy, NodeId};
use shard_api::{ClusterView, MemberChange, Members};

use super::Faults;
use crate::cluster::Cluster;
use crate::promotion::{Survivor, lag_of};

/// More only make the simulation slow.
const SURVIVORS_MAX: usize = 40;

/// A standby is promoted at one of this many steps during a split or a transfer, and at other times.
const BUSY_ONE_IN: u64 = 6;
const CALM_ONE_IN: u64 = 200;

impl Faults {
    pub(super) fn follow_standbys(&mut self, cluster: &Cluster) {
        if !cluster.options.has_standby() {
            return;
        }
        self.complete_standbys.retain(|id| !self.damaged.contains(id) && !self.harmed.contains(id));
        for id in cluster.up() {
            let node = cluster.node(id);
            let status = node.outline();
            if !status.peers.iter().any(|it| it.node == id && it.is_active_standby()) {
                self.complete_standbys.remove(&id);
                continue;
            }
            if lag_of(cluster, id).is_some() && self.is_intact(id) {
                self.complete_standbys.insert(id);
            }
            let is_busy = status.split.is_some()
                || status.shards.len() < status.placements.len()
                || !node.diagnosis().copies.is_empty();
            if cluster.entropy.below(if is_busy { BUSY_ONE_IN } else { CALM_ONE_IN }) == 0 {
                self.copy_survivor(cluster, id);
            }
        }
    }

    /// Whether a node's data was never damaged. A promotion reads no history, so it would not notice all damage.
    pub(crate) fn is_intact(&self, id: NodeId) -> bool {
        !self.damaged.contains(&id) && !self.harmed.contains(&id)
    }

    pub(super) fn copy_survivor(&mut self, cluster: &Cluster, one: NodeId) {
        if self.is_intact(one) && self.survivors.len() < SURVIVORS_MAX {
            cluster.trace.fault(format!("a copy of {one} will be promoted"));
            self.survivors.push(Survivor::of(cluster, one, self.complete_standbys.contains(&one)));
        }
    }

    /// Asks a node to give the votes to random nodes: as many as a shard has replicas, or more.
    pub(super) fn switch(cluster: &Cluster, one: NodeId) {
        let mut voters = cluster.all();
        let spare_count = (voters.len() as u64).saturating_sub(cluster.options.replicas);
        for _ in 0..spare_count.min(1 + cluster.entropy.below(3)) {
            voters.remove(cluster.entropy.below(voters.len() as u64) as usize);
        }
        cluster.trace.fault(format!("{one} is asked to switch to {voters:?}"));
        let change = MemberChange::Switch(voters.into_iter().collect());
        let node = cluster.node(one);
        tokio::spawn(
            cluster.process(one).gate.run(async move { drop(node.change_members(change).await) }),
        );
    }
}
