//! What the index of a stream says about one sealed block. Chunks of the index, its pages and the
//! hash of the state all have these bytes:
//!
//! ```text
//! entry       base id | last id | number | entries | live | bytes | checksum u64 LE | deletions?
//! deletions   bits u128 LE | first, last live id
//! ```

use std::collections::BTreeMap;

use base::EntryId;
use xxhash_rust::xxh3::xxh3_64;

use crate::api::error::Fault;
use crate::api::id::BlockNumber;
use crate::api::limits::BLOCK_ENTRIES_MAX;
use crate::encoding::primitives::{Decoder, Put};

use super::block::Block;
use super::deletions::{Deletions, put_deletions, read_deletions};

/// The size of the longest encoded entry.
const ENTRY_BYTES_MAX: usize = 128;

/// The description of a sealed block, without its base id and its deletions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BlockMeta {
    pub(crate) number: BlockNumber,
    /// The id of the last entry that the block ever had.
    pub(crate) last: EntryId,
    pub(crate) checksum: u64,
    /// The size of the encoded block.
    pub(crate) bytes: u32,
    /// The number of entries, deleted ones included.
    pub(crate) entries: u16,
    pub(crate) live: u16,
}

/// The deletions of blocks. Few blocks have any, so they are kept apart from the descriptions.
pub(crate) type DeletionsByBlock = BTreeMap<BlockNumber, Deletions>;

/// The whole description of a sealed block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndexEntry {
    pub(crate) base: EntryId,
    pub(crate) meta: BlockMeta,
    pub(crate) deletions: Option<Deletions>,
}

impl IndexEntry {
    pub(crate) fn of(base: EntryId, meta: BlockMeta, deletions: &DeletionsByBlock) -> Self {
        Self { base, meta, deletions: deletions.get(&meta.number).copied() }
    }

    /// The index entry of a block from which nothing is deleted.
    pub(crate) fn of_block(number: BlockNumber, block: &Block) -> Self {
        let (base, last) = block.ids();
        let entries = u16::try_from(block.entries_count()).expect("a block has few entries");
        let bytes = u32::try_from(block.content().len()).unwrap_or(u32::MAX);
        let checksum = block.checksum();
        let meta = BlockMeta { number, last, checksum, bytes, entries, live: entries };
        Self { base, meta, deletions: None }
    }

    /// The entry as it would be if nothing were deleted from its block.
    pub(crate) fn without_deletions(self) -> Self {
        let meta = BlockMeta { live: self.meta.entries, ..self.meta };
        Self { base: self.base, meta, deletions: None }
    }

    /// Bit n is set if the entry at position n is deleted.
    pub(crate) fn deleted_positions(&self) -> u128 {
        self.deletions.map_or(0, |deletions| deletions.bits)
    }

    /// The id of the block's first entry that is not deleted.
    pub(crate) fn first(&self) -> EntryId {
        self.deletions.map_or(self.base, |deletions| deletions.first)
    }

    /// The id of the block's last entry that is not deleted.
    pub(crate) fn last(&self) -> EntryId {
        self.deletions.map_or(self.meta.last, |deletions| deletions.last)
    }

    /// The hash of this index entry. A stream keeps the sum of these hashes.
    pub(crate) fn hash(&self) -> u64 {
        let mut bytes = Vec::with_capacity(ENTRY_BYTES_MAX);
        self.put(&mut bytes);
        xxh3_64(&bytes)
    }

    pub(crate) fn put(&self, to: &mut Vec<u8>) {
        let Self { base, meta, deletions } = self;
        to.put_id(*base);
        to.put_id(meta.last);
        to.put_number(meta.number.0);
        to.put_number(u64::from(meta.entries));
        to.put_number(u64::from(meta.live));
        to.put_number(u64::from(meta.bytes));
        to.put_u64_le(meta.checksum);
        to.put_option(deletions.as_ref(), put_deletions);
    }

    pub(crate) fn read(from: &mut Decoder) -> Result<Self, Fault> {
        let base = from.id()?;
        let last = from.id()?;
        let number = BlockNumber(from.number()?);
        let entries = from.u16()?;
        let live = from.u16()?;
        let bytes = from.u32()?;
        let checksum = from.u64_le()?;
        let (deletions, left) = read_deletions(from, entries)?;
        if left != live || usize::from(entries) > BLOCK_ENTRIES_MAX || base > last {
            return Err(from.damaged("counts"));
        }
        let meta = BlockMeta { number, last, checksum, bytes, entries, live };
        Ok(Self { base, meta, deletions })
    }
}
