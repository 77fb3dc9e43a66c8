//! XGROUP STATE, and whether the tokens of deliveries are still valid.

use std::cell::LazyCell;

use base::EntryId;
use bytes::Bytes;

use super::pending::find;
use crate::api::delivery::{Settled, Token};
use crate::api::error::{Fault, Refusal, Stop};
use crate::api::jobs::{Job, JobName, JobState, JobStates, Progress, WaitsFor, is_worker_gone};
use crate::api::letters::{LetterPlace, LetterStream, Whereabouts};
use crate::api::limits::{EXAMINED_CONSUMERS_MAX, JOB_STATES_BYTES};
use crate::api::reply::Reply;
use crate::api::rules::Behaviour;
use crate::commands::context::Outcome;
use crate::commands::job_finder::JobFinder;
use crate::commands::job_names::Named;
use crate::data::blocks::block::Blocks;
use crate::data::groups::group::{Consumer, Group};
use crate::data::groups::job_state::version_of;
use crate::shard::view::View;

/// The states of the first `ids`: at least one, and as many as fit one reply and one read.
pub(super) fn states(
    view: View<'_>,
    blocks: &dyn Blocks,
    key: &Bytes,
    name: &Bytes,
    ids: &[EntryId],
) -> Result<JobStates, Stop> {
    let group = find(view, key, name)?;
    let stream = view.stream(key)?.ok_or(Refusal::NoKey)?;
    let mut finder = JobFinder::new(view, blocks, key, name)?;
    let mut texts_bytes = 0;
    let mut jobs =
        JobStates { keeps_outcomes: group.meta.outcomes.is_some(), ..JobStates::default() };
    let lacks_worker =
        LazyCell::new(|| view.rules().has(Behaviour::DetailedStates) && lacks_worker(view, group));
    for &id in ids {
        // The index alone tells about most entries that the group has passed.
        let span = if id > group.meta.last_id { stream.locate(blocks, id)? } else { None };
        let is_spent = match span {
            Some(span) => !finder.budget.admit(&span),
            None => finder.budget.is_spent() && !finder.letter_streams.is_empty(),
        };
        if texts_bytes >= JOB_STATES_BYTES || is_spent {
            break;
        }
        let found = finder.find(id)?;
        jobs.copies.extend((found.id != id).then_some((id, found.id)));
        let state = match found.state {
            JobState::Waiting(WaitsFor::Turn) if *lacks_worker => {
                JobState::Waiting(WaitsFor::Consumer)
            }
            state => state,
        };
        texts_bytes += state.text_bytes();
        if view.rules().has(Behaviour::MarkedJobs) {
            let progress = stream.progress(blocks, group, found.id, &state)?;
            texts_bytes += progress.saved_bytes();
            jobs.progress.push(progress);
        }
        jobs.states.push(state);
    }
    Ok(jobs)
}

pub(super) fn named(
    view: View<'_>,
    blocks: &dyn Blocks,
    key: &Bytes,
    name: &Bytes,
    job: &JobName,
) -> Outcome {
    let keeps_outcomes = find(view, key, name)?.meta.outcomes.is_some();
    let stream = view.stream(key)?.ok_or(Refusal::NoKey)?;
    let unknown =
        Job { id: None, state: JobState::Unknown, keeps_outcomes, progress: Progress::default() };
    let job = match view.find_named(blocks, stream, job)? {
        Named::Entries { first: id, .. } => {
            states(view, blocks, key, name, &[id])?.into_jobs([id]).next().unwrap_or(unknown)
        }
        Named::Scheduled(record) => {
            let due_ms = record.position.ms;
            let name = Bytes::copy_from_slice(&record.name());
            let state =
                JobState::Scheduled { name, due_in_ms: due_ms.saturating_sub(view.now_ms()) };
            Job {
                state,
                progress: Progress { version: Some(version_of([due_ms])), saved: None },
                ..unknown
            }
        }
        Named::Nothing => unknown,
    };
    Ok(Reply::Job(job.into()))
}

pub(super) fn whereabouts(
    view: View<'_>,
    blocks: &dyn Blocks,
    key: &Bytes,
    name: Option<&Bytes>,
    ids: &[EntryId],
) -> Outcome {
    if !view.rules().has(Behaviour::LinkedLetters) {
        return Ok(Reply::Nil);
    }
    let group = name.map(|name| find(view, key, name)).transpose()?;
    let stream = view.stream(key)?.ok_or(Refusal::NoKey)?;
    let letter_stream = |key: Bytes| {
        let dead = view.find_stream(&key).filter(|it| it.meta.length > 0)?;
        let is_present = group.and_then(Group::dead_letter_key) == Some(&key);
        Some(LetterStream {
            key,
            last_id: dead.meta.last_id,
            renamings: dead.renamings().clone(),
            is_present,
        })
    };
    let whereabouts = Whereabouts {
        now_ms: view.now_ms(),
        last_id: stream.meta.last_id,
        sequence_max: stream
            .timetable
            .as_ref()
            .filter(|_| stream.has_scheduled())
            .map(|it| it.sequence_max),
        groups_count: stream.groups.len() as u64,
        keeps_outcomes: group.is_some_and(|it| it.meta.outcomes.is_some()),
        has_copies: stream.copies().is_some(),
        letter_streams: stream.letter_keys(name).into_iter().filter_map(letter_stream).collect(),
        letters: match name.filter(|_| !ids.is_empty()) {
            Some(name) => newest_letters(JobFinder::new(view, blocks, key, name)?, ids)?,
            None => Some(Vec::new()),
        },
    };
    Ok(Reply::Whereabouts(whereabouts.into()))
}

fn newest_letters(
    mut finder: JobFinder<'_>,
    ids: &[EntryId],
) -> Result<Option<Vec<Option<LetterPlace>>>, Fault> {
    if !finder.sees_all_letters()? {
        return Ok(None);
    }
    let mut letters = Vec::new();
    while let Some(id) = ids.get(letters.len()).filter(|_| !finder.budget.is_spent()) {
        let newest_id = finder.find(*id)?.id;
        letters.push(finder.letters(newest_id, 1)?.pop().map(|it| it.place));
    }
    Ok(Some(letters))
}

/// Whether all consumers of a group are gone.
fn lacks_worker(view: View<'_>, group: &Group) -> bool {
    let is_gone = |consumer: &Consumer| {
        let idle_ms = view.now_ms().saturating_sub(view.seen_ms(consumer));
        is_worker_gone(idle_ms, !consumer.pending.is_empty(), group.ack_wait_ms())
    };
    group.consumers.len() <= EXAMINED_CONSUMERS_MAX
        && group.consumers.iter().all(|(_, it)| is_gone(it))
}

pub(super) fn tokens(view: View<'_>, key: &Bytes, name: &Bytes, tokens: &[Token]) -> Outcome {
    let group = find(view, key, name)?;
    let result =
        |token: &Token| group.delivery(*token).map_or(Settled::NotYours, |_| Settled::Done);
    Ok(Reply::Settled(tokens.iter().map(result).collect()))
}
