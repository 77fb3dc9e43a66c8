//! The memory that a reply takes, with the blocks that its entries are in, and what a step is charged.

use crate::api::collection::{Change, CollectionRefusal, Reading};
use crate::api::command::{CollectionCommand, Command, Step};
use crate::api::error::{Fault, Refusal};
use crate::api::id::StreamNumber;
use crate::api::limits::{ELEMENT_SCAN_BYTES, LISTING_BYTES_MAX};
use crate::api::list::ListChange;
use crate::api::query::Query;
use crate::api::reply::{EntryRef, Reply};
use crate::data::blocks::block::Blocks;
use crate::data::blocks::section::Span;
use crate::shard::state::State;

impl State {
    /// The memory that a reply takes once it is resolved: its entries are slices of whole blocks.
    /// Reads no block, but the pages of their indexes.
    pub fn reply_bytes(&self, blocks: &dyn Blocks, reply: &Reply<EntryRef>) -> Result<u64, Fault> {
        self.reply_bytes_by(blocks, reply, |_, span| span.bytes)
    }

    /// The bytes charged for a reply: its own size, plus `charge` for each block that holds its entries. See
    /// [`State::reply_bytes`].
    pub(super) fn reply_bytes_by(
        &self,
        blocks: &dyn Blocks,
        reply: &Reply<EntryRef>,
        mut charge: impl FnMut(StreamNumber, &Span) -> u64,
    ) -> Result<u64, Fault> {
        let mut blocks_bytes = 0;
        // The following entries are mostly in the same block.
        let mut last: Option<LastEntry> = None;
        let mut fault = None;
        reply.each_entry(&mut |entry| {
            if fault.is_some() || last.as_mut().is_some_and(|last| last.shares_block(entry)) {
                return;
            }
            let Some(stream) = self.numbered(entry.stream) else { return };
            match stream.locate(blocks, entry.id) {
                Ok(span) => {
                    blocks_bytes += span.map_or(0, |span| charge(entry.stream, &span));
                    last = span.map(|span| LastEntry { entry: *entry, span, ascends: None });
                }
                Err(failed) => fault = Some(failed),
            }
        });
        fault.map_or(Ok(blocks_bytes + reply.kept_bytes() as u64), Err)
    }

    /// The bytes charged for work of a step that its reply doesn't show, such as searching a list. They
    /// count against the limit of the step's transaction or script.
    pub(super) fn discarded_bytes(&self, step: &Step, reply: &Reply<EntryRef>) -> u64 {
        match (step, reply) {
            // The reply was built up to its limit.
            (_, Reply::Refused(Refusal::Collection(CollectionRefusal::ReplyTooLarge))) => {
                LISTING_BYTES_MAX as u64
            }
            (
                Step::Query(Query::Collection {
                    reading: Reading::Scan { pattern: Some(_), .. },
                    ..
                }),
                _,
            ) => ELEMENT_SCAN_BYTES as u64,
            (Step::Query(Query::CombinedSets { keys, .. }), _) => {
                keys.iter().map(|key| self.searched_bytes(key)).sum()
            }
            (
                Step::Command(Command::Collection(CollectionCommand::Change {
                    key,
                    change: Change::List(ListChange::Remove { .. }),
                })),
                Reply::Count(_),
            ) => self.searched_bytes(key),
            _ => 0,
        }
    }
}

/// The last entry visited, and its block.
struct LastEntry {
    entry: EntryRef,
    span: Span,
    /// The direction in which the reply lists the entries of the block; `None` until it has two.
    ascends: Option<bool>,
}

impl LastEntry {
    /// Whether the next entry is in the same block and continues in the same direction. Otherwise
    /// the reply repeats entries, which take the memory of the block again.
    fn shares_block(&mut self, next: &EntryRef) -> bool {
        let ascends = self.entry.id < next.id;
        let shares_block = self.entry.stream == next.stream
            && self.span.covers(next.id)
            && self.entry.id != next.id
            && self.ascends.is_none_or(|before| before == ascends);
        self.entry = *next;
        self.ascends = Some(ascends);
        shares_block
    }
}
