//! The first state of a cluster that a promotion makes of one node's replicas.

use base::{Format, NodeId};

use super::splits::Split;
use super::{FORMAT_SETTING, Meta, NodeState};
use crate::defaults::ClusterDefaults;
use crate::map::ShardMap;

/// A node, and the newest that any of its replicas knows.
#[derive(Clone, Debug)]
pub struct Survivor {
    pub node: NodeId,
    pub map: ShardMap,
    /// A split that goes on.
    pub split: Option<Split>,
    pub split_number_max: u64,
    pub node_max: NodeId,
    pub settings_revision: u64,
    pub defaults: ClusterDefaults,
    pub format: Format,
}

impl Meta {
    /// The survivor is the only node, and the only voter of every group.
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
