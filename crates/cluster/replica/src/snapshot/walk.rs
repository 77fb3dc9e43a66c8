//! Walks over the keys of a pinned checkpoint. It reads no value.

use std::collections::VecDeque;

use bytes::Bytes;
use store::{Error, Pin};
use streams::block_of_part;
use streams::id::BlockKey;

use super::ranges::{BlockRange, BlockRanges, RANGES_MAX};

/// Keys that are read from a pinned checkpoint at once.
const READ_KEYS: usize = 256;

/// The most runs of archived blocks that one call of `extend_by_archived` adds to a range.
const RUNS_MAX: usize = 16;

/// A position among the keys of a pinned checkpoint.
#[derive(Default)]
pub(super) struct KeyWalk {
    /// The next keys.
    listed: VecDeque<Bytes>,
    /// The next listing of keys begins after this key.
    after: Option<Bytes>,
    is_all_listed: bool,
}

impl KeyWalk {
    pub(super) fn next(&mut self, pin: &dyn Pin) -> Result<Option<Bytes>, Error> {
        if self.listed.is_empty() && !self.is_all_listed {
            let keys = pin.keys(self.after.as_deref(), READ_KEYS)?;
            self.is_all_listed = keys.len() < READ_KEYS;
            self.after = keys.last().cloned();
            self.listed = keys.into();
        }
        Ok(self.listed.pop_front())
    }

    /// Advances the walk over some of the blocks that follow `first` without a gap, up to block number
    /// `last_max`. `first` is the block that [`KeyWalk::next`] has just returned, and begins the
    /// returned range.
    pub(super) fn pass_blocks(
        &mut self,
        pin: &dyn Pin,
        first: BlockKey,
        last_max: u64,
    ) -> Result<BlockRange, Error> {
        let mut range = BlockRange::of(first);
        while range.last < last_max
            && let Some(next) = self.listed.front().and_then(|key| block_of_part(key))
            && range.is_followed_by(next)
        {
            self.listed.pop_front();
            range.last += 1;
        }
        if self.listed.is_empty() && !self.is_all_listed {
            range = extend_by_archived(pin, range, last_max)?;
            self.after = Some(range.key(range.last));
        }
        Ok(range)
    }
}

/// Adds archived blocks that follow a range without a gap, up to the number `last_max`.
fn extend_by_archived(
    pin: &dyn Pin,
    mut range: BlockRange,
    last_max: u64,
) -> Result<BlockRange, Error> {
    for _ in 0..RUNS_MAX {
        if range.last >= last_max {
            break;
        }
        let until = pin.archived_until(&range.key(range.last + 1))?;
        let Some(last) = until.and_then(|key| block_of_part(&key)) else { break };
        range.last = last.block.0.min(last_max);
    }
    Ok(range)
}

/// Lists the blocks of a pinned checkpoint that are not known to be damaged. If they form more than
/// [`RANGES_MAX`] ranges, only the longest ranges are returned.
pub(super) fn list_blocks(pin: &dyn Pin) -> Result<BlockRanges, Error> {
    let mut walk = KeyWalk::default();
    let mut ranges = BlockRanges::default();
    while let Some(key) = walk.next(pin)? {
        let Some(block) = block_of_part(&key) else { continue };
        ranges.insert(walk.pass_blocks(pin, block, u64::MAX)?);
        if ranges.ranges_count() >= 2 * RANGES_MAX {
            ranges.keep_longest(RANGES_MAX);
        }
    }
    let damaged = pin.damaged_keys();
    let damaged = damaged.iter().filter_map(|keys| BlockRange::between(keys.start(), keys.end()));
    damaged.for_each(|range| ranges.remove(range));
    ranges.keep_longest(RANGES_MAX);
    Ok(ranges)
}
