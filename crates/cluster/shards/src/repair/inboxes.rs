//! Deletes the inboxes (blocks kept from interrupted snapshot transfers) that no transfer will need. It
//! never waits for an inbox that is in use.

use std::collections::BTreeSet;
use std::time::Duration;

use base::{NodeId, ShardId};
use replication::group::snapshot_receive::IncomingSnapshots;
use tokio::time::sleep;

use crate::disk::gauge::DiskGauge;
use crate::fatal::FatalCause;
use crate::local::groups::Groups;
use crate::local::shards::LocalShards;

/// Time between two rounds.
const EVERY: Duration = Duration::from_secs(1);

/// Deletes the shards' inboxes, which keep the received blocks of snapshots, once they are no longer
/// needed or this node's disk is full.
pub(super) struct InboxCleaner<'a> {
    pub(super) me: NodeId,
    pub(super) groups: &'a Groups,
    pub(super) gauge: &'a DiskGauge,
    pub(super) snapshots: &'a IncomingSnapshots,
}

impl InboxCleaner<'_> {
    /// Regularly deletes the inboxes that are no longer needed, until the node stops or a fatal error
    /// occurs.
    pub(super) async fn run(&self) -> Result<(), FatalCause> {
        // The inboxes that the checkpointer sweeps.
        let mut swept = BTreeSet::new();
        loop {
            sleep(EVERY).await;
            let Some(shards) = self.groups.shards() else { continue };
            let storage = shards.storage();
            // A deleted inbox is listed, too, if a restart has interrupted its sweeping.
            for id in storage.store().shards().into_iter().filter(|id| id.is_inbox()) {
                if swept.insert(id) {
                    storage.free_forgotten(id);
                }
                self.delete_if_needless(shards, id.owner()).await?;
            }
        }
    }

    async fn delete_if_needless(
        &self,
        shards: &LocalShards,
        shard: ShardId,
    ) -> Result<(), FatalCause> {
        let Some(meta) = shards.meta() else { return Ok(()) };
        let storage = shards.storage();
        let store = storage.store().clone();
        let Ok(mut inbox) = self.snapshots.inbox(shard).try_lock_owned() else { return Ok(()) };
        let Some(needed_until) = inbox.needed_until(&*store) else { return Ok(()) };
        let applied = shards.group(shard).and_then(|group| group.replica.applied());
        let has_caught_up = applied.is_some_and(|applied| applied.index >= needed_until);
        // A full disk also stops the shards that this node has.
        if has_caught_up || !meta.holds(self.me, shard) || self.gauge.is_full(self.me) {
            let deleted = storage.offload().bulk().run(move || inbox.delete(&*store)).await;
            deleted.map_err(|error| storage.failed(shard, error))?;
        }
        Ok(())
    }
}
