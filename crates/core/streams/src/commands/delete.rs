//! XDEL.

use base::EntryId;
use bytes::Bytes;

use crate::api::error::Fault;
use crate::api::reply::Reply;
use crate::data::blocks::block::Blocks;
use crate::data::groups::losses::Losses;
use crate::data::stream::Stream;
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn delete_entries(&mut self, key: &Bytes, ids: &[EntryId]) -> Outcome {
        let losses = self.losses(key);
        let Some(stream) = self.state.stream_mut(key)? else { return Ok(Reply::Count(0)) };
        let mut deleted = 0;
        for id in ids {
            deleted += u64::from(stream.delete_id(self.blocks, *id, losses)?);
        }
        if deleted > 0 {
            self.note_deletion(key, ids);
            self.state.note_dirty_bytes(dirty::DELETED_ENTRY_BYTES * ids.len());
        }
        Ok(Reply::Count(deleted))
    }
}

impl Stream {
    /// Deletes an entry. Returns whether it existed.
    pub(super) fn delete_id(
        &mut self,
        blocks: &dyn Blocks,
        id: EntryId,
        losses: Losses,
    ) -> Result<bool, Fault> {
        if losses != Losses::Ignored && self.contains(blocks, id)? {
            self.lose_unread(blocks, id..=id, losses)?;
        }
        let Some(span) = self.locate(blocks, id)? else { return Ok(false) };
        if span.live == 1 {
            // The id is the only live one, so the block is removed with it.
            self.drop_span(blocks, &span)?;
            self.note_deleted(id);
            return Ok(true);
        }
        let mut position = None;
        let mut first = None;
        let mut last = None;
        self.visit(blocks, &span, false, |live| {
            if live.id == id {
                position = Some(live.position);
            } else {
                first = first.or(Some(live.id));
                last = Some(live.id);
            }
            true
        })?;
        let Some(position) = position else { return Ok(false) };
        self.delete_positions(blocks, &span, 1 << position, first.zip(last))?;
        self.note_deleted(id);
        Ok(true)
    }
}
