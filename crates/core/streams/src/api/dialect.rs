//! The interface to the syntax of a script's calls. This crate doesn't know that syntax: the caller
//! supplies a `Dialect`, as it supplies blocks.

use bytes::Bytes;
use script::Value;

use super::command::{Stamp, Step};
use super::reply::{Entry, Reply};
use super::scripting::{Edition, Message, Script};

/// Translates between a script and the state machine.
///
/// Its results are part of what `apply` does. They may depend on the arguments alone, and must be
/// the same in every program that supports a format.
pub trait Dialect: Sync {
    /// Parses the command name and arguments of a script's call. `now` is the shard clock.
    fn parse(&self, words: &[Bytes], script: &Script, now: Stamp) -> Call;

    /// The path by which a [`Grant`](super::scripting::Grant) names the command of a call. `None` if scripts of this
    /// edition can't call it.
    fn path_of(
        &self,
        name: &[u8],
        first_argument: Option<&Bytes>,
        edition: Edition,
    ) -> Option<String>;

    /// Whether the command with this path acknowledges or removes something.
    fn removes(&self, path: &str) -> bool;

    /// The value that a script gets for a reply.
    fn value_of(&self, reply: &Reply<Entry>) -> Value;
}

/// A call of a script.
#[derive(Clone, Debug, PartialEq)]
pub enum Call {
    Step(Box<Step>),
    Publish(Message),
    /// The call needs no state, or is malformed. The script gets this value as the call's result.
    Answered(Value),
    /// The call exceeds a limit that Redis doesn't have: this is the error.
    OverLimit(Bytes),
}
