//! Samples of commands, queries and replies about keys of any type.

use streams::command::{
    AddId, Command, ExpireCondition, ExpireTime, KeyCommand, ShardCommand, Stamp, Step, Transaction,
};
use streams::query::{KeyAttribute, Query};
use streams::reply::Reply;
use streams::{NoBlocks, ShardSettings, State};

use super::{add, b, entries};

pub(crate) fn commands() -> Vec<Command> {
    vec![
        expire(ExpireTime::InMs(-5), ExpireCondition::Always),
        expire(ExpireTime::InMs(i64::MAX), ExpireCondition::WithoutExpiry),
        expire(ExpireTime::AtMs(1_700_000_000_000), ExpireCondition::WithExpiry),
        expire(ExpireTime::AtMs(i64::MIN), ExpireCondition::Later),
        expire(ExpireTime::InMs(0), ExpireCondition::Earlier),
        expire(ExpireTime::InMs(1), ExpireCondition::WithExpiryEarlier),
        Command::Key(KeyCommand::Persist { key: b("orders") }),
        Command::Shard(ShardCommand::ExpireDue),
        Command::Key(KeyCommand::Rename { key: b("a"), to: b("b"), only_new: false }),
        Command::Key(KeyCommand::Copy { key: b("a"), to: b("b"), replace: true }),
        Command::Shard(ShardCommand::Flush),
        Command::Key(KeyCommand::Watch { keys: vec![b("a"), b("b")] }),
        Command::Transaction(Transaction::default()),
        Command::Transaction(Transaction {
            watched: vec![(b("a"), Some(300)), (b("b"), None)],
            steps: vec![
                Step::Command(add(AddId::Auto, None)),
                Step::Query(Query::Length { key: b("orders") }),
                Step::Command(Command::Shard(ShardCommand::Flush)),
            ],
        }),
        Command::Shard(ShardCommand::SetSettings(settings())),
    ]
}

pub(super) fn settings() -> ShardSettings {
    ShardSettings {
        revision: 300,
        block_entries_max: 10,
        block_bytes_max: 0,
        idempotence_ms: 100_000,
        idempotence_ids_max: 100,
        value_limits: None,
    }
}

fn expire(time: ExpireTime, condition: ExpireCondition) -> Command {
    Command::Key(KeyCommand::Expire { key: b("orders"), time, condition })
}

pub(crate) fn queries() -> Vec<Query> {
    let attribute = |attribute| Query::Object { key: b("orders"), attribute };
    vec![
        Query::Scan { position: 1 << 38, count: 10, pattern: None, only: None },
        Query::Scan { position: 0, count: 1, pattern: Some(b("o*")), only: None },
        Query::Keys { pattern: b("*") },
        Query::KeyAt { position: 300 },
        attribute(KeyAttribute::Encoding),
        attribute(KeyAttribute::References),
        attribute(KeyAttribute::IdleTime),
        attribute(KeyAttribute::Frequency),
        attribute(KeyAttribute::Bytes),
        Query::Lifetime { key: b("orders"), absolute: true, in_ms: false },
        Query::Lifetime { key: b("orders"), absolute: false, in_ms: true },
    ]
}

pub(crate) fn replies<E>() -> Vec<Reply<E>> {
    let resolved = Reply::Entries(entries());
    vec![
        Reply::Watched(vec![Some(300), None]),
        Reply::Transaction(vec![Reply::Ok, Reply::Resolved(Box::new(resolved)), Reply::Nil]),
        Reply::Transaction(Vec::new()),
        Reply::NoKey,
        Reply::Text(b("stream")),
        Reply::Signed(-2),
        Reply::Signed(i64::MIN),
        Reply::Signed(i64::MAX),
        Reply::Keys(vec![b("orders"), b("")]),
        Reply::Scanned { next: 1 << 38, keys: vec![b("orders")] },
    ]
}

/// A shard with a key that has an expiry.
pub(crate) fn expiring() -> State {
    let mut state = State::new();
    let mut apply = |now_ms: u64, command: Command| {
        state.apply(&NoBlocks, Stamp { now_ms }, &command).unwrap();
    };
    apply(1_000, add(AddId::Auto, None));
    apply(1_000, expire(ExpireTime::InMs(60_000), ExpireCondition::Always));
    state
}

/// A shard with a key that is watched.
pub(crate) fn watched() -> State {
    let mut state = expiring();
    let watch = Command::Key(KeyCommand::Watch { keys: vec![b("orders")] });
    state.apply(&NoBlocks, Stamp::default(), &watch).unwrap();
    state
}

/// A shard with settings of its own.
pub(crate) fn configured() -> State {
    let mut state = expiring();
    state
        .apply(&NoBlocks, Stamp::default(), &Command::Shard(ShardCommand::SetSettings(settings())))
        .unwrap();
    state
}
