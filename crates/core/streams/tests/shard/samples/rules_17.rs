//! Samples of what format 17 adds.

use streams::command::Command;
use streams::{Batch, CommandRun, ReplyMemory};

pub(super) fn batch() -> Batch {
    let memory = ReplyMemory {
        reserved: vec![(7, 70_000)],
        spare_bytes: 300,
        reply_bytes_max: Some(1 << 20),
        awaited: vec![2, 4],
    };
    let plain = CommandRun { first: 7, commands: vec![Command::Void], ..CommandRun::default() };
    let stating = CommandRun { reply_memory: Some(memory), ..plain.clone() };
    Batch { runs: vec![stating, plain], ..Batch::default() }
}
