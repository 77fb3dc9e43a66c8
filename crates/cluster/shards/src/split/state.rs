//! How far a split is, in the meta group and in a replica, and how often to look.

use std::time::Duration;

use replica::fork::ForkStatus;
use replication::group::typed::DataGroup;
use streams::split::SplitProgress;
use topology::Split;

use crate::local::shards::LocalShards;

/// Time between two checks for a split.
pub(super) const IDLE: Duration = Duration::from_millis(100);

/// Time between two checks while clients may be waiting for the next step.
pub(super) const BUSY: Duration = Duration::from_millis(5);

/// The split with this number, as long as it is under way as far as this node knows.
pub(super) fn under_way(shards: &LocalShards, number: u64) -> Option<Split> {
    shards.meta()?.split().filter(|split| split.number == number)
}

/// The progress of `split` according to the applied state of the group's local replica.
pub(super) fn progress(group: &DataGroup, split: &Split) -> SplitProgress {
    group.replica.with(|data| data.state().split_progress(split.number))
}

/// The status of this node's copy of the data for the split's new shard; `None` if this node is making no such
/// copy.
pub(crate) fn fork_of(shards: &LocalShards, split: &Split) -> Option<ForkStatus> {
    let fork = shards.group(split.shard)?.replica.fork_status()?;
    (fork.number == split.number).then_some(fork)
}
