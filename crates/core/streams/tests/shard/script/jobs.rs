//! Script lines about the states of jobs.

use bytes::Bytes;
use streams::command::{Command, SettlementCommand};
use streams::delivery::Token;
use streams::jobs::{
    CancelMany, End, Job, JobName, JobRequest, JobResult, JobState, JobStates, StateKind, WaitsFor,
};
use streams::letters::Whereabouts;
use streams::query::Query;

use super::{Words, list, text};

impl Words {
    /// `xstate key group id...`, `xjob key group name`, `whereabouts key group id...`, or `xtokens key group id number`.
    pub(super) fn job_query(&mut self, name: &str) -> Query {
        let key = self.bytes();
        let group = self.bytes();
        match name {
            "xstate" => Query::Jobs { key, group, ids: self.ids() },
            "whereabouts" => Query::Whereabouts { key, group: Some(group), ids: self.ids() },
            "xjob" => Query::Job {
                key,
                group,
                job: self.job_name(),
                seen: self.after("seen", Self::number),
            },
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

    /// An id, or `idmp producer id`.
    fn job_name(&mut self) -> JobName {
        self.after("idmp", Self::job_request)
            .map_or_else(|| JobName::Id(self.id()), |it| JobName::Request(it.into()))
    }

    pub(super) fn job_request(&mut self) -> JobRequest {
        JobRequest::new(self.bytes(), self.bytes())
    }

    /// `xcancel key group name reason text`, `xsave key group consumer id value`, `xcomplete key group id result`,
    /// `completeown key group consumer id result`, `cancelmany key group id... state name` or `cancelscheduled key group position...`.
    pub(super) fn job_command(&mut self, name: &str, key: Bytes) -> Command {
        let group = self.bytes();
        Command::Settlement(match name {
            "xcancel" => SettlementCommand::Cancel {
                key,
                group,
                job: self.job_name(),
                reason: self.reason(),
            },
            "cancelmany" => SettlementCommand::CancelMany(CancelMany {
                key,
                group,
                ids: self.ids(),
                state: self.after("state", Self::bytes).and_then(|it| StateKind::named(&it)),
                reason: self.reason(),
            }),
            "cancelscheduled" => {
                SettlementCommand::CancelScheduled { key, group, positions: self.ids() }
            }
            "completeown" => SettlementCommand::CompleteOwn {
                key,
                group,
                consumer: self.bytes(),
                id: self.id(),
                result: JobResult::of(self.bytes()),
            },
            "xsave" => SettlementCommand::Save {
                key,
                group,
                consumer: self.bytes(),
                id: self.id(),
                value: self.bytes(),
            },
            _ => SettlementCommand::Complete {
                key,
                group,
                id: self.id(),
                result: JobResult::of(self.bytes()),
            },
        })
    }
}

pub(super) fn saved(value: Option<&Bytes>) -> String {
    value.map(|it| format!(" saved {}", text(it))).unwrap_or_default()
}

pub(super) fn shown_states(found: &JobStates) -> String {
    list(&Vec::from_iter(found.clone().into_jobs(std::iter::repeat(base::EntryId::MIN))), shown_job)
}

pub(super) fn shown_whereabouts(found: &Whereabouts) -> String {
    let streams = list(&found.letter_streams, |it| text(&it.key));
    let letters = found.letters.as_ref().map(|all| {
        list(all, |letter| {
            letter.as_ref().map_or("nil".to_owned(), |it| format!("{} {}", text(&it.key), it.id))
        })
    });
    format!("in {streams} letters {}", letters.as_deref().unwrap_or("unindexed"))
}

pub(super) fn shown_job(job: &Job) -> String {
    shown(&job.state) + &saved(job.progress.saved.as_ref())
}

fn shown(state: &JobState) -> String {
    let details = match state {
        JobState::Scheduled { due_in_ms, .. } => format!("in {due_in_ms}"),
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
