//! A page of a stream's index: the entries of the blocks with 256 consecutive numbers, and the
//! summary that stays in memory in their place. Equal entries give equal bytes on every replica.
//!
//! ```text
//! page   version 1 u8 | count | entry ...           (`index_entry` has the bytes of an entry)
//! ```

use base::EntryId;
use bytes::Bytes;

use crate::api::error::Fault;
use crate::api::id::PageNumber;
use crate::encoding::primitives::{Decoder, Put};

use super::index_entry::{BlockMeta, DeletionsByBlock, IndexEntry};

const VERSION: u8 = 1;

/// About the memory of one block's deletions in a map.
const DELETIONS_BYTES: usize = 96;

/// The summary of an index page, which stays in memory so that the page need not be fetched. A terabyte
/// of entries has a million or two of these summaries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PageSummary {
    pub(crate) number: PageNumber,
    /// The first and the last live id.
    pub(crate) first: EntryId,
    pub(crate) last: EntryId,
    /// The greatest id that any block of the page ever had.
    pub(crate) last_ever: EntryId,
    /// The wrapping sum of the hashes of the page's index entries.
    pub(crate) hash: u64,
    /// The size of the blocks that the page describes.
    pub(crate) bytes: u64,
    pub(crate) live: u32,
    pub(crate) blocks: u16,
}

/// A folded page: the base id of its first block, and its summary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Folded {
    pub(crate) base: EntryId,
    pub(crate) summary: PageSummary,
}

/// A page of a stream's index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexPage {
    /// By base id, which is also the order of their numbers. Never empty.
    blocks: Vec<(EntryId, BlockMeta)>,
    deletions: DeletionsByBlock,
    folded: Folded,
}

impl IndexPage {
    /// Builds a page from index entries. `None` if `entries` is empty, is out of order, or spans more than one
    /// page.
    pub(crate) fn of(entries: &[IndexEntry]) -> Option<Self> {
        let first = entries.first()?;
        let last = entries.last()?;
        let number = first.meta.number.page();
        let is_ascending = entries
            .is_sorted_by(|one, next| one.base < next.base && one.meta.number < next.meta.number);
        if !is_ascending || last.meta.number.page() != number {
            return None;
        }
        let summary = PageSummary {
            number,
            first: first.first(),
            last: last.last(),
            last_ever: entries.iter().map(|entry| entry.meta.last).max()?,
            hash: entries.iter().map(IndexEntry::hash).fold(0, u64::wrapping_add),
            bytes: entries.iter().map(|entry| u64::from(entry.meta.bytes)).sum(),
            live: entries.iter().map(|entry| u32::from(entry.meta.live)).sum(),
            blocks: u16::try_from(entries.len()).ok()?,
        };
        let deletions = entries.iter().filter_map(|it| Some((it.meta.number, it.deletions?)));
        Some(Self {
            blocks: entries.iter().map(|entry| (entry.base, entry.meta)).collect(),
            deletions: deletions.collect(),
            folded: Folded { base: first.base, summary },
        })
    }

    /// Decodes the result of [`IndexPage::encode`]; any other bytes are a [`Fault`].
    pub fn decode(bytes: &Bytes) -> Result<Self, Fault> {
        Decoder::decode(bytes, "index page", VERSION, |from| {
            let entries = from.list(IndexEntry::read)?;
            Self::of(&entries).ok_or_else(|| from.damaged("order of the blocks"))
        })
    }

    /// Encodes the page as a checkpoint stores it.
    pub fn encode(&self) -> Bytes {
        let mut to = vec![VERSION];
        to.put_size(self.blocks.len());
        self.entries().for_each(|entry| entry.put(&mut to));
        Bytes::from(to)
    }

    /// A hash that distinguishes this version of the page from others: see
    /// [`PageKey`](crate::id::PageKey).
    pub fn hash(&self) -> u64 {
        self.folded.summary.hash
    }

    /// The approximate memory that the page takes.
    pub fn memory_bytes(&self) -> usize {
        let deletions_bytes = self.deletions.len() * DELETIONS_BYTES;
        size_of::<Self>() + size_of_val(&self.blocks[..]) + deletions_bytes
    }

    pub(crate) fn folded(&self) -> Folded {
        self.folded
    }

    pub(crate) fn blocks_count(&self) -> usize {
        self.blocks.len()
    }

    /// The number of blocks whose base id is at most `id`.
    pub(crate) fn count_up_to(&self, id: EntryId) -> usize {
        self.blocks.partition_point(|(base, _)| *base <= id)
    }

    pub(crate) fn entry(&self, at: usize) -> IndexEntry {
        let (base, meta) = self.blocks[at];
        IndexEntry::of(base, meta, &self.deletions)
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = IndexEntry> {
        (0..self.blocks.len()).map(|at| self.entry(at))
    }
}
