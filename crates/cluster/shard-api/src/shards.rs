//! The replicated shards, as the client ports (RESP, gRPC) see them. Contains no openraft types.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;

use base::{Format, NodeId, ShardId};
use streams::ReadSize;
use streams::command::Command;
use streams::defaults::PrefixDefaults;
use streams::query::Query;
use tokio::sync::watch;
use tokio::time::Instant;
use topology::ShardMap;
use topology::health::Shedding;

use crate::answer::Pending;
use crate::bus::Bus;
use crate::client_memory::ClientMemory;
use crate::defaults::{DefaultsChange, PendingDefaults};
use crate::pipeline::Pipeline;
use crate::problem::Diagnosis;
use crate::reply_room::ReplyKind;
use crate::settings::Settings;
use crate::status::NodeStatus;
use crate::stop_delay::StopDelays;
use crate::subscription::{Subscription, Wait};

/// What this node knows about the cluster. Every method answers at once, without asking a peer.
pub trait ClusterView: Send + Sync + 'static {
    /// The shard that owns a key's slot.
    fn shard_of(&self, key: &[u8]) -> ShardId;

    /// As [`ClusterView::shard_of`], once the split that is under way has ended. Pending requests keep their order
    /// through that split only if this is the same for their keys.
    fn future_shard_of(&self, key: &[u8]) -> ShardId;

    /// Every data shard, in order.
    fn shards(&self) -> Vec<ShardId>;

    /// The map by which requests are routed. Only a split changes it, by adding a shard. A request
    /// for the old shard then follows its first key. Reads without keys, or with keys on both sides,
    /// may be incomplete or refused, and must be repeated.
    fn map(&self) -> ShardMap;

    /// The leader of a shard, if this node knows it and is connected to it.
    fn leader(&self, shard: ShardId) -> Option<NodeId>;

    /// The settings of the whole cluster.
    fn settings(&self) -> Settings;

    /// The cluster's format.
    fn format(&self) -> Format;

    /// The status of this node and its shards. Expensive, because it hashes the metadata of every
    /// shard: call it when an operator asks, not for each request.
    fn status(&self) -> NodeStatus;

    /// The node's status with each shard's state hash left at 0. Cheap enough to call for each
    /// request.
    fn outline(&self) -> NodeStatus;

    /// The problems that this node sees, and the copies that it is receiving.
    fn diagnosis(&self) -> Diagnosis;

    /// The nodes that this one waits for, as in [`NodeStatus::waits_for`]. Cheap enough to call for
    /// each reply.
    fn missing(&self) -> Option<String>;

    /// The shards whose clients should go to another node. While there are any, a port closes each connection
    /// on which a request fails for want of a leader.
    fn shedding(&self) -> watch::Receiver<Shedding>;
}

/// Sends requests to any shard of the cluster. Requests for a shard that another node leads are
/// forwarded.
pub trait Shards: ClusterView {
    /// Proposes a command. The reply comes after commit, once the command is applied here or on the
    /// leader. Commands to one shard are applied in the order of the calls, unless one is
    /// [deferred](Pending::is_deferred). A failover appears as latency, up to the request deadline.
    fn write(&self, shard: ShardId, command: Command) -> Pending;

    /// Proposes the next command of a client's pipeline, with the guarantees of [`Shards::write`]. Once a shard
    /// has temporarily refused a write of the pipeline, it also refuses the pipeline's later appends.
    fn write_next(&self, pipeline: &Pipeline, shard: ShardId, command: Command) -> Pending;

    /// Runs a query behind a read barrier. The queries that one task sends to one shard see states
    /// in the order of the calls. One that waits for the disk may be overtaken by other tasks' queries.
    /// The reply is not counted, so it must be small, or the caller must have reserved its memory.
    fn read(&self, shard: ShardId, query: Query) -> Pending;

    /// Runs a query behind a read barrier, and charges the reply to [`Shards::client_memory`] until the result
    /// is dropped. While that memory is full, a large reply waits or is refused. Queries are ordered as in
    /// [`Shards::read`].
    fn read_reserving(&self, shard: ShardId, query: Query, kind: ReplyKind) -> Pending;

    /// As [`Shards::read_reserving`], for a read that has passed a barrier of this shard before: with a
    /// [`Query::Read`], a [`Query::LastIds`], or a page of a range. The query sees that state or a later one. It takes
    /// no round trip if this node's replica keeps up.
    fn continue_read(&self, shard: ShardId, query: Query, kind: ReplyKind) -> Pending;

    /// What answering a query will probably take, as far as this node can tell at once.
    fn read_size(&self, shard: ShardId, query: &Query) -> ReadSize;

    /// The memory for the requests and replies of all ports.
    fn client_memory(&self) -> &ClientMemory;

    /// Runs a query on this node's own replica without a read barrier, so the result may be stale. The reply's
    /// memory is charged as in [`Shards::read_reserving`].
    fn read_here(&self, shard: ShardId, query: Query) -> Pending;

    /// Wakes the caller when its read is worth repeating, or with the outcome of its standing read.
    fn notify_when(&self, shard: ShardId, wait: Wait) -> Subscription;

    /// Number of followers that have synced every write that the shard acknowledged before this
    /// call. Ready once it reaches `wanted`, or at `deadline`; `None` sets no deadline.
    fn replicas_synced(
        &self,
        shard: ShardId,
        wanted: usize,
        deadline: Option<Instant>,
    ) -> ReplicaCount;

    /// Changes settings of the whole cluster, by the names in [`crate::settings`]. The reply
    /// comes when every shard applies them.
    fn configure(&self, values: BTreeMap<String, u64>) -> Pending;

    /// The defaults of all prefixes, sorted by prefix, with every change that was acknowledged before
    /// this call.
    fn defaults(&self) -> PendingDefaults<Vec<PrefixDefaults>>;

    /// Changes the defaults of one key prefix, even if the returned future is dropped. The future
    /// completes when every shard applies the new defaults, and says whether the prefix had defaults
    /// before.
    fn change_defaults(&self, change: DefaultsChange) -> PendingDefaults<bool>;

    /// The bus on which clients publish to all nodes and listen; `None` where it isn't supported.
    fn bus(&self) -> Option<&Bus>;

    /// The guards that a planned shutdown waits for, after the ports have answered their clients.
    fn stop_delays(&self) -> &StopDelays;
}

/// A pending number of replicas.
pub type ReplicaCount = Pin<Box<dyn Future<Output = usize> + Send>>;
