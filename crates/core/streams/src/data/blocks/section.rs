//! The stretches of a stream that are known without a fetch: single blocks, and folded pages.

use std::ops::RangeInclusive;

use base::EntryId;

use crate::api::id::{BlockNumber, PageNumber};

use super::deletions::Deletions;
use super::index_entry::IndexEntry;
use super::index_page::Folded;

/// The metadata of one block, sealed or open: what its stream knows without reading the block.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Span {
    /// The number of a sealed block; `None` is the open one.
    pub(crate) sealed: Option<BlockNumber>,
    pub(crate) base: EntryId,
    /// The id of the last entry that the block ever had.
    pub(crate) last_ever: EntryId,
    pub(crate) live: u16,
    pub(crate) bytes: u64,
    pub(crate) deletions: Option<Deletions>,
}

impl From<IndexEntry> for Span {
    fn from(IndexEntry { base, meta, deletions }: IndexEntry) -> Self {
        Self {
            sealed: Some(meta.number),
            base,
            last_ever: meta.last,
            live: meta.live,
            bytes: u64::from(meta.bytes),
            deletions,
        }
    }
}

impl Span {
    /// The id of the block's first entry that is not deleted.
    pub(crate) fn first(&self) -> EntryId {
        self.deletions.map_or(self.base, |deletions| deletions.first)
    }

    /// The id of the block's last entry that is not deleted.
    pub(crate) fn last(&self) -> EntryId {
        self.deletions.map_or(self.last_ever, |deletions| deletions.last)
    }

    /// Whether the id lies between the first and the last live one. No other block can contain it
    /// then.
    pub(crate) fn covers(&self, id: EntryId) -> bool {
        self.first() <= id && id <= self.last()
    }

    /// Whether the id is the first or the last live one, and thus exists.
    pub(crate) fn is_edge(&self, id: EntryId) -> bool {
        id == self.first() || id == self.last()
    }

    pub(crate) fn is_deleted(&self, position: u16) -> bool {
        self.deletions.is_some_and(|deletions| deletions.has(position))
    }
}

/// One block, or all blocks of a folded page. Replicas may have folded different pages, so code that handles a
/// page as a whole must get the same result as it would block by block.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Section {
    Block(Span),
    Page(Folded),
}

impl From<IndexEntry> for Section {
    fn from(entry: IndexEntry) -> Self {
        Self::Block(entry.into())
    }
}

impl Section {
    /// The base id of the first block.
    pub(crate) fn base(&self) -> EntryId {
        match self {
            Self::Block(span) => span.base,
            Self::Page(page) => page.base,
        }
    }

    /// The id of the section's first entry that is not deleted.
    pub(crate) fn first(&self) -> EntryId {
        match self {
            Self::Block(span) => span.first(),
            Self::Page(page) => page.summary.first,
        }
    }

    /// The id of the section's last entry that is not deleted.
    pub(crate) fn last(&self) -> EntryId {
        match self {
            Self::Block(span) => span.last(),
            Self::Page(page) => page.summary.last,
        }
    }

    /// The greatest id that any of the blocks ever had.
    pub(crate) fn last_ever(&self) -> EntryId {
        match self {
            Self::Block(span) => span.last_ever,
            Self::Page(page) => page.summary.last_ever,
        }
    }

    pub(crate) fn live(&self) -> u64 {
        match self {
            Self::Block(span) => span.live.into(),
            Self::Page(page) => page.summary.live.into(),
        }
    }

    pub(crate) fn bytes(&self) -> u64 {
        match self {
            Self::Block(span) => span.bytes,
            Self::Page(page) => page.summary.bytes,
        }
    }

    pub(crate) fn blocks_count(&self) -> usize {
        match self {
            Self::Block(_) => 1,
            Self::Page(page) => page.summary.blocks.into(),
        }
    }

    /// The page that covers the section, folded or not; `None` for the open block.
    pub(crate) fn page_number(&self) -> Option<PageNumber> {
        self.numbers().map(|numbers| numbers.start().page())
    }

    /// The block numbers that no other section may have; `None` for the open block.
    pub(crate) fn numbers(&self) -> Option<RangeInclusive<BlockNumber>> {
        match self {
            Self::Block(span) => span.sealed.map(|number| number..=number),
            Self::Page(page) => Some(page.summary.number.blocks()),
        }
    }

    /// Whether the live ids lie within those that the section ever had.
    pub(crate) fn has_ordered_ids(&self) -> bool {
        [self.base(), self.first(), self.last(), self.last_ever()].is_sorted()
    }

    /// Whether the section lies before another one, by live ids and by numbers.
    pub(crate) fn precedes(&self, next: &Self) -> bool {
        let numbers = self.numbers().zip(next.numbers());
        self.last() < next.base() && numbers.is_none_or(|(own, next)| own.end() < next.start())
    }
}

/// Whether the ids and the numbers of sections ascend.
pub(crate) fn are_in_order(mut sections: impl Iterator<Item = Section>) -> bool {
    let mut previous: Option<Section> = None;
    sections.all(|section| {
        let follows = previous.replace(section).is_none_or(|it| it.precedes(&section));
        follows && section.has_ordered_ids()
    })
}
