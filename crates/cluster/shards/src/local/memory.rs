//! Adds up the accounts of this node's shards, to find out what fills its memory.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use base::ShardId;
use replication::peers::memory::MemoryGauge;
use replication::peers::router::report::MemoryReport;
use streams::memory::{Footprint, KeySizes, LargeKey, MemoryLevel, NodeMemory};

use crate::local::groups::Groups;

/// How many of the largest keys the status names.
const KEYS_NAMED: usize = 3;

#[derive(Default)]
pub(crate) struct MemorySurvey {
    pub(crate) footprint: Footprint,
    pub(crate) largest_keys: Vec<LargeKey>,
    sizes: KeySizes,
    held_bytes: BTreeMap<ShardId, u64>,
}

impl MemorySurvey {
    pub(crate) fn of(groups: &Groups) -> Self {
        let mut survey = Self::default();
        for group in groups.all_data() {
            group.replica.with(|data| {
                let state = data.state();
                survey.footprint = survey.footprint + state.footprint();
                survey.largest_keys.extend(state.largest_keys().take(KEYS_NAMED));
                survey.sizes.merge(state.key_sizes());
                survey.held_bytes.insert(group.shard, state.held_bytes() as u64);
            });
        }
        survey.largest_keys.sort_by_key(|key| Reverse(key.bytes));
        survey.largest_keys.truncate(KEYS_NAMED);
        survey
    }
}

/// Measures the shards' memory usage, records it in `gauge`, and returns the report for the peers.
pub(crate) fn measure(groups: &Groups, gauge: &MemoryGauge) -> MemoryReport {
    let held_bytes = gauge.state.rounded(gauge.state.held_bytes());
    // Below a percent, nothing is worth the locks of all shards.
    let survey = if held_bytes > 0 { MemorySurvey::of(groups) } else { MemorySurvey::default() };
    let total = NodeMemory {
        held_bytes,
        limit_bytes: gauge.state.limit_bytes,
        main_kind: survey.footprint.main_kind(),
        large_key_bytes: survey.sizes.size_holding(survey.footprint.lasting() / 2) as u64,
    };
    gauge.set_surveyed(total);
    let shards =
        survey.held_bytes.into_iter().map(|(shard, bytes)| (shard, gauge.state.rounded(bytes)));
    MemoryReport { total, shards: shards.filter(|(_, bytes)| *bytes > 0).collect() }
}

/// While memory is low, requests a checkpoint of each shard where that may free enough: 1 % of the memory
/// limit, divided by the number of state machines. A changed stream can be evicted only after a checkpoint.
pub(crate) fn save_if_low(groups: &Groups, gauge: &MemoryGauge) {
    if gauge.own().level() < MemoryLevel::Low {
        return;
    }
    let worth_bytes = gauge.state.limit_bytes / 100 / gauge.state.machines_count() as u64;
    for group in groups.all_data() {
        let bytes = group.replica.with(|it| it.state().dirty().bytes + it.state().pinned_bytes());
        if bytes as u64 >= worth_bytes {
            group.replica.request_checkpoint();
        }
    }
}
