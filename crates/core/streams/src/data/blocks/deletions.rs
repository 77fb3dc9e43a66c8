//! Marks deleted entries. Their bytes stay in their block until a vacuum blanks them.

use base::EntryId;

use crate::api::error::Fault;
use crate::api::limits::BLOCK_ENTRIES_MAX;
use crate::encoding::primitives::{Decoder, Put};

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

pub(crate) fn put_deletions(to: &mut Vec<u8>, deletions: &Deletions) {
    to.put_raw(&deletions.bits.to_le_bytes());
    to.put_id(deletions.first);
    to.put_id(deletions.last);
}

/// The deletions of a block with `entries` entries, and how many entries remain live.
pub(crate) fn read_deletions(
    from: &mut Decoder,
    entries: u16,
) -> Result<(Option<Deletions>, u16), Fault> {
    let deletions = from.option(|from| {
        Ok(Deletions { bits: from.u128_le()?, first: from.id()?, last: from.id()? })
    })?;
    let bits = deletions.map_or(0, |deletions| deletions.bits);
    let deleted = u16::try_from(bits.count_ones()).unwrap_or(u16::MAX);
    let inside = 128 - bits.leading_zeros() <= u32::from(entries);
    match entries.checked_sub(deleted) {
        Some(live) if live > 0 && inside => Ok((deletions, live)),
        _ => Err(from.damaged("deletions")),
    }
}
