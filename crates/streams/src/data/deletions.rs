//! Marks deleted entries. A block is never written again, so their bytes stay in it.

use base::EntryId;

use crate::api::limits::BLOCK_ENTRIES_MAX;

const _: () = assert!(BLOCK_ENTRIES_MAX <= 128, "a bitmap of deleted entries is a u128");

/// The entries deleted from a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Deletions {
    /// Bit n is set if the entry at position n is deleted.
    pub(crate) bits: u128,
    /// The first and the last live id.
    pub(crate) first: EntryId,
    pub(crate) last: EntryId,
}

impl Deletions {
    pub(crate) fn has(&self, position: u16) -> bool {
        self.bits & (1 << position) != 0
    }
}
