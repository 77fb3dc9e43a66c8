//! Carries out the effects of jobs that have ended: wakes readers, and records outcomes in the groups that have
//! KEEPOUTCOMES. Removes the outcomes that have expired, or whose jobs were reopened. Nothing here refuses a command.

use std::collections::BTreeMap;

use base::EntryId;
use bytes::Bytes;

use super::context::{ApplyContext, Outcome};
use crate::api::controls::ObstacleKind;
use crate::api::delivery::cut_text;
use crate::api::error::Fault;
use crate::api::event::{Event, NamedJobs};
use crate::api::jobs::{End, JobResult};
use crate::api::limits::{
    EXPIRED_OUTCOMES_MAX, OUTCOME_INLINE_BYTES_MAX, OUTCOMES_MAX, RECORDED_OUTCOMES_MAX,
};
use crate::api::reply::Reply;
use crate::api::rules::Behaviour;
use crate::data::groups::ending::Effects;
use crate::data::groups::group::Group;
use crate::data::timetable::outcome::{ListNumber, LongTexts};
use crate::data::timetable::outcomes::Ended;

/// The outcomes that one command adds to the list of one group.
struct Ends {
    list: ListNumber,
    /// The group's KEEPOUTCOMES.
    keep_ms: u64,
    by_job: BTreeMap<EntryId, End>,
}

impl Ends {
    /// `None` if the group keeps no outcomes.
    fn of(group: &Group, by_job: BTreeMap<EntryId, End>) -> Option<Self> {
        Some(Self { list: group.meta.outcomes?, keep_ms: group.keep_outcomes_ms()?, by_job })
    }

    /// Drops the results, and cuts the reasons, that would need parts of their own. Returns whether there were any.
    fn shorten(&mut self) -> bool {
        let is_long =
            |end: &&mut End| end.text().is_some_and(|it| it.len() > OUTCOME_INLINE_BYTES_MAX);
        let shorten = |end: &mut End| match end {
            End::Done(result) => *result = JobResult::Dropped,
            End::Dead { reason } | End::Cancelled { reason } => {
                *reason = cut_text(reason, OUTCOME_INLINE_BYTES_MAX)
            }
        };
        self.by_job.values_mut().filter(is_long).map(shorten).count() > 0
    }
}

impl ApplyContext<'_> {
    /// Carries out the effects of the jobs that a command has ended in a group.
    pub(super) fn carry_out(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        effects: Effects,
    ) -> Result<(), Fault> {
        self.count(key, name, effects.activity);
        if effects.wakes_readers {
            self.wake_readers(key, name);
        }
        let Some(&last) = effects.outcomes.keys().next_back() else { return Ok(()) };
        let ids = effects.outcomes.keys().copied().collect();
        let ended = NamedJobs { key: key.clone(), group: Some(name.clone()), ids };
        self.state.running.job_events.push(Event::JobsEnded(ended));
        let ends = self.find_group(key, name).and_then(|group| Ends::of(group, effects.outcomes));
        ends.map_or(Ok(()), |ends| self.record(key, name, ends, last))
    }

    /// Removes the outcomes of jobs that are erased, or that a redrive or FORCE has reopened. A reopened job would otherwise
    /// show its earlier end again if a trim took it from the group.
    pub(super) fn remove_outcomes(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        ids: &[EntryId],
    ) -> Result<(), Fault> {
        if ids.is_empty() || !self.state.rules.has(Behaviour::ReopeningVoidsOutcome) {
            return Ok(());
        }
        let stream = self.state.find_stream(key).filter(|it| it.timetable.is_some());
        let Some(list) = stream.and_then(|it| it.groups.get(name)?.meta.outcomes) else {
            return Ok(());
        };
        self.remove_from_list(key, list, ids)
    }

    /// Removes the outcomes, or the saved values, of those jobs that have one in a list.
    pub(super) fn remove_from_list(
        &mut self,
        key: &Bytes,
        list: ListNumber,
        ids: &[EntryId],
    ) -> Result<(), Fault> {
        self.state.running.handled_items += ids.len() as u64;
        self.change_timetable(key, |timetable, blocks| {
            timetable.outcomes.remove(
                &mut timetable.parts,
                blocks,
                list,
                &ids.iter().copied().collect(),
            )
        })
    }

    pub(super) fn find_group(&self, key: &[u8], name: &[u8]) -> Option<&Group> {
        self.state.find_stream(key)?.groups.get(name)
    }

    /// `last` is the job that a warning names.
    fn record(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        mut ends: Ends,
        last: EntryId,
    ) -> Result<(), Fault> {
        let Ends { list, keep_ms, .. } = ends;
        let now_ms = self.now_ms;
        let may_grow = self.state.running.may_add_outcomes();
        let mut has_dropped = !may_grow && ends.shorten();
        let rules = self.state.rules;
        let long_texts = if rules.has(Behaviour::ArchivedTexts) {
            LongTexts::Archivable
        } else {
            LongTexts::Stored
        };
        let count = ends.by_job.len();
        let step_count =
            if rules.has(Behaviour::PagesCount) { RECORDED_OUTCOMES_MAX } else { count };
        self.change_timetable(key, |timetable, blocks| {
            // Even without room, the list keeps the outcomes of this command.
            let kept_count = timetable.outcomes.count_in(list).max(count as u64);
            let count_max = if may_grow { OUTCOMES_MAX } else { kept_count.min(OUTCOMES_MAX) };
            let mut left = ends.by_job.into_iter();
            while let ends @ [_, ..] = &Vec::from_iter(left.by_ref().take(step_count))[..] {
                let ended = Ended { list, keep_ms, now_ms, long_texts, ends, count_max };
                has_dropped |= timetable.outcomes.add(&mut timetable.parts, blocks, &ended)?;
            }
            Ok(())
        })?;
        self.state.running.handled_items += count as u64;
        if has_dropped
            && let Some(group) = self.state.find_stream_mut(key).and_then(|it| it.group_mut(name))
        {
            group.warn(ObstacleKind::OutcomesDropped, last, now_ms);
        }
        Ok(())
    }

    /// Replies with the number of outcomes that were removed.
    pub(super) fn expire_outcomes(&mut self, key: &Bytes) -> Outcome {
        let now_ms = self.now_ms;
        let mut count = 0;
        if self
            .state
            .stream(key)?
            .and_then(|it| it.outcomes_due_ms())
            .is_some_and(|due_ms| due_ms <= now_ms)
        {
            self.change_timetable(key, |timetable, blocks| {
                count = timetable.outcomes.expire(
                    &mut timetable.parts,
                    blocks,
                    now_ms,
                    EXPIRED_OUTCOMES_MAX,
                )?;
                Ok(())
            })?;
            // No client can see this change, so it aborts no transaction.
            self.state.keep_watched();
            self.state.update_upkeep(key);
        }
        Ok(Reply::Count(count as u64))
    }
}
