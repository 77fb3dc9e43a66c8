//! Samples of commands, queries and replies about policies and retention.

use streams::command::{
    Add, AddId, Command, DeliveryCommand, GroupCommand, GroupStart, Nack, NackMode, ReadFrom,
    ReadGroup, SettlementCommand, Stamp, StreamCommand,
};
use streams::error::Refusal;
use streams::policy::{Policy, Retention};
use streams::query::Query;
use streams::reply::Reply;
use streams::{NoBlocks, State};

use super::{add, b, id};

fn policy() -> Policy {
    Policy {
        ack_wait_ms: Some(30_000),
        backoff_ms: vec![0, 1_000],
        deliveries_max: Some(5),
        dead_letter_stream: Some(b("{orders}:dead")),
        protect: true,
        ..Policy::default()
    }
}

fn retention() -> Retention {
    Retention { age_ms: Some(86_400_000), bytes: None, entries: Some(300) }
}

pub(crate) fn commands() -> Vec<Command> {
    let key = b("orders");
    let group = b("workers");
    let ids = vec![id(1, 2), id(300, 4)];
    let Command::Add(plain) = add(AddId::Auto, None) else { unreachable!() };
    let set_policy = |policy: Option<Policy>| {
        Command::Group(GroupCommand::SetPolicy {
            key: b("orders"),
            group: b("workers"),
            policy: policy.map(Box::new),
        })
    };
    let nack = Nack {
        key: key.clone(),
        group: group.clone(),
        mode: NackMode::Fail,
        ids: ids.clone(),
        deliveries: None,
        force: false,
        reason: "".into(),
        delay_ms: None,
    };
    vec![
        Command::Add(Add { last_id: Some(id(7, 8)), ..plain }),
        Command::Stream(StreamCommand::Configure {
            key: key.clone(),
            retention: Some(retention()),
            duration_ms: Some(1000),
            ids_max: None,
        }),
        Command::Settlement(SettlementCommand::Nack(Nack { delay_ms: Some(500), ..nack })),
        set_policy(Some(policy())),
        set_policy(Some(Policy::default())),
        set_policy(None),
        Command::Settlement(SettlementCommand::Redrive {
            key: b("dead"),
            ids: ids.clone(),
            options: streams::policy::RedriveOptions { add_missing: true, afresh: false },
        }),
        Command::Group(GroupCommand::Due { key: key.clone(), group, ids }),
        Command::Stream(StreamCommand::Retain { key, retention: retention(), from: id(300, 0) }),
    ]
}

pub(crate) fn queries() -> Vec<Query> {
    vec![Query::Policy { key: b("orders"), group: b("workers") }]
}

pub(crate) fn replies<E>() -> Vec<Reply<E>> {
    let refusals = [
        Refusal::LastIdDiffers(id(7, 8)),
        Refusal::DeadLetterIsSource,
        Refusal::DeadLetterElsewhere,
        Refusal::NoPolicy,
        Refusal::IdsAreNoTimes,
    ];
    let policies = [Reply::Policy(None), Reply::Policy(Some(Box::new(policy())))];
    policies.into_iter().chain(refusals.map(Reply::Refused)).collect()
}

/// A stream with a retention, and a group with a policy and a deleted consumer whose entries are
/// not given back yet.
pub(crate) fn state() -> State {
    let key = b("orders");
    let group = b("workers");
    let consumer = b("alice");
    let mut state = State::new();
    let create = Command::Group(GroupCommand::Create {
        key: key.clone(),
        group: group.clone(),
        start: GroupStart::Last,
        make_stream: true,
        entries_read: None,
    });
    let read = ReadGroup {
        group: group.clone(),
        consumer: consumer.clone(),
        streams: vec![(key.clone(), ReadFrom::New)],
        ..ReadGroup::default()
    };
    let mut commands = vec![create];
    commands.extend((0..1_001).map(|_| add(AddId::Auto, None)));
    commands.extend([
        Command::Delivery(DeliveryCommand::Read(read)),
        Command::Group(GroupCommand::SetPolicy {
            key: key.clone(),
            group: group.clone(),
            policy: Some(policy().into()),
        }),
        Command::Stream(StreamCommand::Configure {
            key: key.clone(),
            retention: Some(retention()),
            duration_ms: None,
            ids_max: None,
        }),
        Command::Group(GroupCommand::DeleteConsumer { key, group, consumer }),
    ]);
    for command in commands {
        let applied = state.apply(&NoBlocks, Stamp { now_ms: 1_700_000_000_000 }, &command);
        assert!(!matches!(applied.unwrap().reply, Reply::Refused(_)), "{command:?}");
    }
    state
}
