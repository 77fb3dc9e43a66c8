//! The numbers of streams, blocks and pages of the index inside a shard.

use std::ops::RangeInclusive;

use super::limits::PAGE_BLOCKS;

/// The number of a stream in its shard. It comes from a counter and is never reused, so the blocks
/// of a deleted stream can't be mistaken for those of a later stream with the same key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamNumber(pub u64);

/// The number of a block in its stream. Never reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BlockNumber(pub u64);

impl BlockNumber {
    /// The page of the index that covers the block.
    pub fn page(self) -> PageNumber {
        PageNumber(self.0 / PAGE_BLOCKS)
    }
}

/// The number of a page in its stream's index. It covers [`PAGE_BLOCKS`] consecutive block numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PageNumber(pub u64);

impl PageNumber {
    /// The numbers that the page covers.
    pub fn blocks(self) -> RangeInclusive<BlockNumber> {
        let first = self.0 * PAGE_BLOCKS;
        BlockNumber(first)..=BlockNumber(first + (PAGE_BLOCKS - 1))
    }
}

/// The name under which the state fetches a page of an index. A page may be removed and written
/// again with other content, so only the whole key names the same bytes for ever.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PageKey {
    pub stream: StreamNumber,
    pub page: PageNumber,
    /// The [hash](crate::IndexPage::hash) of the content that the state expects.
    pub hash: u64,
}

/// The name under which the state fetches a sealed block.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BlockKey {
    pub stream: StreamNumber,
    pub block: BlockNumber,
}

/// Parses an id that Weir has written into a field, such as `weir-id`.
pub(crate) fn parse_id(text: &[u8]) -> Option<base::EntryId> {
    let (ms, seq) = str::from_utf8(text).ok()?.split_once('-')?;
    Some(base::EntryId::new(ms.parse().ok()?, seq.parse().ok()?))
}
