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
use crate::value::{Cost, Ending, Host, Run};

/// Runs a program with its `KEYS` and `ARGV`, within a budget.
pub fn run<H: Host>(
    program: &Program,
    keys: &[Bytes],
    args: &[Bytes],
    budget: Cost,
    host: &mut H,
) -> Run<H::Stop> {
    let mut machine = Machine::new(program, keys, args, budget, host.takes_any_name());
    let mut pause = machine.advance();
    let ending = loop {
        pause = match pause {
            Pause::Command(words, on_error) => match host.call(words, machine.steps_left()) {
                Ok(reply) => machine.resume(reply, on_error),
                Err(stop) => break Ending::Stopped(stop),
            },
            Pause::End(result) => break Ending::Returned(result),
            Pause::Failed(error) => break Ending::Failed(error),
            Pause::OverLimit(error) => break Ending::OverLimit(error),
        };
    };
    Run { ending, cost: machine.cost() }
}
