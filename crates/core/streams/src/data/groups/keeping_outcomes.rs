//! Ties the groups that have KEEPOUTCOMES to their lists in the stream's timetable.

use base::EntryId;

use super::group::Group;
use super::reopened::Seek;
use crate::api::error::Fault;
use crate::api::jobs::JobState;
use crate::data::blocks::block::Blocks;
use crate::data::stream::Stream;
use crate::data::timetable::outcome::{Age, ListNumber};
use crate::data::timetable::outcomes::FOR_EVER_MS;

impl Group {
    pub(crate) fn keep_outcomes_ms(&self) -> Option<u64> {
        self.meta.policy.as_ref()?.keep_outcomes_ms
    }
}

impl Stream {
    /// Begins or gives up the list of a group whose policy has changed.
    pub(crate) fn follow_keep_outcomes(&mut self, name: &[u8]) {
        // Lists take their numbers from the counter of the groups.
        let unused = ListNumber(self.meta.group_next);
        let Some(group) = self.group_mut(name) else { return };
        let keep_ms = group.keep_outcomes_ms();
        let list = group.meta.outcomes;
        if keep_ms.is_some() != list.is_some() {
            group.meta.change().outcomes = keep_ms.and(Some(unused));
            group.meta.change().reopened.iter_mut().for_each(|it| it.forget_outcomes());
            self.meta.change().group_next += u64::from(keep_ms.is_some());
        }
        self.keep_outcomes(list, keep_ms);
    }

    pub(in crate::data) fn keep_outcomes(
        &mut self,
        list: Option<ListNumber>,
        keep_ms: Option<u64>,
    ) {
        if let Some((timetable, list)) = self.timetable.as_mut().zip(list) {
            timetable.outcomes.keep(list, keep_ms);
        }
    }

    /// Notes the jobs that a group has reopened by a seek back from the position `last`. That makes their outcomes void.
    pub(crate) fn note_reopened_up_to(&mut self, name: &[u8], last: EntryId) {
        if self.meta.length == 0 {
            return;
        }
        let first_id = self.first_id();
        // A position beyond the end of the stream has passed over no later job.
        let last = last.min(self.last_live_id());
        let sequence_next = self.timetable.as_ref().map(|it| it.parts.number_next);
        if let Some(group) = self.group_mut(name)
            && let Some(first) = group.meta.last_id.next()
            && let ids = (first.max(first_id)..=last)
            && !ids.is_empty()
        {
            let sequence = group.meta.outcomes.and(sequence_next).unwrap_or(0);
            group.meta.change().reopened.get_or_insert_default().add(Seek { ids, sequence });
        }
    }

    /// Raises the next sequence number of a restored stream's outcomes to that of its groups' last seek. Otherwise that
    /// seek would make new outcomes void: a restore derives the number from the outcomes that still exist, and those may
    /// all be older than the seek.
    pub(crate) fn continue_behind_seeks(&mut self) {
        let seeks = self.groups.values().flat_map(|it| &it.meta.reopened).flat_map(|it| &it.0);
        if let Some(sequence @ 1..) = seeks.map(|it| it.sequence).max() {
            let parts = &mut self.timetable_mut().parts;
            parts.number_next = parts.number_next.max(sequence);
            parts.unsaved.counters = true;
        }
    }

    /// Tells the lists of a loaded or restored stream for how long their groups keep outcomes. Returns `false` if
    /// the two maps of a list differ in size.
    pub(crate) fn link_outcomes(&mut self) -> bool {
        let Some(timetable) = &mut self.timetable else { return true };
        for group in self.groups.values() {
            group
                .meta
                .outcomes
                .into_iter()
                .for_each(|list| timetable.outcomes.keep(list, group.keep_outcomes_ms()));
            group
                .meta
                .saved_values
                .into_iter()
                .for_each(|list| timetable.outcomes.keep(list, Some(FOR_EVER_MS)));
        }
        for list in self.meta.links.iter().flat_map(|links| links.lists()) {
            timetable.outcomes.keep(list, Some(FOR_EVER_MS));
        }
        timetable.outcomes.lists().all(|(_, list)| list.by_job.len() == list.by_age.len())
    }

    /// When the leader should next remove outcomes; `None` if the stream has none.
    pub(crate) fn outcomes_due_ms(&self) -> Option<u64> {
        self.timetable.as_ref()?.outcomes.due_ms()
    }

    /// How many outcomes of a group would expire at `now_ms` if it had this KEEPOUTCOMES.
    pub(crate) fn count_expiring_outcomes(
        &self,
        blocks: &dyn Blocks,
        group: &Group,
        keep_ms: Option<u64>,
        now_ms: u64,
    ) -> Result<u64, Fault> {
        let Some((timetable, list)) = self.timetable.as_ref().zip(group.meta.outcomes) else {
            return Ok(0);
        };
        let count = |keep_ms| {
            timetable.outcomes.count_expired(&timetable.parts, blocks, list, keep_ms, now_ms)
        };
        Ok(count(keep_ms)?.saturating_sub(count(group.keep_outcomes_ms())?))
    }

    /// The state in which a job has last ended, if its group still has that outcome.
    pub(crate) fn outcome(
        &self,
        blocks: &dyn Blocks,
        group: &Group,
        now_ms: u64,
        id: EntryId,
    ) -> Result<Option<JobState>, Fault> {
        let Some((timetable, list)) = self.timetable.as_ref().zip(group.meta.outcomes) else {
            return Ok(None);
        };
        let found = timetable.outcomes.get(&timetable.parts, blocks, list, id, now_ms)?;
        let is_void =
            |age: &Age| group.meta.reopened.as_ref().is_some_and(|it| it.voids(id, age.sequence));
        let found = found.filter(|(_, age)| !is_void(age));
        Ok(found.map(|(end, age)| JobState::Ended { end, ended_ms: Some(age.ended_ms) }))
    }
}
