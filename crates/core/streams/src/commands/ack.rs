//! XACK and XGROUP COMPLETE. Reads no block.

use base::EntryId;
use bytes::Bytes;

use crate::api::activity::Activity;
use crate::api::jobs::JobResult;
use crate::api::reply::Reply;
use crate::api::rules::Behaviour;
use crate::data::groups::ending::{Effects, Ending};
use crate::data::groups::pending::Pending;
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    /// XGROUP COMPLETE by a worker that doesn't name itself. If an earlier delivery has timed out or was claimed, the result may be
    /// that of a worker which has lost the job.
    pub(super) fn complete(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        id: EntryId,
        result: &JobResult,
    ) -> Outcome {
        let pending = self.find_group(key, name).and_then(|group| group.pending.get(&id));
        let is_doubtful = pending.is_some_and(|it| it.history.has_timed_out)
            && self.state.rules.has(Behaviour::DoubtfulResultsDropped);
        self.ack(key, name, &[id], if is_doubtful { &JobResult::Dropped } else { result })
    }

    pub(super) fn complete_own(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        consumer: &Bytes,
        id: EntryId,
        result: &JobResult,
    ) -> Outcome {
        let is_owner = self.find_group(key, name).is_some_and(|group| {
            let delivery = group.pending.get(&id).or(group.cancelled_run(id));
            delivery
                .and_then(Pending::owner)
                .is_some_and(|owner| group.consumer_number(consumer) == Some(owner))
        });
        self.ack(key, name, if is_owner { std::slice::from_ref(&id) } else { &[] }, result)
    }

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
