//! A small shard that never changes, for fuzzing and for tests that only read.

use std::sync::Arc;

use base::{EntryId, ManualClock};
use streams::Texts;
use streams::command::{
    Add, AddId, Command, DeliveryCommand, GroupCommand, GroupStart, ReadFrom, ReadGroup,
    ReadLimits, Receiver, Stamp, StreamCommand,
};
use streams::error::{Refusal, StringRefusal};
use streams::reply::{Entry, Reply};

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

/// A refusal of each kind that the encoding knows, so that a new one is in the list by itself.
pub fn every_refusal() -> Vec<Refusal> {
    let encoded = Reply::<Entry>::Refused(Refusal::NoKey).encode();
    let before_tag = &encoded[..encoded.len() - 1];
    let mut all = Vec::new();
    for tag in 0..=u8::MAX {
        // The first byte of the fields may be a tag, too. The others are zeros, which are empty names.
        let with_fields = |first: u8| {
            let fields = [&[first][..], &[0; 16]].concat();
            (0..=fields.len()).find_map(|length| {
                let bytes = [before_tag, &[tag], &fields[..length]].concat();
                match Reply::<Entry>::decode(&bytes.into()) {
                    Ok(Reply::Refused(refusal)) => Some(refusal),
                    _ => None,
                }
            })
        };
        let mut of_tag = Vec::from_iter((0..=u8::MAX).filter_map(with_fields));
        of_tag.dedup();
        all.extend(of_tag);
    }
    assert!(all.contains(&Refusal::NoKey) && all.contains(&Refusal::String(StringRefusal::Full)));
    all
}
