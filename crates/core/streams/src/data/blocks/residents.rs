//! The sealed blocks of a stream that stay in memory until they can be fetched from the store.

use std::collections::BTreeMap;
use std::ops::RangeBounds;
use std::sync::Arc;

use super::block::Block;
use crate::api::id::BlockNumber;
use crate::data::heap::{HeapBytes, SHARING_BYTES, free_if_empty};

#[derive(Clone, Debug)]
pub(crate) struct Resident {
    pub(crate) block: Arc<Block>,
    /// Whether a checkpoint contains the block.
    pub(crate) stored: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Residents {
    by_number: BTreeMap<BlockNumber, Resident>,
    /// The size of all blocks.
    bytes: usize,
}

impl Residents {
    pub(crate) fn get(&self, number: BlockNumber) -> Option<&Arc<Block>> {
        self.by_number.get(&number).map(|it| &it.block)
    }

    /// Adds a block that no checkpoint contains.
    pub(crate) fn insert(&mut self, number: BlockNumber, block: Arc<Block>) {
        self.bytes += block.bytes().len();
        self.by_number.insert(number, Resident { block, stored: false });
    }

    /// Notes that a checkpoint contains a block, and returns the block unless it was removed.
    pub(crate) fn mark_stored(&mut self, number: BlockNumber) -> Option<&Block> {
        let resident = self.by_number.get_mut(&number)?;
        resident.stored = true;
        Some(&resident.block)
    }

    pub(crate) fn remove(&mut self, number: BlockNumber) -> Option<Resident> {
        let resident = self.by_number.remove(&number)?;
        self.bytes -= resident.block.bytes().len();
        free_if_empty(&mut self.by_number);
        Some(resident)
    }

    pub(crate) fn remove_range(&mut self, numbers: impl RangeBounds<BlockNumber>) {
        for number in Vec::from_iter(self.by_number.range(numbers).map(|(number, _)| *number)) {
            self.remove(number);
        }
    }
}

impl HeapBytes for Residents {
    fn heap_bytes(&self) -> usize {
        self.by_number.heap_bytes()
            + self.by_number.len() * (size_of::<Block>() + SHARING_BYTES)
            + self.bytes
    }
}
