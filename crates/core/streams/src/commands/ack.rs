//! XACK and XGROUP COMPLETE. Reads no block.

use base::EntryId;
use bytes::Bytes;

use crate::api::activity::Activity;
use crate::api::jobs::JobResult;
use crate::api::reply::Reply;
use crate::data::groups::ending::{Effects, Ending};
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn ack(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        ids: &[EntryId],
        result: &JobResult,
    ) -> Outcome {
        let rules = self.state.rules;
        let stream = self.state.stream_mut(key)?;
        let Some(group) = stream.and_then(|stream| stream.group_mut(name)) else {
            return Ok(Reply::Count(0));
        };
        let mut effects = Effects::default();
        for id in ids {
            group.end_job(
                rules,
                self.now_ms,
                *id,
                Ending::Acknowledged(result.clone()),
                &mut effects,
            );
        }
        let acked = effects.ended_count;
        self.carry_out(key, name, effects)?;
        self.state.note_dirty_bytes(dirty::SETTLED_ENTRY_BYTES * acked);
        self.count(key, name, Activity::of_acknowledgements(acked));
        Ok(Reply::Count(acked as u64))
    }
}
