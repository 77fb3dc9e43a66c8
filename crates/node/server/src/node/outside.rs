//! `OutsideAddresses`: the shards for clients that reach the nodes at other addresses, for example
//! through published container ports. It replaces the addresses in the cluster's status and passes
//! everything else through.

use std::collections::BTreeMap;
use std::sync::Arc;

use base::{Format, NodeId, ShardId};
use node_config::{Member, Outside};
use shard_api::defaults::{DefaultsChange, PendingDefaults};
use shard_api::health::Shedding;
use shard_api::problem::Diagnosis;
use shard_api::settings::Settings;
use shard_api::{
    Bus, ClientMemory, ClusterView, NodeStatus, Pending, Pipeline, ReplicaCount, ReplyKind, Shards,
    StopDelays, Subscription, Wait,
};
use streams::ReadSize;
use streams::command::Command;
use streams::defaults::PrefixDefaults;
use streams::query::Query;
use tokio::sync::watch;
use tokio::time::Instant;
use topology::ShardMap;

/// Wraps the shards, and replaces the nodes' addresses in the cluster's status by those for clients
/// outside the nodes' network. A node without an outside address keeps its ordinary one.
pub(super) struct OutsideAddresses {
    shards: Arc<dyn Shards>,
    addresses: BTreeMap<NodeId, Outside<String>>,
}

impl OutsideAddresses {
    pub(super) fn new(shards: Arc<dyn Shards>, members: &[Member]) -> Self {
        let addresses = members.iter().map(|member| (member.id, member.outside.clone())).collect();
        Self { shards, addresses }
    }

    fn with_outside_addresses(&self, mut status: NodeStatus) -> NodeStatus {
        for peer in &mut status.peers {
            let Some(outside) = self.addresses.get(&peer.node) else { continue };
            if let Some(address) = &outside.resp {
                peer.resp.clone_from(address);
            }
            if let Some(address) = &outside.resp_cluster {
                peer.resp_cluster.clone_from(address);
            }
            if let Some(address) = &outside.grpc {
                peer.grpc.clone_from(address);
            }
        }
        status
    }
}

impl ClusterView for OutsideAddresses {
    fn shard_of(&self, key: &[u8]) -> ShardId {
        self.shards.shard_of(key)
    }

    fn future_shard_of(&self, key: &[u8]) -> ShardId {
        self.shards.future_shard_of(key)
    }

    fn shards(&self) -> Vec<ShardId> {
        self.shards.shards()
    }

    fn map(&self) -> ShardMap {
        self.shards.map()
    }

    fn leader(&self, shard: ShardId) -> Option<NodeId> {
        self.shards.leader(shard)
    }

    fn settings(&self) -> Settings {
        self.shards.settings()
    }

    fn format(&self) -> Format {
        self.shards.format()
    }

    fn status(&self) -> NodeStatus {
        self.with_outside_addresses(self.shards.status())
    }

    fn outline(&self) -> NodeStatus {
        self.with_outside_addresses(self.shards.outline())
    }

    fn diagnosis(&self) -> Diagnosis {
        self.shards.diagnosis()
    }

    fn shedding(&self) -> watch::Receiver<Shedding> {
        self.shards.shedding()
    }

    fn missing(&self) -> Option<String> {
        self.shards.missing()
    }
}

impl Shards for OutsideAddresses {
    fn write(&self, shard: ShardId, command: Command) -> Pending {
        self.shards.write(shard, command)
    }

    fn write_next(&self, pipeline: &Pipeline, shard: ShardId, command: Command) -> Pending {
        self.shards.write_next(pipeline, shard, command)
    }

    fn read(&self, shard: ShardId, query: Query) -> Pending {
        self.shards.read(shard, query)
    }

    fn read_reserving(&self, shard: ShardId, query: Query, kind: ReplyKind) -> Pending {
        self.shards.read_reserving(shard, query, kind)
    }

    fn continue_read(&self, shard: ShardId, query: Query, kind: ReplyKind) -> Pending {
        self.shards.continue_read(shard, query, kind)
    }

    fn read_size(&self, shard: ShardId, query: &Query) -> ReadSize {
        self.shards.read_size(shard, query)
    }

    fn client_memory(&self) -> &ClientMemory {
        self.shards.client_memory()
    }

    fn read_here(&self, shard: ShardId, query: Query) -> Pending {
        self.shards.read_here(shard, query)
    }

    fn notify_when(&self, shard: ShardId, wait: Wait) -> Subscription {
        self.shards.notify_when(shard, wait)
    }

    fn replicas_synced(
        &self,
        shard: ShardId,
        wanted: usize,
        deadline: Option<Instant>,
    ) -> ReplicaCount {
        self.shards.replicas_synced(shard, wanted, deadline)
    }

    fn configure(&self, values: BTreeMap<String, u64>) -> Pending {
        self.shards.configure(values)
    }

    fn defaults(&self) -> PendingDefaults<Vec<PrefixDefaults>> {
        self.shards.defaults()
    }

    fn change_defaults(&self, change: DefaultsChange) -> PendingDefaults<bool> {
        self.shards.change_defaults(change)
    }

    fn stop_delays(&self) -> &StopDelays {
        self.shards.stop_delays()
    }

    fn bus(&self) -> Option<&Bus> {
        self.shards.bus()
    }
}
