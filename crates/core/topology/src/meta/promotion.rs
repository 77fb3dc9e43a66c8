//! Promotion turns one node's replicas into a new cluster. This module builds that cluster's first
//! state.

use base::{ClusterId, Format, NodeId};

use super::splits::Split;
use super::{FORMAT_SETTING, Meta, NodeState};
use crate::defaults::ClusterDefaults;
use crate::lineage::{FormerCluster, FormerNode};
use crate::map::ShardMap;

/// The node that is being promoted to a new cluster, with the newest cluster state that any of its
/// replicas knows.
#[derive(Clone, Debug)]
pub struct Survivor {
    pub node: NodeId,
    pub map: ShardMap,
    /// The split that continues after the promotion, if there is one.
    pub split: Option<Split>,
    pub split_number_max: u64,
    pub node_max: NodeId,
    pub settings_revision: u64,
    pub defaults: ClusterDefaults,
    pub format: Format,
}

impl Meta {
    /// Describes this cluster, whose id is `id`, as the former cluster that the node `promoted` leaves
    /// by its promotion.
    pub fn as_former(&self, id: ClusterId, promoted: NodeId) -> FormerCluster {
        let voters = self.voters_that(|state| !state.is_lost() && !state.is_new());
        let others = self.peer_addresses().into_iter().filter(|(node, _)| *node != promoted);
        let nodes = others
            .map(|(node, peer)| (node, FormerNode { peer, is_voter: voters.contains(&node) }));
        let voters_count = u32::try_from(voters.len()).expect("a group has few voters");
        FormerCluster { id, fence: None, nodes: nodes.collect(), voters_count }
    }

    /// The node with the only copy of some shard, in a cluster that has lost all other nodes and wants
    /// more replicas. A promotion leaves a cluster in that state.
    pub fn lone_survivor(&self) -> Option<NodeId> {
        let has_lost_nodes = !self.nodes_that(NodeState::is_lost).is_empty();
        if !has_lost_nodes || self.replicas() == 1 || !self.settled_standbys().is_empty() {
            return None;
        }
        let lone = self.placements.values().find(|placed| placed.voters.len() == 1)?;
        lone.voters.first().copied()
    }

    /// The cluster state after `survivor` is promoted to a new cluster: it is the only node, and the
    /// only voter of every Raft group.
    #[must_use]
    pub fn promoted(mut self, survivor: Survivor) -> Self {
        for (id, node) in &mut self.nodes {
            node.state = if *id == survivor.node { NodeState::Active } else { NodeState::Gone };
        }
        self.node_next = self.node_next.max(survivor.node_max.0 + 1);
        self.map = Some(survivor.map);
        self.split = survivor.split;
        if survivor.format > self.format() {
            self.settings.values.insert(FORMAT_SETTING.to_owned(), survivor.format.number().into());
        }
        self.splits_begun = survivor.split_number_max;
        // A shard ignores settings whose revision is not above its own.
        if survivor.settings_revision > self.settings.revision {
            self.settings.revision = survivor.settings_revision + 1;
        }
        // Older defaults might remove what newer ones keep.
        if survivor.defaults.revision > self.defaults.revision {
            self.defaults = survivor.defaults;
        }
        // The checkpoints have those that the logs reached. The others name indexes that are used anew.
        self.write_offs.clear();
        self.standbys.clear();
        self.switching.clear();
        self.leader_zone = None;
        self.placements.clear();
        self.begin_placing();
        self
    }
}
