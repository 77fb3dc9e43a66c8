//! What a write means for the [order](super::order) of its connection: whether it may append, and whether later appends
//! must wait for it.

use dialect::protocol::callable;
use script::Program;
use streams::Role;
use streams::command::Command;
use streams::scripting::{Effect, Script};

/// Whether a command may make entries appear in a stream.
pub(super) fn may_append(command: &Command) -> bool {
    command.with_steps().any(|step| match (step, step.role()) {
        (_, Role::Acknowledgement | Role::Other) => false,
        (Command::Script(script), _) => names_append(script),
        (_, Role::Append | Role::MayAppend) => true,
    })
}

/// Whether a command may write something that the reader of a later entry expects to find.
pub(super) fn is_preparation(command: &Command) -> bool {
    command.with_steps().any(|step| match (step, step.role()) {
        (Command::Transaction(_), _) | (_, Role::Append | Role::Acknowledgement) => false,
        (Command::Script(script), _) => script.effect > Effect::Reads,
        (_, Role::MayAppend | Role::Other) => true,
    })
}

fn names_append(script: &Script) -> bool {
    let Ok(program) = Program::decode(&script.program) else { return true };
    program.computes_names()
        || callable::named_by(&program).is_ok_and(|it| it.into_keys().any(callable::may_append))
}
