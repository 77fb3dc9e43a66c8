//! The reply of XGROUP STATE and XGROUP CANCEL: a map with the job's `state`, and what is known in that state.

use bytes::Bytes;
use resp::Writer;
use streams::delivery::Settled;
use streams::jobs::{End, Job, JobResult, JobState, JobStates, WaitsFor};

use super::values::{bulk_or_null, id, number_or_null};

/// Writes the first of the states. These commands name one job.
pub(super) fn write_first(out: &mut Writer<'_>, jobs: &JobStates) {
    let Some(state) = jobs.states.first() else { return out.null() };
    let saved = jobs.progress.first().and_then(|it| it.saved.as_ref());
    write(out, state, jobs.keeps_outcomes, saved, 0);
}

/// Writes a job that was named by IDMP or asked for with SEEN. It also has its `id` and its `version`.
pub(super) fn write_named(out: &mut Writer<'_>, job: &Job) {
    write(out, &job.state, job.keeps_outcomes, job.progress.saved.as_ref(), 2);
    out.bulk("id");
    match job.id {
        Some(found) => id(out, found),
        None => out.null(),
    }
    number_or_null(out, "version", job.progress.version);
}

/// Writes the reply of XGROUP SAVE. A worker goes on unless it is 0.
pub(super) fn write_saved(out: &mut Writer<'_>, results: &[Settled]) {
    out.integer(match results.first() {
        Some(Settled::Done) => 1,
        Some(Settled::NotSaved) => 2,
        Some(Settled::NotYours | Settled::Parked) | None => 0,
    });
}

/// Begins a map, to which the caller must add `more_count` pairs.
fn write(
    out: &mut Writer<'_>,
    state: &JobState,
    keeps_outcomes: bool,
    saved: Option<&Bytes>,
    more_count: usize,
) {
    let begin = |out: &mut Writer<'_>, details_count: usize| {
        out.map(details_count + 2 + usize::from(saved.is_some()) + more_count);
        text(out, "state", state.name().as_bytes());
    };
    match state {
        JobState::Scheduled { name, due_in_ms } => {
            begin(out, 2);
            text(out, "name", name);
            number_or_null(out, "due-in", Some(*due_in_ms));
        }
        JobState::Waiting(cause) => {
            begin(out, 2);
            text(out, "waits-for", cause.name().as_bytes());
            out.bulk("blocking-id");
            match cause {
                WaitsFor::Job(blocking) => id(out, *blocking),
                _ => out.null(),
            }
        }
        JobState::Running { consumer, deliveries } => {
            begin(out, 2);
            text(out, "consumer", consumer);
            number_or_null(out, "deliveries", Some(*deliveries));
        }
        JobState::Retrying { deliveries, due_in_ms, reason }
        | JobState::Snoozed { deliveries, due_in_ms, reason } => {
            let is_snoozed = matches!(state, JobState::Snoozed { .. });
            begin(out, 3 + usize::from(is_snoozed));
            number_or_null(out, "deliveries", Some(*deliveries));
            number_or_null(out, "due-in", Some(*due_in_ms));
            text(out, "reason", reason);
            if is_snoozed {
                flag(out, "snoozed", true);
            }
        }
        JobState::Parked { reason } => {
            begin(out, 1);
            text(out, "reason", reason);
        }
        JobState::Ended { end: End::Done(result), ended_ms } => {
            begin(out, 3);
            number_or_null(out, "ended-at", *ended_ms);
            out.bulk("result");
            bulk_or_null(out, result.value());
            flag(out, "result-dropped", *result == JobResult::Dropped);
        }
        JobState::Ended { end: End::Dead { reason } | End::Cancelled { reason }, ended_ms } => {
            begin(out, 2);
            number_or_null(out, "ended-at", *ended_ms);
            text(out, "reason", reason);
        }
        JobState::Unknown => begin(out, 0),
    }
    flag(out, "keeps-outcomes", keeps_outcomes);
    saved.into_iter().for_each(|value| text(out, "saved", value));
}

fn text(out: &mut Writer<'_>, name: &str, value: &[u8]) {
    out.bulk(name);
    out.bulk(value);
}

fn flag(out: &mut Writer<'_>, name: &str, is_set: bool) {
    number_or_null(out, name, Some(is_set.into()));
}
