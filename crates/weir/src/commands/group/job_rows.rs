//! Jobs as rows of a table and as JSON.

use std::time::SystemTime;

use port_common::entry_json::{Text, WrittenFields};
use serde_json::{Value, json};
use weir_client::{EntryId, JobResult, JobState, ListedJob};

use crate::cli::values::ms;
use crate::commands::listing::{Row, duration, or_dash};
use crate::out::{self, word};

pub(super) struct Job {
    /// `None` while the job is scheduled, and for a request that is unknown.
    pub(super) id: Option<EntryId>,
    pub(super) state: JobState,
}

/// A job as a cancellation has found it.
pub(super) struct Found(pub(super) Job);

impl Job {
    fn of(ListedJob { entry, state, .. }: &ListedJob) -> Self {
        let is_scheduled = matches!(state, JobState::Scheduled { .. });
        Self { id: (!is_scheduled).then_some(entry.id), state: state.clone() }
    }
}

impl Row for ListedJob {
    const HEAD: &[&str] = &["id", "state", "details", "fields"];
    const EMPTY: &str = Job::EMPTY;

    fn cells(&self) -> Vec<String> {
        let mut cells = Job::of(self).cells();
        cells.push(out::fields(&self.entry.fields));
        cells
    }

    fn json(&self) -> Value {
        let mut line = Job::of(self).json();
        line["fields"] = json!(WrittenFields(&self.entry.fields));
        line
    }
}

impl Row for Job {
    const HEAD: &[&str] = &["id", "state", "details"];
    const EMPTY: &str = "no jobs";

    fn cells(&self) -> Vec<String> {
        let saved = self.state.saved().map(|value| format!("; saved {}", word(value)));
        vec![
            or_dash(self.id),
            self.state.name().to_owned(),
            details(&self.state) + &saved.unwrap_or_default(),
        ]
    }

    fn json(&self) -> Value {
        let unix_ms = |time: &Option<SystemTime>| {
            time.and_then(|it| it.duration_since(SystemTime::UNIX_EPOCH).ok()).map(ms)
        };
        let mut line = match &self.state {
            JobState::Scheduled { name, due_in, .. } => {
                json!({ "scheduled_name": name, "due_in_ms": ms(*due_in) })
            }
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
        if let Some(value) = self.state.saved() {
            line["saved"] = json!(Text(value));
        }
        line["id"] = self.id.map(|id| id.to_string()).into();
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
    let text = |text: &str| or_dash((!text.is_empty()).then(|| word(text.as_bytes())));
    match state {
        JobState::Scheduled { name, due_in, .. } => {
            format!("due in {}, as {}", duration(*due_in), text(name))
        }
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
