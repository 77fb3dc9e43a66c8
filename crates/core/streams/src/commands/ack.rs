//! XACK and XGROUP COMPLETE. Reads no block.

use base::EntryId;
use bytes::Bytes;

use crate::api::activity::Activity;
use crate::api::jobs::{End, JobResult};
use crate::api::reply::Reply;
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};
use super::outcomes::Ends;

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
        let mut may_deliver_more = false;
        let mut acked = 0;
        let mut ends = Ends::of(group);
        for id in ids {
            may_deliver_more |=
                group.note_settlement(rules, *id, self.now_ms) | group.end_cancelled_run(*id);
            if group.drop_pending(*id) {
                acked += 1;
                ends.add(*id, End::Done(result.clone()));
            }
        }
        if may_deliver_more || acked > 0 && group.waits_for_pending() {
            self.wake_readers(key, name);
        }
        self.record(key, name, ends)?;
        self.state.note_dirty_bytes(dirty::SETTLED_ENTRY_BYTES * acked);
        self.count(key, name, Activity::of_acknowledgements(acked));
        Ok(Reply::Count(acked as u64))
    }
}
