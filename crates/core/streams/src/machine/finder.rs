//! Finding the entries that a reply refers to, one after the other. Entries of the same block share
//! the work of decoding it, in whichever direction the reply lists them.

use std::sync::Arc;

use base::EntryId;

use super::places::{BlockSpan, Places};
use crate::api::error::Fault;
use crate::api::id::{BlockKey, StreamNumber};
use crate::api::reply::{Entry, EntryRef};
use crate::data::blocks::block::{Block, Blocks, OpenBlock, Search};
use crate::data::blocks::section::Span;
use crate::shard::state::State;

/// Finds entries in all streams of a shard.
pub(crate) struct Finder<'a> {
    index: Index<'a>,
    /// The block that contained the last entry.
    current: Option<CurrentBlock<'a>>,
}

/// What tells the block of an entry, and supplies it.
#[derive(Clone, Copy)]
enum Index<'a> {
    Present(&'a State, &'a dyn Blocks),
    Past(&'a Places, &'a dyn Fn(BlockKey) -> Option<Arc<Block>>),
}

/// A block that is being searched.
struct CurrentBlock<'a> {
    stream: StreamNumber,
    span: Span,
    source: Source<'a>,
    search: Search,
}

enum Source<'a> {
    Sealed(Arc<Block>),
    Open(&'a OpenBlock),
}

impl<'a> Finder<'a> {
    pub(crate) fn new(state: &'a State, blocks: &'a dyn Blocks) -> Self {
        Self { index: Index::Present(state, blocks), current: None }
    }

    /// Finds entries as they were when `places` were noted.
    pub(super) fn at_places(
        places: &'a Places,
        block: &'a dyn Fn(BlockKey) -> Option<Arc<Block>>,
    ) -> Self {
        Self { index: Index::Past(places, block), current: None }
    }

    /// The entry with its fields; without fields if it doesn't exist.
    pub(crate) fn entry(&mut self, entry: EntryRef) -> Result<Entry, Fault> {
        let EntryRef { stream, id } = entry;
        if !self.current.as_ref().is_some_and(|block| block.covers(stream, id)) {
            self.current = self.open_block(stream, id)?;
        }
        let Some(CurrentBlock { span, source, search, .. }) = &mut self.current else {
            return Ok(Entry { id, fields: None });
        };
        let entries = match source {
            Source::Sealed(block) => block.entries(),
            Source::Open(open) => open.entries(),
        };
        let live = search.find(entries, id).filter(|found| !span.is_deleted(found.position));
        if matches!(self.index, Index::Past(..)) && live.is_some_and(|found| found.is_blank()) {
            return Err(Fault::Damaged {
                what: "earlier reply",
                detail: format!("{id} was blanked since"),
            });
        }
        Ok(Entry { id, fields: live.map(|found| found.texts()) })
    }

    /// The only block that can contain the id; `None` if the id doesn't exist.
    fn open_block(
        &self,
        number: StreamNumber,
        id: EntryId,
    ) -> Result<Option<CurrentBlock<'a>>, Fault> {
        let (span, source) = match self.index {
            Index::Present(state, blocks) => {
                let Some(stream) = state.numbered(number) else { return Ok(None) };
                let Some(span) = stream.locate(blocks, id)? else { return Ok(None) };
                match (span.sealed, &*stream.tail) {
                    (Some(sealed), _) => (span, Source::Sealed(stream.block(blocks, sealed)?)),
                    (None, Some(tail)) => (span, Source::Open(&tail.open)),
                    (None, None) => return Ok(None),
                }
            }
            Index::Past(places, block) => {
                let Some(BlockSpan { key, span }) = places.locate(number, id) else {
                    return Ok(None);
                };
                (span, Source::Sealed(block(key).ok_or(Fault::BlockMissing(key))?))
            }
        };
        Ok(Some(CurrentBlock { stream: number, span, source, search: Search::default() }))
    }
}

impl CurrentBlock<'_> {
    fn covers(&self, stream: StreamNumber, id: EntryId) -> bool {
        self.stream == stream && self.span.covers(id)
    }
}
