//! Runs a program. The result depends on nothing but the program, its keys and arguments, and the
//! replies of the host.

mod arguments;
mod budget;
mod convert;
mod error;
mod format;
mod heap;
mod item;
mod json;
mod library;
mod loops;
mod machine;
mod operators;
mod pattern;
mod search;
mod stack;
mod table;

use bytes::Bytes;
use machine::{Machine, Pause};

use crate::program::Program;
use crate::value::{Host, Value};

/// Runs a program with its `KEYS` and `ARGV`.
///
/// An error of the script, or the end of a budget, is a [`Value::Error`]. As in Redis, the commands
/// that ran before it are not undone.
pub fn run<H: Host>(
    program: &Program,
    keys: &[Bytes],
    args: &[Bytes],
    host: &mut H,
) -> Result<Value, H::Stop> {
    let mut machine = Machine::new(program, keys, args);
    let mut pause = machine.advance();
    loop {
        pause = match pause {
            Pause::Command(words, on_error) => machine.resume(host.call(words)?, on_error),
            Pause::End(result) => {
                host.ended(machine.cost());
                return Ok(result);
            }
        };
    }
}
