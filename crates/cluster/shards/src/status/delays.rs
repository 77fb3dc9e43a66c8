//! Notices when this node's part of a move or a split makes no progress. It only observes.

use std::collections::BTreeMap;
use std::time::Duration;

use base::{NodeId, ShardId};
use replica::fork::ForkStatus;
use shard_api::problem::CopyStatus;
use tokio::time::Instant;
use topology::Meta;

/// Work that has made no progress for this long is stuck. It is as long as the timeout of a chunk.
const STUCK_AFTER: Duration = Duration::from_secs(30);

/// Tracks for how long the shard moves to this node, and its copy for a split, have made no progress.
#[derive(Default)]
pub(super) struct Delays {
    /// The shards that are moving to this node, each with the most bytes that any attempt to copy it has
    /// reached. Using the maximum means that a copy which keeps restarting doesn't count as progress.
    arriving: Option<Unchanged<BTreeMap<ShardId, u64>>>,
    fork: Option<Unchanged<ForkStatus>>,
}

/// A value, and since when it has been the same.
struct Unchanged<T> {
    value: T,
    since: Instant,
}

impl<T: PartialEq> Unchanged<T> {
    /// Stores `value` in `known`, and resets `since` only if the value has changed. `None` clears `known`.
    fn observe(known: &mut Option<Self>, value: Option<T>) {
        if known.as_ref().map(|known| &known.value) != value.as_ref() {
            *known = value.map(|value| Self { value, since: Instant::now() });
        }
    }

    fn stuck_for(&self) -> Option<Duration> {
        let time = self.since.elapsed();
        (time >= STUCK_AFTER).then_some(time)
    }
}

impl Delays {
    /// Records the progress of copying the shards that are moving to node `me`.
    pub(super) fn observe_moves(&mut self, me: NodeId, meta: &Meta, copies: &[CopyStatus]) {
        let mut furthest = BTreeMap::new();
        for (shard, placed) in meta.placements() {
            if placed.wanted.contains(&me) && !placed.voters.contains(&me) {
                let before = self.arriving.as_ref().and_then(|it| it.value.get(shard).copied());
                let now = copies.iter().find(|copy| copy.shard == *shard).map(|copy| copy.bytes);
                furthest.insert(*shard, before.max(now).unwrap_or(0));
            }
        }
        Unchanged::observe(&mut self.arriving, (!furthest.is_empty()).then_some(furthest));
    }

    /// Notes how far this node's copy for a split is.
    pub(super) fn observe_fork(&mut self, fork: Option<ForkStatus>) {
        // A copy that is ready waits for those of other nodes.
        let unfinished = fork.filter(|fork| !fork.is_ready || fork.is_awaited);
        Unchanged::observe(&mut self.fork, unfinished);
    }

    /// For how long all moves to this node have been stuck. They are copied one at a time.
    pub(super) fn stuck_moves(&self) -> Option<Duration> {
        self.arriving.as_ref()?.stuck_for()
    }

    /// For how long this node's copy for a split has been stuck.
    pub(super) fn stuck_fork(&self) -> Option<Duration> {
        self.fork.as_ref()?.stuck_for()
    }
}
