//! The open block at the end of a stream, and the rule for when it is full.

use base::EntryId;

use crate::api::id::BlockNumber;
use crate::api::limits::BLOCK_BYTES_DEFAULT;
use crate::api::settings::ShardSettings;
use crate::api::texts::Texts;

use super::block::OpenBlock;
use super::deletions::Deletions;
use super::listpack;

/// The open block at the end of a stream.
#[derive(Clone, Debug)]
pub(crate) struct Tail {
    pub(crate) number: BlockNumber,
    pub(crate) open: OpenBlock,
    pub(crate) live: u16,
    pub(crate) deletions: Option<Deletions>,
    /// The size that Redis's listpack would have.
    pub(crate) listpack_bytes: u32,
}

impl Tail {
    pub(in crate::data) fn with_first(
        number: BlockNumber,
        id: EntryId,
        fields: &Texts<impl AsRef<[u8]>>,
        last_bytes: usize,
    ) -> Self {
        let mut open = OpenBlock::after(last_bytes, id);
        open.push(id, fields);
        Self {
            number,
            open,
            live: 1,
            deletions: None,
            listpack_bytes: listpack::node_bytes(fields),
        }
    }

    /// Whether the next entry must begin a new block. It must if this block is full by Redis's rule. It also
    /// must if `id` is not above the block's last id, because XSETID moved the stream back over deleted ids.
    pub(in crate::data) fn is_full_for(
        &self,
        id: EntryId,
        fields: &Texts<impl AsRef<[u8]>>,
        settings: &ShardSettings,
    ) -> bool {
        u64::from(self.listpack_bytes) + fields.text_bytes() as u64 >= settings.block_bytes()
            || usize::from(self.open.entries_count()) >= settings.block_entries()
            || id <= self.open.last()
    }

    /// Whether an entry is large, and no other entry can follow it in its block.
    pub(in crate::data) fn is_filled_by(
        fields: &Texts<impl AsRef<[u8]>>,
        settings: &ShardSettings,
    ) -> bool {
        let bytes_min = settings.block_bytes().max(BLOCK_BYTES_DEFAULT);
        // The encoded size is never the smaller one, and needs no pass over the fields.
        fields.encoded_bytes() as u64 >= bytes_min && fields.text_bytes() as u64 >= bytes_min
    }

    /// Blanks the deleted entries. Returns whether any was not blank yet.
    pub(crate) fn blank(&mut self) -> bool {
        self.deletions.is_some_and(|deletions| self.open.blank(deletions.bits))
    }

    pub(in crate::data) fn push(&mut self, id: EntryId, fields: &Texts<impl AsRef<[u8]>>) {
        let same = self.open.has_names(fields);
        let bytes = listpack::entry_bytes(fields, same, self.open.base(), id);
        self.listpack_bytes = self.listpack_bytes.saturating_add(bytes);
        self.open.push(id, fields);
        self.live += 1;
        if let Some(deletions) = &mut self.deletions {
            deletions.last = id;
        }
    }
}
