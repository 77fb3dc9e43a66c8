//! Samples of scripts, their replies and their refusals.

use streams::command::Command;
use streams::error::Refusal;
use streams::reply::Reply;
use streams::scripting::{Edition, Effect, Item, KeyScope, Script, ScriptRefusal};

use super::b;

pub(crate) fn commands() -> Vec<Command> {
    let script = |effect, edition| {
        Command::Script(Script {
            program: b("program"),
            keys: vec![b("s"), b("t")],
            args: vec![b("7")],
            effect,
            entry_bytes_max: 1000,
            edition,
            scope: KeyScope::Declared,
            grants: None,
            channels: None,
        })
    };
    vec![
        script(Effect::Reads, Edition::First),
        script(Effect::Changes, Edition::First),
        script(Effect::Grows, Edition::First),
        script(Effect::Grows, Edition::Second),
    ]
}

pub(crate) fn replies<E>() -> Vec<Reply<E>> {
    let refused = |refusal| Reply::Refused(Refusal::Script(refusal));
    vec![
        Reply::Script(vec![Item::Nil]),
        Reply::Script(vec![
            Item::List(4),
            Item::Integer(-7),
            Item::List(1),
            Item::Text(b("text")),
            Item::Status(b("OK")),
            Item::Error(b("ERR no")),
        ]),
        refused(ScriptRefusal::UndeclaredKey(b("s"))),
        refused(ScriptRefusal::ReadOnly),
        refused(ScriptRefusal::OverBudget),
        refused(ScriptRefusal::Undecodable),
    ]
}
