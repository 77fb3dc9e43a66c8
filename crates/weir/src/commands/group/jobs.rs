//! `weir group state`, `wait` and `cancel`.

use std::time::{Duration, SystemTime};

use futures::{StreamExt, stream};
use port_common::entry_json::Text;
use serde_json::{Value, json};
use weir_client::{ConsumerGroup, EntryId, Error, JobResult, JobState};

use super::with_group;
use crate::cli::group as cli;
use crate::cli::values::ms;
use crate::command_error::CommandError;
use crate::commands::listing::{self, Row, duration};
use crate::out::{self, word};

struct Job {
    id: EntryId,
    state: JobState,
}

/// A job as a cancellation has found it.
struct Found(Job);

pub(super) async fn state(group: ConsumerGroup, args: &cli::State) -> Result<(), Error> {
    let read = async |&id: &EntryId| Ok(Job { id, state: group.state(id).await? });
    listing::print(stream::iter(&args.ids).then(&read), args.common.json).await
}

pub(super) fn wait(args: &cli::Wait) -> Result<(), CommandError> {
    let cli::Wait { names, id, duration, common } = args;
    let waited = with_group(common, names, async |group| {
        match group.wait(*id, duration.unwrap_or(Duration::MAX)).await {
            Err(Error::WaitTimeout(_)) => group.state(*id).await,
            waited => waited,
        }
    });
    let state = waited?;
    listing::print_rows(&[Job { id: *id, state: state.clone() }], common.json);
    match state {
        JobState::Done { .. } => Ok(()),
        _ if state.has_ended() => {
            Err(CommandError::request(format!("the job is {}", state.name())))
        }
        _ => Err(CommandError::request("the job has not ended in time")),
    }
}

pub(super) fn cancel(args: &cli::Cancel) -> Result<(), CommandError> {
    let mut found = Vec::new();
    let outcome = with_group(&args.common, &args.names, async |group| {
        for &id in &args.ids {
            let state = group.cancel(id, args.reason.clone().unwrap_or_default()).await?;
            found.push(Found(Job { id, state }));
        }
        Ok(())
    });
    if !found.is_empty() {
        listing::print_rows(&found, args.common.json);
    }
    if found.iter().any(|it| matches!(it.0.state, JobState::Running { .. })) {
        out::note("the work of a job that was running may still happen");
    }
    outcome?;
    match found.iter().find(|it| it.0.state == JobState::Unknown) {
        Some(Found(job)) => {
            Err(CommandError::request(format!("the group doesn't have the job {}", job.id)))
        }
        None => Ok(()),
    }
}

impl Row for Job {
    const HEAD: &[&str] = &["id", "state", "details"];
    const EMPTY: &str = "no jobs";

    fn cells(&self) -> Vec<String> {
        vec![self.id.to_string(), self.state.name().to_owned(), details(&self.state)]
    }

    fn json(&self) -> Value {
        let unix_ms = |time: &Option<SystemTime>| {
            time.and_then(|it| it.duration_since(SystemTime::UNIX_EPOCH).ok()).map(ms)
        };
        let mut line = match &self.state {
            JobState::Waiting { waits_for, blocking_id, .. } => {
                json!({ "waits_for": waits_for, "blocking_id": blocking_id.map(|id| id.to_string()) })
            }
            JobState::Running { consumer, deliveries, .. } => {
                json!({ "consumer": consumer, "deliveries": deliveries })
            }
            JobState::Retrying { deliveries, due_in, reason, is_snoozed, .. } => {
                json!({ "deliveries": deliveries, "due_in_ms": ms(*due_in), "reason": reason, "snoozed": is_snoozed })
            }
            JobState::Parked { reason, .. } => json!({ "reason": reason }),
            JobState::Done { result, ended_at, .. } => json!({
                "result": if let JobResult::Value(value) = result { Some(Text(value)) } else { None },
                "result_dropped": *result == JobResult::Dropped,
                "ended_ms": unix_ms(ended_at),
            }),
            JobState::Dead { reason, ended_at, .. }
            | JobState::Cancelled { reason, ended_at, .. } => {
                json!({ "reason": reason, "ended_ms": unix_ms(ended_at) })
            }
            _ => json!({}),
        };
        line["id"] = self.id.to_string().into();
        line["state"] = self.state.name().into();
        line
    }
}

impl Found {
    fn is_cancelled(&self) -> bool {
        let state = &self.0.state;
        state.name() == "dead" || !state.has_ended() && *state != JobState::Unknown
    }
}

impl Row for Found {
    const HEAD: &[&str] = &["id", "was", "details", "cancelled now"];
    const EMPTY: &str = Job::EMPTY;

    fn cells(&self) -> Vec<String> {
        let mut cells = self.0.cells();
        cells.push(if self.is_cancelled() { "yes" } else { "no" }.to_owned());
        cells
    }

    fn json(&self) -> Value {
        let mut line = self.0.json();
        line["cancelled"] = self.is_cancelled().into();
        line
    }
}

fn details(state: &JobState) -> String {
    let text = |text: &str| listing::or_dash((!text.is_empty()).then(|| word(text.as_bytes())));
    match state {
        JobState::Waiting { blocking_id: Some(id), .. } => format!("behind {id}"),
        JobState::Waiting { waits_for, .. } => match waits_for.as_str() {
            "resume" => "the group is paused".to_owned(),
            "consumer" => "no worker is connected".to_owned(),
            "rate" => "the rate is used up".to_owned(),
            "place" => "max pending is reached".to_owned(),
            other => format!("for its {other}"),
        },
        JobState::Running { consumer, deliveries, .. } => {
            format!("delivery {deliveries}, at {}", text(consumer))
        }
        JobState::Retrying { due_in, is_snoozed: true, .. } => {
            format!("snoozed, and due in {}", duration(*due_in))
        }
        JobState::Retrying { due_in, reason, .. } if reason.is_empty() => {
            format!("due in {}", duration(*due_in))
        }
        JobState::Retrying { due_in, reason, .. } => {
            format!("due in {}, after {}", duration(*due_in), text(reason))
        }
        JobState::Done { result: JobResult::Value(value), .. } => word(value),
        JobState::Done { result: JobResult::Dropped, .. } => "the result was dropped".to_owned(),
        JobState::Parked { reason, .. }
        | JobState::Dead { reason, .. }
        | JobState::Cancelled { reason, .. } => text(reason),
        _ => text(""),
    }
}
