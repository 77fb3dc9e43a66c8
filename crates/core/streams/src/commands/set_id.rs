//! XSETID.

use base::EntryId;
use bytes::Bytes;

use crate::api::error::Refusal;
use crate::api::event::Event;
use crate::api::reply::Reply;
use crate::api::rules::Behaviour;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn set_id(
        &mut self,
        key: &Bytes,
        last_id: EntryId,
        entries_added: Option<u64>,
        max_deleted_id: Option<EntryId>,
    ) -> Outcome {
        if max_deleted_id.is_some_and(|deleted| last_id < deleted) {
            return Err(Refusal::SetIdBelowGivenDeleted.into());
        }
        // 0-0 stands for "not given", as in Redis.
        let max_deleted_id = max_deleted_id.filter(|deleted| *deleted != EntryId::MIN);
        let rules = self.state.rules;
        let stream = self.state.stream_mut(key)?.ok_or(Refusal::NoKey)?;
        if last_id < stream.meta.max_deleted_id {
            return Err(Refusal::SetIdBelowDeleted.into());
        }
        if stream.meta.length > 0 {
            if last_id < stream.last_live_id() {
                return Err(Refusal::SetIdBelowLast.into());
            }
            if entries_added.is_some_and(|added| added < stream.meta.length) {
                return Err(Refusal::SetIdAddedBelowLength.into());
            }
        }
        let hides_deletions = max_deleted_id.is_some_and(|it| it < stream.meta.max_deleted_id);
        if last_id < stream.meta.last_id || hides_deletions && rules.has(Behaviour::WholeTrims) {
            stream.rewind();
        }
        let meta = stream.meta.change();
        meta.last_id = last_id;
        // Later entries may get the ids above `last_id` again.
        meta.max_trimmed_id = meta.max_trimmed_id.map(|it| it.min(last_id));
        meta.links.iter_mut().for_each(|links| links.rewind(last_id));
        meta.entries_added = entries_added.unwrap_or(meta.entries_added);
        meta.max_deleted_id = max_deleted_id.unwrap_or(meta.max_deleted_id);
        // Scheduled entries wait for as long as the ids are exhausted.
        self.state.update_timer(key);
        self.events.push(Event::IdSet { key: key.clone() });
        Ok(Reply::Ok)
    }
}
