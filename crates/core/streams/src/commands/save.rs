//! XGROUP SAVE, and the storing and removing of saved values for all commands.

use std::collections::BTreeMap;

use base::EntryId;
use bytes::Bytes;

use super::context::{ApplyContext, Outcome};
use crate::api::controls::ObstacleKind;
use crate::api::delivery::Settled;
use crate::api::error::{Fault, Stop};
use crate::api::jobs::{End, JobResult};
use crate::api::reply::Reply;
use crate::data::groups::group::Group;
use crate::data::timetable::outcome::LongTexts;
use crate::data::timetable::outcomes::{Ended, FOR_EVER_MS};
use crate::shard::dirty;

/// The saves of one command in one group. Storing them together rewrites each page once.
pub(super) struct Saves {
    may_store: bool,
    now_ms: u64,
    values: BTreeMap<EntryId, Bytes>,
}

impl Saves {
    /// Notes a save by the worker that holds the job. `numbered` is as for [`Group::note_save`].
    pub(super) fn add(
        &mut self,
        group: &mut Group,
        id: EntryId,
        value: &Bytes,
        numbered: Option<(u64, u64)>,
    ) -> Settled {
        if !self.may_store {
            group.warn(ObstacleKind::ValueNotSaved, id, self.now_ms);
            return Settled::NotSaved;
        }
        if group.note_save(id, numbered) {
            self.values.insert(id, value.clone());
        }
        Settled::Done
    }
}

impl ApplyContext<'_> {
    pub(super) fn save(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        consumer: &Bytes,
        id: EntryId,
        value: &Bytes,
    ) -> Outcome {
        if self.extend_own(key, name, consumer, &[id])?.is_empty() {
            return Ok(Reply::Settled(vec![Settled::NotYours]));
        }
        let mut saves = self.begin_saves();
        let result = saves.add(self.group_of_key(key, name)?, id, value, None);
        self.store_saves(key, name, &mut saves)?;
        Ok(Reply::Settled(vec![result]))
    }

    pub(super) fn begin_saves(&self) -> Saves {
        Saves {
            may_store: self.state.running.may_add_outcomes(),
            now_ms: self.now_ms,
            values: BTreeMap::new(),
        }
    }

    /// Stores the values that `saves` has gathered so far.
    pub(super) fn store_saves(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        saves: &mut Saves,
    ) -> Result<(), Fault> {
        if saves.values.is_empty() {
            return Ok(());
        }
        let values = std::mem::take(&mut saves.values);
        let list = self.state.find_stream_mut(key).and_then(|stream| stream.list_for_saving(name));
        let Some(list) = list else { return Ok(()) };
        self.note_changed(key, name, values.keys().copied());
        self.state.note_dirty_bytes(dirty::PENDING_ENTRY_BYTES * values.len());
        let ends = Vec::from_iter(
            values.into_iter().map(|(id, value)| (id, End::Done(JobResult::Value(value)))),
        );
        let ended = Ended {
            list,
            keep_ms: FOR_EVER_MS,
            now_ms: self.now_ms,
            long_texts: LongTexts::Stored,
            ends: &ends,
            count_max: u64::MAX,
        };
        self.change_timetable(key, |timetable, blocks| {
            timetable.outcomes.add(&mut timetable.parts, blocks, &ended).map(drop)
        })?;
        self.state.update_upkeep(key);
        Ok(())
    }

    /// Gives a redriven job the value of its dead letter, or none. This also works on a full node, since deleting
    /// the letter frees as much.
    pub(super) fn restore_value(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        id: EntryId,
        value: Option<&Bytes>,
    ) -> Result<(), Stop> {
        let mut saves = Saves { may_store: true, ..self.begin_saves() };
        let group = self.group_of_key(key, name)?;
        match value {
            Some(value) => drop(saves.add(group, id, value, None)),
            None => group.discard_value(id),
        }
        Ok(self.store_saves(key, name, &mut saves)?)
    }

    /// Removes the values of these jobs, which must all be stale.
    pub(super) fn remove_values(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        ids: &[EntryId],
    ) -> Result<(), Stop> {
        if ids.is_empty() {
            return Ok(());
        }
        let group = self.group_of_key(key, name)?;
        ids.iter().for_each(|id| group.note_value_removed(*id));
        let list = group.meta.saved_values;
        self.state.note_dirty_bytes(dirty::SETTLED_ENTRY_BYTES * ids.len());
        Ok(list.map_or(Ok(()), |list| self.remove_from_list(key, list, ids))?)
    }
}
