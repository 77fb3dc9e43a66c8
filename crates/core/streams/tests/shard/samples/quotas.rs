//! Samples of quotas, repeats and reasons.

use base::{EntryId, Feature};
use streams::command::{Command, GroupCommand, Stamp};
use streams::controls::Holds;
use streams::error::Refusal;
use streams::policy::{Policy, PolicyOption, PolicyPatch};
use streams::query::Query;
use streams::quotas::QuotaUsage;
use streams::reply::Reply;
use streams::schedule::{Cron, Repeat, Scheduled, ScheduledPage};
use streams::scripting::{Edition, Effect, KeyScope, Script};
use streams::{NoBlocks, Rules, State, Texts};

use crate::script::command;

const ID: EntryId = EntryId { ms: 5, seq: 1 };

pub(super) fn commands() -> Vec<Command> {
    let lines = [
        "xgroup setpolicy s g fairby k perkey 2 rate 10 1000 maxbacklog 500",
        "xgroup setpolicy s g protect fairby k",
        "xgroup setpolicy s g orderby k rate 1 5",
        "xgroup setpolicy s g protect jitter 5 maxbacklog 1",
        "xnack s g fail 5-1 reason timeout",
        "xnack s g fail 5-1 reason busy delay 300",
        "settle s g 5-1 7 retry reason timeout 5-2 8 release after 300",
        "xschedule s every 500 name n f v",
        "xschedule s cron @daily next 9000 name n f v",
        "xcronsdue s @daily",
    ];
    let keeping = |kept| {
        let is_named = |option: PolicyOption| {
            let feature = option.row().feature;
            feature != kept && feature.since() < Feature::Jobs.since()
        };
        let patch = PolicyPatch::of(&Policy::default(), is_named).into();
        Command::Group(GroupCommand::UpdatePolicy { key: "s".into(), group: "g".into(), patch })
    };
    let script = Script {
        program: "program".into(),
        keys: Vec::new(),
        args: Vec::new(),
        effect: Effect::Grows,
        entry_bytes_max: 100,
        edition: Edition::Third,
        scope: KeyScope::Declared,
        grants: None,
        channels: None,
    };
    let others = [keeping(Feature::Controls), keeping(Feature::Quotas), Command::Script(script)];
    lines.into_iter().map(command).chain(others).collect()
}

pub(super) fn queries() -> Vec<Query> {
    vec![
        Query::Reasons { key: "s".into(), group: "g".into(), start: EntryId::MIN, end: ID },
        Query::Blocker { key: "s".into(), group: "g".into(), id: ID },
    ]
}

pub(super) fn replies<E>() -> Vec<Reply<E>> {
    let usage = QuotaUsage { keys_in_line: 3, rate_wait_ms: 200, backlog: Some(9), is_full: true };
    let cron = Cron { expression: "0 8 * * *".into(), zone: "Asia/Tokyo".into() };
    let entry = |repeat| Scheduled {
        position: ID,
        name: "n".into(),
        fields: Texts::of(["f", "v"]),
        repeat,
        skipped_count: None,
    };
    let entries = [None, Some(Repeat::EveryMs(500)), Some(Repeat::Cron(cron.clone()))].map(entry);
    vec![
        Reply::Holds(Holds { quotas: Some(usage), reasons_count: 2, ..Holds::default() }),
        Reply::Scheduled(ScheduledPage { entries: entries.into(), next: None, total: 3 }),
        Reply::Crons(vec![cron]),
        Reply::Reasons(vec![(ID, "timeout".into())]),
        Reply::Refused(Refusal::BacklogFull { key: "s".into(), group: "g".into() }),
        Reply::Refused(Refusal::FairBesideOrder),
        Reply::Refused(Refusal::CronWithoutTime),
    ]
}

/// A group with a line, times of deliveries, an entry ahead and a reason; and both kinds of repeats.
pub(crate) fn state() -> State {
    let mut state = State::new();
    state.adopt_rules(Rules::V13);
    let lines = [
        "ensure s g 0 fairby k perkey 2 rate 10 1000 maxbacklog 500",
        "xadd s * k a",
        "xadd s * k a",
        "xadd s * k b",
        "xreadgroup group g ann count 1 streams s >",
        "xadd s * k c",
        "xnack s g fail 1000-0 reason timeout",
        "xschedule s every 500 name often f v",
        "xschedule s cron @daily next 9000 name daily f v",
    ];
    for line in lines {
        state.apply(&NoBlocks, Stamp { now_ms: 1_000 }, &command(line)).unwrap();
    }
    state
}
