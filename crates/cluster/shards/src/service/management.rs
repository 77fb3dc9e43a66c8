//! The node as its operators see it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use base::{ClusterId, Format, NodeId, ShardId, SlotId};
use bytes::Bytes;
use futures::future::BoxFuture;
use shard_api::{
    AdminError, BackupError, DiskUsage, KnownUsers, Management, Member, Members, NodeVacuum,
    ProposeError, ScrubCursor, Scrubbed, ShardBackup, Unavailable, Unreached, VacuumId,
};
use streams::Activity;
use streams::lost::LostEntries;
use topology::lineage::{Lineage, Successor};
use topology::{MemberChange, Meta, MetaCommand, TokenKey, UserChanges};

use super::ShardService;
use crate::backup::PinnedShard;
use crate::membership::changes;
use crate::repair::scrub;

impl Members for ShardService {
    fn finish_upgrade(&self) -> BoxFuture<'_, Result<Format, AdminError>> {
        Box::pin(self.parts().upgrade.finish())
    }

    fn change_members(&self, change: MemberChange) -> BoxFuture<'_, Result<(), AdminError>> {
        Box::pin(changes::change(&self.parts().groups, change))
    }

    fn replace(&self, lost: NodeId, member: Member) -> BoxFuture<'_, Result<NodeId, AdminError>> {
        Box::pin(changes::replace(
            &self.parts().groups,
            &self.parts().common.router,
            lost,
            member.into(),
        ))
    }
}

impl Management for ShardService {
    fn node_id(&self) -> NodeId {
        self.parts().common.me
    }

    fn forwarded_count(&self) -> u64 {
        self.parts().common.router.forwarded_count.load(Ordering::Relaxed)
    }

    fn check_newcomer(&self, id: NodeId, member: Member) -> BoxFuture<'_, Result<(), Unreached>> {
        Box::pin(async move { self.parts().admission.check(id, &member.into()).await })
    }

    fn split_shard(
        &self,
        shard: ShardId,
        cut: SlotId,
    ) -> BoxFuture<'_, Result<ShardId, AdminError>> {
        Box::pin(self.parts().splitter.begin(shard, cut))
    }

    fn cancel_split(&self) -> BoxFuture<'_, Result<(), AdminError>> {
        Box::pin(self.parts().splitter.cancel())
    }

    fn scrub(&self, from: ScrubCursor) -> BoxFuture<'_, Result<Scrubbed, AdminError>> {
        Box::pin(scrub::step(&self.parts().groups, from))
    }

    fn write_off(&self, is_dry_run: bool) -> BoxFuture<'_, Result<Vec<LostEntries>, AdminError>> {
        Box::pin(self.parts().write_offs.run(is_dry_run))
    }

    fn vacuum(&self, id: VacuumId) -> BoxFuture<'_, Result<Vec<NodeVacuum>, AdminError>> {
        Box::pin(self.parts().vacuum.step(id))
    }

    fn back_up(
        &self,
        shard: ShardId,
        only: BTreeSet<Bytes>,
    ) -> BoxFuture<'_, Result<Box<dyn ShardBackup>, BackupError>> {
        Box::pin(async move {
            let pinned =
                PinnedShard::begin(&self.parts().common, &self.parts().groups, shard, only).await?;
            Ok(Box::new(pinned) as Box<dyn ShardBackup>)
        })
    }

    fn current_meta(&self) -> BoxFuture<'_, Result<Arc<Meta>, Unavailable>> {
        Box::pin(self.parts().groups.current_meta())
    }

    fn lineage(&self) -> (ClusterId, Arc<Lineage>) {
        let router = &self.parts().common.router;
        (router.me().cluster, router.fence.lineage())
    }

    fn lift_fence(&self) -> BoxFuture<'_, Result<Option<Successor>, AdminError>> {
        Box::pin(self.parts().lineage.lift())
    }

    fn users(&self) -> &KnownUsers {
        self.parts().users.known()
    }

    fn change_users(
        &self,
        based_on: u64,
        changes: UserChanges,
    ) -> BoxFuture<'_, Result<bool, ProposeError>> {
        Box::pin(self.parts().users.change(MetaCommand::ChangeUsers { based_on, changes }))
    }

    fn set_token_key(&self, key: TokenKey) -> BoxFuture<'_, Result<bool, ProposeError>> {
        Box::pin(self.parts().users.change(MetaCommand::SetTokenKey(key)))
    }

    fn disk_usage(&self) -> DiskUsage {
        let (free_bytes, size_bytes) = self.parts().common.gauge.fullest_volume();
        let storage = self.parts().groups.storage();
        DiskUsage {
            free_bytes,
            size_bytes,
            journal_bytes: storage.map_or(0, |it| it.journal().usage().bytes),
            store_bytes: storage.and_then(|it| it.store_bytes().ok()).unwrap_or(0),
        }
    }

    fn activity_of(&self, key: &[u8], group: &[u8]) -> Option<Activity> {
        let replica = self.parts().groups.data(self.parts().common.routing.shard_of(key))?.replica;
        replica.with(|data| data.state().activity_of(key, group))
    }

    fn serve_figures(&self, source: Box<dyn Fn() -> Option<Bytes> + Send + Sync>) {
        self.parts().figures.set_source(source);
    }

    fn figures_of_peers(&self) -> BoxFuture<'_, BTreeMap<NodeId, Bytes>> {
        Box::pin(self.parts().figures.of_peers())
    }
}
