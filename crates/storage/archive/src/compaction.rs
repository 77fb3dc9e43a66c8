//! Decides which files and extents are worth rewriting. Pure.

use std::ops::Range;
use std::time::Duration;

use crate::inventory::Usage;
use crate::options::Options;

/// A file is worth compacting once at most this percentage of it is live. Rewriting a file that is half garbage
/// writes no more than it frees.
const SPARSE_PERCENT: u64 = 50;

/// The live percentage at or below which a file is compacted while disk space is short. Freeing space then
/// justifies more writes.
const SPARSE_PERCENT_IF_SHORT: u64 = 90;

/// The fewest consecutive short extents that compaction merges.
const MERGED_MIN: usize = 8;

/// An extent is merged only into one that is this many times as large. A byte is then rewritten
/// at most five times on its way from a single block to an extent that is no longer short.
const GROWTH_MIN: u64 = 4;

/// Whether `time_ms` is at least `age` ago. Also true for a time in the future, which came from a wrong clock
/// and must not delay any work.
pub(crate) fn is_older(time_ms: u64, age: Duration, now_ms: u64) -> bool {
    now_ms.checked_sub(time_ms).is_none_or(|ago_ms| Duration::from_millis(ago_ms) >= age)
}

/// Whether a file has so much garbage, or such old garbage, that its parts should leave it.
pub(crate) fn is_due(usage: &Usage, options: &Options, is_disk_short: bool, now_ms: u64) -> bool {
    let Some(removed_ms) = usage.removed_ms else { return false };
    let is_below = |percent| usage.live_bytes * 100 <= usage.facts.parts_bytes * percent;
    (is_disk_short && is_below(SPARSE_PERCENT_IF_SHORT))
        || (is_below(SPARSE_PERCENT) && is_older(removed_ms, options.compact_every, now_ms))
        || (usage.has_garbage() && is_older(removed_ms, options.garbage_age, now_ms))
}

/// Chooses which short extents to merge, and returns their positions in `sizes`. The extents follow
/// each other in one series, so the older ones, which were merged before, come first.
pub(crate) fn to_merge(sizes: &[u64]) -> Range<usize> {
    let mut total: u64 = sizes.iter().sum();
    let mut first = 0;
    while let Some(size) = sizes.get(first).filter(|size| **size * GROWTH_MIN > total) {
        total -= size;
        first += 1;
    }
    if sizes.len() - first >= MERGED_MIN { first..sizes.len() } else { 0..0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_series_keeps_few_extents_and_is_seldom_rewritten() {
        let blocks = 1024;
        let mut sizes = Vec::new();
        let mut rewritten = 0;
        for _ in 0..blocks {
            sizes.push(1);
            let merged: u64 = sizes.drain(to_merge(&sizes)).sum();
            sizes.extend((merged > 0).then_some(merged));
            rewritten += merged;
            assert!(sizes.len() <= 20, "{sizes:?}");
        }
        assert!(rewritten <= 5 * blocks, "{rewritten}");
    }
}
