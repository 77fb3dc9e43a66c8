//! Keeps a standby fit for promotion during splits, which don't wait for standbys. The end of a split
//! deletes keys from the old shard, and so may any snapshot. A standby therefore accepts neither until
//! it has the new shard.

use std::sync::Arc;
use std::time::Duration;

use base::planted::{Bug, is_planted};
use base::{ShardId, SlotId};
use futures::future::BoxFuture;
use openraft::EntryPayload;
use replica::runtime::types::Entry;
use replication::group::sessions::AppendGuard;
use replication::peers::router::Router;
use streams::Batch;
use streams::command::{Command, ShardCommand};
use streams::split::SplitStep;
use tokio::time::sleep;
use topology::ShardMap;

use crate::local::groups::Groups;

/// Time between two checks while log entries wait. Each asks the meta group's leader.
const CHECK_EVERY: Duration = Duration::from_millis(250);

/// Decides when a standby's replica may lose the keys that have departed from it.
pub(crate) struct SplitGuard {
    pub(crate) groups: Arc<Groups>,
    pub(crate) router: Arc<Router>,
}

impl SplitGuard {
    /// Whether this node's replica of a shard has to ask [`SplitGuard::may_lose_keys`] before a split
    /// deletes keys from it: true for data shards on a standby.
    pub(crate) fn guards(&self, shard: ShardId) -> bool {
        !shard.is_meta()
            && self.router.is_standby(self.router.me().node)
            && !is_planted(Bug::StandbyEndsSplit)
    }

    /// Whether this standby's replica of `shard` may now delete the keys that splits have moved to new
    /// shards. The answer holds for everything that the leader has sent before the call, because the
    /// meta group records a new shard before the old shard deletes any key.
    pub(crate) async fn may_lose_keys(&self, shard: ShardId) -> bool {
        let Some(map) = self.current_map().await else { return false };
        let offspring = || map.shards().filter(|new| is_split_from(&map, *new, shard));
        let is_up_to_date = !offspring().any(|new| self.has_missed(&map, new));
        is_up_to_date || (self.is_turn(&map, shard) && offspring().all(|new| self.has(new)))
    }

    async fn may_take(&self, shard: ShardId, step: SplitStep) -> bool {
        match step {
            SplitStep::Begin { .. } | SplitStep::Cancel => true,
            SplitStep::Cut => self.current_map().await.is_some_and(|map| self.is_turn(&map, shard)),
            SplitStep::End => self.may_lose_keys(shard).await,
        }
    }

    async fn current_map(&self) -> Option<ShardMap> {
        self.groups.current_meta().await.ok()?.map()
    }

    /// Whether the oldest split that this node has missed, if any, took keys from `shard`. A standby catches
    /// up with missed splits in their order: a promotion can leave out only the newest shards, and can finish
    /// only one split.
    fn is_turn(&self, map: &ShardMap, shard: ShardId) -> bool {
        let oldest = map.shards().find(|new| self.has_missed(map, *new));
        oldest.is_none_or(|new| is_split_from(map, new, shard))
    }

    fn has(&self, shard: ShardId) -> bool {
        self.groups.get(shard).is_some_and(|group| group.replica.checkpoint().is_some())
    }

    /// Whether this node has missed the split that created `new`: it lacks the new shard, or its replica of the
    /// old shard has not been cut. False if no split created `new`.
    fn has_missed(&self, map: &ShardMap, new: ShardId) -> bool {
        let Some((old, (cut, _))) = map.parent_of(new).zip(map.slots_of(new)) else { return false };
        !self.has(new) || !self.is_cut(old, cut)
    }

    fn is_cut(&self, shard: ShardId, cut: SlotId) -> bool {
        let group = self.groups.data(shard);
        let owned = group.and_then(|it| it.replica.with(|data| data.state().owned_slots()));
        owned.is_some_and(|slots| !slots.contains(&cut))
    }
}

impl AppendGuard for SplitGuard {
    fn wait_for(&self, shard: ShardId, entries: &[Entry]) -> Option<BoxFuture<'_, ()>> {
        if !self.guards(shard) {
            return None;
        }
        let mut steps: Vec<SplitStep> = entries.iter().flat_map(split_steps).collect();
        steps.dedup();
        if steps.is_empty() {
            return None;
        }
        Some(Box::pin(async move {
            for step in steps {
                while self.guards(shard) && !self.may_take(shard, step).await {
                    sleep(CHECK_EVERY).await;
                }
            }
        }))
    }
}

/// Whether `new` was split from `old`, directly or through further splits.
fn is_split_from(map: &ShardMap, new: ShardId, old: ShardId) -> bool {
    std::iter::successors(map.parent_of(new), |it| map.parent_of(*it)).any(|it| it == old)
}

/// The split steps in a log entry. Empty if the entry does not decode: the replica handles that error by ending
/// the node.
fn split_steps(entry: &Entry) -> Vec<SplitStep> {
    let EntryPayload::Normal(proposal) = &entry.payload else { return Vec::new() };
    let runs = Batch::decode(&proposal.0).map(|batch| batch.runs).unwrap_or_default();
    let step_of = |command| match command {
        Command::Shard(ShardCommand::Split { step, .. }) => Some(step),
        _ => None,
    };
    runs.into_iter().flat_map(|run| run.commands).filter_map(step_of).collect()
}
