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
    /// Such as `OK`. In a result it has no line ends, but need not be UTF-8.
    Status(Bytes),
    /// The code and the message, without a leading `-`. In a result it has no line ends, but need
    /// not be UTF-8.
    Error(Bytes),
    Array(Vec<Value>),
}

/// Runs the commands of a script.
pub trait Host {
    /// A fault that ends the run at once. No `pcall` catches it.
    type Stop;

    /// Runs a command. The first word is its name, in lower case, from one of
    /// [`Program::calls`](crate::Program::calls). A command that fails returns [`Value::Error`].
    ///
    /// The reply is charged to the run only after it exists, so the host bounds the size of a single
    /// reply and the work of a single command.
    fn call(&mut self, words: Vec<Bytes>) -> Result<Value, Self::Stop>;

    /// Learns what the run has cost, unless the host has stopped it. A host can thus bound several
    /// runs together.
    fn ended(&mut self, _cost: Cost) {}
}

/// What a run has used of its [limits](crate::limits).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cost {
    pub steps: usize,
    pub bytes: usize,
}
