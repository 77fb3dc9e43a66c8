//! `/v1/streams/{name}/groups/{group}/job` and `/cancel`: the state of one job, and its cancellation.

use std::time::Duration;

use axum::body::Body;
use axum::http::StatusCode;
use axum::response::Response;
use bytes::Bytes;
use port_common::checks::at_most;
use port_common::entry_json::Text;
use port_common::failure::CallFailure;
use port_common::rights::Operation;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use streams::jobs::{End, Job, JobName, JobResult, JobState, WaitsFor};
use tokio::time::Instant;

use super::request::Submission;
use super::{append, response};
use crate::limits::WAIT_MS_MAX;
use crate::params::{self, Params};

pub(super) const PARAMS: &[&str] = &["id", "idempotency_key", "wait_ms", "seen_version"];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CancelRequest {
    id: Option<String>,
    idempotency_key: Option<String>,
    #[serde(default)]
    reason: String,
}

/// A result or a saved value, as a member of an object. Redis workers may store any bytes, so a value that is no JSON
/// becomes the member `NAME_text`.
pub(super) struct WorkerValue {
    pub(super) name: &'static str,
    pub(super) value: Option<Bytes>,
}

#[derive(Serialize)]
struct JobResponse {
    id: Option<String>,
    state: &'static str,
    keeps_outcomes: bool,
    version: Option<u64>,
    #[serde(flatten)]
    details: Value,
    #[serde(flatten)]
    saved: WorkerValue,
    #[serde(flatten)]
    result: WorkerValue,
}

impl Serialize for WorkerValue {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { name, value } = self;
        match value.as_ref().map(|it| serde_json::from_slice::<&RawValue>(it)) {
            Some(Ok(json)) => serializer.collect_map([(name, json)]),
            _ => serializer.collect_map(value.iter().map(|it| (format!("{name}_text"), Text(it)))),
        }
    }
}

pub(super) async fn get(request: Submission<'_>, params: &Params) -> Result<Response, CallFailure> {
    let call = request.group_call(Operation::GetJobs)?;
    let name = job_name(&request, params.get("id"), params.get("idempotency_key"))?;
    let wait_ms = params.number("wait_ms")?.unwrap_or(0);
    at_most("`wait_ms`", wait_ms, WAIT_MS_MAX)?;
    let seen = params.number("seen_version")?;
    if wait_ms == 0 {
        return Ok(respond(call.job(name).await?));
    }
    let _place = request.site.take_place()?;
    let until = Instant::now() + Duration::from_millis(wait_ms);
    Ok(respond(call.wait_for_job(name, seen, until).await?))
}

pub(super) async fn cancel(request: Submission<'_>, body: Body) -> Result<Response, CallFailure> {
    let call = request.group_call(Operation::CancelJob)?;
    let CancelRequest { id, idempotency_key, reason } = request.options(body).await?;
    let name = job_name(&request, id.as_deref(), idempotency_key.as_deref())?;
    Ok(respond(call.cancel(name, reason.as_bytes()).await?))
}

fn job_name(
    request: &Submission<'_>,
    id: Option<&str>,
    idempotency_key: Option<&str>,
) -> Result<JobName, CallFailure> {
    match (id, idempotency_key) {
        (Some(id), None) if id.contains('-') => params::id("id", id).map(JobName::Id),
        // Half an id would name the first job of its millisecond.
        (Some(id), None) => Err(params::invalid("id", id, "a whole id such as 1526919030474-0")),
        (None, Some(key)) => Ok(JobName::Request(
            append::job_request(request.client.caller.name(), key.as_bytes()).into(),
        )),
        _ => Err(CallFailure::invalid(
            "BAD_PARAMETER",
            "name the job by either `id` or `idempotency_key`",
        )),
    }
}

fn respond(Job { id, state, keeps_outcomes, progress }: Job) -> Response {
    let result = match &state {
        JobState::Ended { end: End::Done(result), .. } => result.value().cloned(),
        _ => None,
    };
    let job = JobResponse {
        id: id.map(|id| id.to_string()),
        state: state.name(),
        keeps_outcomes,
        version: progress.version,
        details: details(&state),
        saved: WorkerValue { name: "saved", value: progress.saved },
        result: WorkerValue { name: "result", value: result },
    };
    response::json(
        StatusCode::OK,
        serde_json::to_string(&job).expect("texts and numbers are valid JSON"),
    )
}

/// The members that only some states have. They have the names that they have in gRPC.
fn details(state: &JobState) -> Value {
    match state {
        JobState::Scheduled { name, due_in_ms } => {
            json!({ "scheduled_name": Text(name), "due_in_ms": due_in_ms })
        }
        JobState::Waiting(cause @ WaitsFor::Job(id)) => {
            json!({ "waits_for": cause.name(), "blocking_id": id.to_string() })
        }
        JobState::Waiting(cause) => json!({ "waits_for": cause.name() }),
        JobState::Running { consumer, deliveries } => {
            json!({ "consumer": Text(consumer), "deliveries": deliveries })
        }
        JobState::Retrying { deliveries, due_in_ms, reason }
        | JobState::Snoozed { deliveries, due_in_ms, reason } => json!({
            "deliveries": deliveries,
            "due_in_ms": due_in_ms,
            "reason": Text(reason),
            "snoozed": matches!(state, JobState::Snoozed { .. }),
        }),
        JobState::Parked { reason } => json!({ "reason": Text(reason) }),
        JobState::Ended { end: End::Done(result), ended_ms } => {
            json!({ "result_dropped": *result == JobResult::Dropped, "ended_ms": ended_ms })
        }
        JobState::Ended { end: End::Dead { reason } | End::Cancelled { reason }, ended_ms } => {
            json!({ "reason": Text(reason), "ended_ms": ended_ms })
        }
        JobState::Unknown => json!({}),
    }
}
