//! What the nodes of a cluster have said.

use std::collections::BTreeMap;

use base::{NodeId, ShardId};

use crate::problem::{Problem, Remedy};
use crate::status::ShardPlacement;

#[derive(Clone, Debug, Default)]
pub struct Reports {
    /// The node that was asked first. `members` is its view.
    pub first: NodeId,
    pub members: BTreeMap<NodeId, Member>,
    pub shards: Vec<ShardPlacement>,
    /// The shards whose replicas have different states at the same log entry.
    pub differing: Vec<ShardId>,
    pub wanted_replicas: usize,
    pub is_fenced: bool,
    /// Each node's clock, relative to any one of them.
    pub clock_offsets_ms: Vec<(NodeId, i64)>,
    /// The nodes that have answered.
    pub by_node: BTreeMap<NodeId, Report>,
    /// What the caller has found out while it asked, such as why a node has not answered.
    pub findings: Vec<Problem>,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Member {
    pub role: Role,
    pub contact: Contact,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    Joining,
    #[default]
    Voter,
    Standby,
    Leaving,
    Lost,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Contact {
    #[default]
    Connected,
    Stopping,
    Disconnected,
}

/// What one node says.
#[derive(Clone, Debug, Default)]
pub struct Report {
    pub is_ready: bool,
    /// Whether the node is known to reach a majority.
    pub has_majority: bool,
    /// The nodes that it needs for a majority, as text.
    pub waits_for: Option<String>,
    pub problems: Vec<Problem>,
    /// The members to which it has no connection.
    pub unconnected: Vec<NodeId>,
    /// Those, and the members to which its connection has stalled.
    pub unreached: Vec<NodeId>,
    /// The shards in which it has caught up; `None` if it hasn't said.
    pub caught_up: Option<Vec<ShardId>>,
    /// The shards in which it grants no vote yet.
    pub quiet: Vec<ShardId>,
}

impl Role {
    /// The role for the state of a member in the gRPC API: see [`PeerStatus::state_name`](crate::PeerStatus::state_name).
    pub fn named(state: &str) -> Self {
        match state {
            "joining" => Self::Joining,
            "standby" => Self::Standby,
            "leaving" => Self::Leaving,
            "lost" => Self::Lost,
            _ => Self::Voter,
        }
    }
}

impl Reports {
    pub fn role(&self, node: NodeId) -> Role {
        self.members.get(&node).map(|it| it.role).unwrap_or_default()
    }

    /// What the cluster can do about a lost node.
    pub fn remedy(&self) -> Remedy {
        Remedy::of(self.by_node.values().any(|it| it.has_majority), self.is_fenced)
    }

    /// Why `from` cannot dial `to`, if it has said so. The node with the higher id dials.
    pub fn dial_error(&self, from: NodeId, to: NodeId) -> Option<String> {
        let problems = &self.by_node.get(&from).filter(|_| from > to)?.problems;
        Some(problems.iter().find(|it| it.unconnected_node() == Some(to))?.cause.to_string())
    }

    /// Takes nodes out of `nodes` until none of the others `lacks` a connection among them. The node that lacks most goes
    /// first, and among equals the last. Returns each with the nodes that it lacks.
    pub(super) fn take_unconnected(
        &self,
        nodes: &mut Vec<NodeId>,
        lacks: fn(&Report) -> &[NodeId],
    ) -> Vec<(NodeId, Vec<NodeId>)> {
        let is_cut =
            |from: &NodeId, to: &NodeId| from != to && lacks(&self.by_node[from]).contains(to);
        let mut taken = Vec::new();
        loop {
            let lacked_by = |node: &NodeId| {
                let lacked =
                    nodes.iter().filter(|other| is_cut(node, other) || is_cut(other, node));
                (*node, Vec::from_iter(lacked.copied()))
            };
            let worst = nodes.iter().map(lacked_by).max_by_key(|(_, lacked)| lacked.len());
            let Some((node, mut lacked)) = worst.filter(|(_, lacked)| !lacked.is_empty()) else {
                return taken;
            };
            nodes.retain(|it| *it != node);
            lacked.sort_unstable();
            taken.push((node, lacked));
        }
    }
}
