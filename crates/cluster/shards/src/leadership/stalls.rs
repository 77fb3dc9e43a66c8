//! Notices groups that this node leads and that make no progress, and transfers their leaderships.
//! The limits here are the defaults, which grow with the election timeout.

use std::collections::BTreeMap;
use std::time::Duration;

use base::{ShardId, TimeoutScale};
use replication::group::shard::RaftGroup;
use replication::limits::time_on_slowest_line;
use shard_api::ShardStatus;
use tokio::time::Instant;

use crate::common::CommonParts;
use crate::leadership::successors::{Successors, request_transfer};
use crate::local::shards::LocalShards;
use crate::local::storage::Storage;
use crate::options::timeout_scale;

/// A leader that commits nothing for this long while log entries are pending transfers its
/// leadership. A large entry gets more time: the next leader would have the same network.
const STALL: Duration = Duration::from_secs(5);

/// A leader whose disk syncs nothing for this long while log entries are pending also transfers its
/// leadership. The followers may still form a majority, but each entry then needs both of them. The
/// limit is far above the longest sync that was measured.
const SYNC_STALL: Duration = Duration::from_secs(2);

/// A leader whose checkpoints make no progress for this long also transfers its leadership, if so
/// much data waits for the store that the node accepts no log entries.
const STORE_STALL: Duration = Duration::from_secs(15);

/// Transfers the leaderships of groups that commit nothing, or whose log entries this node's disk
/// doesn't accept.
pub(crate) struct Stalls {
    successors: Successors,
    scale: TimeoutScale,
    commits: Positions,
    syncs: Positions,
    checkpoints: Positions,
}

impl Stalls {
    pub(crate) fn new(parts: &CommonParts) -> Self {
        Self {
            successors: Successors::new(parts),
            scale: timeout_scale(parts.options.election.1),
            commits: Positions::default(),
            syncs: Positions::default(),
            checkpoints: Positions::default(),
        }
    }

    /// Transfers the leadership of each stalled group to the voter with the most log entries. Must be
    /// called regularly.
    pub(crate) async fn transfer_stalled(&mut self, shards: &LocalShards) {
        for group in shards.groups() {
            if let Some(why) = self.observe(&group, shards.storage())
                && let Some(to) = self.successors.most_advanced(&group)
            {
                tracing::warn!(shard = %group.shard, %to, "{why}: transferring the leadership");
                request_transfer(&group, to).await;
            }
        }
    }

    /// Notes a group's positions. Returns the reason for a transfer, if there is one.
    fn observe(&mut self, group: &RaftGroup, storage: &Storage) -> Option<&'static str> {
        let status = group.status(false);
        let ShardStatus { shard, committed_index, synced_index, checkpoint_index, .. } = status;
        let has_entries_after = |index| group.leads() && status.last_index > index;

        let limit = self.scale.apply(STALL) + transit_time(storage, group, &status);
        let commits_stall = self.commits.is_stuck(
            shard,
            committed_index,
            has_entries_after(committed_index),
            limit,
        );
        let limit = self.scale.apply(SYNC_STALL);
        let syncs_stall =
            self.syncs.is_stuck(shard, synced_index, has_entries_after(synced_index), limit);
        let is_pressed = group.leads() && storage.is_pressed();
        let limit = self.scale.apply(STORE_STALL);
        let store_stalls = self.checkpoints.is_stuck(shard, checkpoint_index, is_pressed, limit);

        if commits_stall {
            Some("commits stall")
        } else if syncs_stall || store_stalls {
            Some("this node's disk is too slow")
        } else {
            None
        }
    }
}

/// Whether the log entry that a group commits next is so large that it may be in flight for long.
pub(super) fn has_large_entry_in_flight(storage: &Storage, group: &RaftGroup) -> bool {
    transit_time(storage, group, &group.status(false)) > STALL
}

/// Extra time for the log entry that a group commits next, according to its size.
fn transit_time(storage: &Storage, group: &RaftGroup, status: &ShardStatus) -> Duration {
    let next = status.committed_index + 1;
    if !group.leads() || status.last_index < next {
        return Duration::ZERO;
    }
    // A read error is ignored here: the log reports it.
    let read = storage.journal().read(group.shard, next..next + 1, 1).unwrap_or_default();
    time_on_slowest_line(read.first().map_or(0, |entry| entry.payload.len()))
}

#[derive(Default)]
struct Positions {
    /// The last known position of each group, and since when it has been there.
    positions: BTreeMap<ShardId, (u64, Instant)>,
}

impl Positions {
    /// Whether a group has stayed at one position for `limit` while work was pending. Returns
    /// `true` at most once per `limit`.
    fn is_stuck(&mut self, shard: ShardId, at: u64, has_work: bool, limit: Duration) -> bool {
        let now = Instant::now();
        let (position, since) = self.positions.entry(shard).or_insert((at, now));
        let stands_still = has_work && *position == at;
        let is_stuck = stands_still && now - *since >= limit;
        if !stands_still || is_stuck {
            *position = at;
            *since = now;
        }
        is_stuck
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARD: ShardId = ShardId(3);
    const TIMEOUT: Duration = Duration::from_secs(5);

    #[tokio::test(start_paused = true)]
    async fn a_group_is_stuck_only_if_work_is_pending_and_nothing_moves() {
        let mut progress = Positions::default();
        let mut look = async |at, waits| {
            tokio::time::advance(Duration::from_secs(2)).await;
            progress.is_stuck(SHARD, at, waits, TIMEOUT)
        };
        // Slow progress doesn't count as stuck.
        for at in 1..10 {
            assert!(!look(at, true).await);
        }
        // Without pending work, nothing is stuck.
        for _ in 0..10 {
            assert!(!look(9, false).await);
        }
        let results = [look(9, true).await, look(9, true).await, look(9, true).await];
        assert_eq!(results, [false, false, true]);
        assert!(!look(9, true).await, "a transfer takes time: it is not requested in each round");
    }
}
