//! Why the meta group refuses a change. Only the text travels to the node that proposed it, in
//! `MetaReply::Refused`, and from there to the operator.

use std::collections::BTreeSet;

use base::{NodeId, ShardId};

use crate::map::SHARDS_MAX;
use crate::zone::Zone;

/// Why the meta group refused a change. Every replica refuses alike, and the state is unchanged. Whoever
/// proposed the change must correct it, or wait.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refusal {
    #[error("a cluster has at least one shard and one node")]
    EmptyCluster,
    #[error("the cluster has not formed yet")]
    NotFormed,
    #[error("there is no room for more users or rules")]
    UsersFull,
    #[error("there is no room for such settings")]
    SettingsFull,
    #[error("there is no room for such defaults")]
    DefaultsFull,

    // Replacing a lost node.
    #[error("there is no node {0}")]
    NoNodeToReplace(NodeId),
    #[error("node {0} is gone already")]
    Gone(NodeId),
    #[error("another node is being replaced: wait for it")]
    OtherReplacement,
    #[error("node {lost} is being replaced by node {new} already")]
    ReplacedAlready { lost: NodeId, new: NodeId },
    #[error("a replacement that began before the upgrade must finish first")]
    ReplacementBeforeUpgrade,

    // Adding a node.
    #[error("the id {node} is far beyond {next}, the next free one")]
    IdTooHigh { node: NodeId, next: NodeId },
    #[error("the new node's id must be {next}, the next free one, not {node}")]
    IdNotNext { node: NodeId, next: NodeId },
    #[error("node {node} is a member already; the next free id is {next}")]
    MemberAlready { node: NodeId, next: NodeId },
    #[error("node {owner} has the address {address} already")]
    AddressTaken { owner: NodeId, address: String },
    #[error("a cluster has at most {max} nodes")]
    TooManyNodes { max: usize },

    // Draining and removing a node.
    #[error("there is no node {0}; `weir status` lists the nodes")]
    NoNode(NodeId),
    #[error("node {0} has not joined yet")]
    NotJoined(NodeId),
    #[error("node {0} is removed or replaced")]
    Removed(NodeId),
    #[error("node {node} is taking the place of node {old}: wait, or use `weir node replace`")]
    IsSuccessor { node: NodeId, old: NodeId },
    #[error(
        "without node {node}, too few nodes are left for {replicas} replicas of each shard: add a \
         node first, lower `weir node replicas`, or use `weir node replace`"
    )]
    TooFewNodes { node: NodeId, replicas: usize },

    // Standbys, and the zone of leaders.
    #[error(
        "node {0} is a standby: `weir node switch` changes that. To move it, add another \
         standby, and remove this one"
    )]
    IsStandby(NodeId),
    #[error("node {0} is a member with a vote: `weir node switch` changes that")]
    IsVoter(NodeId),
    #[error("node {0} is joining or leaving: wait until that is done")]
    SwitchDuringChange(NodeId),
    #[error("node {0} is drained: first run `weir node drain {0} --undo`")]
    Drained(NodeId),
    #[error("no node with a vote is in zone {0}; `weir status` lists the zones")]
    NoZone(Zone),

    // Moving replicas.
    #[error("the number of replicas must be odd, from 1 to {max}")]
    InvalidReplicas { max: u64 },
    #[error("shard {0} is being split")]
    MoveDuringSplit(ShardId),
    #[error("the nodes have changed")]
    NodesChanged,
    #[error("the placement has changed")]
    PlacementChanged,

    // Splitting a shard.
    #[error("there is no shard {0}; `weir shards list` lists them")]
    NoShard(ShardId),
    #[error("shard {0} is being split: wait until that is done")]
    OtherSplit(ShardId),
    #[error("another split has begun meanwhile: try again")]
    SplitOutdated,
    #[error("shard {0} has only one slot")]
    SingleSlot(ShardId),
    #[error("shard {shard} can be cut only at the slots {first} to {last}")]
    CutOutOfRange { shard: ShardId, first: u16, last: u16 },
    #[error("a cluster has at most {SHARDS_MAX} shards")]
    TooManyShards,
    #[error("shard {0} is moving to other nodes: wait until it is there")]
    SplitDuringMove(ShardId),
    #[error("shard {0} is cut already, which can't be undone")]
    CutAlready(ShardId),
    #[error("the split does not fit the map")]
    CutDoesNotFit,
}

/// The error that a Raft group would have no majority without a certain node. The operator must start or
/// add other nodes first.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no majority would be left without node {node}: {} first", self.remedy())]
pub struct NoMajority {
    pub node: NodeId,
    /// The group's other nodes that are not available.
    pub missing: BTreeSet<NodeId>,
}

impl NoMajority {
    fn remedy(&self) -> String {
        if self.missing.is_empty() {
            return "add nodes".to_owned();
        }
        let names: Vec<String> = self.missing.iter().map(|node| format!("node {node}")).collect();
        format!("bring back {}", names.join(", "))
    }
}
