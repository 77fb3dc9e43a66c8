//! `GetJobs`, `WaitForJob`, `CancelJob`, and one wait of `WaitForJobs`.

use port_common::failure::CallFailure;
use port_common::group::GroupCall;
use streams::jobs::{End, Job, JobName, JobResult, JobState, WaitsFor};
use tokio::sync::Semaphore;
use weir_proto::v1;

use super::deliver::end_of_wait;
use crate::convert;

pub(super) async fn get(
    call: GroupCall,
    ids: Vec<v1::EntryId>,
    request: Option<v1::JobRequest>,
) -> Result<v1::GetJobsResponse, CallFailure> {
    let jobs = match request {
        None => call.jobs(ids.into_iter().map(convert::entry_id).collect()).await?,
        request => vec![call.job(name(ids.first().copied(), request)?).await?],
    };
    Ok(v1::GetJobsResponse { jobs: jobs.into_iter().map(message).collect() })
}

pub(super) async fn wait(
    call: GroupCall,
    request: v1::WaitForJobRequest,
) -> Result<v1::Job, CallFailure> {
    let until = end_of_wait(&call, request.wait_ms);
    call.wait_for_job(name(request.id, request.request)?, request.seen_version, until)
        .await
        .map(message)
}

pub(super) async fn watch(
    call: GroupCall,
    id: Option<v1::EntryId>,
    seen: Option<u64>,
    reads: &Semaphore,
) -> Result<v1::Job, CallFailure> {
    call.watch_job(convert::required_id(id)?, seen, reads).await.map(message)
}

pub(super) async fn cancel(
    call: GroupCall,
    name: JobName,
    reason: &str,
) -> Result<v1::Job, CallFailure> {
    call.cancel(name, reason.as_bytes()).await.map(message)
}

pub(super) fn name(
    id: Option<v1::EntryId>,
    request: Option<v1::JobRequest>,
) -> Result<JobName, CallFailure> {
    let request = request.map(|it| convert::job_request(it.producer, it.request_id)).transpose()?;
    match (id, request.flatten()) {
        (id, None) => convert::required_id(id).map(JobName::Id),
        (None, Some(request)) => Ok(JobName::Request(request.into())),
        (Some(_), Some(_)) => Err(CallFailure::invalid(
            "ID_BESIDE_REQUEST",
            "name a job either by its id or by its request",
        )),
    }
}

pub(super) fn message(Job { id, state, keeps_outcomes, progress }: Job) -> v1::Job {
    v1::Job {
        id: id.map(convert::id_message),
        keeps_outcomes,
        saved: progress.saved,
        version: progress.version.unwrap_or(0),
        ..state_message(state)
    }
}

fn state_message(state: JobState) -> v1::Job {
    use v1::JobState as Named;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let of = |state: Named| v1::Job { state: state.into(), ..v1::Job::default() };
    match state {
        JobState::Scheduled { name, due_in_ms } => {
            v1::Job { scheduled_name: text(&name), due_in_ms, ..of(Named::Scheduled) }
        }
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
