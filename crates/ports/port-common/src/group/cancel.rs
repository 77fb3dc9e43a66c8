//! Cancels the jobs that a selection matches, one bounded step at a time. The state for which a job was chosen is a condition of the
//! write, so a job that has begun or ended meanwhile is left alone.

use base::EntryId;
use futures::future::join_all;
use streams::command::{Command, SettlementCommand, StreamCommand};
use streams::delivery::cut_reason;
use streams::error::Refusal;
use streams::jobs::{CancelMany, Job, JobName, JobState, StateKind};
use streams::reply::{Deleted, Reply};

use super::call::GroupCall;
use super::letters::Places;
use super::selection::{JobSelection, Limit, Place, Rest, SelectedJob, Step, all_or_failure};
use crate::failure::{CallFailure, refusal_failure};
use crate::limits::ITEMS_MAX;
use crate::rights::Operation;

const LIMIT: Limit = Limit { count: ITEMS_MAX as usize, bytes: usize::MAX };

impl Places {
    /// The last id of the streams that a selection's range concerns.
    fn last_id_for(&self, selection: &JobSelection) -> EntryId {
        if selection.state == Some(StateKind::Dead) {
            self.all_letters(EntryId::MIN, EntryId::MAX).end
        } else {
            self.found.last_id
        }
    }

    /// All that a cancellation would examine now. A scheduled job has no id, so it is in no range of ids.
    fn extent_to_cancel(&self, selection: &JobSelection) -> Rest {
        let extent = self.extent(selection);
        if selection.state.is_none()
            && selection.entries.has_all_ids()
            && self.found.sequence_max.is_some()
        {
            Rest { place: self.scheduled(), start: EntryId::MIN, ..extent }
        } else {
            extent
        }
    }
}

impl GroupCall {
    /// What a cancellation or a redrive would examine if its first step ran now. Steps that begin with it take no later job.
    pub async fn extent(&self, selection: &JobSelection) -> Result<Rest, CallFailure> {
        Ok(self.places().await?.extent_to_cancel(selection))
    }

    /// Cancels the next jobs, and returns their number.
    pub async fn cancel_jobs(
        &self,
        selection: &JobSelection,
        rest: Option<Rest>,
        reason: &[u8],
        is_dry_run: bool,
    ) -> Result<Step<u64>, CallFailure> {
        self.backend.permit.check_keys([&self.key].into_iter())?;
        check_cancellable(selection)?;
        let places = self.places().await?;
        let JobSelection { entries, state } = selection;
        entries.check_plausible(places.last_id_for(selection))?;
        let mut rest = rest.unwrap_or_else(|| match places.extent_to_cancel(selection) {
            // A scheduled job may fall due before a step gets to it, so the last id is taken after those steps.
            rest @ Rest { place: Place::Scheduled { .. }, .. } => {
                Rest { end: EntryId::MAX, ..rest }
            }
            rest => rest,
        });
        if rest.place.sequence_max().is_some() {
            return self.cancel_scheduled(&places, selection, rest, is_dry_run).await;
        }
        let step = if *state == Some(StateKind::Dead) {
            self.select_dead(&places, entries, rest, LIMIT).await?
        } else {
            rest.end = rest.end.min(places.found.last_id);
            self.select(entries, |it| state.map_or(it.is_open(), |state| it == state), rest, LIMIT)
                .await?
        };
        let count = if is_dry_run {
            step.found.len() as u64
        } else if places.is_linked {
            self.cancel_many(
                &Vec::from_iter(step.found.iter().filter_map(|it| it.job.id)),
                *state,
                reason,
            )
            .await?
        } else {
            self.cancel_singly(&places, &step.found, reason).await?
        };
        Ok(Step { found: count, rest: step.rest })
    }

    async fn cancel_many(
        &self,
        mut ids: &[EntryId],
        state: Option<StateKind>,
        reason: &[u8],
    ) -> Result<u64, CallFailure> {
        let mut count = 0;
        while !ids.is_empty() {
            let many = CancelMany {
                key: self.key.clone(),
                group: self.group.clone(),
                ids: ids.to_vec(),
                state,
                reason: cut_reason(reason),
            };
            let results = match self
                .backend
                .write(Command::Settlement(SettlementCommand::CancelMany(many)), self.deadline)
                .await
            {
                Ok(Reply::Deleted(results)) if (1..=ids.len()).contains(&results.len()) => results,
                Ok(_) => return Err(CallFailure::unexpected_reply("a cancellation")),
                Err(failure) => {
                    return Err(if count > 0 { failure.after_changes() } else { failure });
                }
            };
            count += results.iter().filter(|it| **it == Deleted::Done).count() as u64;
            ids = &ids[results.len()..];
        }
        Ok(count)
    }

    /// Unschedules the matches in one page of scheduled entries, or names one that it can't. Several pages are all examined
    /// first, so that a refusal comes before any change.
    async fn cancel_scheduled(
        &self,
        places: &Places,
        selection: &JobSelection,
        rest: Rest,
        is_dry_run: bool,
    ) -> Result<Step<u64>, CallFailure> {
        let step = self
            .select_scheduled(&self.backend.unrestricted(), places, &selection.entries, rest, LIMIT)
            .await?;
        let remover = self.backend.doing(Operation::Unschedule);
        let may_remove =
            places.is_linked && places.found.groups_count == 1 && remover.permit.may_use(&self.key);
        if let Some(JobState::Scheduled { name, .. }) =
            step.found.iter().find(|it| it.repeats || !may_remove).map(|it| &it.job.state)
        {
            let cause = "a cancellation removes a scheduled job only if that doesn't repeat, the stream has no other group, and the user may unschedule";
            return Err(
                refusal_failure(&Refusal::StillScheduled { name: name.clone() }).explained(cause)
            );
        }
        let is_only_page = rest.start == EntryId::MIN && step.rest.is_none();
        if let Place::Scheduled { sequence_max } = rest.place
            && !is_dry_run
            && !is_only_page
        {
            let again =
                Rest { place: Place::Unscheduling { sequence_max }, start: EntryId::MIN, ..rest };
            return Ok(Step { found: 0, rest: step.rest.or(Some(again)) });
        }
        let count = if is_dry_run || step.found.is_empty() {
            step.found.len() as u64
        } else {
            let positions = step.found.iter().map(|it| it.position).collect();
            let cancel = SettlementCommand::CancelScheduled {
                key: self.key.clone(),
                group: self.group.clone(),
                positions,
            };
            remover.count(Command::Settlement(cancel), self.deadline).await?
        };
        let entries = selection.state.is_none().then_some(Rest {
            place: Place::Main,
            start: EntryId::MIN,
            ..rest
        });
        Ok(Step { found: count, rest: step.rest.or(entries) })
    }

    /// Until the upgrade is finished, each job takes a command without a condition. That finds a letter only by an outcome, so the
    /// other letters are deleted by their ids.
    async fn cancel_singly(
        &self,
        places: &Places,
        found: &[SelectedJob],
        reason: &[u8],
    ) -> Result<u64, CallFailure> {
        let ids = Vec::from_iter(found.iter().filter_map(|it| it.job.id));
        let is_dead = |job: &Job| job.state.kind() == StateKind::Dead;
        let chosen = found.iter().zip(self.states_of(&ids).await?);
        let (letters, jobs): (Vec<_>, Vec<_>) =
            chosen.partition(|(selected, now)| is_dead(&selected.job) && !is_dead(now));
        let mut deleted_count = 0;
        if let Some(stream) = places.letter_stream(Place::Main).filter(|_| !letters.is_empty()) {
            let ids = letters.iter().map(|(it, _)| it.position).collect();
            let delete =
                StreamCommand::DeleteEntries { key: stream.key.clone(), ids, references: None };
            deleted_count = self
                .backend
                .doing(Operation::DeleteEntries)
                .count(Command::Stream(delete), self.deadline)
                .await?;
        }
        let cancelling = jobs
            .iter()
            .filter_map(|(it, _)| it.job.id)
            .map(|id| self.cancel(JobName::Id(id), reason));
        let before = all_or_failure(join_all(cancelling).await)
            .map_err(|it| if deleted_count > 0 { it.after_changes() } else { it })?;
        Ok(deleted_count
            + before.iter().filter(|job| job.state.is_open() || is_dead(job)).count() as u64)
    }
}

fn check_cancellable(selection: &JobSelection) -> Result<(), CallFailure> {
    match selection.state {
        None if selection.entries.is_everything() => Err(CallFailure::invalid(
            "EMPTY_SELECTION",
            "cancelling by a selection needs a state, a field, a text or a range",
        )),
        Some(state) if !state.is_open() && state != StateKind::Dead => Err(CallFailure::invalid(
            "BAD_STATE",
            format!("a job that is {} can't be cancelled", state.name()),
        )),
        _ => Ok(()),
    }
}
