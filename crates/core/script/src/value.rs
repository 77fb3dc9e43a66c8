//! What a script exchanges with the world around it. Never a value of Lua itself.

use bytes::Bytes;

/// The reply of a command, or the result of a script.
///
/// A script speaks RESP2, whatever its client speaks: as in Redis, it gets a map as a flat list, and
/// its `true` and `false` become 1 and nil.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    Nil,
    Integer(i64),
    Bulk(Bytes),
    /// A status reply, such as `OK`. In a result it has no line ends, but need not be UTF-8.
    Status(Bytes),
    /// The code and the message, without a leading `-`. In a result it has no line ends, but need
    /// not be UTF-8.
    Error(Bytes),
    Array(Vec<Value>),
}

/// Runs the commands of a script.
pub trait Host {
    /// A reason to end the run at once. No `pcall` catches it.
    type Stop;

    /// Runs a command. The first word is its name, in lower case, from one of
    /// [`Program::calls`](crate::Program::calls). A command that fails returns [`Value::Error`].
    ///
    /// The reply is charged to the run only after it exists, so the host bounds the size of a single
    /// reply. It takes from `steps_left` what a command costs beyond an ordinary one.
    fn call(&mut self, words: Vec<Bytes>, steps_left: &mut usize) -> Result<Value, Self::Stop>;
}

/// What a run may use, or has used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cost {
    /// A step is an instruction, or work of a similar cost.
    pub steps: usize,
    /// What it creates, passes to commands, gets from them and returns. Nothing is given back before
    /// the run ends, so this bounds both its memory and the time for copying.
    pub bytes: usize,
}

/// A run that is over. `S` is [`Host::Stop`].
#[derive(Debug, PartialEq, Eq)]
pub struct Run<S> {
    pub ending: Ending<S>,
    pub cost: Cost,
}

/// How a run has ended. The commands that it has called are not undone here.
#[derive(Debug, PartialEq, Eq)]
pub enum Ending<S> {
    /// The script's result, which may be an error of its own.
    Returned(Value),
    /// The error for a limit that Redis doesn't have, as in [`Value::Error`].
    OverLimit(Bytes),
    Stopped(S),
}
