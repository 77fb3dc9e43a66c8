//! `Survey`: what every node says about its status and its problems. It sends no request.

use std::collections::BTreeMap;
use std::time::Duration;

use base::ShardId;
use bytesize::ByteSize;
use weir_client::{Diagnosis, NodeStatus, PeerDiagnosis, ShardCopy};

use crate::commands::cluster::FoundCluster;

/// What the nodes have said, by node id.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    /// The status of the node that the command connected to.
    pub(crate) first: NodeStatus,
    pub(crate) others: Vec<NodeStatus>,
    /// The problems that each node reports, by node id.
    pub(super) diagnoses: BTreeMap<u64, Diagnosis>,
    pub(super) silent: BTreeMap<u64, Silence>,
    /// The other clusters at the command's addresses.
    pub(super) other_clusters: Vec<FoundCluster>,
    /// The diagnoses of the nodes that are [`Silence::OutOfReach`], relayed by the node that the command
    /// connected to.
    pub(super) relayed: BTreeMap<u64, PeerDiagnosis>,
}

/// Why a node's gRPC address gives no status of that node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Silence {
    Password,
    /// The TLS handshake fails, or the port has another protocol.
    Handshake(String),
    /// The node at the address is configured by name, and still waits to be admitted to the cluster.
    Waiting {
        cause: String,
        next_step: String,
    },
    /// The address leads to this other node.
    OtherNode(u64),
    /// The node there belongs to the cluster with this id.
    OtherCluster(String),
    /// The node that the command connected to reaches this node, but this machine cannot, as when it
    /// uses a port-forward. That does not mean that the node has a problem.
    OutOfReach,
    /// No connection, or no reply on it.
    Other(String),
}

impl Survey {
    /// The zone of `node`, taken from the first diagnosis that lists it.
    pub(crate) fn zone_of(&self, node: u64) -> Option<&str> {
        let mut zones = self.diagnoses.values().flat_map(|diagnosis| &diagnosis.zones);
        zones.find(|it| it.node_id == node).map(|it| it.zone.as_str())
    }

    /// A standby's lag: the smallest that any answering node reports for it.
    pub(super) fn lag_of(&self, node: u64) -> Option<Duration> {
        let standbys = self.answers().into_values().flat_map(|status| &status.standbys);
        let lags = standbys.filter(|it| it.node_id == node).filter_map(|it| it.lag_ms);
        lags.min().map(Duration::from_millis)
    }

    /// Whether a node says that it is ready, directly or by way of the first node.
    pub(super) fn is_ready(&self, node: u64) -> bool {
        let relayed = self.relayed.get(&node).map(|it| it.ready);
        self.answers().get(&node).map(|it| it.ready).or(relayed).unwrap_or(false)
    }

    /// The status of each answering node.
    pub(super) fn answers(&self) -> BTreeMap<u64, &NodeStatus> {
        self.others.iter().chain([&self.first]).map(|status| (status.node_id, status)).collect()
    }
}

/// A node's membership state, such as `active`. `None` if it is not a member.
pub(crate) fn state_of(status: &NodeStatus, id: u64) -> Option<&str> {
    status.node_states.iter().find(|it| it.node_id == id).map(|it| it.state.as_str())
}

pub(crate) fn is_connected(status: &NodeStatus, to: u64) -> bool {
    status.nodes.iter().any(|node| node.id == to && node.connected)
}

/// Describes a copy that `node` is receiving.
pub(crate) fn copy_note(node: u64, copy: &ShardCopy) -> String {
    format!(
        "node {node} has copied {} of shard {} from node {}, at {}/s",
        ByteSize(copy.bytes),
        shard_id(copy.shard, copy.meta),
        copy.from_node_id,
        ByteSize(copy.bytes_per_second)
    )
}

pub(super) fn shard_id(id: u32, is_meta: bool) -> ShardId {
    u16::try_from(id).ok().filter(|_| !is_meta).map_or(ShardId::META, ShardId)
}
