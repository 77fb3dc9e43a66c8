//! XGROUP: creating, moving and removing groups and consumers.

use base::EntryId;
use bytes::Bytes;

use crate::api::command::GroupStart;
use crate::api::error::{Refusal, Stop};
use crate::api::event::Event;
use crate::api::limits::UPKEEP_ENTRIES_MAX;
use crate::api::reply::Reply;
use crate::api::rules::Behaviour;
use crate::data::groups::group::Group;
use crate::data::stream::Stream;
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn group_create(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        start: GroupStart,
        make_stream: bool,
        entries_read: Option<u64>,
    ) -> Outcome {
        match self.state.stream(key)? {
            None if !make_stream => return Err(Refusal::GroupNeedsKey.into()),
            Some(stream) if stream.groups.contains_key(name) => {
                return Err(Refusal::GroupExists.into());
            }
            None => drop(self.state.add_stream(key)),
            Some(_) => {}
        }
        let stream = self.state.stream_mut(key)?.ok_or(Refusal::GroupNeedsKey)?;
        let last_id = start_id(stream, start);
        let entries_read = entries_read.map(|read| read.min(stream.meta.entries_added));
        stream.add_group(name, last_id, entries_read);
        self.state.note_dirty_bytes(dirty::RECORD_BYTES + name.len());
        self.state.note_dirty_parts(1);
        self.events.push(Event::GroupCreated { key: key.clone(), group: name.clone() });
        Ok(Reply::Ok)
    }

    pub(super) fn group_set_id(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        start: GroupStart,
        entries_read: Option<u64>,
    ) -> Outcome {
        let rules = self.state.rules;
        let stream = self.state.stream_mut(key)?.ok_or(Refusal::GroupNeedsKey)?;
        let last_id = start_id(stream, start);
        let added = stream.meta.entries_added;
        let group = stream.group_mut(name).ok_or_else(|| Refusal::no_group_for_key(key, name))?;
        // All waiting entries may be blocked, so the seek might otherwise skip none.
        let skips_blocked =
            group.is_fair() || group.is_ordered() && rules.has(Behaviour::SeekSkipsBlocked);
        if skips_blocked && (start == GroupStart::Last || last_id > group.meta.last_id) {
            group.skip_blocked();
        }
        let before = group.meta.last_id;
        if last_id <= before && !rules.has(Behaviour::CancelledMeansEnded) {
            group.forget_cancelled_within(&(last_id..=EntryId::MAX));
        }
        group.move_to(last_id);
        group.meta.change().entries_read = entries_read.map(|read| read.min(added));
        if rules.has(Behaviour::ReopeningVoidsOutcome) {
            stream.note_reopened_up_to(name, before);
        }
        stream.recount_ahead(self.blocks, name)?;
        self.events.push(Event::GroupMoved { key: key.clone(), group: name.clone() });
        Ok(Reply::Ok)
    }

    pub(super) fn group_destroy(&mut self, key: &Bytes, name: &Bytes) -> Outcome {
        self.remember_letter_streams(key, name, None)?;
        let stream = self.state.stream_mut(key)?.ok_or(Refusal::GroupNeedsKey)?;
        let existed = stream.drop_group(name);
        if existed {
            self.events.push(Event::GroupDestroyed { key: key.clone(), group: name.clone() });
        }
        Ok(Reply::Count(u64::from(existed)))
    }

    pub(super) fn consumer_create(&mut self, key: &Bytes, name: &Bytes, who: &Bytes) -> Outcome {
        let now_ms = self.now_ms;
        let group = self.group_of_key(key, name)?;
        let (_, created) = group.consumer_or_new(who, now_ms);
        if created {
            self.state.note_dirty_bytes(dirty::RECORD_BYTES + who.len());
            self.events.push(Event::ConsumerCreated { key: key.clone(), group: name.clone() });
        }
        Ok(Reply::Count(u64::from(created)))
    }

    pub(super) fn consumer_delete(&mut self, key: &Bytes, name: &Bytes, who: &Bytes) -> Outcome {
        let now_ms = self.now_ms;
        let rules = self.state.rules;
        let group = self.group_of_key(key, name)?;
        let gives_back = group.meta.policy.is_some();
        let may_free_keys = group.has_cancelled_runs();
        let dropped =
            if gives_back { group.dismiss_consumer(who) } else { group.drop_consumer(who) };
        let given_back = group.give_back(rules, now_ms, UPKEEP_ENTRIES_MAX);
        if let Some(pending) = dropped {
            self.state.note_dirty_bytes(
                dirty::RECORD_BYTES
                    + dirty::SETTLED_ENTRY_BYTES * usize::try_from(pending).unwrap_or(usize::MAX),
            );
            self.events.push(Event::ConsumerDeleted { key: key.clone(), group: name.clone() });
        }
        if given_back > 0 || may_free_keys {
            self.wake_readers(key, name);
        }
        self.state.update_upkeep(key);
        Ok(Reply::Count(dropped.unwrap_or(0)))
    }

    pub(super) fn group_of_key(&mut self, key: &Bytes, name: &Bytes) -> Result<&mut Group, Stop> {
        let stream = self.state.stream_mut(key)?.ok_or(Refusal::GroupNeedsKey)?;
        stream.group_mut(name).ok_or_else(|| Refusal::no_group_for_key(key, name).into())
    }
}

fn start_id(stream: &Stream, start: GroupStart) -> EntryId {
    match start {
        GroupStart::Last => stream.meta.last_id,
        GroupStart::After(id) => id,
    }
}
