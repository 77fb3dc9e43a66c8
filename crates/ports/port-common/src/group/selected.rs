//! Finds the jobs that a selection matches, one bounded step at a time: among the entries of the group's stream, its scheduled entries,
//! and its dead letters.
//!
//! Dead jobs are found by their letters, so that they need neither an outcome nor their entries. The selection's range is then
//! that of the letters, whose ids have the times of death.

use base::EntryId;
use bytes::Bytes;
use futures::future::try_join_all;
use streams::copies::unmarked;
use streams::jobs::{End, Job, JobState, Progress, StateKind};
use streams::letters::LetterStream;
use streams::reply::Entry;

use super::call::GroupCall;
use super::letters::Places;
use super::selection::{JobSelection, Limit, Place, Rest, SelectedJob, Step};
use crate::backend::Backend;
use crate::failure::{CallFailure, Code};
use crate::limits::{ITEMS_MAX, PAGE_BYTES};
use crate::range::Cursor;
use crate::rights::Operation;
use crate::search::{Examined, Matching};

type Found = Result<Step<Vec<SelectedJob>>, CallFailure>;

impl GroupCall {
    /// Finds the next `count` jobs at most. A step may find none although more follow.
    pub async fn list_jobs(
        &self,
        selection: &JobSelection,
        rest: Option<Rest>,
        count: usize,
    ) -> Found {
        let places = self.places().await?;
        let limit = Limit { count, bytes: PAGE_BYTES };
        let JobSelection { entries, state } = selection;
        let rest = rest.unwrap_or_else(|| places.extent(selection));
        match (state, rest.place) {
            (Some(state @ (StateKind::Done | StateKind::Cancelled)), _)
                if !places.found.keeps_outcomes =>
            {
                let message = format!(
                    "the group keeps no outcomes, so it can't tell which jobs are {}; give it `keep_outcomes`",
                    state.name()
                );
                Err(CallFailure::refused(Code::FailedPrecondition, "NO_OUTCOMES", message))
            }
            (Some(StateKind::Scheduled), _) if !places.is_linked => {
                let message = "a list of scheduled jobs needs the cluster's new format; run `weir upgrade finish`";
                Err(CallFailure::refused(Code::FailedPrecondition, "FORMAT_TOO_OLD", message))
            }
            (Some(StateKind::Scheduled), _) => {
                self.select_scheduled(
                    &self.backend.doing(Operation::ListScheduled),
                    &places,
                    entries,
                    rest,
                    limit,
                )
                .await
            }
            (Some(StateKind::Dead), _) => self.select_dead(&places, entries, rest, limit).await,
            (Some(state), _) => self.select(entries, |it| it == *state, rest, limit).await,
            (None, Place::Letters { .. }) => {
                self.select_dead_without_entries(&places, entries, rest, limit).await
            }
            (None, _) => {
                let Step { found, rest } =
                    self.select(entries, |it| it != StateKind::Unknown, rest, limit).await?;
                let has_letters = places.is_linked && !places.found.letter_streams.is_empty();
                Ok(Step {
                    found,
                    rest: rest
                        .or(has_letters.then(|| places.all_letters(EntryId::MIN, EntryId::MAX))),
                })
            }
        }
    }

    /// Finds the jobs in the wanted states among the entries of the group's stream.
    pub(super) async fn select(
        &self,
        entries: &Matching,
        is_wanted: impl Fn(StateKind) -> bool,
        rest: Rest,
        limit: Limit,
    ) -> Found {
        let mut rest = rest.within(entries);
        if StateKind::ALL.into_iter().all(|it| it.is_open() || !is_wanted(it)) {
            let asking = self.backend.doing(Operation::GetJobs);
            let Some(oldest_open) = asking.oldest_unacknowledged(&self.key, &self.group).await?
            else {
                return Ok(Step { found: Vec::new(), rest: None });
            };
            rest.start = rest.start.max(oldest_open);
        }
        let is_wanted = &is_wanted;
        let with_states = move |page: Vec<Entry>| async move {
            let all = page.into_iter().filter_map(|it| Some((it.id, unmarked(it.id, it.fields?))));
            let (ids, fields): (Vec<_>, Vec<_>) =
                all.filter(|(_, fields)| entries.conditions.are_met_by(fields)).unzip();
            let jobs = self.states_of(&ids).await?.into_iter().zip(ids).zip(fields);
            let selected = jobs.map(|((job, position), fields)| SelectedJob {
                job,
                fields,
                position,
                repeats: false,
            });
            // A job that goes on in a copy is found there.
            Ok(selected
                .filter(|it| is_wanted(it.job.state.kind()) && it.job.id == Some(it.position))
                .collect())
        };
        self.walk(&self.key, rest, limit, with_states).await
    }

    /// As [`GroupCall::jobs`], for any number of ids.
    pub(super) async fn states_of(&self, ids: &[EntryId]) -> Result<Vec<Job>, CallFailure> {
        let asking = Self { backend: self.backend.doing(Operation::GetJobs), ..self.clone() };
        let mut jobs = Vec::new();
        while jobs.len() < ids.len() {
            let next = ids[jobs.len()..].iter().take(ITEMS_MAX as usize);
            jobs.extend(asking.jobs(next.copied().collect()).await?);
        }
        Ok(jobs)
    }

    /// Examines one page of scheduled entries. The selection's range concerns their due times.
    pub(super) async fn select_scheduled(
        &self,
        reader: &Backend,
        places: &Places,
        entries: &Matching,
        rest: Rest,
        limit: Limit,
    ) -> Found {
        let sequence_max = rest.place.sequence_max().unwrap_or(u64::MAX);
        let page = reader.scheduled(&self.key, rest.start.previous(), limit.count as u64).await?;
        let is_match =
            |position: EntryId| position.seq <= sequence_max && position.ms <= entries.ids.end().ms;
        let matches = page
            .entries
            .into_iter()
            .filter(|it| is_match(it.position) && entries.conditions.are_met_by(&it.fields));
        let found = matches.map(|it| {
            let state = JobState::Scheduled {
                name: it.name,
                due_in_ms: it.position.ms.saturating_sub(places.found.now_ms),
            };
            let job = Job {
                id: None,
                state,
                keeps_outcomes: places.found.keeps_outcomes,
                progress: Progress::default(),
            };
            SelectedJob {
                job,
                fields: it.fields,
                position: it.position,
                repeats: it.repeat.is_some(),
            }
        });
        let next = page.next.filter(|it| it.ms <= entries.ids.end().ms).and_then(EntryId::next);
        Ok(Step { found: found.collect(), rest: next.map(|start| Rest { start, ..rest }) })
    }

    /// Finds the group's dead letters in one of its dead-letter streams. Their metadata match no condition.
    pub(super) async fn select_dead(
        &self,
        places: &Places,
        entries: &Matching,
        rest: Rest,
        limit: Limit,
    ) -> Found {
        let Some(stream) = places.letter_stream(rest.place) else {
            return Ok(Step { found: Vec::new(), rest: None });
        };
        let pick = async |page: Vec<Entry>| Ok(self.dead_jobs(places, stream, entries, &page));
        let step = self.walk(&stream.key, rest.within(entries), limit, pick).await?;
        let rest = places.after_step_in(
            stream,
            step.rest.map(|it| it.start),
            *entries.ids.start(),
            rest.end,
        );
        Ok(Step { found: step.found, rest: rest.map(Rest::of_dead) })
    }

    /// Finds the dead jobs that a walk through the group's stream has missed. A user who may not read their letters misses them.
    async fn select_dead_without_entries(
        &self,
        places: &Places,
        entries: &Matching,
        rest: Rest,
        limit: Limit,
    ) -> Found {
        let Some(stream) = places.letter_stream(rest.place) else {
            return Ok(Step { found: Vec::new(), rest: None });
        };
        let reader = self.backend.doing(Operation::Range);
        let pick = async |page: Vec<Entry>| {
            let mut jobs = self.dead_jobs(places, stream, entries, &page);
            jobs.retain(|it| it.job.id.is_some_and(|id| entries.ids.contains(&id)));
            let own = try_join_all(
                jobs.iter().filter_map(|it| it.job.id).map(|id| reader.entry(&self.key, id)),
            )
            .await?;
            Ok(jobs
                .into_iter()
                .zip(own)
                .filter_map(|(job, entry)| entry.is_none().then_some(job))
                .collect())
        };
        let step = if reader.permit.may_use(&stream.key) {
            self.walk(&stream.key, rest, limit, pick).await?
        } else {
            Step { found: Vec::new(), rest: None }
        };
        let rest =
            places.after_step_in(stream, step.rest.map(|it| it.start), EntryId::MIN, rest.end);
        Ok(Step { found: step.found, rest })
    }

    /// The jobs whose letters are among these entries of a dead-letter stream, and meet the conditions.
    fn dead_jobs(
        &self,
        places: &Places,
        stream: &LetterStream,
        entries: &Matching,
        page: &[Entry],
    ) -> Vec<SelectedJob> {
        let of_letter = |letter: &Entry| {
            let origin = self.origin_of(stream, letter)?;
            let fields = Some(unmarked(origin.id, origin.fields))
                .filter(|it| entries.conditions.are_met_by(it))?;
            let job = Job {
                id: Some(origin.id),
                state: JobState::Ended {
                    end: End::Dead { reason: origin.reason },
                    ended_ms: Some(letter.id.ms),
                },
                keeps_outcomes: places.found.keeps_outcomes,
                progress: Progress { version: None, saved: origin.saved },
            };
            Some(SelectedJob { job, fields, position: letter.id, repeats: false })
        };
        page.iter().filter_map(of_letter).collect()
    }

    /// Reads pages of the stream `key` until the step is full. `pick` finds the selected jobs of a page.
    async fn walk<Picking: Future<Output = Result<Vec<SelectedJob>, CallFailure>>>(
        &self,
        key: &Bytes,
        rest: Rest,
        limit: Limit,
        pick: impl Fn(Vec<Entry>) -> Picking,
    ) -> Found {
        let reader = self.backend.doing(Operation::Range);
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
                let position = selected.position;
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
}

impl Places {
    /// All that exists of a selection now, in the place where a list of it begins.
    pub(super) fn extent(&self, selection: &JobSelection) -> Rest {
        let (start, end) = selection.entries.ids.clone().into_inner();
        match selection.state {
            Some(StateKind::Dead) if self.found.letter_streams.iter().all(|it| it.is_present) => {
                Rest { place: Place::Main, ..self.all_letters(start, end) }
            }
            Some(StateKind::Dead) => self.all_letters(start, end),
            Some(StateKind::Scheduled) => {
                Rest { place: self.scheduled(), start: EntryId::new(start.ms, 0), end }
            }
            _ => Rest { place: Place::Main, start, end: self.found.last_id.min(end) },
        }
    }

    /// The place of the entries that are scheduled now.
    pub(super) fn scheduled(&self) -> Place {
        let unknown = if self.is_linked { 0 } else { u64::MAX };
        Place::Scheduled { sequence_max: self.found.sequence_max.unwrap_or(unknown) }
    }
}

impl Rest {
    /// Keeps a page token from widening the selection.
    pub(super) fn within(self, entries: &Matching) -> Self {
        Self {
            start: self.start.max(*entries.ids.start()),
            end: self.end.min(*entries.ids.end()),
            ..self
        }
    }
}
