//! Samples of what format 15 adds.

use base::NodeId;
use streams::command::{Command, Stamp};
use streams::error::Refusal;
use streams::reply::Reply;
use streams::restriction::{Intake, Restriction};
use streams::{Batch, CommandRun, Rules, State};

use crate::script::command;
use crate::stored::Stored;

const SET_LIMITS: &str = "set 1 limits 1000 2000";

pub(super) fn commands() -> Vec<Command> {
    vec![command(SET_LIMITS), Command::ExpireIds { key: "s".into() }]
}

pub(super) fn replies<E>() -> [Reply<E>; 3] {
    [
        Refusal::StringsFull { bytes_max: 1000 },
        Refusal::CollectionsFull { bytes_max: 2000 },
        Refusal::OutOfMemory(NodeId(2)),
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
