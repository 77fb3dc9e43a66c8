//! XGROUP CANCEL and the cancellation of many jobs: ends jobs of one group, whatever they are doing. The entries stay in their stream.
//! The jobs' dead letters are deleted, so that no redrive can run them. Everything is checked before the first change.

pub(crate) mod legacy;

use std::collections::{BTreeMap, BTreeSet};

use base::EntryId;
use bytes::Bytes;

use super::context::{ApplyContext, Outcome};
use super::job_finder::{FoundJob, JobFinder};
use super::job_names::Named;
use crate::api::delivery::cut_reason;
use crate::api::error::{Fault, Refusal, Stop};
use crate::api::jobs::{CancelMany, Job, JobName, JobState, JobStates, Progress, StateKind};
use crate::api::limits::{LINK_STEP_MAX, REDRIVE_ENTRIES_MAX};
use crate::api::reply::{Deleted, Reply};
use crate::api::rules::Behaviour;
use crate::data::groups::cancelling::Remembered;
use crate::data::groups::ending::{Effects, Ending};
use crate::shard::dirty;

/// What one command is going to change.
#[derive(Default)]
struct Plan {
    /// The jobs that end.
    jobs: BTreeMap<EntryId, Remembered>,
    /// The dead letters that go, by their streams.
    letters: BTreeMap<Bytes, BTreeSet<EntryId>>,
}

impl Plan {
    fn letters_count(&self) -> usize {
        self.letters.values().map(BTreeSet::len).sum()
    }

    /// Returns whether the job has any letter that the plan lacked.
    fn add_letters(&mut self, finder: &mut JobFinder<'_>, id: EntryId) -> Result<bool, Fault> {
        let mut is_new = false;
        for letter in finder.letters(id, LINK_STEP_MAX)? {
            is_new |= self.letters.entry(letter.place.key).or_default().insert(letter.place.id);
        }
        Ok(is_new)
    }
}

impl ApplyContext<'_> {
    pub(super) fn cancel_named(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        job: &JobName,
        reason: &Bytes,
    ) -> Outcome {
        let no_group = || Refusal::no_group(key, name);
        let stream = self.state.stream(key)?.ok_or_else(no_group)?;
        let keeps_outcomes = stream.groups.get(name).ok_or_else(no_group)?.meta.outcomes.is_some();
        let (id, state) = match self.state.at(self.now_ms).find_named(self.blocks, stream, job)? {
            Named::Entries { first, count } if self.state.rules.has(Behaviour::LinkedLetters) => {
                let FoundJob { id, state } =
                    self.cancel_consecutive(key, name, first, count, reason)?;
                (Some(id), state)
            }
            Named::Entries { first, .. } => {
                (Some(first), self.cancel_by_search(key, name, first, reason)?)
            }
            Named::Scheduled(record) => return Err(still_scheduled(&record.name())),
            Named::Nothing => (None, JobState::Unknown),
        };
        Ok(match job {
            JobName::Id(_) => Reply::Jobs(JobStates {
                states: vec![state],
                keeps_outcomes,
                ..JobStates::default()
            }),
            JobName::Request(_) => {
                Reply::Job(Job { id, state, keeps_outcomes, progress: Progress::default() }.into())
            }
        })
    }

    /// Cancels the jobs of one append. Returns the first that was open or dead as it was then, or else the first of all.
    fn cancel_consecutive(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        first: EntryId,
        count: usize,
        reason: &Bytes,
    ) -> Result<FoundJob, Stop> {
        self.prepare_letter_streams(key, name)?;
        let mut finder = JobFinder::new(self.state.at(self.now_ms), self.blocks, key, name)?;
        let mut plan = Plan::default();
        let mut reported = finder.find(first)?;
        for id in std::iter::successors(Some(first), |id| id.next()).take(count) {
            let job = if id == first { reported.clone() } else { finder.find(id)? };
            let may_be_dead = matches!(job.state.kind(), StateKind::Dead | StateKind::Unknown);
            if may_be_dead && !finder.sees_all_letters()? {
                return Err(Refusal::LettersUnindexed.into());
            }
            if job.state.is_open() || job.state.kind() == StateKind::Dead {
                self.plan_end(&mut finder, &job, &mut plan)?;
                reported = if plan.jobs.len() == 1 { job } else { reported };
            }
        }
        self.carry_out_plan(key, name, plan, reason)?;
        Ok(reported)
    }

    pub(super) fn cancel_many(
        &mut self,
        CancelMany { key, group: name, ids, state, reason }: &CancelMany,
    ) -> Outcome {
        self.prepare_letter_streams(key, name)?;
        let mut finder = JobFinder::new(self.state.at(self.now_ms), self.blocks, key, name)?;
        let is_for_dead = *state == Some(StateKind::Dead);
        if is_for_dead && !finder.sees_all_letters()? {
            return Err(Refusal::LettersUnindexed.into());
        }
        let mut plan = Plan::default();
        let mut results = Vec::new();
        for &id in ids {
            if finder.budget.is_spent() || plan.letters_count() >= REDRIVE_ENTRIES_MAX as usize {
                break;
            }
            let job = finder.find(id)?;
            let is_chosen = if is_for_dead { !job.state.is_open() } else { job.state.is_open() };
            let mut has_changed = false;
            if is_chosen && state.is_none_or(|it| it == job.state.kind()) {
                has_changed = self.plan_end(&mut finder, &job, &mut plan)?;
            } else if is_for_dead {
                // A seek has reopened the job. It goes on, but its letter was chosen.
                has_changed = plan.add_letters(&mut finder, id)?;
            }
            results.push(if has_changed { Deleted::Done } else { Deleted::Kept });
        }
        self.carry_out_plan(key, name, plan, reason)?;
        Ok(Reply::Deleted(results))
    }

    /// Loads the dead-letter streams of a group, and gives each an index, which upkeep then completes.
    fn prepare_letter_streams(&mut self, key: &Bytes, name: &Bytes) -> Result<(), Fault> {
        for dead_key in self.state.load_letter_streams(self.blocks, key, Some(name))? {
            let dead = self.state.at(self.now_ms).find_stream(&dead_key);
            if dead.is_some_and(|it| it.meta.length > 0 && it.letter_index().is_none()) {
                self.add_to_index(&dead_key, &[], None)?;
            }
        }
        Ok(())
    }

    /// Adds a job that is open or dead to a plan. Returns `false` if the plan has it already.
    fn plan_end(
        &self,
        finder: &mut JobFinder<'_>,
        job: &FoundJob,
        plan: &mut Plan,
    ) -> Result<bool, Fault> {
        let JobFinder { stream, group, .. } = *finder;
        let remembered = if job.state.is_open() {
            let is_ahead = job.id > group.meta.last_id && stream.contains(self.blocks, job.id)?;
            group.to_remember(self.state.rules, self.now_ms, job.id, is_ahead)
        } else {
            Remembered::default()
        };
        plan.add_letters(finder, job.id)?;
        Ok(plan.jobs.insert(job.id, remembered).is_none())
    }

    fn carry_out_plan(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        plan: Plan,
        reason: &Bytes,
    ) -> Result<(), Stop> {
        self.state.running.handled_items += (plan.jobs.len() + plan.letters_count()) as u64;
        if !plan.jobs.is_empty() {
            let Self { now_ms, .. } = *self;
            let rules = self.state.rules;
            let group = self.group_of_key(key, name)?;
            group.check_cancels(plan.jobs.values().copied())?;
            let mut effects = Effects::default();
            let reason = cut_reason(reason);
            for (id, remembered) in plan.jobs {
                group.end_job(
                    rules,
                    now_ms,
                    id,
                    Ending::Cancelled { reason: reason.clone(), remembered },
                    &mut effects,
                );
            }
            self.state.note_dirty_bytes(dirty::SETTLED_ENTRY_BYTES * effects.ended_count);
            self.carry_out(key, name, effects)?;
            self.state.update_upkeep(key);
        }
        for (dead_key, ids) in plan.letters {
            self.delete_entries(&dead_key, &Vec::from_iter(ids))?;
        }
        Ok(())
    }

    /// An entry that has fallen due or was replaced since it was chosen has left its position, and is skipped.
    pub(super) fn cancel_scheduled(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        positions: &[EntryId],
    ) -> Outcome {
        let stream = self.state.stream(key)?.filter(|it| it.groups.contains_key(name));
        let stream = stream.ok_or_else(|| Refusal::no_group(key, name))?;
        let mut records = Vec::new();
        for (timetable, position) in
            stream.timetable.iter().cycle().zip(BTreeSet::from_iter(positions))
        {
            records.extend(timetable.at(self.blocks, *position)?);
        }
        if let Some(record) =
            records.iter().find(|it| it.repeat.is_some() || stream.groups.len() > 1)
        {
            return Err(still_scheduled(&record.name()));
        }
        records.iter().try_for_each(|record| self.withdraw_scheduled(key, record))?;
        Ok(Reply::Count(records.len() as u64))
    }

    /// Frees the keys of cancelled jobs whose workers have been silent for `min_idle_ms`.
    pub(super) fn free_keys(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        consumer: Option<&Bytes>,
        min_idle_ms: u64,
    ) -> Outcome {
        let now_ms = self.now_ms;
        let group = self.group_of_key(key, name)?;
        let owner = consumer.map(|name| group.consumer_number(name));
        let freed = group.end_cancelled_runs(|_, run| {
            owner.is_none_or(|owner| owner == run.owner()) && run.is_idle_for(min_idle_ms, now_ms)
        });
        if freed > 0 {
            self.state.note_dirty_bytes(dirty::SETTLED_ENTRY_BYTES * freed);
            self.wake_readers(key, name);
        }
        Ok(Reply::Count(freed as u64))
    }
}

/// The name is copied, since the reply may be kept for long, and the name is a slice of a page.
fn still_scheduled(name: &[u8]) -> Stop {
    Refusal::StillScheduled { name: Bytes::copy_from_slice(name) }.into()
}
