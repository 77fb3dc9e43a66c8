//! Finding the entries that a reply refers to, one after the other. Entries of the same block share
//! the work of decoding it, in whichever direction the reply lists them.

use std::sync::Arc;

use base::EntryId;

use crate::api::error::Fault;
use crate::api::id::StreamNumber;
use crate::api::reply::{Entry, EntryRef};
use crate::data::blocks::block::{Block, Blocks, OpenBlock, Search};
use crate::data::blocks::section::Span;
use crate::shard::state::State;

/// Finds entries in all streams of a shard.
pub(crate) struct Finder<'a> {
    state: &'a State,
    blocks: &'a dyn Blocks,
    /// The block that contained the last entry.
    current: Option<CurrentBlock<'a>>,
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
        Self { state, blocks, current: None }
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
        Ok(Entry { id, fields: live.map(|found| found.texts()) })
    }

    /// The only block that can contain the id; `None` if the id doesn't exist.
    fn open_block(
        &self,
        number: StreamNumber,
        id: EntryId,
    ) -> Result<Option<CurrentBlock<'a>>, Fault> {
        let Some(stream) = self.state.numbered(number) else { return Ok(None) };
        let Some(span) = stream.locate(self.blocks, id)? else { return Ok(None) };
        let source = match (span.sealed, &*stream.tail) {
            (Some(sealed), _) => Source::Sealed(stream.block(self.blocks, sealed)?),
            (None, Some(tail)) => Source::Open(&tail.open),
            (None, None) => return Ok(None),
        };
        Ok(Some(CurrentBlock { stream: number, span, source, search: Search::default() }))
    }
}

impl CurrentBlock<'_> {
    fn covers(&self, stream: StreamNumber, id: EntryId) -> bool {
        self.stream == stream && self.span.covers(id)
    }
}
