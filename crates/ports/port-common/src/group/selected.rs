//! Lists and cancels the jobs that a selection matches, one bounded step at a time. The node keeps nothing between two
//! steps: each returns the ids that are left.
//!
//! Dead jobs are found in the group's dead-letter stream, so that they need neither an outcome nor their entries. The
//! selection's range is then that of the letters, whose ids have the times of death.

use std::future::ready;

use base::EntryId;
use bytes::Bytes;
use futures::future::join_all;
use streams::Texts;
use streams::command::{Command, StreamCommand};
use streams::jobs::{End, Job, JobName, JobState, Progress};
use streams::reply::{Entry, Reply};

use super::call::GroupCall;
use crate::backend::Backend;
use crate::failure::{CallFailure, Outcome};
use crate::limits::{ITEMS_MAX, PAGE_BYTES};
use crate::range::Cursor;
use crate::rights::Operation;
use crate::search::{Examined, Matching};
use crate::token;

pub const DEAD: &str = "dead";

/// Some jobs of a group.
#[derive(Clone, Debug)]
pub struct JobSelection {
    pub entries: Matching,
    /// One of [`JobState::NAMES`]. Without it, a list has all jobs but the unknown ones, and a cancellation ends the open ones.
    pub state: Option<&'static str>,
}

/// The ids that the next steps have to examine. The end is the last id that existed at the first step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rest {
    pub start: EntryId,
    pub end: EntryId,
}

/// The result of one step.
#[derive(Debug)]
pub struct Step<T> {
    pub found: T,
    /// `None` after the last step.
    pub rest: Option<Rest>,
}

#[derive(Debug)]
pub struct SelectedJob {
    pub job: Job,
    pub id: EntryId,
    pub fields: Texts,
    /// The id of the dead letter in which the job was found.
    pub letter_id: Option<EntryId>,
}

/// Where a step ends at the latest, beside the limit on the entries that it examines.
#[derive(Clone, Copy)]
pub(super) struct Limit {
    pub(super) count: usize,
    pub(super) bytes: usize,
}

impl Rest {
    /// The text that a client sends back for the next step; empty after the last one.
    pub fn token(rest: Option<Self>) -> Bytes {
        rest.map_or_else(Bytes::new, |Self { start, end }| {
            token::text([start.ms, start.seq, end.ms, end.seq]).into()
        })
    }

    /// The inverse of [`Rest::token`].
    pub fn of_token(text: &[u8]) -> Result<Option<Self>, CallFailure> {
        match token::numbers(text) {
            Some([ms, seq, end_ms, end_seq]) => {
                Ok(Some(Self { start: EntryId::new(ms, seq), end: EntryId::new(end_ms, end_seq) }))
            }
            None if text.is_empty() => Ok(None),
            None => Err(CallFailure::bad_page_token()),
        }
    }

    fn after(self, id: EntryId) -> Option<Self> {
        id.next().filter(|start| *start <= self.end).map(|start| Self { start, ..self })
    }
}

impl GroupCall {
    /// Finds the next `count` jobs at most. A step may find none although more follow.
    pub async fn list_jobs(
        &self,
        selection: &JobSelection,
        rest: Option<Rest>,
        count: usize,
    ) -> Result<Step<Vec<SelectedJob>>, CallFailure> {
        let limit = Limit { count, bytes: PAGE_BYTES };
        match selection.state {
            Some(DEAD) => self.select_dead(&selection.entries, rest, limit).await,
            Some(state) => self.select(&selection.entries, &[state], rest, limit).await,
            None => {
                let known = Vec::from_iter(
                    JobState::NAMES.into_iter().filter(|it| *it != JobState::Unknown.name()),
                );
                self.select(&selection.entries, &known, rest, limit).await
            }
        }
    }

    /// Cancels the next jobs, and returns their number. A job that changes its state meanwhile is still cancelled.
    pub async fn cancel_jobs(
        &self,
        selection: &JobSelection,
        rest: Option<Rest>,
        reason: &[u8],
        is_dry_run: bool,
    ) -> Result<Step<u64>, CallFailure> {
        self.backend.permit.check_keys([&self.key].into_iter())?;
        let limit = Limit { count: ITEMS_MAX as usize, bytes: usize::MAX };
        let entries = &selection.entries;
        let Step { found, rest } = match selection.state {
            None if entries.is_everything() => {
                let message = "cancelling by a selection needs a state, a field, a text or a range";
                return Err(CallFailure::invalid("EMPTY_SELECTION", message));
            }
            None => self.select(entries, &JobState::OPEN_NAMES, rest, limit).await?,
            Some(DEAD) => self.select_dead(entries, rest, limit).await?,
            Some(state) if JobState::OPEN_NAMES.contains(&state) => {
                self.select(entries, &[state], rest, limit).await?
            }
            Some(state) => {
                return Err(CallFailure::invalid(
                    "BAD_STATE",
                    format!("a job that is {state} can't be cancelled"),
                ));
            }
        };
        if is_dry_run {
            return Ok(Step { found: found.len() as u64, rest });
        }
        let count = if selection.state == Some(DEAD) {
            self.cancel_dead(found, reason).await?
        } else {
            self.cancel_each(found.iter().map(|it| it.id), reason).await?
        };
        Ok(Step { found: count, rest })
    }

    /// Returns how many of the jobs it has changed.
    async fn cancel_each(
        &self,
        ids: impl Iterator<Item = EntryId>,
        reason: &[u8],
    ) -> Result<u64, CallFailure> {
        let before =
            all_or_failure(join_all(ids.map(|id| self.cancel(JobName::Id(id), reason))).await)?;
        let has_changed = |job: &&Job| job.state.is_open() || job.state.name() == DEAD;
        Ok(before.iter().filter(has_changed).count() as u64)
    }

    /// Deletes the dead letters by their ids, since a cancellation finds a letter without an outcome only among the
    /// next 10,000. The jobs whose outcomes say that they are dead are cancelled instead, which deletes their letters.
    async fn cancel_dead(
        &self,
        found: Vec<SelectedJob>,
        reason: &[u8],
    ) -> Result<u64, CallFailure> {
        let states = self.states_of(&Vec::from_iter(found.iter().map(|it| it.id))).await?;
        let (with_outcomes, others): (Vec<_>, Vec<_>) =
            found.iter().zip(states).partition(|(_, job)| job.state.name() == DEAD);
        let ids = Vec::from_iter(others.iter().filter_map(|(it, _)| it.letter_id));
        let deleted_count = if ids.is_empty() { 0 } else { self.delete_letters(ids).await? };
        let cancelled = self.cancel_each(with_outcomes.iter().map(|(it, _)| it.id), reason).await;
        cancelled
            .map(|count| count + deleted_count)
            .map_err(|failure| if deleted_count > 0 { failure.after_changes() } else { failure })
    }

    async fn delete_letters(&self, ids: Vec<EntryId>) -> Result<u64, CallFailure> {
        let policy = self.backend.group(&self.key, &self.group).await?.policy;
        let Some(key) = policy.and_then(|it| it.dead_letter_stream) else { return Ok(0) };
        let delete = Command::Stream(StreamCommand::DeleteEntries { key, ids, references: None });
        match self.doing(Operation::DeleteEntries).write(delete, self.deadline).await? {
            Reply::Count(count) => Ok(count),
            _ => Err(CallFailure::unexpected_reply("a deletion")),
        }
    }

    /// As [`GroupCall::jobs`], for any number of ids.
    async fn states_of(&self, ids: &[EntryId]) -> Result<Vec<Job>, CallFailure> {
        let asking = Self { backend: self.doing(Operation::GetJobs), ..self.clone() };
        let mut jobs = Vec::new();
        while jobs.len() < ids.len() {
            let next = ids[jobs.len()..].iter().take(ITEMS_MAX as usize);
            jobs.extend(asking.jobs(next.copied().collect()).await?);
        }
        Ok(jobs)
    }

    /// The ids that a selection would examine if its first step ran now.
    pub async fn extent(&self, selection: &JobSelection) -> Result<Rest, CallFailure> {
        let key = if selection.state == Some(DEAD) {
            &self.dead_letter_stream().await?
        } else {
            &self.key
        };
        self.begin(key, &selection.entries, None).await
    }

    /// Finds the jobs in these states among the entries of the group's stream.
    async fn select(
        &self,
        entries: &Matching,
        states: &[&str],
        rest: Option<Rest>,
        limit: Limit,
    ) -> Result<Step<Vec<SelectedJob>>, CallFailure> {
        // Also shows that the group exists, which a search that finds no entry would not.
        let oldest_open =
            self.doing(Operation::GetJobs).oldest_unacknowledged(&self.key, &self.group).await?;
        let mut rest = self.begin(&self.key, entries, rest).await?;
        if states.iter().all(|it| JobState::OPEN_NAMES.contains(it)) {
            let Some(oldest_open) = oldest_open else {
                return Ok(Step { found: Vec::new(), rest: None });
            };
            rest.start = rest.start.max(oldest_open);
        }
        let with_states = move |page: Vec<Entry>| async move {
            let all = page.into_iter().filter_map(|it| Some((it.id, it.fields?)));
            let (ids, fields): (Vec<_>, Vec<_>) =
                all.filter(|(_, fields)| entries.conditions.are_met_by(fields)).unzip();
            let jobs = self.states_of(&ids).await?.into_iter().zip(ids).zip(fields);
            let selected =
                jobs.map(|((job, id), fields)| SelectedJob { job, id, fields, letter_id: None });
            Ok(selected.filter(|it| states.contains(&it.job.state.name())).collect())
        };
        self.walk(&self.key, rest, limit, with_states).await
    }

    /// Finds the group's dead letters. Their metadata match no condition.
    pub(super) async fn select_dead(
        &self,
        entries: &Matching,
        rest: Option<Rest>,
        limit: Limit,
    ) -> Result<Step<Vec<SelectedJob>>, CallFailure> {
        let policy = self.backend.group(&self.key, &self.group).await?.policy.unwrap_or_default();
        let Some(dead) = &policy.dead_letter_stream else {
            return Ok(Step { found: Vec::new(), rest: None });
        };
        let of_letter = |letter: &Entry| {
            let origin = self
                .origin_of(letter.fields.as_ref()?)
                .filter(|it| entries.conditions.are_met_by(&it.fields))?;
            let job = Job {
                id: Some(origin.id),
                state: JobState::Ended {
                    end: End::Dead { reason: origin.reason },
                    ended_ms: Some(letter.id.ms),
                },
                keeps_outcomes: policy.keep_outcomes_ms.is_some(),
                progress: Progress { version: None, saved: origin.saved },
            };
            Some(SelectedJob {
                job,
                id: origin.id,
                fields: origin.fields,
                letter_id: Some(letter.id),
            })
        };
        let rest = self.begin(dead, entries, rest).await?;
        self.walk(dead, rest, limit, |page| ready(Ok(page.iter().filter_map(of_letter).collect())))
            .await
    }

    /// The ids that are left in the stream `key`: all of the selection at the first step.
    async fn begin(
        &self,
        key: &Bytes,
        entries: &Matching,
        rest: Option<Rest>,
    ) -> Result<Rest, CallFailure> {
        let (first, last) = entries.ids.clone().into_inner();
        Ok(match rest {
            Some(Rest { start, end }) => Rest { start: start.max(first), end: end.min(last) },
            None => Rest {
                start: first,
                end: self.doing(Operation::Range).last_id(key).await?.min(last),
            },
        })
    }

    /// Reads pages of the stream `key` until the step is full. `pick` finds the selected jobs of a page.
    async fn walk<Picking: Future<Output = Result<Vec<SelectedJob>, CallFailure>>>(
        &self,
        key: &Bytes,
        rest: Rest,
        limit: Limit,
        pick: impl Fn(Vec<Entry>) -> Picking,
    ) -> Result<Step<Vec<SelectedJob>>, CallFailure> {
        let reader = self.doing(Operation::Range);
        let mut cursor = Cursor::new(key.clone(), Some(rest.start), rest.end);
        let mut examined = Examined::default();
        let mut found = Vec::new();
        let mut bytes = 0;
        loop {
            let page = cursor.read(&reader).await?;
            let Some(last_id) = page.last().map(|it| it.id) else {
                return Ok(Step { found, rest: None });
            };
            page.iter().for_each(|entry| examined.add(entry));
            for selected in pick(page).await? {
                let position = selected.letter_id.unwrap_or(selected.id);
                bytes += selected.fields.encoded_bytes() + selected.job.text_bytes();
                found.push(selected);
                if found.len() >= limit.count || bytes >= limit.bytes {
                    return Ok(Step { found, rest: rest.after(position) });
                }
            }
            if examined.fills_request() {
                return Ok(Step { found, rest: rest.after(last_id) });
            }
        }
    }

    /// The backend for a part of the call that needs the permissions of another operation.
    fn doing(&self, operation: Operation) -> Backend {
        Backend { permit: self.backend.permit.for_operation(operation), ..self.backend.clone() }
    }
}

/// The state for a selection; `None` for an empty name.
pub fn state_named(name: &str) -> Result<Option<&'static str>, CallFailure> {
    let found = JobState::name_like(name.as_bytes());
    if found.is_none() && !name.is_empty() {
        let message =
            format!("`state` is \"{name:.100}\"; it must be one of {}", JobState::NAMES.join(", "));
        return Err(CallFailure::invalid("BAD_STATE", message));
    }
    Ok(found)
}

/// The results of writes that were proposed together, or the first failure. That one says whether anything has changed.
pub(super) fn all_or_failure<T>(
    results: Vec<Result<T, CallFailure>>,
) -> Result<Vec<T>, CallFailure> {
    let is_all_refused =
        results.iter().all(|it| it.as_ref().is_err_and(|it| it.outcome() == Outcome::None));
    let all: Result<_, _> = results.into_iter().collect();
    all.map_err(|failure| if is_all_refused { failure } else { failure.after_changes() })
}
