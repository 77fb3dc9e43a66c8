//! Samples of what format 16 adds.

use base::NodeId;
use streams::command::Command;
use streams::error::Refusal;
use streams::reply::Reply;
use streams::restriction::Restriction;
use streams::scripting::{Edition, Effect, Grant, Script, ScriptRefusal};
use streams::{Batch, CommandRun, Rules};

use crate::scripting::script;

pub(super) fn commands() -> Vec<Command> {
    let grant = Grant { commands: vec!["xadd".into()], key_patterns: vec!["app:*".into()] };
    let mut all = vec![
        Command::Script(Script {
            edition: Edition::Sixth,
            effect: Effect::Any,
            grants: Some(vec![grant]),
            ..script("return 1")
        }),
        crate::add_multi::to_both(),
    ];
    for former_name in [None, Some("old")] {
        for answered in [None, Some(1)] {
            let mut add = crate::request_ids::following(3, 2);
            let producer = add.producer.as_mut().unwrap();
            producer.former_name = former_name.map(Into::into);
            producer.answered = answered;
            all.extend(super::rules_15::in_each_form(add));
        }
    }
    all
}

pub(super) fn replies<E>() -> impl Iterator<Item = Reply<E>> {
    let refusals = [
        Refusal::TooManyIds(NodeId(2)),
        Refusal::Script(ScriptRefusal::CommandDenied("del".into())),
        Refusal::Script(ScriptRefusal::KeyDenied),
        Refusal::Script(ScriptRefusal::DiskFull),
        Refusal::ReplyNeedsMemory(70_000),
        Refusal::OutOfTurn,
        Refusal::LastIdDiffersIn { key: "s".into(), last_id: base::EntryId::new(7, 8) },
        Refusal::PartlyRepeated,
    ];
    refusals.into_iter().map(Reply::Refused)
}

pub(super) fn batch() -> Batch {
    let restriction = Restriction { admits_surplus_ids: false, ..Restriction::none(NodeId(2)) };
    let run = CommandRun {
        commands: vec![Command::Void],
        restrictions: vec![(0, restriction)],
        ..CommandRun::default()
    };
    Batch { rules: Rules::V16, runs: vec![run], ..Batch::default() }
}
