//! Samples of commands, queries and replies about strings.

use streams::command::{Command, ExpireTime, Stamp};
use streams::error::{Refusal, StringRefusal};
use streams::query::Query;
use streams::reply::Reply;
use streams::string::{Condition, Expiry, Extension, SetReply, StringAttribute, StringCommand};
use streams::{KeyType, NoBlocks, State};

use super::b;

pub(crate) fn commands() -> Vec<Command> {
    let set = |condition, expiry, reply| StringCommand::Set {
        pairs: vec![(b("a"), b("1")), (b("b"), b(""))],
        condition,
        expiry,
        reply,
    };
    let delete = |condition| StringCommand::DeleteIf { key: b("a"), condition };
    let extend =
        |extension| StringCommand::ExtendLock { key: b("a"), owner: b("1"), ms: 300, extension };
    let commands = [
        set(Condition::Always, Expiry::Set(ExpireTime::InMs(500)), SetReply::Ok),
        set(Condition::Missing, Expiry::Keep, SetReply::Previous),
        set(Condition::Exists, Expiry::Remove, SetReply::Flag),
        set(Condition::Equal(b("1")), Expiry::Keep, SetReply::Count),
        delete(Condition::NotEqual(b("1"))),
        delete(Condition::DigestEqual(b("0123456789abcdef"))),
        delete(Condition::DigestNotEqual(b("0123456789abcdef"))),
        StringCommand::GetExpire { key: b("a"), expiry: Expiry::Set(ExpireTime::AtMs(7)) },
        StringCommand::GetDelete { key: b("a") },
        StringCommand::Append { key: b("a"), suffix: b("0") },
        StringCommand::Increment { key: b("a"), by: -3 },
        StringCommand::Unlock { keys: vec![b("a"), b("b")], owner: b("1") },
        extend(Extension::Set),
        extend(Extension::Replace),
        extend(Extension::Add),
        StringCommand::LockLifetime { key: b("a"), owner: b("1") },
    ];
    commands.map(Command::String).into()
}

pub(crate) fn queries() -> Vec<Query> {
    let read = |attribute| Query::String { key: b("a"), attribute };
    let scan = |only| Query::Scan { position: 0, count: 10, pattern: None, only: Some(only) };
    vec![
        read(StringAttribute::Value),
        read(StringAttribute::Length),
        read(StringAttribute::Digest),
        Query::Strings { keys: vec![b("a"), b("b")] },
        scan(KeyType::Stream),
        scan(KeyType::String),
    ]
}

pub(crate) fn replies<E>() -> Vec<Reply<E>> {
    let refused = |refusal| Reply::Refused(Refusal::String(refusal));
    vec![
        Reply::Type(Some(KeyType::String)),
        Reply::Strings(vec![Some(b("1")), None]),
        Reply::Refused(Refusal::WrongType),
        refused(StringRefusal::NotInteger),
        refused(StringRefusal::Overflow),
        refused(StringRefusal::TooLong),
        refused(StringRefusal::Full),
        refused(StringRefusal::ConditionOnStream),
    ]
}

/// Two strings that expire.
pub(crate) fn state() -> State {
    let mut state = State::new();
    state.apply(&NoBlocks, Stamp { now_ms: 1_000 }, &commands()[0]).unwrap();
    state
}
