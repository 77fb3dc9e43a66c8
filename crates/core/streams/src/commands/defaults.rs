//! Takes over the cluster's defaults by key prefix, and deletes the streams that are idle by them.
//! Taking them over changes no stream, so it takes equally long for any number of streams.

use std::sync::Arc;

use base::EntryId;
use bytes::Bytes;

use crate::api::defaults::Defaults;
use crate::api::error::Fault;
use crate::api::event::Event;
use crate::api::id::StreamNumber;
use crate::api::reply::Reply;
use crate::api::rules::{Behaviour, Rules};
use crate::data::blocks::block::Blocks;
use crate::data::groups::group::Group;
use crate::data::stream::Stream;
use crate::shard::defaults::ShardDefaults;
use crate::shard::dirty;
use crate::shard::state::State;

use super::context::{ApplyContext, Outcome};
use super::letter_metadata::DeadLetterMetadata;

/// The longest interval between checks of an idle stream that is kept only because its dead letters still
/// exist. The dead letters are in another stream, so their removal does not trigger a check.
const DEAD_LETTERS_CHECK_MS: u64 = 600_000;

impl ApplyContext<'_> {
    pub(super) fn set_defaults(&mut self, defaults: &Defaults) -> Outcome {
        let state = &mut *self.state;
        if defaults.revision > state.defaults.revision {
            state.defaults = Arc::new(state.defaults.followed_by(defaults, self.now_ms));
            state.end_defaults_search();
            state.note_dirty_bytes(dirty::RECORD_BYTES + defaults.bytes());
            state.note_dirty_parts(1);
        }
        Ok(Reply::Ok)
    }

    /// Deletes a stream if it is still idle. The stream may have changed since the leader proposed the
    /// deletion.
    pub(super) fn delete_idle(&mut self, key: &Bytes) -> Outcome {
        let Some(stream) = self.state.stream(key)? else { return Ok(Reply::Count(0)) };
        let idle_ms = self.state.idle_from_ms(self.blocks, stream.number, self.now_ms)?;
        if idle_ms.is_none_or(|idle_ms| idle_ms > self.now_ms) {
            return Ok(Reply::Count(0));
        }
        self.state.drop_key(key);
        self.state.count(|it| it.idle_deleted_count += 1);
        self.events.push(Event::Expired { key: key.clone() });
        Ok(Reply::Count(1))
    }
}

impl State {
    /// The revision of the defaults in effect.
    pub fn defaults_revision(&self) -> u64 {
        self.defaults.revision
    }

    /// Whether any prefix has defaults.
    pub fn has_defaults(&self) -> bool {
        !self.defaults.by_prefix.is_empty()
    }

    /// Restarts the idle time of the streams whose last id or key a command has changed.
    pub(crate) fn touch_changed(&mut self, events: &[Event]) {
        if !self.has_defaults() {
            return;
        }
        for event in events {
            if let Event::Added { key, .. } | Event::IdSet { key } | Event::RenamedTo { key } =
                event
            {
                self.touch(key);
            }
        }
    }

    /// Restarts the idle time of a stream at the end of a pause, so that workers get its entries.
    pub(super) fn touch_resumed(&mut self, key: &[u8]) {
        if self.rules.has(Behaviour::PauseDelaysIdleness) {
            self.touch(key);
        }
    }

    /// The earliest shard clock at which a stream counts as idle under IDLE-MS. A result up to `now_ms`
    /// means that the stream is idle now. `None` if the stream never becomes idle in its present state.
    pub(crate) fn idle_from_ms(
        &mut self,
        blocks: &dyn Blocks,
        number: StreamNumber,
        now_ms: u64,
    ) -> Result<Option<u64>, Fault> {
        let Some(stream) = self.loaded_as(number) else { return Ok(None) };
        let Some(limit) = self.defaults.idle_limit(&stream.key) else { return Ok(None) };
        let due_ms = limit.due_ms(stream.touched_ms.get(), stream.meta.last_id, now_ms);
        if due_ms > now_ms {
            return Ok(Some(due_ms));
        }
        if stream.is_still_needed(blocks, self.rules)? {
            return Ok(None);
        }
        // A redrive needs the stream and its group.
        for (key, id) in Vec::from_iter(stream.last_dead_letters()) {
            self.load_key(blocks, &key)?;
            if self.at(now_ms).has_entry_up_to(&key, id) {
                return Ok(Some(now_ms.saturating_add(limit.ms.clamp(1, DEAD_LETTERS_CHECK_MS))));
            }
        }
        Ok(Some(due_ms))
    }
}

impl Stream {
    /// Whether a default retention skips the stream, because it holds the dead letters of a stream with the same prefix.
    /// The retention was meant for those streams, and a dead letter is the last copy of a failed job.
    pub(crate) fn is_exempt_from(
        &self,
        blocks: &dyn Blocks,
        defaults: &ShardDefaults,
    ) -> Result<bool, Fault> {
        let letter = self.newest_dead_letter(blocks)?;
        Ok(letter.is_some_and(|it| defaults.have_same_prefix(&self.key, &it.stream)))
    }

    /// The dead-letter streams that the stream has used, each with an id that none of its letters there exceeds.
    pub(crate) fn last_dead_letters(&self) -> impl Iterator<Item = (Bytes, EntryId)> {
        let of_groups = self.groups.values().filter_map(|it| it.meta.last_dead_letter.as_deref());
        of_groups.cloned().chain(self.former_streams().map(|(key, id)| (key.clone(), *id)))
    }

    /// Whether the stream has entries that somebody has yet to deal with, however long that takes.
    pub(crate) fn is_still_needed(&self, blocks: &dyn Blocks, rules: Rules) -> Result<bool, Fault> {
        if self.has_work() {
            return Ok(true);
        }
        if self.meta.length == 0 {
            return Ok(false);
        }
        let newest = self.last_live_id();
        let is_held_back = |group: &Group| {
            // A pause whose time is over counts until the upkeep removes it, and restarts the idle time.
            group.meta.paused_until_ms.is_some() && rules.has(Behaviour::PauseDelaysIdleness)
                || group.has_bounds() && rules.has(Behaviour::BoundsDelayIdleness)
        };
        // A group that protects its jobs is judged below, where its cancelled jobs don't count.
        let waits = |group: &Group| {
            !group.protects(rules) && is_held_back(group) && group.meta.last_id < newest
        };
        Ok(self.groups.values().any(waits)
            || self.is_protected_up_to(blocks, rules, newest)?
            || self.newest_dead_letter(blocks)?.is_some())
    }

    /// The metadata of the newest entry, if that is a dead letter.
    pub(crate) fn newest_dead_letter(
        &self,
        blocks: &dyn Blocks,
    ) -> Result<Option<DeadLetterMetadata>, Fault> {
        Ok(self
            .fields(blocks, self.last_live_id())?
            .and_then(|fields| DeadLetterMetadata::of(&fields)))
    }
}
