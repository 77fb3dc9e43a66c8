//! A subset of Redis's Lua that is safe in a replicated state machine. It knows no command, stream
//! or shard, and uses no clock, randomness or I/O.
//!
//! [`compile()`] runs on the client's node. It turns a text into a [`Program`], or refuses it with the
//! line and the construct. [`run()`] runs on every replica. It never sees the text or the parser,
//! never recurses on a program, and ends within the budget that it is given.
//!
//! What [`run()`] does with a program is part of the log's format, down to the cost of a step and the
//! wording of an error, which a script can read. A change needs a new version of the encoding.

mod compile;
#[cfg(test)]
mod fuzz;
pub mod limits;
mod number;
mod program;
mod run;
mod template;
#[cfg(test)]
mod tests;
mod value;

pub use compile::{CompileError, compile};
pub use number::exact_text;
pub use program::{Access, COMPUTED_COMMANDS, CallSite, Damaged, Program, Version};
pub use run::run;
pub use value::{Cost, Ending, Host, Run, Value};
