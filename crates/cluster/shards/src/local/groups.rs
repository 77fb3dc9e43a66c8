//! Access to this node's Raft groups for the other parts, which are built before any group runs.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base::{Feature, Format, ShardId};
use replica::meta::view;
use replication::group::shard::RaftGroup;
use replication::group::typed::{DataGroup, MetaGroup};
use replication::peers::router::Router;
use replication::requests::barrier::Reads;
use replication::requests::routing::Routing;
use replication::requests::{meta, replica_acks};
use shard_api::{AdminError, ProposeError, Unavailable};
use tokio::time::timeout;
use topology::{MemberChange, Meta, MetaCommand, MetaReply};

use crate::common::CommonParts;
use crate::local::shards::LocalShards;
use crate::local::storage::Storage;

/// How long this node may take to apply what the meta group has committed.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(4);

/// Gives access to this node's groups, and through the meta group to the cluster's state. There are
/// none until the node belongs to a cluster.
pub(crate) struct Groups {
    shards: OnceLock<LocalShards>,
    router: Arc<Router>,
    routing: Arc<Routing>,
    request_timeout: Duration,
    /// How this node confirms reads as a leader.
    pub(crate) reads: Reads,
}

impl Groups {
    pub(crate) fn new(parts: &CommonParts) -> Self {
        Self {
            shards: OnceLock::new(),
            router: parts.router.clone(),
            routing: parts.routing.clone(),
            request_timeout: parts.options.request_timeout,
            reads: parts.options.reads,
        }
    }

    /// Makes the started shards visible to all parts.
    pub(crate) fn publish(&self, shards: LocalShards) {
        if self.shards.set(shards).is_err() {
            tracing::error!("the groups of this node were started twice");
        }
    }

    pub(crate) fn shards(&self) -> Option<&LocalShards> {
        self.shards.get()
    }

    pub(crate) fn storage(&self) -> Option<&Storage> {
        self.shards().map(LocalShards::storage)
    }

    /// A shard's group, if it runs on this node.
    pub(crate) fn get(&self, shard: ShardId) -> Option<RaftGroup> {
        self.shards()?.group(shard)
    }

    /// A data shard's group, if it runs on this node.
    pub(crate) fn data(&self, shard: ShardId) -> Option<DataGroup> {
        self.shards()?.data_group(shard)
    }

    /// The groups of the data shards that this node leads.
    pub(crate) fn led_data(&self) -> impl Iterator<Item = DataGroup> {
        self.all_data().filter(|group| group.leads())
    }

    /// All running groups, ordered by shard.
    pub(crate) fn all(&self) -> Vec<RaftGroup> {
        self.shards().map(LocalShards::groups).unwrap_or_default()
    }

    pub(crate) fn all_data(&self) -> impl Iterator<Item = DataGroup> {
        self.shards().into_iter().flat_map(LocalShards::data_groups)
    }

    pub(crate) fn meta_group(&self) -> Result<MetaGroup, Unavailable> {
        let shards = self.shards().ok_or(Unavailable::NoCluster)?;
        shards.meta_group().ok_or(Unavailable::NoMetaGroup)
    }

    /// The cluster's state, as applied on this node. It may be outdated.
    pub(crate) fn meta(&self) -> Option<Arc<Meta>> {
        self.shards()?.meta()
    }

    /// The cluster's state with everything that was committed before this call.
    pub(crate) async fn current_meta(&self) -> Result<Arc<Meta>, Unavailable> {
        let group = self.meta_group()?;
        let caught_up = replica_acks::catch_up(&self.router, &group);
        timeout(CATCH_UP_TIMEOUT, caught_up).await.map_err(|_| Unavailable::Behind)??;
        Ok(view(&group.replica))
    }

    /// Waits until this node has applied the meta group's committed changes, so that the next status
    /// shows them. A failure to catch up undoes no change, and is ignored.
    pub(crate) async fn catch_up(&self) {
        drop(self.current_meta().await);
    }

    /// Proposes a change of the cluster's state, and retries until the request timeout.
    pub(crate) async fn propose(&self, command: MetaCommand) -> Result<MetaReply, AdminError> {
        meta::propose(&self.router, &self.meta_group()?, &command, self.request_timeout).await
    }

    pub(crate) async fn change_members(&self, change: MemberChange) -> Result<(), AdminError> {
        self.propose(MetaCommand::Members(change)).await?;
        Ok(())
    }

    /// Refuses a change while the cluster is fenced.
    pub(crate) fn check_fence(&self) -> Result<(), ProposeError> {
        self.router.fence.check()
    }

    /// The format that this node has adopted.
    pub(crate) fn format(&self) -> Format {
        self.router.format.get()
    }

    /// Fails unless the cluster's format has the `needed` feature, because older programs in the cluster
    /// couldn't apply a command that uses it.
    pub(crate) fn check_format(&self, needed: Feature) -> Result<(), ProposeError> {
        if self.router.format.has(needed) {
            return Ok(());
        }
        // Just after a cluster has formed, this node may not have adopted the format yet.
        let used = self.meta().map_or(Format::OLDEST, |meta| meta.format());
        if used.has(needed) {
            return Ok(());
        }
        // A node that has yet to learn the cluster's format must not call it too old.
        if !self.routing.table().is_open() {
            return Err(ProposeError::Expired);
        }
        Err(ProposeError::NeedsFormat { needed: needed.since(), used })
    }
}
