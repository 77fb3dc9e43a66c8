//! What the repairer has failed to get from the peers, for the status and for a write-off. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use base::{NodeId, ShardId};
use parking_lot::Mutex;
use streams::lost::{LostBlocks, LostEntries};

/// The damage to a shard that one round of the repairer could not repair from peers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Unrepaired {
    pub(crate) blocks: Vec<LostBlocks>,
    /// The stream entries that this replica had in the lost `blocks`.
    pub(crate) entries: Vec<LostEntries>,
    /// The peers that have confirmed that they can supply none of the lost `blocks`.
    pub(crate) confirmed_by: BTreeSet<NodeId>,
    /// The index of the last log entry that the replica can apply, if its group is stopped because it
    /// cannot apply the next entry.
    pub(crate) stuck_after: Option<u64>,
}

/// The result of the repairer's last round for each shard that still has unrepaired damage.
#[derive(Debug, Default)]
pub(crate) struct UnrepairedShards(Mutex<BTreeMap<ShardId, Unrepaired>>);

impl UnrepairedShards {
    pub(crate) fn all(&self) -> BTreeMap<ShardId, Unrepaired> {
        self.0.lock().clone()
    }

    pub(super) fn set(&self, shard: ShardId, unrepaired: Unrepaired) {
        self.0.lock().insert(shard, unrepaired);
    }

    pub(super) fn retain(&self, is_damaged: impl Fn(ShardId) -> bool) {
        self.0.lock().retain(|shard, _| is_damaged(*shard));
    }
}
