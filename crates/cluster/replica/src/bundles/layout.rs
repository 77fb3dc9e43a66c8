//! The keys and values under which bundles are stored. No I/O.
//!
//! ```text
//! bundle    key:   the key of its last block | blocks u8 | 1
//!           value: for each block: length u32, little-endian | bytes. A removed block may have none
//! removed   key:   the key of its last block | blocks u8 | 0 | bits u16, big-endian
//!           value: empty. Bit n is set if the block at position n was removed
//! ```
//!
//! The blocks of a bundle belong to one stream and have consecutive numbers. So the first key at or
//! after that of a block is the block's own, or one of these two.

use base::Fields;
use bytes::{BufMut, Bytes};
use streams::id::{BlockKey, BlockNumber};
use streams::{block_of_part, block_part_key};

/// The most blocks in a bundle: each has a bit in the record of removed ones.
pub(super) const BLOCKS_MAX: u8 = 16;

const REMOVED: u8 = 0;
const BUNDLE: u8 = 1;

/// The bytes of a block's key.
const BLOCK_KEY_BYTES: usize = 18;

/// A bundle, as its keys describe it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Bundle {
    pub(super) last: BlockKey,
    pub(super) blocks: u8,
    /// Bit n is set if the block at position n was removed.
    pub(super) removed: u16,
}

impl Bundle {
    /// Parses a store key into the bundle that it belongs to; `None` for any other key. `removed` is 0
    /// unless the key is the one that records the bundle's removed blocks.
    pub(super) fn of_key(key: &[u8]) -> Option<Self> {
        let (last, rest) = key.split_at_checked(BLOCK_KEY_BYTES)?;
        let (blocks, removed) = match *rest {
            [blocks, BUNDLE] => (blocks, 0),
            [blocks, REMOVED, high, low] => (blocks, u16::from_be_bytes([high, low])),
            _ => return None,
        };
        let last = block_of_part(last)?;
        let fits = (1..=BLOCKS_MAX).contains(&blocks) && u64::from(blocks - 1) <= last.block.0;
        fits.then_some(Self { last, blocks, removed })
    }

    pub(super) fn key(&self) -> Bytes {
        [&block_part_key(self.last)[..], &[self.blocks, BUNDLE]].concat().into()
    }

    /// The key that records the removed blocks; `None` if there are none.
    pub(super) fn removed_key(&self) -> Option<Bytes> {
        let [high, low] = self.removed.to_be_bytes();
        let key = || [&block_part_key(self.last)[..], &[self.blocks, REMOVED, high, low]].concat();
        (self.removed != 0).then(|| key().into())
    }

    /// The position of a block in the bundle, removed or not.
    pub(super) fn position(&self, block: BlockKey) -> Option<u8> {
        if block.stream != self.last.stream {
            return None;
        }
        let behind = u8::try_from(self.last.block.0.checked_sub(block.block.0)?).ok()?;
        (self.blocks - 1).checked_sub(behind)
    }

    pub(super) fn remove(&mut self, position: u8) {
        self.removed |= 1 << position;
    }

    pub(super) fn is_removed(&self, position: u8) -> bool {
        self.removed & (1 << position) != 0
    }

    /// The blocks that were not removed, in order.
    pub(super) fn live(self) -> impl Iterator<Item = BlockKey> {
        let first = self.last.block.0 - u64::from(self.blocks - 1);
        let live = (0..self.blocks).filter(move |position| !self.is_removed(*position));
        live.map(move |at| BlockKey { block: BlockNumber(first + u64::from(at)), ..self.last })
    }
}

/// The greatest store key that sorts before `block` and before every bundle that can contain `block`.
pub(super) fn before(block: BlockKey) -> Bytes {
    match block.block.0.checked_sub(1) {
        Some(previous) => {
            let key = block_part_key(BlockKey { block: BlockNumber(previous), ..block });
            [&key[..], &[u8::MAX]].concat().into()
        }
        None => block_part_key(block).slice(..BLOCK_KEY_BYTES - 1),
    }
}

/// The value of a bundle with these blocks.
pub(super) fn pack<'a>(blocks: impl Iterator<Item = &'a Bytes> + Clone) -> Bytes {
    let mut value = Vec::with_capacity(blocks.clone().map(|block| 4 + block.len()).sum());
    for block in blocks {
        value.put_u32_le(u32::try_from(block.len()).expect("a block is far below 4 GiB"));
        value.put_slice(block);
    }
    value.into()
}

/// Copies the block at `position` out of a bundle's value: a slice would keep the whole bundle in
/// memory. `None` if the value ends before that block.
pub(super) fn unpack(value: &[u8], position: u8) -> Option<Bytes> {
    let mut fields = Fields::new(value, ());
    for _ in 0..position {
        fields.bytes().ok()?;
    }
    fields.bytes().ok().map(Bytes::copy_from_slice)
}
