//! Samples of every type that is encoded.

pub(crate) mod collections;
mod console;
pub(crate) mod controls;
pub(crate) mod deliveries;
pub(crate) mod keys;
pub(crate) mod lists;
mod moves;
pub(crate) mod policies;
mod queues;
pub(crate) mod quotas;
pub(crate) mod rules_10;
pub(crate) mod rules_11;
mod rules_12;
mod rules_13;
pub(crate) mod rules_14;
pub(crate) mod rules_15;
mod rules_16;
pub(crate) mod rules_17;
pub(crate) mod rules_18;
pub(crate) mod rules_19;
pub(crate) mod scheduled;
mod scripting;
pub(crate) mod strings;

use base::{EntryId, Incarnation, NodeId};
use bytes::Bytes;
use streams::clock::Outage;
use streams::command::{
    Add, AddId, AutoClaim, Claim, Command, Delivered, DeliveryCommand, GroupCommand, GroupStart,
    Keep, KeyCommand, Nack, NackMode, Producer, ReadFrom, ReadGroup, ReadLimits, Receiver,
    References, SettlementCommand, Stamp, StreamCommand, Trim,
};
use streams::error::Refusal;
use streams::id::StreamNumber;
use streams::query::{After, Query};
use streams::reply::{
    Claimed, ConsumerFullInfo, ConsumerInfo, Deleted, Delivery, Entry, EntryRef, GroupFullInfo,
    GroupInfo, IdempotenceInfo, PendingDetail, PendingEntry, PendingSummary, PreviousDelivery,
    Reply, StreamFullInfo, StreamInfo, StreamSummary,
};
use streams::{Admit, Batch, CommandRun, NoBlocks, Origin, Rules, State, Texts};

fn b(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

fn id(ms: u64, seq: u64) -> EntryId {
    EntryId::new(ms, seq)
}

fn add(id: AddId, trim: Option<Trim>) -> Command {
    let fields = Texts::of([b("item"), b("7"), b(""), Bytes::from_static(&[0, 255])]);
    Command::Add(Add {
        key: b("orders"),
        id,
        fields,
        must_exist: trim.is_some(),
        trim,
        producer: None,
        last_id: None,
    })
}

fn add_once(name: Bytes, id: Bytes) -> Command {
    let Command::Add(plain) = add(AddId::Auto, None) else { unreachable!() };
    Command::Add(Add { producer: Some(Producer::new(name, id)), ..plain })
}

pub(crate) fn commands() -> Vec<Command> {
    [
        commands_of_batches(),
        policies::commands(),
        strings::commands(),
        deliveries::commands(),
        rules_10::commands(),
        moves::commands(),
        queues::commands(),
        scripting::commands(),
        rules_12::commands(),
        collections::commands(),
        rules_13::commands(),
        quotas::commands(),
        vec![crate::joined_appends::joined(&["a", "b", "a"].map(b), "v", Vec::new())],
        rules_14::commands(),
        lists::commands(),
        vec![crate::joined_appends::sample_with_options()],
        rules_15::commands(),
        rules_16::commands(),
        rules_17::commands(),
        rules_18::commands(),
        rules_19::commands(),
    ]
    .concat()
}

/// The commands in the golden batches, which must not change.
fn commands_of_batches() -> Vec<Command> {
    let key = b("orders");
    let group = b("workers");
    let consumer = b("alice");
    let (newest, from) = trims();
    let first = vec![
        add(AddId::Auto, None),
        add(AddId::Ms(1_700_000_000_000), Some(newest)),
        add(AddId::Exact(EntryId::MAX), Some(from)),
        Command::Stream(StreamCommand::Trim { key: key.clone(), trim: newest }),
        Command::Stream(StreamCommand::DeleteEntries {
            key: key.clone(),
            ids: vec![id(1, 2), EntryId::MIN],
            references: None,
        }),
        Command::Stream(StreamCommand::SetId {
            key: key.clone(),
            last_id: id(7, 8),
            entries_added: Some(9),
            max_deleted_id: None,
        }),
        Command::Group(GroupCommand::Create {
            key: key.clone(),
            group: group.clone(),
            start: GroupStart::Last,
            make_stream: true,
            entries_read: Some(4),
        }),
        Command::Group(GroupCommand::SetId {
            key: key.clone(),
            group: group.clone(),
            start: GroupStart::After(id(3, 3)),
            entries_read: None,
        }),
        Command::Group(GroupCommand::Destroy { key: key.clone(), group: group.clone() }),
        Command::Group(GroupCommand::CreateConsumer {
            key: key.clone(),
            group: group.clone(),
            consumer: consumer.clone(),
        }),
        Command::Group(GroupCommand::DeleteConsumer {
            key: key.clone(),
            group: group.clone(),
            consumer,
        }),
        Command::Delivery(DeliveryCommand::Read(read_group())),
        Command::Settlement(SettlementCommand::Ack {
            key: key.clone(),
            group: group.clone(),
            ids: vec![id(1, 0)],
        }),
        claim(None, None),
        claim(Some(Delivered::IdleMs(5)), Some(3)),
        claim(Some(Delivered::AtMs(6)), None),
        Command::Delivery(DeliveryCommand::AutoClaim(AutoClaim {
            key,
            group,
            consumer: b("eve"),
            min_idle_ms: 1,
            start: id(2, 0),
            count: 100,
            just_id: true,
        })),
        Command::Key(KeyCommand::Delete { keys: vec![b("a"), b("")] }),
        Command::Void,
        Command::Misplaced,
    ];
    [first, newer_commands(), keys::commands()].concat()
}

fn claim(delivered: Option<Delivered>, deliveries: Option<u64>) -> Command {
    Command::Delivery(DeliveryCommand::Claim(Claim {
        key: b("orders"),
        group: b("workers"),
        consumer: b("bob"),
        min_idle_ms: 60_000,
        ids: vec![id(1, 2), id(300, 4)],
        delivered,
        deliveries,
        force: deliveries.is_some(),
        just_id: deliveries.is_none(),
        last_id: deliveries.map(|_| id(9, 9)),
    }))
}

/// Commands added after the first release, in the order of the golden file.
fn newer_commands() -> Vec<Command> {
    let key = b("orders");
    let group = b("workers");
    let ids = vec![id(1, 2), id(300, 4)];
    let trim =
        |references| Trim { keep: Keep::Newest(9), approximate: true, limit: None, references };
    let mut commands =
        reads_within().map(|it| Command::Delivery(DeliveryCommand::Read(it))).to_vec();
    commands.extend([
        Command::Stream(StreamCommand::Trim { key: key.clone(), trim: trim(References::Acked) }),
        add(AddId::Auto, Some(trim(References::Delete))),
        Command::Stream(StreamCommand::DeleteEntries {
            key: key.clone(),
            ids: ids.clone(),
            references: Some(References::Keep),
        }),
        Command::Settlement(SettlementCommand::AckDelete {
            key: key.clone(),
            group: group.clone(),
            ids: ids.clone(),
            references: References::Acked,
        }),
        Command::Settlement(SettlementCommand::Nack(Nack {
            key: key.clone(),
            group,
            mode: NackMode::Fatal,
            ids,
            deliveries: Some(3),
            force: true,
            reason: Bytes::new(),
            delay_ms: None,
        })),
        Command::Stream(StreamCommand::Configure {
            key,
            duration_ms: Some(60_000),
            ids_max: None,
            retention: None,
        }),
        add_once(b("payments"), b("42")),
    ]);
    commands
}

fn read_group() -> ReadGroup {
    ReadGroup {
        receiver: Receiver::OwnReply,
        group: b("workers"),
        consumer: b("alice"),
        count: 10,
        limits: ReadLimits::default(),
        no_ack: true,
        claim_idle_ms: None,
        streams: vec![(b("a"), ReadFrom::New), (b("b"), ReadFrom::History(id(4, 5)))],
    }
}

fn trims() -> (Trim, Trim) {
    let keep = Keep::Newest(1000);
    let references = References::Keep;
    let newest = Trim { keep, approximate: true, limit: Some(50), references };
    let keep = Keep::From(id(5, u64::MAX));
    (newest, Trim { keep, approximate: false, limit: None, references })
}

fn reads_within() -> [ReadGroup; 2] {
    let limits = ReadLimits { entries: Some(300), bytes: Some(1 << 20) };
    [
        ReadGroup { limits, ..read_group() },
        ReadGroup { claim_idle_ms: Some(60_000), ..read_group() },
    ]
}

pub(crate) fn queries() -> Vec<Query> {
    let [_, claiming] = reads_within();
    let key = b("orders");
    let group = b("workers");
    let first = vec![
        Query::Length { key: key.clone() },
        Query::Range {
            key: key.clone(),
            start: EntryId::MIN,
            end: EntryId::MAX,
            count: Some(0),
            reverse: true,
            trimmed_up_to: None,
        },
        Query::Read {
            count: 5,
            limits: ReadLimits::default(),
            streams: vec![
                (b("a"), After::Id(id(1, 1))),
                (b("b"), After::Last),
                (b("c"), After::Newest),
            ],
        },
        Query::PendingSummary { key: key.clone(), group: group.clone() },
        Query::PendingRange {
            key: key.clone(),
            group: group.clone(),
            min_idle_ms: 9,
            start: id(1, 0),
            end: id(2, 0),
            count: 10,
            consumer: Some(b("alice")),
        },
        Query::Stream { key: key.clone() },
        Query::StreamFull { key: key.clone(), count: 10 },
        Query::Groups { key: key.clone() },
        Query::Consumers { key: key.clone(), group },
        Query::Exists { keys: vec![b("a"), b("b")] },
        Query::Type { key },
        Query::KeysCount,
        Query::WouldDeliver(read_group()),
        Query::LastIds { keys: vec![b("a"), b("b")] },
        Query::Read {
            count: 0,
            limits: ReadLimits { entries: None, bytes: Some(9) },
            streams: vec![(b("a"), After::Newest)],
        },
        Query::WouldDeliver(claiming),
    ];
    [
        first,
        keys::queries(),
        policies::queries(),
        strings::queries(),
        deliveries::queries(),
        rules_10::queries(),
        console::queries(),
        queues::queries(),
        collections::queries(),
        rules_13::queries(),
        quotas::queries(),
        rules_14::queries(),
        lists::queries(),
        rules_15::queries(),
        rules_17::queries(),
        rules_18::queries(),
        rules_19::queries(),
    ]
    .concat()
}

pub(crate) fn entry_refs() -> Vec<EntryRef> {
    let stream = StreamNumber(300);
    vec![EntryRef { stream, id: id(1, 2) }, EntryRef { stream, id: EntryId::MAX }]
}

pub(crate) fn entries() -> Vec<Entry> {
    let fields = Some(Texts::of(["item", "7"]));
    vec![Entry { id: id(1, 2), fields }, Entry { id: id(3, 4), fields: None }]
}

fn refusals() -> Vec<Refusal> {
    let key = b("orders");
    let group = b("workers");
    vec![
        Refusal::IdNotAbove,
        Refusal::IdsExhausted,
        Refusal::NoKey,
        Refusal::GroupNeedsKey,
        Refusal::NoGroupForRead { key: key.clone(), group: group.clone() },
        Refusal::NoGroup { key: key.clone(), group: group.clone() },
        Refusal::NoGroupForKey { key, group },
        Refusal::GroupExists,
        Refusal::SetIdBelowLast,
        Refusal::SetIdBelowDeleted,
        Refusal::SetIdBelowGivenDeleted,
        Refusal::SetIdAddedBelowLength,
        Refusal::Stale,
        Refusal::TooManyKept,
        Refusal::Misplaced,
        Refusal::NoFrequency,
        Refusal::TooBigToCopy,
        Refusal::TransactionReadsTooMuch,
        Refusal::NameTooLong,
        Refusal::AnswerTooLarge,
    ]
}

fn summary() -> StreamSummary {
    StreamSummary {
        length: 3,
        blocks_count: 2,
        tree_nodes_count: 4,
        last_id: id(9, 0),
        max_deleted_id: id(2, 0),
        entries_added: 300,
        first_id: id(5, 6),
        idempotence: None,
    }
}

fn group_info() -> GroupInfo {
    GroupInfo {
        name: b("workers"),
        consumers_count: 1,
        pending_count: 2,
        last_delivered_id: id(8, 0),
        entries_read: Some(7),
        lag: None,
        unread: None,
        nacked_count: None,
    }
}

fn group_full() -> GroupFullInfo {
    let detail =
        PendingDetail { id: id(5, 6), consumer: b("alice"), delivered_ms: 1000, deliveries: 2 };
    let consumer = ConsumerFullInfo {
        name: b("alice"),
        seen_ms: 2000,
        active_ms: Some(1000),
        pending_count: 1,
        pending: vec![detail.clone()],
    };
    GroupFullInfo { info: group_info(), pending: vec![detail], consumers: vec![consumer] }
}

/// XINFO with producers and released entries.
fn extended_descriptions<E: Clone>(entries: &[E]) -> [Reply<E>; 3] {
    let idempotence = Some(IdempotenceInfo {
        duration_ms: 86_400_000,
        ids_max: 10_000,
        producers_count: 2,
        ids_count: 300,
        added: 400,
        duplicates: 5,
        dropped: 6,
    });
    let summary = StreamSummary { idempotence, ..summary() };
    let info = GroupInfo { unread: Some(3), nacked_count: Some(1), ..group_info() };
    let group = GroupFullInfo { info: info.clone(), ..group_full() };
    let first = entries.first().cloned();
    let entries = entries.to_vec();
    let groups_count = 1;
    let groups = vec![group];
    let last = None;
    [
        Reply::Stream(Box::new(StreamInfo { summary: summary.clone(), groups_count, first, last })),
        Reply::StreamFull(Box::new(StreamFullInfo { summary, entries, groups })),
        Reply::Groups(vec![info]),
    ]
}

fn replies_of_streams_and_groups<E: Clone>(entries: &[E]) -> Vec<Reply<E>> {
    let all = entries.to_vec();
    let mut replies = vec![
        Reply::Ok,
        Reply::Nil,
        Reply::Count(1 << 40),
        Reply::Added(id(1_700_000_000_000, 3)),
        Reply::Entries(all.clone()),
        Reply::Ids(vec![id(1, 1), id(2, 2)]),
        Reply::Streams(vec![(b("a"), all.clone()), (b("b"), Vec::new())]),
        Reply::AutoClaimed {
            next: id(6, 0),
            claimed: Claimed::Entries(all.clone()),
            deleted: vec![id(4, 4)],
        },
        Reply::AutoClaimed {
            next: EntryId::MIN,
            claimed: Claimed::Ids(vec![id(5, 5)]),
            deleted: Vec::new(),
        },
        Reply::PendingSummary(PendingSummary {
            total: 4,
            range: Some((id(1, 0), id(4, 0))),
            consumers: vec![(b("alice"), 4)],
        }),
        Reply::Pending(vec![PendingEntry {
            id: id(1, 0),
            consumer: b("alice"),
            idle_ms: Some(12),
            deliveries: 2,
        }]),
        Reply::Stream(Box::new(StreamInfo {
            summary: summary(),
            groups_count: 1,
            first: all.first().cloned(),
            last: None,
        })),
        Reply::StreamFull(Box::new(StreamFullInfo {
            summary: summary(),
            entries: all,
            groups: vec![group_full()],
        })),
        Reply::Groups(vec![group_info()]),
        Reply::Consumers(vec![ConsumerInfo {
            name: b("alice"),
            pending_count: 2,
            idle_ms: 3,
            inactive_ms: None,
        }]),
        Reply::Type(Some(streams::KeyType::Stream)),
    ];
    let previous = |idle_ms, deliveries| Some(PreviousDelivery { idle_ms, deliveries });
    let deliveries = entries.iter().cloned().zip([previous(900, 3), None]);
    let deliveries = deliveries.map(|(entry, previous)| Delivery { entry, previous }).collect();
    replies.extend(refusals().into_iter().map(Reply::Refused));
    replies.push(Reply::Deliveries(vec![(b("a"), deliveries), (b("b"), Vec::new())]));
    let pending =
        |consumer, idle_ms| PendingEntry { id: id(1, 0), consumer, idle_ms, deliveries: 2 };
    let released = vec![pending(b("alice"), Some(12)), pending(b(""), None)];
    replies.push(Reply::Deleted(vec![Deleted::Missing, Deleted::Done, Deleted::Kept]));
    replies.push(Reply::Pending(released));
    replies
}

/// A sample of every reply. New ones go to the end, so that the golden bytes of the others stay.
pub(crate) fn replies<E: Clone>(entries: &[E]) -> Vec<Reply<E>> {
    let mut replies = replies_of_streams_and_groups(entries);
    replies.extend(keys::replies());
    replies.extend(extended_descriptions(entries));
    replies.extend(policies::replies());
    replies.extend(strings::replies());
    replies.extend(deliveries::replies(entries));
    replies.extend(rules_10::replies(entries));
    replies.extend(console::replies());
    replies.extend(moves::replies());
    replies.push(Reply::Refused(Refusal::ArchiveDamaged));
    replies.extend(queues::replies());
    replies.extend(scripting::replies());
    replies.extend(rules_13::replies(entries));
    replies.extend(quotas::replies());
    replies
        .extend([Refusal::ScheduledNameInvalid, Refusal::ScheduledTooFarAhead].map(Reply::Refused));
    replies.extend(collections::replies());
    replies.extend(rules_14::replies());
    replies.extend(lists::replies());
    replies.extend(rules_15::replies());
    replies.extend(rules_16::replies());
    replies.extend(rules_17::replies());
    replies.extend(rules_18::replies(entries));
    replies.extend(rules_19::replies());
    replies
}

fn origin() -> Origin {
    let incarnation = Incarnation { count: 3, random: 0x0123_4567_89ab_cdef };
    Origin { node: NodeId(2), read_session: None, incarnation }
}

pub(crate) fn batches() -> Vec<Batch> {
    let stamp = Stamp { now_ms: 1_700_000_000_000 };
    let run = CommandRun {
        origin: origin(),
        first: 7,
        lowest_unanswered: 5,
        commands: commands_of_batches(),
        ..CommandRun::default()
    };
    let empty = CommandRun {
        origin: origin(),
        first: 1,
        lowest_unanswered: 1,
        commands: Vec::new(),
        ..CommandRun::default()
    };
    let skipping = CommandRun { skips: true, ..run.clone() };
    let read_session = Some(streams::ReadSession(200));
    let standing = CommandRun { origin: Origin { read_session, ..origin() }, ..empty.clone() };
    vec![
        Batch { stamp, rules: Rules::V1, outage: None, runs: vec![run, empty.clone()] },
        Batch::default(),
        Batch { stamp, rules: Rules::V1, outage: None, runs: vec![skipping, empty.clone()] },
        Batch { stamp, rules: Rules::V10, outage: None, runs: vec![empty.clone()] },
        Batch { stamp, rules: Rules::V11, outage: None, runs: vec![empty.clone()] },
        Batch { stamp, rules: Rules::V12, outage: None, runs: vec![empty.clone()] },
        Batch { stamp, rules: Rules::V12, outage: None, runs: vec![empty.clone(), standing] },
        Batch { stamp, rules: Rules::V13, outage: None, runs: vec![empty.clone()] },
        Batch { stamp, rules: Rules::V14, outage: None, runs: vec![empty.clone()] },
        Batch {
            stamp,
            rules: Rules::V1,
            outage: Some(Outage { from_ms: 5, until_ms: 300 }),
            runs: vec![empty],
        },
        rules_15::batch(),
        rules_16::batch(),
        rules_17::batch(),
        rules_17::batch_with_rules(),
        rules_18::batch(),
        rules_18::batch_with_restriction(),
        rules_19::batch(),
    ]
}

/// A shard with streams, groups, pending entries, deletions and a session.
pub(crate) fn state() -> State {
    let mut state = State::new();
    let blocks = NoBlocks;
    let mut sequence = streams::SEQUENCE_FIRST;
    let mut apply = |now_ms: u64, command: Command| {
        assert_eq!(state.admit(&origin(), sequence, sequence.saturating_sub(3)), Admit::Apply);
        let applied = state.apply(&blocks, Stamp { now_ms }, &command).unwrap();
        state.keep(&origin(), sequence, &applied.reply);
        sequence += 1;
    };
    for number in 0..120 {
        apply(1_000 + number / 7, add(AddId::Auto, None));
    }
    let key = b("orders");
    let group = b("workers");
    let create = |group: Bytes, start| {
        Command::Group(GroupCommand::Create {
            key: b("orders"),
            group,
            start,
            make_stream: false,
            entries_read: None,
        })
    };
    apply(2_000, create(group.clone(), GroupStart::After(EntryId::MIN)));
    apply(2_000, create(b("idle"), GroupStart::Last));
    let read = |consumer, count| {
        let streams = vec![(b("orders"), ReadFrom::New)];
        let group = b("workers");
        Command::Delivery(DeliveryCommand::Read(ReadGroup {
            group,
            consumer,
            count,
            streams,
            no_ack: false,
            ..read_group()
        }))
    };
    apply(2_100, read(b("alice"), 4));
    apply(2_200, read(b("bob"), 3));
    apply(
        2_300,
        Command::Group(GroupCommand::CreateConsumer {
            key: key.clone(),
            group,
            consumer: b("eve"),
        }),
    );
    apply(
        2_400,
        Command::Stream(StreamCommand::DeleteEntries {
            key,
            ids: vec![id(1_000, 0), id(1_001, 3), id(1_016, 6)],
            references: None,
        }),
    );
    apply(2_500, Command::Key(KeyCommand::Delete { keys: vec![b("none")] }));
    apply(2_600, read(b("alice"), 2));
    state
}

/// A shard with producers, and with pending entries that were released or deleted.
pub(crate) fn state_marked() -> State {
    let mut state = State::new();
    let blocks = NoBlocks;
    let mut apply = |now_ms: u64, command: Command| {
        state.apply(&blocks, Stamp { now_ms }, &command).unwrap();
    };
    let key = b("orders");
    let group = b("workers");
    apply(100, add_once(b("payments"), b("41")));
    apply(101, add_once(b("payments"), b("42")));
    apply(102, add_once(b("refunds"), b("42")));
    apply(103, add_once(b("refunds"), b("42")));
    apply(
        104,
        Command::Stream(StreamCommand::Configure {
            key: key.clone(),
            duration_ms: Some(5000),
            ids_max: Some(1),
            retention: None,
        }),
    );
    let start = GroupStart::After(EntryId::MIN);
    let make_stream = false;
    let entries_read = None;
    let of = key.clone();
    let name = group.clone();
    apply(
        105,
        Command::Group(GroupCommand::Create {
            key: of,
            group: name,
            start,
            make_stream,
            entries_read,
        }),
    );
    let streams = vec![(key.clone(), ReadFrom::New)];
    let consumer = b("alice");
    let read = ReadGroup { group: group.clone(), consumer, streams, ..ReadGroup::default() };
    apply(106, Command::Delivery(DeliveryCommand::Read(read.clone())));
    let nack = |ids| Nack {
        key: b("orders"),
        group: b("workers"),
        mode: NackMode::Fail,
        ids,
        deliveries: None,
        force: false,
        reason: Bytes::new(),
        delay_ms: None,
    };
    apply(107, Command::Settlement(SettlementCommand::Nack(nack(vec![id(102, 0)]))));
    apply(
        108,
        Command::Stream(StreamCommand::DeleteEntries {
            key,
            ids: vec![id(100, 0)],
            references: None,
        }),
    );
    apply(
        200,
        Command::Delivery(DeliveryCommand::Read(ReadGroup {
            claim_idle_ms: Some(90),
            count: 2,
            ..read
        })),
    );
    apply(201, Command::Settlement(SettlementCommand::Nack(nack(vec![id(102, 0)]))));
    state
}
