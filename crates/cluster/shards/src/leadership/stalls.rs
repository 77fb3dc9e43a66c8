//! Notices groups that this node leads and that make no progress, and transfers their leaderships.
//! This covers causes that the view of health doesn't see. The limit grows with the election timeout.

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

/// Transfers the leaderships of groups that commit nothing.
pub(crate) struct Stalls {
    successors: Successors,
    scale: TimeoutScale,
    commits: Positions,
}

impl Stalls {
    pub(crate) fn new(parts: &CommonParts) -> Self {
        Self {
            successors: Successors::new(parts),
            scale: timeout_scale(parts.options.election.1),
            commits: Positions::default(),
        }
    }

    /// Transfers the leadership of each stalled group to the voter with the most log entries. Must be
    /// called regularly.
    pub(crate) async fn transfer_stalled(&mut self, shards: &LocalShards) {
        for group in shards.groups() {
            if self.is_stalled(&group, shards.storage())
                && let Some(to) = self.successors.most_advanced(&group)
            {
                tracing::warn!(shard = %group.shard, %to, "commits stall: transferring the leadership");
                request_transfer(&group, to).await;
            }
        }
    }

    fn is_stalled(&mut self, group: &RaftGroup, storage: &Storage) -> bool {
        let status = group.status(false);
        let has_work = group.leads() && status.last_index > status.committed_index;
        let limit = self.scale.apply(STALL) + transit_time(storage, group, &status);
        self.commits.is_stuck(group.shard, status.committed_index, has_work, limit)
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
