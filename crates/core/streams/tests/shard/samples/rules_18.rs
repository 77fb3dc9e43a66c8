//! Samples of what format 18 adds.

use base::{EntryId, NodeId};
use bytes::Bytes;
use streams::CommandRun;
use streams::ContentHash;
use streams::command::{Command, Stamp};
use streams::defaults::PrefixDefaults;
use streams::delivery::{Fetched, Settled};
use streams::erasure::{Erasable, Erased, Erasure, ResultsPosition};
use streams::error::Refusal;
use streams::forecast::{Assumption, Forecast, Idleness};
use streams::jobs::{Job, JobName, JobRequest, JobState, JobStates, Progress};
use streams::policy::Retention;
use streams::query::Query;
use streams::reply::Reply;
use streams::restriction::Restriction;
use streams::{Batch, Rules, State};

use crate::script::command;
use crate::stored::Stored;

pub(super) fn commands() -> Vec<Command> {
    let lines = [
        "freekeys s g 100",
        "freekeys s g 0 consumer ann",
        "xgroup setpolicy s g noprotect",
        "xgroup patch s g no_protect",
    ];
    let mut all = Vec::from(lines.map(command));
    // With every combination of the flags that say which parts of a producer follow.
    for flags in 8..32 {
        let mut add = crate::request_ids::following(3, 2);
        let producer = add.producer.as_mut().unwrap();
        let has = |flag: u8| flags & flag != 0;
        producer.former_name = has(1).then(|| "old".into());
        producer.answered = has(2).then_some(1);
        producer.follows = has(4).then_some(2);
        producer.content = has(8).then(|| ContentHash::of(&[]));
        producer.former_id = has(16).then(|| b"all"[..].into());
        all.extend(super::rules_15::in_each_form(add));
    }
    let erasures = [
        "erase s entries from g 1-2",
        "erase s results 3",
        "erase s scheduled 4",
        "blank 5",
        "forgetreplies 6",
    ];
    all.extend(erasures.map(command));
    let of_jobs = [
        "xsave s g ann 1-2 v",
        "settle s g 1-2 3 save v 1-2 3 save w number 4",
        "xcancel s g idmp p 1 reason r",
        "xredrive dead afresh 1-2",
        "redrive dead - + addmissing afresh",
        "xgroup setpolicy s g startwithin 5",
        "xgroup setpolicy s g orderby k newestwins",
        "xschedule s in 5 name n maxwait 9 k a",
        "settle s g 1-2 3 unsent",
    ];
    all.extend(of_jobs.map(command));
    all
}

pub(super) fn queries() -> Vec<Query> {
    let key = || Bytes::from("s");
    let forecast =
        |assumption: Assumption| Query::Forecast { key: key(), assumption: assumption.into() };
    vec![
        Query::Erasure(Erasure {
            key: key(),
            of: Erasable::Entries,
            ids: vec![EntryId::new(1, 2)],
            from_group: "g".into(),
        }),
        Query::OrphanedResults { key: key(), from: position() },
        forecast(Assumption::Unchanged),
        forecast(Assumption::Retention(defaults().retention)),
        forecast(Assumption::Defaults(defaults())),
        forecast(Assumption::NoDefaults("p".into())),
        forecast(Assumption::Policy {
            group: "g".into(),
            keep_outcomes_ms: Some(7),
            start_within_ms: Some(8),
            protects: true,
        }),
        Query::Job {
            key: key(),
            group: "g".into(),
            job: JobName::Id(EntryId::new(1, 2)),
            seen: Some(3),
        },
        Query::Job {
            key: key(),
            group: "g".into(),
            job: JobName::Request(JobRequest::new("p".into(), "1".into()).into()),
            seen: None,
        },
    ]
}

fn defaults() -> PrefixDefaults {
    PrefixDefaults {
        prefix: "p".into(),
        retention: Retention { age_ms: Some(1), bytes: Some(2), entries: None },
        idle_ms: Some(3),
    }
}

fn position() -> ResultsPosition {
    ResultsPosition { group: "g".into(), id: EntryId::new(3, 4) }
}

pub(super) fn replies<E: Clone>(entries: &[E]) -> [Reply<E>; 15] {
    let forecast = Forecast {
        defaults: Some(defaults()),
        entries_count: 4,
        outcomes_count: 5,
        late_count: 3,
        idleness: Idleness::DeletedIn(6),
        ..Forecast::default()
    };
    let progress = Progress { version: Some(9), saved: Some("v".into()) };
    let scheduled = JobState::Scheduled { name: "n".into(), due_in_ms: 40 };
    let fetched =
        Fetched { entry: entries[0].clone(), number: 300, deliveries: 2, saved: Some("v".into()) };
    let snoozed = JobState::Snoozed { deliveries: 2, due_in_ms: 30, reason: "later".into() };
    [
        Reply::Jobs(JobStates {
            copies: Vec::new(),
            states: vec![snoozed],
            keeps_outcomes: false,
            progress: Vec::new(),
        }),
        Reply::Refused(Refusal::ProtectBesideNoProtect),
        Reply::Refused(Refusal::RequestIdReused { first_id: EntryId::new(7, 8), entries_count: 2 }),
        Reply::Refused(Refusal::ScheduledDiffers),
        Reply::Refused(Refusal::RedriveTooLarge),
        Reply::Refused(Refusal::DeletionTooWide),
        Reply::Refused(Refusal::TooMuchWork),
        Reply::Forecast(forecast.into()),
        Reply::Jobs(JobStates {
            copies: Vec::new(),
            states: vec![JobState::Unknown],
            keeps_outcomes: true,
            progress: vec![progress.clone()],
        }),
        Reply::Job(Job { id: None, state: scheduled, keeps_outcomes: true, progress }.into()),
        Reply::Fetched { entries: vec![fetched], ack_wait_ms: Some(5), is_last: false },
        Reply::Settled(vec![Settled::NotSaved]),
        Reply::Refused(Refusal::DeadlineBesideNewest),
        Reply::Refused(Refusal::StillScheduled { name: "n".into() }),
        Reply::Erased(
            Erased { ids: vec![EntryId::new(1, 2)], results_count: 5, next: Some(position()) }
                .into(),
        ),
    ]
}

/// Has a request id with its number of entries, a job that was redriven for another group, and a seek that has
/// reopened jobs.
pub(crate) fn state() -> State {
    let lines = [
        "ensure s g 0 deadletter {s}:dead keepoutcomes 1000",
        "ensure s other 0 noprotect",
        "xaddall s idmp p 1 k=a k=b",
        "xreadgroup group g ann streams s >",
        "xack s g 1-0",
        "xgroup setid s g 0",
        "xnack s g fatal 1-1",
        "xdel s 1-1",
        "xredrive {s}:dead addmissing 1-0",
    ];
    state_after(&lines)
}

pub(super) fn batch() -> Batch {
    Batch { rules: Rules::V18, ..Batch::default() }
}

pub(super) fn batch_with_restriction() -> Batch {
    let restriction = Restriction { admits_look_ahead: false, ..Restriction::none(NodeId(2)) };
    let run = CommandRun {
        commands: vec![Command::Void],
        restrictions: vec![(0, restriction)],
        ..CommandRun::default()
    };
    Batch { runs: vec![run], ..batch() }
}

/// Has a blanked block, and an open one with a blank entry.
pub(crate) fn state_with_blanks() -> State {
    let lines = [
        "set 1 entries 2",
        "xadd s 1 k a",
        "xadd s 2 k b",
        "xadd s 3 k c",
        "xadd s 4 k d",
        "xdel s 1 3",
        "copy s t",
        "del s",
    ];
    state_after(&lines)
}

/// Has a saved value, one that is stale, and a debounce with a longest wait.
pub(crate) fn state_with_saved_values() -> State {
    let lines = [
        "ensure s g 0 startwithin 1000",
        "xaddall s k=a k=b k=c",
        "xreadgroup group g ann streams s >",
        "xsave s g ann 1-0 v",
        "xsave s g ann 1-1 w",
        "xack s g 1-1",
        "xschedule s in 5 name n maxwait 9 k a",
    ];
    state_after(&lines)
}

fn state_after(lines: &[&str]) -> State {
    let mut shard = Stored::under(Rules::V18);
    lines.iter().for_each(|line| drop(shard.apply(Stamp { now_ms: 1 }, &command(line))));
    shard.state
}

pub(crate) fn state_with_long_result() -> State {
    let complete = format!("xcomplete s g 1 {}", "r".repeat(101));
    let lines = ["ensure s g 0 keepoutcomes 1000", "xadd s 1 k a", "fetch s g ann 1", &complete];
    state_after(&lines)
}
