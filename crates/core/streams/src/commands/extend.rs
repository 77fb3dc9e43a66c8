//! XEXTEND. Unlike a claim, it never takes an entry from another consumer. Reads no block.

use base::EntryId;
use bytes::Bytes;

use crate::api::error::Stop;
use crate::api::reply::Reply;
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    /// Applies XEXTEND: restarts ACKWAIT for those of `ids` that the consumer owns, and replies with
    /// their ids. It counts no delivery, and leaves tokens valid.
    pub(super) fn extend(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        consumer: &Bytes,
        ids: &[EntryId],
    ) -> Outcome {
        self.extend_own(key, name, consumer, ids).map(Reply::Ids)
    }

    pub(super) fn extend_own(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        consumer: &Bytes,
        ids: &[EntryId],
    ) -> Result<Vec<EntryId>, Stop> {
        let now_ms = self.now_ms;
        let rules = self.state.rules;
        let group = self.group_of_key(key, name)?;
        let Some(consumer) = group.consumer_number(consumer) else {
            return Ok(Vec::new());
        };
        group.see(consumer, now_ms);
        let mut extended = Vec::new();
        for id in ids {
            if let Some(pending) = group.pending.get(id).copied()
                && pending.owner() == Some(consumer)
            {
                group.note_settlement(rules, *id, now_ms);
                group.set_pending(*id, pending.extended(now_ms));
                extended.push(*id);
            } else if group.cancelled_run(*id).is_some_and(|run| run.owner() == Some(consumer)) {
                group.extend_cancelled_run(*id, now_ms);
            }
        }
        self.state.note_dirty_bytes(dirty::SETTLED_ENTRY_BYTES * extended.len());
        Ok(extended)
    }
}
