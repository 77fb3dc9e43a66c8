//! The types that a script's run exchanges with its caller: replies, results and costs. Lua's own values
//! are not among them.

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
    /// A status reply, such as `OK`. In a script's result it has no line ends, but need not be UTF-8.
    Status(Bytes),
    /// An error reply: the code and the message, without a leading `-`. In a script's result it has no
    /// line ends, but need not be UTF-8.
    Error(Bytes),
    Array(Vec<Value>),
}

/// Runs the commands of a script.
pub trait Host {
    /// A reason to end the run at once. No `pcall` catches it.
    type Stop;

    /// Runs a command. The first word is its name, in lower case. The script has either spelled the
    /// name out (see [`Program::calls`](crate::Program::calls)), or computed it.
    /// A command that fails returns [`Value::Error`].
    ///
    /// The reply is charged to the run only after it exists, so the host bounds the size of a single
    /// reply. It takes from `steps_left` what a command costs beyond an ordinary one.
    fn call(&mut self, words: Vec<Bytes>, steps_left: &mut usize) -> Result<Value, Self::Stop>;

    /// Whether a script may compute the name of any command, and not only PUBLISH and SPUBLISH.
    fn takes_any_name(&self) -> bool {
        false
    }
}

/// The steps and bytes that a run of a script may use, or has used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cost {
    /// The amount of computation in steps. A step is one instruction, or work of a similar cost.
    pub steps: usize,
    /// The bytes that the script creates, passes to commands, gets from them and returns. The count never
    /// decreases during a run, so a limit on it bounds both the script's memory and the time spent copying.
    pub bytes: usize,
}

/// A finished run of a script: how it ended and what it cost. `S` is [`Host::Stop`].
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
    /// An error that the script has not caught, in the form of [`Value::Error`].
    Failed(Bytes),
    /// The script exceeded a limit that Redis doesn't have. The error text has the form of
    /// [`Value::Error`].
    OverLimit(Bytes),
    Stopped(S),
}
