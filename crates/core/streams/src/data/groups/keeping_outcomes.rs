//! Ties the groups that have KEEPOUTCOMES to their lists in the stream's timetable.

use base::EntryId;

use super::group::Group;
use crate::api::error::Fault;
use crate::api::jobs::JobState;
use crate::data::blocks::block::Blocks;
use crate::data::stream::Stream;
use crate::data::timetable::outcome::ListNumber;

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
        }
        timetable.outcomes.lists().all(|(_, list)| list.by_job.len() == list.by_age.len())
    }

    /// When the leader should next remove outcomes; `None` if the stream has none.
    pub(crate) fn outcomes_due_ms(&self) -> Option<u64> {
        self.timetable.as_ref()?.outcomes.due_ms()
    }

    /// The state in which a job has last ended, if its group still has that outcome.
    pub(super) fn outcome(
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
        Ok(found.map(|(end, ended_ms)| JobState::Ended { end, ended_ms: Some(ended_ms) }))
    }
}
