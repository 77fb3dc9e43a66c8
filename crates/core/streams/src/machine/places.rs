//! Where the entries of a reply were when its command was applied. With these places and their blocks, a replica can
//! build the same reply later, whatever has been removed since. Nothing here changes the state.

use std::sync::Arc;

use base::EntryId;

use super::finder::Finder;
use super::resolve::resolve;
use crate::api::error::{Fault, Refusal};
use crate::api::id::{BlockKey, StreamNumber};
use crate::api::reply::{Entry, EntryRef, Reply};
use crate::data::blocks::block::{Block, Blocks};
use crate::data::blocks::section::Span;
use crate::data::stream::Stream;
use crate::shard::state::State;

/// The blocks that held the entries of one reply, each with the deletions that it had then. Sorted by stream and id.
#[derive(Clone, Debug, Default)]
pub struct Places(Vec<BlockSpan>);

#[derive(Clone, Copy, Debug)]
pub(super) struct BlockSpan {
    pub(super) key: BlockKey,
    pub(super) span: Span,
}

/// A block that [`Places`] name.
#[derive(Clone, Debug)]
pub struct BlockOfReply {
    pub key: BlockKey,
    /// `None` if the store has the block. An open block is copied. It only grows, so a later copy, or the sealed
    /// block, can replace the copy.
    pub unsaved: Option<Arc<Block>>,
}

impl Places {
    pub fn blocks(&self) -> impl Iterator<Item = BlockKey> {
        self.0.iter().map(|place| place.key)
    }

    pub fn memory_bytes(&self) -> usize {
        self.0.capacity() * size_of::<BlockSpan>()
    }

    /// Replaces the references in the reply for which these places were found by the entries, as they were then.
    pub fn resolve(
        &self,
        block: &dyn Fn(BlockKey) -> Option<Arc<Block>>,
        reply: Reply<EntryRef>,
    ) -> Result<Reply<Entry>, Fault> {
        resolve(&mut Finder::at_places(self, block), reply)
    }

    /// The only block that can have contained the entry.
    pub(super) fn locate(&self, stream: StreamNumber, id: EntryId) -> Option<BlockSpan> {
        let at = self.0.partition_point(|it| (it.key.stream, it.span.last()) < (stream, id));
        self.0.get(at).copied().filter(|place| place.covers(stream, id))
    }
}

impl BlockSpan {
    fn covers(&self, stream: StreamNumber, id: EntryId) -> bool {
        self.key.stream == stream && self.span.covers(id)
    }
}

impl State {
    /// Finds the places of a reply that was just made. Reads no block, but the pages of their indexes.
    pub fn places(
        &self,
        blocks: &dyn Blocks,
        reply: &Reply<EntryRef>,
    ) -> Result<(Places, Vec<BlockOfReply>), Fault> {
        let mut places: Vec<BlockSpan> = Vec::new();
        reply.try_each_entry(|entry| {
            // The following entries are mostly in the same block.
            if !places.last().is_some_and(|last| last.covers(entry.stream, entry.id))
                && let Some(stream) = self.numbered(entry.stream)
                && let Some(span) = stream.locate(blocks, entry.id)?
            {
                places.extend(stream.key_of_block(&span).map(|key| BlockSpan { key, span }));
            }
            Ok(())
        })?;
        places.sort_by_key(|place| (place.key.stream, place.span.first()));
        places.dedup_by_key(|place| place.key);
        let block_of = |place: &BlockSpan| BlockOfReply {
            key: place.key,
            unsaved: self.numbered(place.key.stream).and_then(|it| it.unsaved_block(&place.span)),
        };
        let named = places.iter().map(block_of).collect();
        Ok((Places(places), named))
    }

    /// Whether resolving a kept reply now certainly gives what its command returned. An entry that is missing may have
    /// existed then, and after XSETID an id may name another entry.
    pub fn gives_original(
        &self,
        blocks: &dyn Blocks,
        reply: &Reply<EntryRef>,
    ) -> Result<bool, Fault> {
        // A split puts the entries into a kept reply as they are at the split, or replaces it by `Stale`.
        if *reply == Reply::Refused(Refusal::Stale)
            || self.splits() > 0 && reply.has_resolved_entries()
        {
            return Ok(false);
        }
        let mut finder = Finder::new(self, blocks);
        let mut has_all = true;
        reply.try_each_entry(|entry| {
            has_all = has_all
                && self.numbered(entry.stream).is_some_and(|stream| !stream.meta.rewound)
                && finder.entry(*entry)?.fields.is_some();
            Ok(())
        })?;
        Ok(has_all)
    }
}

impl Stream {
    fn key_of_block(&self, span: &Span) -> Option<BlockKey> {
        let number = span.sealed.or_else(|| self.tail.as_ref().map(|tail| tail.number))?;
        Some(self.block_key(number))
    }

    fn unsaved_block(&self, span: &Span) -> Option<Arc<Block>> {
        match span.sealed {
            Some(number) => self.resident.get(number).cloned(),
            None => self.tail.as_ref().map(|tail| Arc::new(tail.open.clone().seal())),
        }
    }
}

impl Reply<EntryRef> {
    /// Whether the reply has entries, or references to entries.
    pub fn concerns_entries(&self) -> bool {
        let mut has_any = self.has_resolved_entries();
        self.each_entry(&mut |_| has_any = true);
        has_any
    }

    /// Whether the reply, or that to one of its steps, has entries with their fields.
    pub(crate) fn has_resolved_entries(&self) -> bool {
        match self {
            Self::Transaction(steps) => steps.iter().any(Self::has_resolved_entries),
            reply => matches!(reply, Self::Resolved(_)),
        }
    }

    /// Calls `visit` for each reference, up to its first fault.
    fn try_each_entry(
        &self,
        mut visit: impl FnMut(&EntryRef) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let mut result = Ok(());
        self.each_entry(&mut |entry| {
            if result.is_ok() {
                result = visit(entry);
            }
        });
        result
    }
}
