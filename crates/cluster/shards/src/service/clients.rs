//! The node as the client ports see it.

use std::collections::BTreeMap;

use base::{Format, NodeId, ShardId};
use replication::requests::replica_acks;
use shard_api::defaults::{DefaultsChange, DefaultsError, PendingDefaults};
use shard_api::health::Shedding;
use shard_api::problem::Diagnosis;
use shard_api::settings::Settings;
use shard_api::{
    Bus, ClientMemory, ClusterView, NodeStatus, Pending, Pipeline, ProposeError, ReplicaCount,
    ReplyKind, ReplyRoom, Shards, StopDelays, Subscription, Turn, Wait,
};
use streams::ReadSize;
use streams::command::Command;
use streams::defaults::PrefixDefaults;
use streams::query::Query;
use tokio::sync::oneshot;
use tokio::sync::watch;
use tokio::time::Instant;
use topology::ShardMap;

use super::ShardService;
use crate::common::CommonParts;

impl ClusterView for ShardService {
    fn shard_of(&self, key: &[u8]) -> ShardId {
        self.parts().common.routing.shard_of(key)
    }

    fn future_shard_of(&self, key: &[u8]) -> ShardId {
        self.parts().common.routing.future_shard_of(key)
    }

    fn shards(&self) -> Vec<ShardId> {
        self.map().shards().collect()
    }

    fn map(&self) -> ShardMap {
        self.parts().common.routing.map()
    }

    fn leader(&self, shard: ShardId) -> Option<NodeId> {
        let CommonParts { me, router, .. } = &*self.parts().common;
        let leader = self.parts().groups.shards()?.leader(shard)?;
        let is_reached = leader == *me || router.is_connected(leader);
        is_reached.then_some(leader)
    }

    fn settings(&self) -> Settings {
        self.parts().settings.applied().unwrap_or_default()
    }

    fn format(&self) -> Format {
        self.parts().groups.format()
    }

    fn status(&self) -> NodeStatus {
        self.parts().status.full()
    }

    fn outline(&self) -> NodeStatus {
        self.parts().status.outline()
    }

    fn diagnosis(&self) -> Diagnosis {
        self.parts().diagnoser.diagnose(&self.parts().status.outline())
    }

    fn shedding(&self) -> watch::Receiver<Shedding> {
        self.parts().common.router.shedding()
    }

    fn missing(&self) -> Option<String> {
        self.parts().status.of_nodes().waits_for()
    }
}

impl Shards for ShardService {
    fn write(&self, shard: ShardId, command: Command) -> Pending {
        self.parts().intake.write(shard, command, Turn::default())
    }

    fn write_next(&self, pipeline: &Pipeline, shard: ShardId, command: Command) -> Pending {
        let turn = pipeline.add(command.requests_count(), shard, command.needs_disk_space());
        self.parts().intake.write(shard, command, turn)
    }

    fn read(&self, shard: ShardId, query: Query) -> Pending {
        self.parts().intake.read(shard, query, ReplyRoom::default())
    }

    fn read_reserving(&self, shard: ShardId, query: Query, kind: ReplyKind) -> Pending {
        self.parts().intake.read(shard, query, ReplyRoom::new(self.client_memory(), kind))
    }

    fn continue_read(&self, shard: ShardId, query: Query, kind: ReplyKind) -> Pending {
        self.parts().intake.continue_read(shard, query, ReplyRoom::new(self.client_memory(), kind))
    }

    fn read_size(&self, shard: ShardId, query: &Query) -> ReadSize {
        let group = self.parts().groups.data(shard);
        let known =
            group.and_then(|it| it.replica.unless_busy(|data| data.state().read_size(query)));
        known.unwrap_or_else(|| query.usual_size())
    }

    fn client_memory(&self) -> &ClientMemory {
        &self.parts().common.client_memory
    }

    fn read_here(&self, shard: ShardId, query: Query) -> Pending {
        self.parts().intake.read_here(shard, query)
    }

    fn notify_when(&self, shard: ShardId, wait: Wait) -> Subscription {
        match self.parts().groups.shards().and_then(|shards| shards.subscriber(shard)) {
            Some(subscriber) => subscriber.subscribe(wait),
            None => Subscription::never(),
        }
    }

    fn replicas_synced(
        &self,
        shard: ShardId,
        wanted: usize,
        deadline: Option<Instant>,
    ) -> ReplicaCount {
        let router = self.parts().common.router.clone();
        let voters = self.parts().groups.shards().map_or(0, |shards| shards.voters(shard).len());
        let groups = self.parts().groups.clone();
        let group = move || groups.get(shard);
        Box::pin(replica_acks::wait(router, shard, group, voters, wanted, deadline))
    }

    fn configure(&self, values: BTreeMap<String, u64>) -> Pending {
        let (answer, pending) = Pending::new();
        let settings = self.parts().settings.clone();
        self.parts()
            .tasks
            .spawn(async move { drop(answer.send(settings.configure(values).await)) });
        pending
    }

    fn defaults(&self) -> PendingDefaults<Vec<PrefixDefaults>> {
        let defaults = self.parts().defaults.clone();
        self.run_to_end(async move { defaults.list().await })
    }

    fn change_defaults(&self, change: DefaultsChange) -> PendingDefaults<bool> {
        let defaults = self.parts().defaults.clone();
        self.run_to_end(async move { defaults.change(change).await })
    }

    fn stop_delays(&self) -> &StopDelays {
        &self.parts().stop_delays
    }

    fn bus(&self) -> Option<&Bus> {
        Some(&self.parts().common.bus)
    }
}

impl ShardService {
    /// Runs a request about the defaults in a task of the node, whether or not its caller waits.
    fn run_to_end<T: Send + 'static>(
        &self,
        request: impl Future<Output = Result<T, DefaultsError>> + Send + 'static,
    ) -> PendingDefaults<T> {
        let (answer, answered) = oneshot::channel();
        self.parts().tasks.spawn(async move { drop(answer.send(request.await)) });
        Box::pin(async { answered.await.unwrap_or(Err(ProposeError::Stopped.into())) })
    }
}
