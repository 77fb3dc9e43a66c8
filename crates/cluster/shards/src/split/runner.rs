//! Begins and cancels splits, and takes this node's part in every split.

use std::sync::Arc;

use base::{ShardId, SlotId};
use replication::peers::router::Router;
use replication::requests::gateway::handle::NextMap;
use replication::requests::routing::Routing;
use shard_api::AdminError;
use tokio::time::sleep;
use topology::{MetaCommand, Split, SplitChange};

use crate::common::CommonParts;
use crate::fatal::FatalCause;
use crate::local::groups::Groups;
use crate::local::intake::Intake;
use crate::local::shards::LocalShards;
use crate::split::fork::make_new_replica;
use crate::split::leader::SplitLeader;
use crate::split::state::{BUSY, IDLE};

/// Records splits in the meta group, and has this node copy, lead and route as they proceed.
pub(crate) struct Splitter {
    groups: Arc<Groups>,
    intake: Arc<Intake>,
    routing: Arc<Routing>,
    router: Arc<Router>,
}

impl Splitter {
    pub(crate) fn new(parts: &CommonParts, groups: Arc<Groups>, intake: Arc<Intake>) -> Self {
        Self { groups, intake, routing: parts.routing.clone(), router: parts.router.clone() }
    }

    /// Records a split, and returns the new shard.
    pub(crate) async fn begin(&self, shard: ShardId, cut: SlotId) -> Result<ShardId, AdminError> {
        let number = self.groups.current_meta().await?.split_next();
        let change = SplitChange::Begin { shard, cut };
        self.groups.propose(MetaCommand::Split { number, change }).await?;
        let meta = self.groups.current_meta().await.map_err(AdminError::unknown)?;
        meta.split_off(shard, cut)
            .ok_or_else(|| AdminError::unknown("the split was cancelled at once"))
    }

    /// Records that the split under way is to be given up.
    pub(crate) async fn cancel(&self) -> Result<(), AdminError> {
        let Some(Split { number, .. }) = self.groups.current_meta().await?.split() else {
            return Err(AdminError::refused("no shard is being split"));
        };
        self.groups.propose(MetaCommand::Split { number, change: SplitChange::Cancel }).await?;
        self.groups.catch_up().await;
        Ok(())
    }

    /// Takes this node's part in every split, until the node stops or must end.
    ///
    /// Copying and leading each look for the split by themselves. Either may find none while the
    /// meta group is rebuilt, and must then resume without waiting for the other to end.
    pub(crate) async fn run(self: Arc<Self>) -> Result<(), FatalCause> {
        tokio::select! {
            biased;
            failed = self.copy() => failed,
            () = self.lead() => Ok(()),
        }
    }

    async fn copy(&self) -> Result<(), FatalCause> {
        loop {
            let (shards, split) = self.next_split().await;
            make_new_replica(shards, split).await?;
        }
    }

    async fn lead(&self) {
        loop {
            let (shards, split) = self.next_split().await;
            SplitLeader::new(shards, &self.groups, &self.intake, &self.router)
                .run(split.number)
                .await;
        }
    }

    /// Waits until this node knows of a split that is under way.
    async fn next_split(&self) -> (&LocalShards, Split) {
        loop {
            sleep(IDLE).await;
            if let Some(shards) = self.groups.shards()
                && let Some(split) = shards.meta().and_then(|meta| meta.split())
            {
                return (shards, split);
            }
        }
    }

    /// Updates the node's routing whenever the meta group's map changes, until the node stops.
    pub(crate) async fn follow_map(self: Arc<Self>) {
        loop {
            let mut pause = IDLE;
            if let Some(shards) = self.groups.shards()
                && self.intake.is_open()
            {
                self.route_by_splits(shards).await;
                let cut = shards.meta().and_then(|meta| Some(meta.split()?.cut));
                self.routing.plan_split(cut);
                if cut.is_some() {
                    pause = BUSY;
                }
            }
            sleep(pause).await;
        }
    }

    /// Adds the shards that the routing lacks, one at a time, in the order of their splits.
    async fn route_by_splits(&self, shards: &LocalShards) {
        let Some(wanted) = shards.map() else { return };
        let mut map = self.routing.map();
        let routed_splits = usize::from(map.len() - map.formed_with());
        for cut in wanted.cuts().skip(routed_splits) {
            let old = map.shard_of_slot(cut);
            let new = shards.gateway(ShardId(map.len()));
            map = map.split(cut).expect("the meta group has made the same splits");
            shards.gateway(old).split(NextMap { map: map.clone(), new });
            drop(self.routing.count().wait_for(|count| *count == usize::from(map.len())).await);
        }
    }
}
