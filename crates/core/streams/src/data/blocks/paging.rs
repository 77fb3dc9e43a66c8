//! Folding and unfolding the pages of one stream's index, and removing a page with its blocks.

use base::EntryId;

use crate::api::error::Fault;
use crate::api::id::{BlockNumber, PageNumber};

use super::block::Blocks;
use super::index::Index;
use super::index_page::Folded;
use super::section::Section;
use crate::data::part_key::{page_blocks_prefix, page_part_key};
use crate::data::stream::Stream;

impl Stream {
    /// A lower bound on the number of the next block to be sealed.
    fn sealed_next(&self) -> BlockNumber {
        self.tail.as_ref().map_or(BlockNumber(self.meta.block_next), |tail| tail.number)
    }

    /// Whether all sealed blocks precede the open block, by ids and by numbers, and have lower numbers
    /// than any block that is sealed later.
    pub(crate) fn ends_in_order(&self) -> bool {
        let last = self.index.sections_back_from(EntryId::MAX).next();
        let numbers = last.and_then(|last| last.numbers());
        let follows = |tail: Section| last.is_none_or(|last| last.precedes(&tail));
        let tail = self.tail_span().map(Section::Block);
        numbers.is_none_or(|numbers| *numbers.end() < self.sealed_next())
            && tail.is_none_or(|tail| tail.has_ordered_ids() && follows(tail))
    }

    /// The loose pages that get no more blocks, each with the base id of its first entry. The page
    /// of the first block is left out: trimming changes it all the time.
    fn complete_pages(&self) -> impl Iterator<Item = (PageNumber, EntryId)> {
        let open = self.sealed_next().page();
        let mut previous = self.head().and_then(|head| head.page_number()).unwrap_or(open);
        let has_any = !self.index.is_irregular && previous.0 + 1 < open.0;
        let entries = self.index.loose.iter().take_while(move |_| has_any);
        entries
            .map(|(base, meta)| (meta.number.page(), *base))
            .take_while(move |(page, _)| *page < open)
            .filter(move |(page, _)| std::mem::replace(&mut previous, *page) != *page)
    }

    /// Whether the index has a complete page that the next checkpoint, or a later one, would fold.
    pub(crate) fn has_page_to_fold(&self) -> bool {
        self.complete_pages().next().is_some()
    }

    /// The complete pages that the next checkpoint may fold.
    pub(crate) fn foldable_pages(&self) -> impl Iterator<Item = (PageNumber, EntryId)> {
        self.complete_pages().filter(|(page, _)| !self.index.unfolded.contains(page))
    }

    /// Loads the index page of the block with this base id into memory, if the page is folded, so that
    /// the block's index entry can be changed.
    pub(crate) fn unfold_block(&mut self, blocks: &dyn Blocks, base: EntryId) -> Result<(), Fault> {
        let section = self.index.sections_back_from(base).next();
        let Some(Section::Page(folded)) = section else { return Ok(()) };
        let page = self.page(blocks, &folded)?;
        self.forget_page(&folded);
        page.entries().for_each(|entry| self.index.insert(entry));
        self.index.unfolded.insert(folded.summary.number);
        self.unsaved.unfolded_blocks += page.blocks_count();
        Ok(())
    }

    /// A copy of the index that no checkpoint contains yet, with all entries loose.
    pub(crate) fn loose_index(&self, blocks: &dyn Blocks) -> Result<Index, Fault> {
        let mut copy = Index::default();
        copy.is_irregular = self.index.is_irregular;
        for section in self.index.sections_from(EntryId::MIN) {
            match section {
                Section::Block(span) => {
                    self.index.get(span.base).into_iter().for_each(|entry| copy.insert(entry));
                }
                Section::Page(folded) => {
                    self.page(blocks, &folded)?.entries().for_each(|entry| copy.insert(entry));
                }
            }
        }
        Ok(copy)
    }

    /// Removes a folded page with all its blocks. Reads neither.
    pub(crate) fn drop_page(&mut self, folded: &Folded) {
        let summary = folded.summary;
        self.forget_page(folded);
        self.meta.change().length -= u64::from(summary.live);
        self.resident.remove_range(summary.number.blocks());
        let prefix = page_blocks_prefix(self.number, summary.number);
        self.unsaved.dropped_prefixes.push(prefix);
        self.unsaved.freed_bytes += summary.bytes;
    }

    /// Removes a folded page from the index. If a checkpoint contains the page, marks its part as obsolete.
    fn forget_page(&mut self, folded: &Folded) {
        let is_stored = self.index.remove_page(folded);
        if is_stored {
            let part = page_part_key(self.number, folded.summary.number);
            self.unsaved.removed.push(part);
        }
    }
}
