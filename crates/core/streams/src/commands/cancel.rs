//! XGROUP CANCEL: ends one job of one group, whatever it is doing. The entry stays in its stream.

use base::EntryId;
use bytes::Bytes;

use super::context::{ApplyContext, Outcome};
use super::outcomes::Ends;
use crate::api::delivery::cut_reason;
use crate::api::error::Refusal;
use crate::api::jobs::{End, JobStates};
use crate::api::reply::Reply;
use crate::shard::dirty;

impl ApplyContext<'_> {
    pub(super) fn cancel(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        id: EntryId,
        reason: &Bytes,
    ) -> Outcome {
        let Self { blocks, now_ms, .. } = *self;
        let rules = self.state.rules;
        let no_group = || Refusal::no_group(key, name);
        let stream = self.state.stream(key)?.ok_or_else(no_group)?;
        let group = stream.groups.get(name).ok_or_else(no_group)?;
        let found = stream.job_state(blocks, group, rules, now_ms, id)?;
        let keeps_outcomes = group.meta.outcomes.is_some();
        if found.is_open() {
            let is_ahead = id > group.meta.last_id && stream.contains(blocks, id)?;
            let mut ends = Ends::of(group);
            ends.add(id, End::Cancelled { reason: cut_reason(reason) });
            self.group_of_key(key, name)?.cancel(rules, now_ms, id, is_ahead)?;
            self.record(key, name, ends)?;
            self.state.note_dirty_bytes(dirty::SETTLED_ENTRY_BYTES);
            self.state.update_upkeep(key);
            self.wake_readers(key, name);
        }
        Ok(Reply::Jobs(JobStates { states: vec![found], keeps_outcomes }))
    }
}
