//! A small shard that never changes, for fuzzing and for tests that only read.

use std::sync::Arc;

use base::{EntryId, ManualClock};
use streams::Texts;
use streams::command::{
    Add, AddId, Command, DeliveryCommand, GroupCommand, GroupStart, ReadFrom, ReadGroup,
    ReadLimits, Receiver, Stamp, StreamCommand,
};

use crate::FakeShards;

/// The time of every command.
pub const NOW: Stamp = Stamp { now_ms: 1_700_000_000_000 };

/// One shard with a few entries and groups. Each command is applied to a copy of it.
pub fn shard() -> Arc<FakeShards> {
    let shards = FakeShards::new(1, Arc::new(ManualClock::at(NOW.now_ms)));
    contents().iter().for_each(|command| drop(shards.apply(command)));
    shards.inner.lock().is_frozen = true;
    Arc::new(shards)
}

/// The stream `s` has a deleted entry, a group with pending entries and one without. The stream `t`
/// has the last possible id.
fn contents() -> Vec<Command> {
    let id = |ms| EntryId::new(ms, 1);
    let add = |key: &'static str, id, fields: &[&str]| {
        let fields = Texts::of(fields);
        Command::Add(Add { key: key.into(), id: AddId::Exact(id), fields, ..Add::default() })
    };
    let create = |group: &'static str| {
        Command::Group(GroupCommand::Create {
            key: "s".into(),
            group: group.into(),
            start: GroupStart::After(EntryId::MIN),
            make_stream: false,
            entries_read: None,
        })
    };
    let read = ReadGroup {
        group: "g".into(),
        consumer: "c".into(),
        count: 2,
        limits: ReadLimits::default(),
        no_ack: false,
        claim_idle_ms: None,
        receiver: Receiver::OwnReply,
        streams: vec![("s".into(), ReadFrom::New)],
    };
    vec![
        add("s", id(1), &["f", "1"]),
        add("s", id(2), &["f", "2", "g", "3"]),
        add("s", id(3), &["f", "4"]),
        create("g"),
        Command::Delivery(DeliveryCommand::Read(read)),
        create("h"),
        Command::Stream(StreamCommand::DeleteEntries {
            key: "s".into(),
            ids: vec![id(1)],
            references: None,
        }),
        add("t", EntryId::MAX, &["f", "v"]),
    ]
}
