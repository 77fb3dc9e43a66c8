//! Walks over the keys of a pinned checkpoint. It reads no value.

use std::collections::VecDeque;

use bytes::Bytes;
use store::{Error, Pin};
use streams::block_of_part;
use streams::id::BlockKey;

use super::ranges::{BlockRange, BlockRanges, RANGES_MAX};

/// Keys that are read from a pinned checkpoint at once.
const READ_KEYS: usize = 256;

/// A position among the keys of a pinned checkpoint.
#[derive(Default)]
pub(super) struct KeyWalk {
    /// The next keys.
    listed: VecDeque<Bytes>,
    /// The key after which those that are not listed yet begin.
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

    /// Passes some of the blocks that follow `first` without a gap, up to the number `last_max`.
    /// `first` is the block that [`KeyWalk::next`] has just returned, and begins the returned range.
    pub(super) fn pass_blocks(&mut self, first: BlockKey, last_max: u64) -> BlockRange {
        let mut range = BlockRange::of(first);
        while range.last < last_max
            && let Some(next) = self.listed.front().and_then(|key| block_of_part(key))
            && range.is_followed_by(next)
        {
            self.listed.pop_front();
            range.last += 1;
        }
        range
    }
}

/// The blocks of a checkpoint; of more than [`RANGES_MAX`] ranges only the longest.
pub(super) fn list_blocks(pin: &dyn Pin) -> Result<BlockRanges, Error> {
    let mut walk = KeyWalk::default();
    let mut ranges = BlockRanges::default();
    while let Some(key) = walk.next(pin)? {
        let Some(block) = block_of_part(&key) else { continue };
        ranges.insert(walk.pass_blocks(block, u64::MAX));
        if ranges.ranges_count() >= 2 * RANGES_MAX {
            ranges.keep_longest(RANGES_MAX);
        }
    }
    ranges.keep_longest(RANGES_MAX);
    Ok(ranges)
}
