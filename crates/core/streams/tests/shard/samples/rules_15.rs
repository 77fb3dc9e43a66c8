//! Samples of what format 15 adds.

use base::NodeId;
use streams::collection::{End, MemberRange, SetOperation, StoreRange};
use streams::command::{Add, AddAll, Appends, CollectionCommand, Command, Stamp, StreamCommand};
use streams::error::Refusal;
use streams::query::Query;
use streams::reply::Reply;
use streams::restriction::{Intake, Restriction};
use streams::scripting::{Edition, KeyScope, Script};
use streams::{Batch, CommandRun, Rules, State};

use crate::request_ids::numbered;
use crate::script::command;
use crate::scripting::script;
use crate::stored::Stored;

const SET_LIMITS: &str = "set 1 limits 1000 2000";

pub(super) fn commands() -> Vec<Command> {
    let mut all = vec![
        command(SET_LIMITS),
        Command::Stream(StreamCommand::ExpireIds { key: "s".into() }),
        script_with(KeyScope::Declared),
        script_with(KeyScope::Slots),
        script_with(KeyScope::Shard),
        Command::Collection(CollectionCommand::StoreRange(Box::new(StoreRange {
            source: "a".into(),
            target: "b".into(),
            range: MemberRange::Ranks { first: 1, last: -2 },
            from: End::Highest,
            skipped: 3,
            count: 4,
        }))),
    ];
    all.extend([None, Some("o")].into_iter().flat_map(numbered_appends));
    all.push(script_with(KeyScope::Confined));
    all
}

fn numbered_appends(former_name: Option<&'static str>) -> [Command; 3] {
    let mut add = numbered("p", 8, 7);
    add.producer.as_mut().unwrap().former_name = former_name.map(Into::into);
    in_each_form(add)
}

/// An append alone, joined and atomic. Each form encodes the producer in its own way.
pub(super) fn in_each_form(add: Add) -> [Command; 3] {
    let options = add.options_for_joining().into_iter().collect();
    let joined = Appends::of([(&add.key, add.fields.iter())].into_iter()).with_options(options);
    let atomic = AddAll {
        key: add.key.clone(),
        last_id: None,
        producer: add.producer.clone(),
        entries: vec![add.fields.clone()],
    };
    [Command::Add(add), Command::AddEach(joined), Command::AddAll(atomic)]
}

fn script_with(scope: KeyScope) -> Command {
    Command::Script(Script { edition: Edition::Fifth, scope, ..script("return 1") })
}

pub(super) fn queries() -> Vec<Query> {
    let operations = [SetOperation::Difference, SetOperation::Intersection, SetOperation::Union];
    operations
        .map(|operation| Query::CombinedSets { keys: vec!["a".into(), "b".into()], operation })
        .into_iter()
        .chain([crate::trimmed_ids::range_after(base::EntryId::new(5, 1))])
        .collect()
}

pub(super) fn replies<E>() -> [Reply<E>; 4] {
    [
        Refusal::StringsFull { bytes_max: 1000 },
        Refusal::CollectionsFull { bytes_max: 2000 },
        Refusal::OutOfMemory(NodeId(2)),
        Refusal::Overtaken,
    ]
    .map(Reply::Refused)
}

pub(super) fn batch() -> Batch {
    let restriction = Restriction {
        closed_keys: ["a".into(), "b".into()].into(),
        admits_groups: false,
        intakes: [("a".into(), Intake { pending: 16, blocked: 0 })].into(),
        ..Restriction::none(NodeId(2))
    };
    let run = CommandRun {
        first: 7,
        commands: vec![Command::Void],
        restrictions: vec![(7, restriction)],
        ..CommandRun::default()
    };
    Batch { rules: Rules::V15, runs: vec![run], ..Batch::default() }
}

/// A shard with limits of its own, and with fingerprints of request ids.
pub(crate) fn state() -> State {
    let mut shard = Stored::under(Rules::V15);
    for line in [SET_LIMITS, "xadd s idmp p 1 * f v", "xadd s idmp q 1 * f v"] {
        shard.apply(Stamp { now_ms: 5 }, &command(line));
    }
    shard.state
}

/// A group with a snoozed entry that owes new entries a round. It has so many blocked ones that their checksum
/// stands for them in the hash.
pub(crate) fn state_with_snoozes() -> State {
    let mut shard = Stored::under(Rules::V15);
    let lines = [
        "ensure s g 0 maxdeliver 2 deadletter {s}d fairby k",
        "fetch s g ann 2",
        "settle s g 5-0 1 release after 100 5-1 2 retry",
        "fetch s g ann 1",
    ];
    for line in ["xadd s * k a"; 260].into_iter().chain(lines) {
        shard.apply(Stamp { now_ms: 5 }, &command(line));
    }
    shard.state
}

/// A stream that has recorded its greatest trimmed id.
pub(crate) fn state_with_trim() -> State {
    let mut shard = Stored::under(Rules::V15);
    for line in ["xadd s maxlen 1 * k a"; 3] {
        shard.apply(Stamp { now_ms: 5 }, &command(line));
    }
    shard.state
}
