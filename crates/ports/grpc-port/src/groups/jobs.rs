//! `GetJobs`, `WaitForJob`, `CancelJob`, and one wait of `WaitForJobs`.

use base::EntryId;
use port_common::failure::CallFailure;
use port_common::group::GroupCall;
use streams::jobs::{End, JobResult, JobState, JobStates, WaitsFor};
use tokio::sync::Semaphore;
use weir_proto::v1;

use super::deliver::end_of_wait;
use crate::convert;

pub(super) async fn get(
    call: GroupCall,
    ids: Vec<v1::EntryId>,
) -> Result<v1::GetJobsResponse, CallFailure> {
    let ids = Vec::from_iter(ids.into_iter().map(convert::entry_id));
    Ok(v1::GetJobsResponse { jobs: messages(&ids, call.jobs(ids.clone()).await?) })
}

pub(super) async fn wait(
    call: GroupCall,
    request: v1::WaitForJobRequest,
) -> Result<v1::Job, CallFailure> {
    let id = required(request.id)?;
    only(id, call.wait_for_job(id, end_of_wait(&call, request.wait_ms)).await?)
}

pub(super) async fn watch(
    call: GroupCall,
    id: Option<v1::EntryId>,
    reads: &Semaphore,
) -> Result<v1::Job, CallFailure> {
    let id = required(id)?;
    only(id, call.watch_job(id, reads).await?)
}

pub(super) async fn cancel(
    call: GroupCall,
    id: Option<v1::EntryId>,
    reason: &str,
) -> Result<v1::Job, CallFailure> {
    let id = required(id)?;
    only(id, call.cancel(id, reason.as_bytes()).await?)
}

fn required(id: Option<v1::EntryId>) -> Result<EntryId, CallFailure> {
    id.map(convert::entry_id).ok_or_else(|| CallFailure::invalid("NO_ID", "`id` is missing"))
}

fn only(id: EntryId, jobs: JobStates) -> Result<v1::Job, CallFailure> {
    messages(&[id], jobs).pop().ok_or_else(|| CallFailure::unexpected_reply("the state of a job"))
}

fn messages(ids: &[EntryId], JobStates { states, keeps_outcomes }: JobStates) -> Vec<v1::Job> {
    let named = |(id, state): (&EntryId, JobState)| v1::Job {
        id: Some(convert::id_message(*id)),
        keeps_outcomes,
        ..message(state)
    };
    ids.iter().zip(states).map(named).collect()
}

fn message(state: JobState) -> v1::Job {
    use v1::JobState as Named;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let of = |state: Named| v1::Job { state: state.into(), ..v1::Job::default() };
    match state {
        JobState::Waiting(cause) => v1::Job {
            waits_for: cause.name().to_owned(),
            blocking_id: match cause {
                WaitsFor::Job(id) => Some(convert::id_message(id)),
                _ => None,
            },
            ..of(Named::Waiting)
        },
        JobState::Running { consumer, deliveries } => {
            v1::Job { consumer: text(&consumer), deliveries, ..of(Named::Running) }
        }
        JobState::Retrying { deliveries, due_in_ms, reason } => {
            v1::Job { deliveries, due_in_ms, reason: text(&reason), ..of(Named::Retrying) }
        }
        JobState::Snoozed { deliveries, due_in_ms, reason } => v1::Job {
            deliveries,
            due_in_ms,
            reason: text(&reason),
            snoozed: true,
            ..of(Named::Retrying)
        },
        JobState::Parked { reason } => v1::Job { reason: text(&reason), ..of(Named::Parked) },
        JobState::Ended { end: End::Done(result), ended_ms } => v1::Job {
            result: result.value().cloned(),
            result_dropped: result == JobResult::Dropped,
            ended_ms,
            ..of(Named::Done)
        },
        JobState::Ended { end: End::Dead { reason }, ended_ms } => {
            v1::Job { reason: text(&reason), ended_ms, ..of(Named::Dead) }
        }
        JobState::Ended { end: End::Cancelled { reason }, ended_ms } => {
            v1::Job { reason: text(&reason), ended_ms, ..of(Named::Cancelled) }
        }
        JobState::Unknown => of(Named::Unknown),
    }
}
