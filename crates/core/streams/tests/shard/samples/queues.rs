//! Samples of scheduled entries, controls of groups, atomic appends and defaults.

use base::EntryId;
use streams::Texts;
use streams::command::{
    AddAll, Command, GroupCommand, Producer, ScheduleCommand, SettlementCommand, ShardCommand,
    StreamCommand,
};
use streams::controls::{BlockingKey, Holds, Pause};
use streams::defaults::{Defaults, PrefixDefaults};
use streams::policy::{Policy, Retention};
use streams::query::Query;
use streams::reply::Reply;
use streams::schedule::{Naming, Schedule, Scheduled, ScheduledPage, When};

use super::b;

const ID: EntryId = EntryId::new(5, 1);

fn fields() -> Texts {
    Texts::of(["item", "7"])
}

pub(crate) fn commands() -> Vec<Command> {
    let schedule = |when, naming| {
        Command::Schedule(ScheduleCommand::Add(Schedule {
            key: b("s"),
            when,
            naming,
            no_overlap: false,
            fields: fields(),
        }))
    };
    let pause = |pause| Command::Group(GroupCommand::Pause { key: b("s"), group: b("g"), pause });
    let policy = Box::new(Policy {
        protect: true,
        order_by: Some(b("user")),
        pending_max: Some(9),
        jitter_percent: Some(20),
        ..Policy::default()
    });
    let retention = Retention { entries: Some(100), ..Retention::default() };
    let chats = PrefixDefaults { prefix: b("chat:"), retention, idle_ms: Some(60_000) };
    vec![
        Command::AddAll(AddAll {
            key: b("s"),
            last_id: Some(ID),
            producer: Some(Producer::new(b("p"), b("1"))),
            entries: vec![fields(), fields()],
        }),
        schedule(When::InMs(300), Naming::Made),
        schedule(When::AtMs(9000), Naming::Given(b("n"))),
        schedule(When::InMs(0), Naming::Replacing(b("n"))),
        Command::Schedule(ScheduleCommand::Remove { key: b("s"), name: b("n") }),
        Command::Schedule(ScheduleCommand::Due { key: b("s"), times: Vec::new() }),
        Command::Group(GroupCommand::SetPolicy {
            key: b("s"),
            group: b("g"),
            policy: Some(policy),
        }),
        crate::script::command("xgroup keepcontrols s g"),
        pause(Pause::None),
        pause(Pause::ForMs(300)),
        pause(Pause::UntilResumed),
        Command::Settlement(SettlementCommand::Extend {
            key: b("s"),
            group: b("g"),
            consumer: b("ann"),
            ids: vec![ID],
        }),
        Command::Shard(ShardCommand::SetDefaults(Defaults { revision: 3, prefixes: vec![chats] })),
        Command::Stream(StreamCommand::DeleteIdle { key: b("s") }),
    ]
}

pub(crate) fn queries() -> Vec<Query> {
    vec![
        Query::Holds { key: b("s"), group: b("g"), keys_max: 10, lists_largest: false },
        Query::Scheduled { key: b("s"), after: Some(ID), count: 50 },
    ]
}

pub(crate) fn replies<E>() -> Vec<Reply<E>> {
    let blocking = vec![BlockingKey { value: b("ann"), pending: ID, blocked_count: 4 }];
    let entries = vec![Scheduled {
        position: ID,
        name: b("n"),
        fields: fields(),
        repeat: None,
        skipped_count: None,
    }];
    vec![
        Reply::Holds(Holds {
            pause: Pause::ForMs(300),
            blocked_count: 6,
            blocking,
            ..Holds::default()
        }),
        Reply::Scheduled(ScheduledPage { entries, next: Some(ID), total: 2 }),
    ]
}
