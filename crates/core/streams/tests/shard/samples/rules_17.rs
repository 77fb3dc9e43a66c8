//! Samples of what format 17 adds.

use base::{EntryId, NodeId};
use streams::command::{
    Command, DeliveryCommand, ReadFrom, ReadGroup, ReadLimits, Receiver, SettlementCommand, Stamp,
    StreamCommand,
};
use streams::controls::Holds;
use streams::delivery::Token;
use streams::error::Refusal;
use streams::jobs::{End, JobResult, JobState, JobStates, WaitsFor};
use streams::query::Query;
use streams::reply::Reply;
use streams::restriction::Restriction;
use streams::{Batch, CommandRun, ReplyMemory, Rules, State};

use crate::script::command;
use crate::stored::Stored;

const ID: EntryId = EntryId::new(7, 8);

fn continued_read() -> ReadGroup {
    ReadGroup {
        group: "g".into(),
        consumer: "c".into(),
        limits: ReadLimits { entries: None, bytes: Some(100) },
        receiver: Receiver::ContinuedReply,
        streams: vec![("s".into(), ReadFrom::New)],
        ..ReadGroup::default()
    }
}

pub(super) fn commands() -> Vec<Command> {
    let lines = [
        "xcomplete s g 1 result",
        "xcancel s g 1 reason withdrawn",
        "settle s g 1 2 complete result",
        "xgroup setpolicy s g priorityby p keepoutcomes 1000",
        "xgroup patch s g priority_by,keep_outcomes_ms",
    ];
    let complete =
        |result| SettlementCommand::Complete { key: "s".into(), group: "g".into(), id: ID, result };
    let mut all = vec![Command::Delivery(DeliveryCommand::Read(continued_read()))];
    all.extend(lines.map(command));
    all.extend([JobResult::None, JobResult::Dropped].map(complete).map(Command::Settlement));
    all.push(Command::Stream(StreamCommand::ExpireOutcomes { key: "s".into() }));
    all
}

pub(super) fn queries() -> Vec<Query> {
    vec![
        Query::WouldDeliver(continued_read()),
        Query::Jobs { key: "s".into(), group: "g".into(), ids: vec![ID] },
        Query::Tokens {
            key: "s".into(),
            group: "g".into(),
            tokens: vec![Token { id: ID, number: 3 }],
        },
    ]
}

pub(super) fn replies<E>() -> [Reply<E>; 4] {
    let causes = [
        WaitsFor::Resume,
        WaitsFor::Job(ID),
        WaitsFor::Consumer,
        WaitsFor::Rate,
        WaitsFor::Place,
        WaitsFor::Turn,
    ];
    let ends =
        [End::DONE, End::Dead { reason: "rejected".into() }, End::Cancelled { reason: "".into() }];
    let mut states = vec![
        JobState::Unknown,
        JobState::Running { consumer: "c".into(), deliveries: 1 },
        JobState::Retrying { deliveries: 2, due_in_ms: 30, reason: "busy".into() },
        JobState::Parked { reason: "bad".into() },
    ];
    states.extend(causes.map(JobState::Waiting));
    states.extend(ends.map(|end| JobState::Ended { end, ended_ms: Some(9) }));
    [
        Reply::Jobs(JobStates {
            copies: Vec::new(),
            states,
            keeps_outcomes: true,
            progress: Vec::new(),
        }),
        Reply::Holds(Holds { blocked_by_level: vec![1, 0, 3, 0, 0], ..Holds::default() }),
        Reply::Refused(Refusal::PriorityBesideOrder),
        Reply::Refused(Refusal::TooManyCancelled),
    ]
}

/// Has levels, outcomes with a short and a long text, a cancelled run, and a cancelled job ahead.
pub(crate) fn state() -> State {
    let lines = [
        "ensure s g 0 fairby k perkey 1 priorityby p keepoutcomes 1000",
        "xaddall s k=a k=b k=c k=c p=5 p=1",
        "xreadgroup group g ann streams s >",
        "xcomplete s g 1-0 short",
        &format!("xcomplete s g 1-1 {}", "long".repeat(30)),
        "xcancel s g 1-2",
        "xadd s 2 k a",
        "xcancel s g 2",
    ];
    let mut shard = Stored::under(Rules::V17);
    lines.iter().for_each(|line| drop(shard.apply(Stamp { now_ms: 1 }, &command(line))));
    shard.state
}

pub(super) fn batch_with_rules() -> Batch {
    let restriction = Restriction { admits_outcomes: false, ..Restriction::none(NodeId(2)) };
    let run = CommandRun {
        commands: vec![Command::Void],
        restrictions: vec![(0, restriction)],
        ..CommandRun::default()
    };
    Batch { rules: Rules::V17, runs: vec![run], ..Batch::default() }
}

pub(super) fn batch() -> Batch {
    let memory = ReplyMemory {
        reserved: vec![(7, 70_000)],
        spare_bytes: 300,
        reply_bytes_max: Some(1 << 20),
        awaited: vec![2, 4],
    };
    let plain = CommandRun { first: 7, commands: vec![Command::Void], ..CommandRun::default() };
    let stating = CommandRun { reply_memory: Some(memory), ..plain.clone() };
    Batch { runs: vec![stating, plain], ..Batch::default() }
}
