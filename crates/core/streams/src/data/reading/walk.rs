//! Walking through the blocks of a stream. A folded page is fetched only when its blocks are
//! needed one by one.

use std::ops::Range;
use std::sync::Arc;

use base::EntryId;

use super::budget::BlockBudget;
use crate::api::error::Fault;
use crate::api::id::PageKey;

use crate::data::blocks::block::Blocks;
use crate::data::blocks::index_page::{Folded, IndexPage};
use crate::data::blocks::section::{Section, Span};
use crate::data::stream::Stream;

/// The sections of a stream in one direction. The caller decides which pages to open.
pub(crate) struct Walk<'a, I> {
    stream: &'a Stream,
    sections: I,
    /// The walk begins at the block that could contain this id.
    from: EntryId,
    reverse: bool,
    /// The page that was opened last, and the positions in it that are still to come.
    opened: Option<(Arc<IndexPage>, Range<usize>)>,
}

impl<I: Iterator<Item = Section>> Iterator for Walk<'_, I> {
    type Item = Section;

    fn next(&mut self) -> Option<Section> {
        if let Some((page, positions)) = &mut self.opened
            && let Some(at) = if self.reverse { positions.next_back() } else { positions.next() }
        {
            return Some(page.entry(at).into());
        }
        self.sections.next()
    }
}

impl<I: Iterator<Item = Section>> Walk<'_, I> {
    /// Fetches the page that the walk has just returned. Its blocks come next.
    pub(crate) fn open(&mut self, blocks: &dyn Blocks, folded: &Folded) -> Result<(), Fault> {
        let page = self.stream.page(blocks, folded)?;
        let reached = page.count_up_to(self.from);
        let positions =
            if self.reverse { 0..reached } else { reached.saturating_sub(1)..page.blocks_count() };
        self.opened = Some((page, positions));
        Ok(())
    }

    /// The next block; `None` at the end of the stream.
    pub(crate) fn next_span(&mut self, blocks: &dyn Blocks) -> Result<Option<Span>, Fault> {
        self.next_span_within(blocks, EntryId::MIN, EntryId::MAX)
    }

    /// The next block whose live ids overlap a range; `None` behind the range. Opens no page that
    /// lies outside of it.
    pub(crate) fn next_span_within(
        &mut self,
        blocks: &dyn Blocks,
        start: EntryId,
        end: EntryId,
    ) -> Result<Option<Span>, Fault> {
        while let Some(section) = self.next_within(start, end) {
            match section {
                Section::Block(span) => return Ok(Some(span)),
                Section::Page(page) => self.open(blocks, &page)?,
            }
        }
        Ok(None)
    }

    /// The next section whose live ids overlap a range; `None` behind the range.
    pub(crate) fn next_within(&mut self, start: EntryId, end: EntryId) -> Option<Section> {
        let reverse = self.reverse;
        let is_reached =
            |it: &Section| if reverse { it.first() <= end } else { it.last() >= start };
        self.find(is_reached).filter(|section| start <= section.last() && section.first() <= end)
    }
}

impl Stream {
    /// Whether the budget allows reading the block that contains this id, if any does.
    pub(crate) fn admits_entry(
        &self,
        blocks: &dyn Blocks,
        id: EntryId,
        budget: &mut BlockBudget,
    ) -> Result<bool, Fault> {
        Ok(self.locate(blocks, id)?.is_none_or(|span| budget.admit(&span)))
    }

    /// The sections in ascending order, from the one that could contain `from`.
    pub(crate) fn walk_from(&self, from: EntryId) -> Walk<'_, impl Iterator<Item = Section>> {
        let sections = self.index.sections_from(from).chain(self.tail_span().map(Section::Block));
        Walk { stream: self, sections, from, reverse: false, opened: None }
    }

    /// The sections in descending order, from the one that could contain `from`.
    pub(crate) fn walk_back_from(&self, from: EntryId) -> Walk<'_, impl Iterator<Item = Section>> {
        let tail = self.tail_span().filter(|tail| tail.base <= from).map(Section::Block);
        let sections = tail.into_iter().chain(self.index.sections_back_from(from));
        Walk { stream: self, sections, from, reverse: true, opened: None }
    }

    /// The sections from one end of a range towards the other, and beyond.
    pub(crate) fn walk_along(
        &self,
        start: EntryId,
        end: EntryId,
        reverse: bool,
    ) -> Walk<'_, impl Iterator<Item = Section>> {
        let back = reverse.then(|| self.walk_back_from(end).sections);
        let forward = (!reverse).then(|| self.walk_from(start).sections);
        let sections = back.into_iter().flatten().chain(forward.into_iter().flatten());
        Walk {
            stream: self,
            sections,
            from: if reverse { end } else { start },
            reverse,
            opened: None,
        }
    }

    /// The first section.
    pub(crate) fn head(&self) -> Option<Section> {
        self.walk_from(EntryId::MIN).next()
    }

    /// The first block of a section.
    pub(crate) fn first_span(&self, blocks: &dyn Blocks, section: &Section) -> Result<Span, Fault> {
        match section {
            Section::Block(span) => Ok(*span),
            Section::Page(folded) => Ok(self.page(blocks, folded)?.entry(0).into()),
        }
    }

    /// The only block that can contain the id; `None` if the id doesn't exist.
    pub(crate) fn locate(&self, blocks: &dyn Blocks, id: EntryId) -> Result<Option<Span>, Fault> {
        let span = match self.walk_back_from(id).next() {
            Some(Section::Block(span)) => Some(span),
            Some(Section::Page(folded)) if id <= folded.summary.last => {
                let page = self.page(blocks, &folded)?;
                page.count_up_to(id).checked_sub(1).map(|at| page.entry(at).into())
            }
            Some(Section::Page(_)) | None => None,
        };
        Ok(span.filter(|span| span.covers(id)))
    }

    /// A folded page, from memory or fetched. Fails unless it is the one that the summary describes.
    pub(crate) fn page(
        &self,
        blocks: &dyn Blocks,
        folded: &Folded,
    ) -> Result<Arc<IndexPage>, Fault> {
        if let Some(resident) = self.index.resident.get(&folded.summary.number) {
            return Ok(Arc::clone(&resident.page));
        }
        let key = self.page_key(folded);
        let page = blocks.index_page(key).ok_or(Fault::PageMissing(key))?;
        if page.folded() != *folded {
            let detail = format!("{key:?} differs from its summary");
            return Err(Fault::Damaged { what: "index page", detail });
        }
        Ok(page)
    }

    pub(crate) fn page_key(&self, folded: &Folded) -> PageKey {
        PageKey { stream: self.number, page: folded.summary.number, hash: folded.summary.hash }
    }
}
