//! Samples of what format 13 adds.

use base::EntryId;
use streams::clock::{AheadPage, TimeAhead};
use streams::command::{Command, ShardCommand};
use streams::error::Refusal;
use streams::id::StreamNumber;
use streams::long_range::RangeRest;
use streams::query::Query;
use streams::reply::Reply;
use streams::scripting::ScriptRefusal;

fn rest() -> RangeRest {
    RangeRest {
        key: "orders".into(),
        stream: StreamNumber(300),
        start: EntryId::new(1, 2),
        end: EntryId::new(3, 4),
        reverse: true,
        count: 16,
    }
}

pub(super) fn commands() -> Vec<Command> {
    vec![Command::Shard(ShardCommand::LowerClock), Command::Shard(ShardCommand::ClampTimes)]
}

pub(super) fn queries() -> Vec<Query> {
    vec![
        Query::RangeRest(rest()),
        Query::OldestUnacknowledged { key: "orders".into(), group: "workers".into() },
        Query::KeysAhead { position: 300 },
    ]
}

pub(super) fn replies<E: Clone>(entries: &[E]) -> Vec<Reply<E>> {
    let over_limit = Refusal::Script(ScriptRefusal::OverLimit("ERR too much".into()));
    vec![
        Reply::LongRange { entries: entries.to_vec(), rest: Box::new(rest()) },
        Reply::Refused(Refusal::ReadTooLarge),
        Reply::Refused(Refusal::PatternTooSlow),
        Reply::Refused(Refusal::Interrupted(Box::new(over_limit))),
        Reply::Refused(Refusal::TrimReadsTooMuch),
        Reply::Refused(Refusal::ClockAhead),
        Reply::KeysAhead(AheadPage {
            ahead_ms: 20_000,
            wrong_ms: 30_000,
            keys: TimeAhead::ALL.map(|time| ("orders".into(), time)).into(),
            next: 7,
        }),
    ]
}
