//! Counts writes and notes group reads on their way to the shards. It never answers a request itself.

use std::collections::BTreeMap;
use std::sync::Arc;

use base::{Format, NodeId, ShardId};
use shard_api::defaults::{DefaultsChange, PendingDefaults};
use shard_api::health::Shedding;
use shard_api::problem::Diagnosis;
use shard_api::settings::Settings;
use shard_api::{
    Bus, ClientMemory, ClusterView, NodeStatus, Pending, Pipeline, ReplicaCount, ReplyKind, Shards,
    StopDelays, Subscription, Wait,
};
use streams::ReadSize;
use streams::command::{Command, DeliveryCommand, ReadGroup};
use streams::defaults::PrefixDefaults;
use streams::query::Query;
use tokio::sync::watch;
use tokio::time::Instant;
use topology::ShardMap;

use super::busiest::Busiest;
use super::groups::Groups;
use super::observations::observer_of;
use super::refusals::observe_outcome;

/// Shards whose writes are counted. RESP and gRPC both use it, so both are counted alike.
pub struct MeteredShards {
    shards: Arc<dyn Shards>,
    groups: Arc<Groups>,
    busiest: Arc<Busiest>,
}

impl MeteredShards {
    pub fn new(shards: Arc<dyn Shards>, groups: Arc<Groups>, busiest: Arc<Busiest>) -> Self {
        Self { shards, groups, busiest }
    }

    fn note_write(&self, command: &Command) {
        command.count_appends(|key, count| self.busiest.note(key, count));
        match command {
            Command::Delivery(DeliveryCommand::Read(read)) => self.note_read(read),
            Command::Delivery(DeliveryCommand::Fetch(fetch)) => self.groups.note(&fetch.key),
            _ => {}
        }
    }

    fn note_read(&self, read: &ReadGroup) {
        read.streams.iter().for_each(|(key, _)| self.groups.note(key));
    }
}

impl ClusterView for MeteredShards {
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
        self.shards.status()
    }

    fn outline(&self) -> NodeStatus {
        self.shards.outline()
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

impl Shards for MeteredShards {
    fn write(&self, shard: ShardId, command: Command) -> Pending {
        self.note_write(&command);
        let observer = observer_of(&command);
        let count = command.requests_count() as u64;
        self.shards.write(shard, command).observed(count, observer)
    }

    fn write_next(&self, pipeline: &Pipeline, shard: ShardId, command: Command) -> Pending {
        self.note_write(&command);
        let observer = observer_of(&command);
        let count = command.requests_count() as u64;
        self.shards.write_next(pipeline, shard, command).observed(count, observer)
    }

    fn read(&self, shard: ShardId, query: Query) -> Pending {
        if let Query::WouldDeliver(read) = &query {
            self.note_read(read);
        }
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
        self.shards.notify_when(shard, wait).observed(|outcome| observe_outcome(1, outcome))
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
