//! Samples of what format 17 adds.

use streams::command::{Command, DeliveryCommand, ReadFrom, ReadGroup, ReadLimits, Receiver};
use streams::query::Query;
use streams::{Batch, CommandRun, ReplyMemory};

fn continued_read() -> ReadGroup {
    ReadGroup {
        group: "g".into(),
        consumer: "c".into(),
        limits: ReadLimits { entries: None, bytes: Some(100) },
        receiver: Receiver::ContinuedReply,
        streams: vec![("s".into(), ReadFrom::New)],
        ..ReadGroup::default()
    }
}

pub(super) fn commands() -> Vec<Command> {
    vec![Command::Delivery(DeliveryCommand::Read(continued_read()))]
}

pub(super) fn queries() -> Vec<Query> {
    vec![Query::WouldDeliver(continued_read())]
}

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
