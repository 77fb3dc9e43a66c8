//! XACK. Reads no block.

use base::EntryId;
use bytes::Bytes;

use crate::api::activity::Activity;
use crate::api::reply::Reply;
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn ack(&mut self, key: &Bytes, name: &Bytes, ids: &[EntryId]) -> Outcome {
        let rules = self.state.rules;
        let stream = self.state.stream_mut(key)?;
        let Some(group) = stream.and_then(|stream| stream.group_mut(name)) else {
            return Ok(Reply::Count(0));
        };
        let mut frees_call = false;
        let mut acked = 0;
        for id in ids {
            frees_call |= group.note_settlement(rules, *id, self.now_ms);
            acked += usize::from(group.drop_pending(*id));
        }
        if frees_call || acked > 0 && group.waits_for_pending() {
            self.wake_readers(key, name);
        }
        self.state.note_dirty_bytes(dirty::SETTLED_ENTRY_BYTES * acked);
        self.count(key, name, Activity::of_acknowledgements(acked));
        Ok(Reply::Count(acked as u64))
    }
}
