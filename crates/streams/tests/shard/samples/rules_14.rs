//! Samples of what format 14 adds.

use streams::command::Command;
use streams::error::Refusal;
use streams::policy::PolicyOption;
use streams::reply::Reply;
use streams::scripting::{Edition, Effect, Script};

use crate::script::command;

pub(super) fn commands() -> Vec<Command> {
    let all_names = Vec::from_iter(PolicyOption::ALL.iter().map(|it| it.row().name)).join(",");
    let patch = format!("xgroup patch s g {all_names} ackwait 5 backoff 1,2 protect fairby k");
    // With every combination of the flags that say which options follow.
    let lone_dead_letters = (0..8).map(|flags| {
        let option = |flag, text| if flags & flag == 0 { "" } else { text };
        let options = [option(1, " protect"), option(2, " jitter 5"), option(4, " maxbacklog 9")];
        format!("xgroup setpolicy s g deadletter {{s}}d{}", options.concat())
    });
    let lines = Vec::from_iter([patch].into_iter().chain(lone_dead_letters));
    let script = Script {
        program: "program".into(),
        keys: Vec::new(),
        args: Vec::new(),
        effect: Effect::Grows,
        entry_bytes_max: 100,
        edition: Edition::Fourth,
        channels: None,
    };
    lines.iter().map(|line| command(line)).chain([Command::Script(script)]).collect()
}

pub(super) fn replies<E>() -> Vec<Reply<E>> {
    vec![Reply::Refused(Refusal::PolicyIncomplete(PolicyOption::PerKey))]
}
