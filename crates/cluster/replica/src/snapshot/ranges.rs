//! Sets of sealed blocks, as ranges of their numbers. No I/O.
//!
//! ```text
//! range    stream u64, first block u64, last block u64
//! ranges   count u32, each a range
//! ```

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes};
use streams::id::{BlockKey, BlockNumber, StreamNumber};
use streams::{block_of_part, block_part_key};

use crate::runtime::types::{DecodeError, FieldReader};

/// The most block ranges that a receiver reports for its checkpoint. The same limit applies to its inbox. Both
/// lists together fit into one message of 12 MB. Blocks that are not reported are sent again.
pub(super) const RANGES_MAX: usize = 250_000;

const RANGE_BYTES: usize = 24;

/// The longest encoding of the ranges that a receiver names.
pub const RANGES_BYTES_MAX: usize = size_of::<u32>() + 2 * RANGES_MAX * RANGE_BYTES;

/// Consecutive blocks of one stream; at least one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BlockRange {
    pub(super) stream: StreamNumber,
    pub(super) first: u64,
    pub(super) last: u64,
}

impl BlockRange {
    pub(super) fn of(block: BlockKey) -> Self {
        Self { stream: block.stream, first: block.block.0, last: block.block.0 }
    }

    /// The range of blocks from store key `first` to store key `last`; `None` if either is not the key
    /// of a block.
    pub(super) fn between(first: &[u8], last: &[u8]) -> Option<Self> {
        Some(Self { last: block_of_part(last)?.block.0, ..Self::of(block_of_part(first)?) })
    }

    pub(super) fn block(self, number: u64) -> BlockKey {
        BlockKey { stream: self.stream, block: BlockNumber(number) }
    }

    /// The key under which a block of the range's stream is stored.
    pub(super) fn key(self, number: u64) -> Bytes {
        block_part_key(self.block(number))
    }

    /// Whether a block comes right after the range.
    pub(super) fn is_followed_by(self, block: BlockKey) -> bool {
        block.stream == self.stream && self.last.checked_add(1) == Some(block.block.0)
    }

    /// The part of this range after the block with `number`; `None` if that part is empty.
    pub(super) fn after(self, number: u64) -> Option<Self> {
        (number < self.last).then(|| Self { first: self.first.max(number + 1), ..self })
    }

    pub(super) fn encode(self) -> [u8; RANGE_BYTES] {
        let mut bytes = [0; RANGE_BYTES];
        let mut out = &mut bytes[..];
        out.put_u64_le(self.stream.0);
        out.put_u64_le(self.first);
        out.put_u64_le(self.last);
        bytes
    }

    pub(super) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let stream = StreamNumber(reader.u64()?);
        let first = reader.u64()?;
        let last = reader.u64()?;
        if first > last {
            return Err(reader.error("a range of blocks ends before it begins"));
        }
        Ok(Self { stream, first, last })
    }
}

/// A set of blocks: the number of each range's last block, by its first block. No two ranges touch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlockRanges(BTreeMap<BlockKey, u64>);

impl BlockRanges {
    pub(super) fn ranges_count(&self) -> usize {
        self.0.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = BlockRange> + '_ {
        self.0.iter().map(|(first, last)| BlockRange { last: *last, ..BlockRange::of(*first) })
    }

    /// The range that has a block.
    pub(super) fn containing(&self, block: BlockKey) -> Option<BlockRange> {
        self.last_up_to(block).filter(|range| block.block.0 <= range.last)
    }

    /// Whether the set has any block of a range.
    pub(super) fn overlaps(&self, range: BlockRange) -> bool {
        self.last_up_to(range.block(range.last)).is_some_and(|it| it.last >= range.first)
    }

    /// The last range of a block's stream that begins at the block or before it.
    fn last_up_to(&self, block: BlockKey) -> Option<BlockRange> {
        let (first, last) = self.0.range(..=block).next_back()?;
        (first.stream == block.stream).then(|| BlockRange { last: *last, ..BlockRange::of(*first) })
    }

    pub(super) fn insert(&mut self, mut range: BlockRange) {
        while let Some(other) = self.last_up_to(range.block(range.last.saturating_add(1)))
            && other.last.saturating_add(1) >= range.first
        {
            self.0.remove(&other.block(other.first));
            range.first = range.first.min(other.first);
            range.last = range.last.max(other.last);
        }
        self.0.insert(range.block(range.first), range.last);
    }

    pub(super) fn remove(&mut self, range: BlockRange) {
        while let Some(other) = self.last_up_to(range.block(range.last))
            && other.last >= range.first
        {
            self.0.remove(&other.block(other.first));
            if let Some(after) = other.after(range.last) {
                self.0.insert(after.block(after.first), after.last);
            }
            if other.first < range.first {
                self.0.insert(other.block(other.first), range.first - 1);
            }
        }
    }

    /// Removes short ranges until at most `count` are left.
    pub(super) fn keep_longest(&mut self, count: usize) {
        if self.0.len() <= count {
            return;
        }
        let mut ranges: Vec<BlockRange> = self.iter().collect();
        ranges.sort_by_key(|range| std::cmp::Reverse(range.last - range.first));
        for range in &ranges[count..] {
            self.0.remove(&range.block(range.first));
        }
    }

    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(size_of::<u32>() + self.0.len() * RANGE_BYTES);
        out.put_u32_le(u32::try_from(self.0.len()).expect("the ranges are limited"));
        self.iter().for_each(|range| out.put_slice(&range.encode()));
        out.into()
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = FieldReader::new("ranges of blocks", bytes);
        if bytes.len() > RANGES_BYTES_MAX {
            return Err(reader.error("there are too many"));
        }
        let mut ranges = Self::default();
        for _ in 0..reader.u32()? {
            ranges.insert(BlockRange::decode(&mut reader)?);
        }
        reader.end()?;
        Ok(ranges)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use base::{Entropy, SeededEntropy};

    use super::*;

    fn range(stream: u64, first: u64, last: u64) -> BlockRange {
        BlockRange { stream: StreamNumber(stream), first, last }
    }

    fn blocks(range: BlockRange) -> impl Iterator<Item = BlockKey> {
        (range.first..=range.last).map(move |number| range.block(number))
    }

    #[test]
    fn ranges_have_exactly_the_inserted_blocks_and_never_touch() {
        for seed in 0..200 {
            let by = SeededEntropy::new(seed);
            let mut ranges = BlockRanges::default();
            let mut model = BTreeSet::new();
            for _ in 0..12 {
                let first = by.below(40);
                let new = range(by.below(2), first, first + by.below(6));
                assert_eq!(ranges.overlaps(new), blocks(new).any(|block| model.contains(&block)));
                if by.below(4) == 0 {
                    ranges.remove(new);
                    model.retain(|block| !blocks(new).any(|removed| removed == *block));
                } else {
                    ranges.insert(new);
                    model.extend(blocks(new));
                }
            }
            assert!(ranges.iter().flat_map(blocks).eq(model.iter().copied()));
            assert!(ranges.iter().all(|it| !model.contains(&it.block(it.last + 1))));
            for block in blocks(range(1, 0, 50)) {
                assert_eq!(ranges.containing(block).is_some(), model.contains(&block));
            }
            assert_eq!(BlockRanges::decode(&ranges.encode()), Ok(ranges));
        }
    }

    #[test]
    fn the_longest_ranges_are_kept() {
        let mut ranges = BlockRanges::default();
        let all = [range(1, 0, 0), range(1, 5, 90), range(2, 0, 3), range(3, 7, 8)];
        all.into_iter().for_each(|range| ranges.insert(range));
        ranges.keep_longest(2);
        assert!(ranges.iter().eq([all[1], all[2]]));
    }

    #[test]
    fn the_format_of_ranges_is_stable() {
        let mut ranges = BlockRanges::default();
        ranges.insert(range(7, 2, 0x0103));
        let golden = b"\x01\0\0\0\x07\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x03\x01\0\0\0\0\0\0";
        assert_eq!(ranges.encode(), golden[..]);
    }
}
