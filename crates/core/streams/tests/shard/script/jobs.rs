//! Script lines about the states of jobs.

use bytes::Bytes;
use streams::command::{Command, SettlementCommand};
use streams::delivery::Token;
use streams::jobs::{End, JobResult, JobState, WaitsFor};
use streams::query::Query;

use super::{Words, text};

impl Words {
    /// `xstate key group id...`, or `xtokens key group id number`.
    pub(super) fn job_query(&mut self, name: &str) -> Query {
        let key = self.bytes();
        let group = self.bytes();
        match name {
            "xstate" => Query::Jobs { key, group, ids: self.ids() },
            _ => Query::Tokens {
                key,
                group,
                tokens: vec![Token { id: self.id(), number: self.number() }],
            },
        }
    }

    /// `freekeys key group min-idle consumer name`.
    pub(super) fn free_keys(&mut self, key: Bytes) -> Command {
        let group = self.bytes();
        let min_idle_ms = self.number();
        let consumer = self.after("consumer", Self::bytes);
        Command::Settlement(SettlementCommand::FreeKeys { key, group, consumer, min_idle_ms })
    }

    /// `xcancel key group id reason text`, or `xcomplete key group id result`.
    pub(super) fn job_command(&mut self, name: &str, key: Bytes) -> Command {
        let group = self.bytes();
        let id = self.id();
        Command::Settlement(match name {
            "xcancel" => SettlementCommand::Cancel { key, group, id, reason: self.reason() },
            _ => {
                SettlementCommand::Complete { key, group, id, result: JobResult::of(self.bytes()) }
            }
        })
    }
}

pub(super) fn shown(state: &JobState) -> String {
    let details = match state {
        JobState::Waiting(WaitsFor::Job(id)) => format!("for {id}"),
        JobState::Waiting(cause) => format!("for {}", cause.name()),
        JobState::Running { consumer, deliveries } => format!("{} {deliveries}", text(consumer)),
        JobState::Retrying { due_in_ms, reason, .. } => format!("in {due_in_ms} {}", text(reason)),
        JobState::Snoozed { due_in_ms, reason, .. } => {
            format!("snoozed for {due_in_ms} {}", text(reason))
        }
        JobState::Ended { end: End::Done(JobResult::Dropped), .. } => "(dropped)".to_owned(),
        JobState::Ended { end: End::Done(JobResult::None), .. } | JobState::Unknown => {
            String::new()
        }
        JobState::Parked { reason: it }
        | JobState::Ended {
            end:
                End::Done(JobResult::Value(it))
                | End::Dead { reason: it }
                | End::Cancelled { reason: it },
            ..
        } => text(it),
    };
    format!("{} {details}", state.name()).trim_end().to_owned()
}
