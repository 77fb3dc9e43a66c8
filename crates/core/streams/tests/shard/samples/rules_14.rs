//! Samples of what format 14 adds.

use base::EntryId;
use streams::clock::Outage;
use streams::command::{CallId, Command, DeliveryCommand, ReadGroup, Receiver, Stamp};
use streams::controls::{Holds, KeyBacklog};
use streams::error::Refusal;
use streams::policy::PolicyOption;
use streams::query::Query;
use streams::reply::Reply;
use streams::schedule::{Repeat, Scheduled, ScheduledPage};
use streams::scripting::{Edition, Effect, KeyScope, Script};
use streams::{NoBlocks, Rules, State, Texts};

use crate::script::command;

pub(super) fn commands() -> Vec<Command> {
    let rows = PolicyOption::ALL.iter().map(|it| it.row());
    let known = rows.filter(|row| row.feature.since() <= base::Feature::PolicyPatches.since());
    let all_names = Vec::from_iter(known.map(|row| row.name)).join(",");
    let patch = format!("xgroup patch s g {all_names} ackwait 5 backoff 1,2 protect fairby k");
    // With every combination of the flags that say which options follow.
    let lone_dead_letters = (0..8).map(|flags| {
        let option = |flag, text| if flags & flag == 0 { "" } else { text };
        let options = [option(1, " protect"), option(2, " jitter 5"), option(4, " maxbacklog 9")];
        format!("xgroup setpolicy s g deadletter {{s}}d{}", options.concat())
    });
    let lines = Vec::from_iter([patch].into_iter().chain(lone_dead_letters));
    let in_calls = ["fetch s g ann 10 call 0", "fetch s g ann 10 call 300"].map(command);
    let in_calls =
        in_calls.into_iter().chain([Command::Delivery(DeliveryCommand::Read(read_in_call()))]);
    let guarded =
        ["xschedule s every 50 name n nooverlap f v", "xschedule s in 5 name n request f v"]
            .map(command);
    let script = Script {
        program: "program".into(),
        keys: Vec::new(),
        args: Vec::new(),
        effect: Effect::Grows,
        entry_bytes_max: 100,
        edition: Edition::Fourth,
        scope: KeyScope::Declared,
        grants: None,
        channels: None,
    };
    lines
        .iter()
        .map(|line| command(line))
        .chain([Command::Script(script)])
        .chain(in_calls)
        .chain(guarded)
        .collect()
}

fn read_in_call() -> ReadGroup {
    ReadGroup { receiver: Receiver::Call(CallId::of(300)), ..super::read_group() }
}

pub(super) fn queries() -> Vec<Query> {
    vec![
        Query::WouldDeliver(read_in_call()),
        Query::Holds { key: "s".into(), group: "g".into(), keys_max: 10, lists_largest: true },
    ]
}

/// A group with a stalled call, a grace period, a promise, a removed entry and a retry in line; and
/// scheduled entries with guards.
pub(crate) fn state() -> State {
    let mut state = State::new();
    state.adopt_rules(Rules::V14);
    let lines = [
        (1, "ensure s g 0 ackwait 100 maxdeliver 3 deadletter {s}d fairby k"),
        (1, "xadd s 1 k a"),
        (1, "xadd s 2 k a"),
        (1, "xadd s 3 k b"),
        (1, "fetch s g ann 10 call 0"),
        (2, "xdel s 3"),
        (200, "fetch s g bob 1 call 0"),
        (201, "xextend s g bob 1"),
        (202, "xschedule s every 50 name n nooverlap f v"),
        (202, "xschedule s in 5000 name order-7 request f v"),
        (202, "xgroup patch s g ack_wait_ms ackwait 50"),
    ];
    for (now_ms, line) in lines {
        state.apply(&NoBlocks, Stamp { now_ms }, &command(line)).unwrap();
    }
    state.note_outage(Outage { from_ms: 210, until_ms: 900 });
    state
}

pub(super) fn replies<E>() -> Vec<Reply<E>> {
    let entry = Scheduled {
        position: EntryId::new(5, 1),
        name: "n".into(),
        fields: Texts::of(["f", "v"]),
        repeat: Some(Repeat::EveryMs(50)),
        skipped_count: Some(3),
    };
    let largest =
        Some(vec![KeyBacklog { value: "a".into(), blocked_count: 146, pending_count: 2 }]);
    vec![
        Reply::Refused(Refusal::PolicyIncomplete(PolicyOption::PerKey)),
        Reply::Scheduled(ScheduledPage { entries: vec![entry], next: None, total: 1 }),
        Reply::Holds(Holds { largest, is_pending_full: Some(true), ..Holds::default() }),
    ]
}
