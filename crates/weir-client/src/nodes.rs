//! Changes of a cluster's nodes. Each method returns when the change is recorded; the shards then
//! move in the background, as [`Client::status`] shows.

use weir_proto::v1;
pub use weir_proto::v1::{CheckNodeResponse as NodeCheck, NodeState, Placement, Standby};

use crate::call::method;
use crate::error::Effect;
use crate::{Client, Error, Node};

impl Client {
    /// Checks that a new node and the members reach each other, and changes nothing.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the node runs and an address does not work; or the call fails.
    pub async fn check_node(&self, node: Node) -> Result<NodeCheck, Error> {
        let request = v1::CheckNodeRequest { node: Some(node) };
        // As a read it would get only a node's share of the timeout, and a probe may take longer.
        self.unary(Effect::Write, request, method!(cluster, check_node)).await
    }

    /// Admits a new node, which may take the place of a living one.
    ///
    /// # Errors
    /// The cluster refuses the change, or the call fails.
    pub async fn add_node(&self, node: Node, replaces: Option<u64>) -> Result<(), Error> {
        self.idempotent(
            v1::AddNodeRequest { node: Some(node), replaces_node_id: replaces },
            method!(cluster, add_node),
        )
        .await
        .map(drop)
    }

    /// Moves a node's replicas to other nodes, and then stops it.
    ///
    /// # Errors
    /// The cluster refuses the change, or the call fails.
    pub async fn remove_node(&self, node_id: u64) -> Result<(), Error> {
        self.idempotent(v1::RemoveNodeRequest { node_id }, method!(cluster, remove_node))
            .await
            .map(drop)
    }

    /// Begins or ends the drain of a node.
    ///
    /// # Errors
    /// The cluster refuses the change, or the call fails.
    pub async fn set_drained(&self, node_id: u64, drained: bool) -> Result<(), Error> {
        self.idempotent(
            v1::DrainNodeRequest { node_id, undo: !drained },
            method!(cluster, drain_node),
        )
        .await
        .map(drop)
    }

    /// Sets the number of replicas of each shard.
    ///
    /// # Errors
    /// The cluster refuses the change, or the call fails.
    pub async fn set_replicas(&self, replicas: u32) -> Result<(), Error> {
        self.idempotent(v1::SetReplicasRequest { replicas }, method!(cluster, set_replicas))
            .await
            .map(drop)
    }

    /// Admits a new node that gets every shard and no vote.
    ///
    /// # Errors
    /// The cluster refuses the change, or the call fails.
    pub async fn add_standby(&self, node: Node) -> Result<(), Error> {
        let request = v1::AddStandbyRequest { node: Some(node) };
        self.idempotent(request, method!(cluster, add_standby)).await.map(drop)
    }

    /// Gives the votes to these nodes, however few. All others become standbys.
    ///
    /// # Errors
    /// The cluster refuses the change, or the call fails.
    pub async fn switch_voters(&self, node_ids: Vec<u64>) -> Result<(), Error> {
        let request = v1::SwitchVotersRequest { node_ids };
        self.idempotent(request, method!(cluster, switch_voters)).await.map(drop)
    }

    /// Lifts the fence on this cluster for good. Returns the id of the cluster that had replaced it;
    /// `None` if the answering node was not fenced.
    ///
    /// # Errors
    /// If the call fails.
    pub async fn lift_fence(&self) -> Result<Option<String>, Error> {
        let lifted = self.idempotent(v1::LiftFenceRequest {}, method!(cluster, lift_fence));
        Ok(lifted.await?.successor_cluster_id)
    }

    /// Sets the zone whose nodes lead while they can, or prefers none.
    ///
    /// # Errors
    /// The cluster refuses the change, or the call fails.
    pub async fn set_leader_zone(&self, zone: Option<String>) -> Result<(), Error> {
        let request = v1::SetLeaderZoneRequest { zone };
        self.idempotent(request, method!(cluster, set_leader_zone)).await.map(drop)
    }
}
