//! The cost of commands and queries: which blocks they read, how much a checkpoint writes, and how
//! much one read delivers.

use super::samples;
use super::stored::Stored;
use base::EntryId;
use bytes::Bytes;
use streams::command::{
    Add, AddId, AutoClaim, Claim, Command, DeliveryCommand, GroupCommand, GroupStart, Keep,
    KeyCommand, ReadFrom, ReadGroup, ReadLimits, References, SettlementCommand, ShardCommand,
    Stamp, Step, StreamCommand, Transaction, Trim,
};
use streams::error::Refusal;
use streams::limits::{NAME_BYTES_MAX, READ_BYTES_ALL_MAX, READ_TEXTS_MAX};
use streams::query::{After, Query};
use streams::reply::{Entry, Reply};
use streams::{Rules, ShardSettings, Texts};

const STAMP: Stamp = Stamp { now_ms: 10 };

fn key() -> Bytes {
    Bytes::from_static(b"s")
}

fn group() -> Bytes {
    Bytes::from_static(b"g")
}

fn add(value: Bytes) -> Command {
    let fields = Texts::of([Bytes::from_static(b"f"), value]);
    Command::Add(Add {
        key: key(),
        id: AddId::Auto,
        fields,
        must_exist: false,
        trim: None,
        producer: None,
        last_id: None,
    })
}

fn trim(newest: u64, approximate: bool) -> Trim {
    let limit = Some(0).filter(|_| approximate);
    Trim { keep: Keep::Newest(newest), approximate, limit, references: References::Keep }
}

fn id(seq: u64) -> EntryId {
    EntryId::new(10, seq)
}

fn read_group(count: u64, from: ReadFrom) -> ReadGroup {
    let group = group();
    let consumer = Bytes::from_static(b"c");
    ReadGroup { group, consumer, count, streams: vec![(key(), from)], ..ReadGroup::default() }
}

/// A stream of `entries` entries and a group at its start. The sealed blocks are only in the store.
fn shard(entries: u64) -> Stored {
    filled(Stored::default(), entries)
}

/// As [`shard`], under the last rules that cut a request short at a limit. Their replies show where it is.
fn cutting_shard(entries: u64) -> Stored {
    filled(Stored::under(Rules::V12), entries)
}

/// Asserts that the newest rules refuse a command as a whole.
#[track_caller]
fn assert_refused_whole(shard: &Stored, command: &Command) {
    assert!(matches!(shard.upgraded().apply(STAMP, command), Reply::Refused(it) if it.is_limit()));
}

fn filled(mut shard: Stored, entries: u64) -> Stored {
    for number in 0..entries {
        shard.apply(STAMP, &add(Bytes::from(number.to_string())));
    }
    let start = GroupStart::After(EntryId::MIN);
    let key = key();
    let group = group();
    let make_stream = false;
    let entries_read = None;
    let create =
        Command::Group(GroupCommand::Create { key, group, start, make_stream, entries_read });
    shard.apply(STAMP, &create);
    shard.evict();
    shard
}

#[test]
fn a_command_that_needs_no_entry_reads_no_block() {
    let mut shard = shard(1000);
    shard.apply(STAMP, &Command::Delivery(DeliveryCommand::Read(read_group(500, ReadFrom::New))));
    shard.evict();
    let none = |command: Command| assert_eq!(shard.blocks_read(STAMP, &command), 0, "{command:?}");
    none(add(Bytes::new()));
    none(Command::Settlement(SettlementCommand::Ack {
        key: key(),
        group: group(),
        ids: vec![id(1), id(499)],
    }));
    none(Command::Stream(StreamCommand::Trim { key: key(), trim: trim(250, true) }));
    none(Command::Stream(StreamCommand::Trim { key: key(), trim: trim(300, false) }));
    none(Command::Stream(StreamCommand::Trim { key: key(), trim: trim(0, false) }));
    none(Command::Key(KeyCommand::Delete { keys: vec![key()] }));
    none(Command::Stream(StreamCommand::DeleteEntries {
        key: key(),
        ids: vec![EntryId::new(9, 0), EntryId::new(11, 0)],
        references: None,
    }));
    // A pending id in a block without deletions still exists.
    none(Command::Delivery(DeliveryCommand::Read(read_group(0, ReadFrom::History(EntryId::MIN)))));
    none(Command::Delivery(DeliveryCommand::AutoClaim(AutoClaim {
        key: key(),
        group: group(),
        consumer: Bytes::from_static(b"d"),
        min_idle_ms: 0,
        start: EntryId::MIN,
        count: 100,
        just_id: false,
    })));
    let none = |query: Query| assert_eq!(shard.blocks_read_by_query(STAMP, &query), 0, "{query:?}");
    let whole = |consumer| Query::PendingRange {
        key: key(),
        group: group(),
        min_idle_ms: 0,
        start: EntryId::MIN,
        end: EntryId::MAX,
        count: 1000,
        consumer,
    };
    none(Query::Length { key: key() });
    none(Query::PendingSummary { key: key(), group: group() });
    none(whole(None));
    none(whole(Some(Bytes::from_static(b"c"))));
    none(Query::Groups { key: key() });
    none(Query::Stream { key: key() });
    none(Query::WouldDeliver(read_group(0, ReadFrom::New)));
}

#[test]
fn a_trim_reads_only_blocks_with_referenced_entries() {
    let mut shard = shard(1000);
    let trim_all = |references| Trim { references, ..trim(0, false) };
    let blocks_read = |shard: &Stored, references| {
        let trim = trim_all(references);
        shard.blocks_read(STAMP, &Command::Stream(StreamCommand::Trim { key: key(), trim }))
    };
    // The group has read nothing, so it refers to every entry and the trim ends at once.
    assert_eq!(blocks_read(&shard, References::Acked), 0);
    shard.apply(STAMP, &Command::Delivery(DeliveryCommand::Read(read_group(0, ReadFrom::New))));
    assert_eq!(blocks_read(&shard, References::Delete), 0);
    let ids = (0..1000).filter(|seq| *seq != 450).map(id).collect();
    shard.apply(
        STAMP,
        &Command::Settlement(SettlementCommand::Ack { key: key(), group: group(), ids }),
    );
    shard.evict();
    // Only the block with the referenced entry is read.
    assert_eq!(blocks_read(&shard, References::Acked), 1);
    let command =
        Command::Stream(StreamCommand::Trim { key: key(), trim: trim_all(References::Acked) });
    assert_eq!(shard.apply(STAMP, &command), Reply::Count(999));
}

/// Otherwise each XADD with MINID and DELREF or ACKED would read the whole stream.
#[test]
fn a_trim_by_id_that_removes_nothing_reads_nothing() {
    let mut shard = shard(1000);
    shard.apply(STAMP, &Command::Delivery(DeliveryCommand::Read(read_group(0, ReadFrom::New))));
    shard.evict();
    for references in [References::Keep, References::Delete, References::Acked] {
        let trim = Trim { keep: Keep::From(id(0)), references, ..trim(0, false) };
        assert_eq!(
            shard.blocks_read(STAMP, &Command::Stream(StreamCommand::Trim { key: key(), trim })),
            0,
            "{references:?}"
        );
    }
}

#[test]
fn a_command_reads_only_the_blocks_of_the_entries_it_needs() {
    let shard = shard(1000);
    let blocks_read = |command: Command| shard.blocks_read(STAMP, &command);
    assert_eq!(
        blocks_read(Command::Stream(StreamCommand::DeleteEntries {
            key: key(),
            ids: vec![id(150), id(151)],
            references: None
        })),
        1
    );
    assert_eq!(
        blocks_read(Command::Stream(StreamCommand::DeleteEntries {
            key: key(),
            ids: vec![id(150), id(250), id(950)],
            references: None
        })),
        2
    );
    assert_eq!(
        blocks_read(Command::Stream(StreamCommand::Trim { key: key(), trim: trim(250, false) })),
        1
    );
    assert_eq!(
        blocks_read(Command::Delivery(DeliveryCommand::Read(read_group(10, ReadFrom::New)))),
        1
    );
    assert_eq!(
        blocks_read(Command::Delivery(DeliveryCommand::Read(read_group(150, ReadFrom::New)))),
        2
    );
    let range = |start, end, count, reverse| {
        shard.blocks_read_by_query(
            STAMP,
            &Query::Range { key: key(), start, end, count, reverse, trimmed_up_to: None },
        )
    };
    assert_eq!(range(id(120), id(130), None, false), 1);
    assert_eq!(range(id(199), id(200), None, true), 2);
    assert_eq!(range(EntryId::MIN, EntryId::MAX, Some(1), false), 1);
    assert_eq!(range(EntryId::MIN, EntryId::MAX, Some(1), true), 0);
    assert_eq!(range(EntryId::MIN, EntryId::MAX, None, false), 9);
}

#[test]
fn a_checkpoint_writes_what_changed() {
    let mut shard = shard(20_000);
    shard.apply(STAMP, &Command::Delivery(DeliveryCommand::Read(read_group(0, ReadFrom::New))));
    shard.evict();
    let mut parts = |command: Command| {
        shard.apply(STAMP, &command);
        let checkpoint = shard.state.checkpoint();
        let count = (checkpoint.put.len(), checkpoint.removed.len());
        shard.store(checkpoint);
        shard.state.release();
        count
    };
    // The stream and its open block.
    assert_eq!(
        parts(add(Bytes::new())),
        (4, 0),
        "also the block that was sealed, and a chunk of the index"
    );
    assert_eq!(parts(add(Bytes::new())), (2, 0));
    // One chunk of pending entries.
    assert_eq!(
        parts(Command::Settlement(SettlementCommand::Ack {
            key: key(),
            group: group(),
            ids: vec![id(7_000)]
        })),
        (1, 0)
    );
    // The stream and one chunk of the index.
    assert_eq!(
        parts(Command::Stream(StreamCommand::DeleteEntries {
            key: key(),
            ids: vec![id(7_000)],
            references: None
        })),
        (2, 0)
    );
    // The stream and two chunks of the index; ten blocks are obsolete.
    assert_eq!(
        parts(Command::Stream(StreamCommand::Trim { key: key(), trim: trim(19_001, true) })),
        (2, 10)
    );
    assert_eq!(shard.state.checkpoint().put, []);
}

#[test]
fn a_removed_stream_is_one_prefix() {
    let mut shard = shard(5_000);
    assert!(shard.parts.len() > 50);
    shard.apply(STAMP, &Command::Key(KeyCommand::Delete { keys: vec![key()] }));
    let checkpoint = shard.state.checkpoint();
    assert_eq!((checkpoint.put.len(), checkpoint.removed.len()), (0, 0));
    assert_eq!(checkpoint.dropped_prefixes.len(), 1);
    shard.store(checkpoint);
    assert_eq!(shard.parts.len(), 0);
}

#[test]
fn a_stream_that_no_checkpoint_contains_leaves_nothing_behind() {
    let mut shard = Stored::default();
    shard.apply(STAMP, &add(Bytes::new()));
    shard.apply(STAMP, &Command::Key(KeyCommand::Delete { keys: vec![key()] }));
    let checkpoint = shard.state.checkpoint();
    assert_eq!((checkpoint.put.len(), checkpoint.dropped_prefixes.len()), (0, 0));
}

#[test]
fn names_keep_no_batch_in_memory() {
    // A key that is a slice of a big batch must not keep the batch.
    let batch = Bytes::from(vec![b'k'; 1 << 20]);
    let mut shard = Stored::default();
    let Command::Add(mut command) = add(batch.slice(10..20)) else { unreachable!() };
    command.key = batch.slice(0..3);
    shard.apply(STAMP, &Command::Add(command));
    let create = Command::Group(GroupCommand::Create {
        key: batch.slice(0..3),
        group: batch.slice(3..5),
        start: GroupStart::Last,
        make_stream: false,
        entries_read: None,
    });
    shard.apply(STAMP, &create);
    drop(create);
    let key = batch.slice(0..3);
    let group = batch.slice(3..5);
    let consumer = batch.slice(5..6);
    shard.apply(STAMP, &Command::Group(GroupCommand::CreateConsumer { key, group, consumer }));
    assert!(batch.is_unique());
}

#[test]
fn one_read_is_limited_in_bytes_and_can_be_continued() {
    const ENTRIES: u64 = 80;
    let mut shard = Stored::under(Rules::V12);
    let value = Bytes::from(vec![b'v'; 1 << 20]);
    for _ in 0..ENTRIES {
        shard.apply(STAMP, &add(value.clone()));
    }
    shard.evict();
    let range = |start| Query::Range {
        key: key(),
        start,
        end: EntryId::MAX,
        count: None,
        reverse: false,
        trimmed_up_to: None,
    };
    assert_eq!(shard.blocks_read_by_query(STAMP, &range(EntryId::MIN)), 64);
    assert!(shard.upgraded().blocks_read_by_query(STAMP, &range(EntryId::MIN)) <= 64 + 2);
    let Reply::Entries(first) = shard.answer(STAMP, &range(EntryId::MIN)) else { unreachable!() };
    assert_eq!(first.len(), 64);
    let after = first.last().unwrap().id.next().unwrap();
    let Reply::Entries(rest) = shard.answer(STAMP, &range(after)) else { unreachable!() };
    assert_eq!(first.len() + rest.len(), ENTRIES as usize);

    let start = GroupStart::After(EntryId::MIN);
    let make_stream = false;
    let entries_read = None;
    let create = Command::Group(GroupCommand::Create {
        key: key(),
        group: group(),
        start,
        make_stream,
        entries_read,
    });
    shard.apply(STAMP, &create);
    let mut read = read_group(0, ReadFrom::New);
    // The same stream three times shares the bytes of one read.
    read.streams = vec![(key(), ReadFrom::New); 3];
    let Reply::Streams(streams) =
        shard.apply(STAMP, &Command::Delivery(DeliveryCommand::Read(read)))
    else {
        unreachable!()
    };
    let delivered: usize = streams.iter().map(|(_, entries)| entries.len()).sum();
    assert_eq!(delivered, 66, "each may exceed its share by one block");
    let history =
        Command::Delivery(DeliveryCommand::Read(read_group(0, ReadFrom::History(EntryId::MIN))));
    let Reply::Streams(streams) = shard.apply(STAMP, &history) else { unreachable!() };
    assert_eq!(streams[0].1.len(), 64);
}

#[test]
fn a_claim_skips_each_deleted_pending_entry_only_once() {
    let mut shard = shard(2500);
    shard.apply(STAMP, &Command::Delivery(DeliveryCommand::Read(read_group(0, ReadFrom::New))));
    shard.apply(STAMP, &Command::Stream(StreamCommand::Trim { key: key(), trim: trim(10, false) }));
    shard.evict();
    let claim = ReadGroup { claim_idle_ms: Some(5), ..read_group(1, ReadFrom::New) };
    assert_eq!(shard.state.claimable_ms(&claim, 0), Some(15));
    let later = Stamp { now_ms: 15 };
    let command = Command::Delivery(DeliveryCommand::Read(claim.clone()));
    // Each read skips 1,001 deleted entries, also after the state was loaded.
    assert_eq!(shard.apply(later, &command), Reply::Nil);
    shard.reload();
    assert_eq!(shard.apply(later, &command), Reply::Nil);
    assert_eq!(shard.answer(later, &Query::WouldDeliver(claim.clone())), Reply::Count(1));
    let Reply::Deliveries(streams) = shard.apply(later, &command) else { unreachable!() };
    assert_eq!(streams[0].1[0].entry.id, id(2490));
    let summary = Query::PendingSummary { key: key(), group: group() };
    let Reply::PendingSummary(summary) = shard.answer(later, &summary) else { unreachable!() };
    assert_eq!(summary.total, 2500);
    // The first entry in the claim order exists now.
    assert_eq!(shard.state.claimable_ms(&claim, 0), Some(15));
    let rest = ReadGroup { count: 0, ..claim };
    shard.apply(later, &Command::Delivery(DeliveryCommand::Read(rest.clone())));
    assert_eq!(shard.state.claimable_ms(&rest, 0), Some(20));
}

#[test]
fn a_read_limited_in_bytes_reads_few_blocks() {
    let mut shard = shard(10_000);
    let limits = ReadLimits { entries: None, bytes: Some(1000) };
    let read = Query::Read { count: 0, limits, streams: vec![(key(), After::Id(EntryId::MIN))] };
    // An entry takes about 40 bytes in the reply, and at least 5 in its block.
    assert!(shard.blocks_read_by_query(STAMP, &read) <= 3);
    let read = ReadGroup { limits, ..read_group(0, ReadFrom::New) };
    assert!(shard.blocks_read(STAMP, &Command::Delivery(DeliveryCommand::Read(read))) <= 3);
    shard.apply(STAMP, &Command::Delivery(DeliveryCommand::Read(read_group(0, ReadFrom::New))));
    shard.evict();
    let claim = ReadGroup { limits, claim_idle_ms: Some(0), ..read_group(0, ReadFrom::New) };
    assert_eq!(
        shard.blocks_read(STAMP, &Command::Delivery(DeliveryCommand::Read(claim.clone()))),
        1
    );
    // No entry has been idle for that long, so no block is read.
    let claim = ReadGroup { claim_idle_ms: Some(1), ..claim };
    assert_eq!(shard.blocks_read(STAMP, &Command::Delivery(DeliveryCommand::Read(claim))), 0);
}

#[test]
fn a_noted_read_is_in_no_hash_and_no_checkpoint() {
    let mut shard = shard(10);
    shard.apply(STAMP, &Command::Delivery(DeliveryCommand::Read(read_group(0, ReadFrom::New))));
    shard.evict();
    let hash = shard.state.hash();
    let later = Stamp { now_ms: 500 };
    shard.state.note_seen(&read_group(0, ReadFrom::New), later);
    assert_eq!(shard.state.hash(), hash);
    assert_eq!(shard.state.checkpoint().put, []);
    let idle = |shard: &Stored| {
        let consumers = Query::Consumers { key: key(), group: group() };
        let Reply::Consumers(consumers) = shard.answer(Stamp { now_ms: 510 }, &consumers) else {
            unreachable!()
        };
        consumers[0].idle_ms
    };
    assert_eq!(idle(&shard), 10);
    shard.reload();
    assert_eq!(idle(&shard), 500);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn xinfo_lists_at_most_a_million_pending_entries() {
    let mut shard = cutting_shard(600_000);
    shard.apply(STAMP, &Command::Delivery(DeliveryCommand::Read(read_group(0, ReadFrom::New))));
    let query = Query::StreamFull { key: key(), count: 0 };
    assert_eq!(shard.upgraded().answer(STAMP, &query), Reply::Refused(Refusal::ReadTooLarge));
    let Reply::StreamFull(info) = shard.answer(STAMP, &query) else { panic!() };
    let [full] = &info.groups[..] else { panic!() };
    let [consumer] = &full.consumers[..] else { panic!() };
    assert_eq!((full.info.pending_count, consumer.pending_count), (600_000, 600_000));
    assert_eq!((full.pending.len(), consumer.pending.len()), (600_000, 400_000));
}

/// The positions of the groups are inside blocks of a mebibyte, with a deletion behind them.
#[test]
fn counting_a_lag_reads_no_more_than_one_read_may() {
    let mut shard = Stored::default();
    let block_bytes_max = 0;
    let settings = ShardSettings { revision: 1, block_bytes_max, ..ShardSettings::default() };
    shard.apply(STAMP, &Command::Shard(ShardCommand::SetSettings(settings)));
    let value = Bytes::from(vec![b'x'; 400 << 10]);
    for entry in 0..200 {
        shard.apply(STAMP, &add(value.clone()));
        // After the first of the two entries of each block.
        if entry % 2 == 0 {
            let name = Bytes::from(entry.to_string());
            let start = GroupStart::Last;
            let key = key();
            let make_stream = false;
            let entries_read = None;
            let create = Command::Group(GroupCommand::Create {
                key,
                group: name,
                start,
                make_stream,
                entries_read,
            });
            shard.apply(STAMP, &create);
        }
        shard.evict();
    }
    shard.apply(
        STAMP,
        &Command::Stream(StreamCommand::DeleteEntries {
            key: key(),
            ids: vec![id(199)],
            references: None,
        }),
    );
    let blocks_read = shard.blocks_read_by_query(STAMP, &Query::Groups { key: key() });
    let bytes = blocks_read * 2 * (400 << 10);
    assert!((64 << 20..66 << 20).contains(&bytes), "{blocks_read} blocks");
    let Reply::Groups(groups) = shard.answer(STAMP, &Query::Groups { key: key() }) else {
        panic!()
    };
    for group in groups {
        let place: u64 = std::str::from_utf8(&group.name).unwrap().parse().unwrap();
        // Behind the last group there is only the deleted entry.
        let after = 198_u64.saturating_sub(place);
        let (least, most) =
            if place / 2 < blocks_read as u64 { (after, after) } else { (after, after + 1) };
        let lag = group.lag.or(group.unread).unwrap();
        assert!((least..=most).contains(&lag), "{lag} after {place}");
    }
}

#[test]
fn a_missing_block_is_a_fault_and_not_a_reply() {
    let mut shard = shard(1000);
    let delete = Command::Stream(StreamCommand::DeleteEntries {
        key: key(),
        ids: vec![id(5)],
        references: None,
    });
    let fault = shard.state.apply(&streams::NoBlocks, STAMP, &delete).unwrap_err();
    assert!(matches!(fault, streams::error::Fault::BlockMissing(_)), "{fault:?}");
}

#[test]
fn a_copy_that_is_too_large_is_refused() {
    let mut shard = Stored::default();
    let mib = Bytes::from(vec![b'v'; 1 << 20]);
    let copy =
        Command::Key(KeyCommand::Copy { key: key(), to: Bytes::from_static(b"t"), replace: false });
    for _ in 0..63 {
        shard.apply(STAMP, &add(mib.clone()));
    }
    assert_eq!(shard.apply(STAMP, &copy), Reply::Count(1));
    shard.apply(STAMP, &Command::Key(KeyCommand::Delete { keys: vec![Bytes::from_static(b"t")] }));
    shard.apply(STAMP, &add(mib));
    shard.evict();
    assert_eq!(shard.blocks_read(STAMP, &copy), 0);
    assert_eq!(shard.apply(STAMP, &copy), Reply::Refused(Refusal::TooBigToCopy));
    assert_eq!(shard.state.keys_count(), 1);
}

/// Otherwise a transaction of some kilobytes could fill the disk of every replica with copies.
#[test]
fn the_copies_of_a_transaction_count_together() {
    let mut shard = Stored::under(Rules::V12);
    for _ in 0..20 {
        shard.apply(STAMP, &add(Bytes::from(vec![b'v'; 1 << 20])));
    }
    let copy = |to: u8| {
        Command::Key(KeyCommand::Copy { key: key(), to: Bytes::from(vec![to]), replace: false })
    };
    let steps = (b'a'..=b'e').map(|to| Step::Command(copy(to))).collect();
    let transaction = Command::Transaction(Transaction { watched: Vec::new(), steps });
    assert_refused_whole(&shard, &transaction);
    let reply = shard.apply(STAMP, &transaction);
    let refused = || Reply::Refused(Refusal::TooBigToCopy);
    let done = || Reply::Count(1);
    assert_eq!(reply, Reply::Transaction(vec![done(), done(), done(), refused(), refused()]));
    assert!(shard.cost_bytes > 60 << 20);
    assert_eq!(
        shard.apply(STAMP, &copy(b'f')),
        Reply::Count(1),
        "the next command has a limit of its own"
    );
}

/// A stream without entries can still have pending ones.
#[test]
fn pending_entries_count_as_copied_bytes() {
    let mut shard = shard(1000);
    shard.apply(STAMP, &Command::Delivery(DeliveryCommand::Read(read_group(0, ReadFrom::New))));
    shard.apply(STAMP, &Command::Stream(StreamCommand::Trim { key: key(), trim: trim(0, false) }));
    let copy =
        Command::Key(KeyCommand::Copy { key: key(), to: Bytes::from_static(b"t"), replace: false });
    assert_eq!(shard.apply(STAMP, &copy), Reply::Count(1));
    assert!(shard.cost_bytes > 100_000);
}

/// An entry of a megabyte of empty fields takes thirty times as much memory in a reply.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_read_is_limited_in_field_names_and_values() {
    let mut shard = Stored::under(Rules::V12);
    let fields = Texts::of(&vec![""; 1 << 19]);
    for _ in 0..20 {
        let add = Add {
            key: key(),
            id: AddId::Auto,
            fields: fields.clone(),
            must_exist: false,
            trim: None,
            producer: None,
            last_id: None,
        };
        shard.apply(STAMP, &Command::Add(add));
    }
    let range = Query::Range {
        key: key(),
        start: EntryId::MIN,
        end: EntryId::MAX,
        count: None,
        reverse: false,
        trimmed_up_to: None,
    };
    assert!(matches!(shard.upgraded().answer(STAMP, &range), Reply::LongRange { .. }));
    let Reply::Entries(entries) = shard.answer(STAMP, &range) else { panic!("a range") };
    assert_eq!(entries.len() as u64, READ_TEXTS_MAX >> 19);
}

/// Otherwise a log entry of a few megabytes could take more memory than a replica has, and again at
/// each replay.
#[test]
fn a_transaction_reads_no_more_than_a_read_does() {
    const ENTRIES: u64 = 64;
    const READS: usize = 40;
    let big = || {
        let mut shard = cutting_shard(1);
        for _ in 1..ENTRIES {
            shard.apply(STAMP, &add(Bytes::from(vec![b'v'; 64 << 10])));
        }
        shard
    };
    let start = EntryId::MIN;
    let end = EntryId::MAX;
    let reverse = false;
    let all = Query::Range { key: key(), start, end, count: None, reverse, trimmed_up_to: None };
    let mut steps = vec![Step::Query(all); READS];
    steps.push(Step::Command(Command::Delivery(DeliveryCommand::Read(read_group(
        0,
        ReadFrom::New,
    )))));
    steps.push(Step::Command(add(Bytes::from_static(b"last"))));
    steps.push(Step::Query(Query::Length { key: key() }));
    let transaction = Command::Transaction(Transaction { watched: Vec::new(), steps });

    let run = |shard: &mut Stored| {
        assert_refused_whole(shard, &transaction);
        let Reply::Transaction(replies) = shard.apply(STAMP, &transaction) else { unreachable!() };
        let refused = Reply::Refused(Refusal::TransactionReadsTooMuch);
        let answered = replies.iter().take_while(|reply| **reply != refused).count();
        assert!(answered > 10 && answered < READS, "{answered} were answered");
        for reply in &replies[..answered] {
            let Reply::Entries(entries) = reply else { unreachable!() };
            assert_eq!(entries.len() as u64, ENTRIES);
        }
        assert!(replies[answered..=READS].iter().all(|reply| *reply == refused));
        assert!(matches!(replies[READS + 1], Reply::Added(_)));
        assert_eq!(replies[READS + 2], Reply::Count(ENTRIES + 1));
        let pending = Query::PendingSummary { key: key(), group: group() };
        let Reply::PendingSummary(pending) = shard.answer(STAMP, &pending) else { unreachable!() };
        assert_eq!(pending.total, 0);
        answered
    };
    let mut evicted = big();
    let mut resident = big();
    evicted.evict();
    assert_eq!(run(&mut evicted), run(&mut resident));
    assert_eq!(evicted.state.hash(), resident.state.hash());
}

/// Otherwise a large entry that one step names a thousand times would be in memory a thousand
/// times, on every replica.
#[test]
fn an_entry_that_is_named_repeatedly_counts_each_time() {
    const MOST: usize = (READ_BYTES_ALL_MAX >> 20) as usize;
    let mut shard = cutting_shard(1);
    shard.apply(STAMP, &add(Bytes::from(vec![b'v'; 1 << 20])));
    let streams = vec![(key(), After::Id(id(0))); 1_000];
    let read = Step::Query(Query::Read { count: 0, limits: ReadLimits::default(), streams });
    let group = group();
    let consumer = Bytes::from_static(b"c");
    let ids = vec![id(1); 1_000];
    let delivered = None;
    let deliveries = None;
    let last_id = None;
    let key = key();
    let min_idle_ms = 0;
    let force = true;
    let just_id = false;
    let claim = Command::Delivery(DeliveryCommand::Claim(Claim {
        key,
        group,
        consumer,
        min_idle_ms,
        ids,
        delivered,
        deliveries,
        force,
        just_id,
        last_id,
    }));
    let remove = Step::Command(Command::Key(KeyCommand::Delete { keys: vec![self::key()] }));
    let mut entries_delivered = |first: Step| {
        let steps = vec![first, read.clone(), remove.clone()];
        let transaction = Command::Transaction(Transaction { watched: Vec::new(), steps });
        assert_refused_whole(&shard, &transaction);
        let Reply::Transaction(replies) = shard.apply(STAMP, &transaction) else { unreachable!() };
        assert_eq!(
            replies[1..],
            [Reply::Refused(Refusal::TransactionReadsTooMuch), Reply::Count(1)]
        );
        shard = cutting_shard(1);
        shard.apply(STAMP, &add(Bytes::from(vec![b'v'; 1 << 20])));
        match &replies[0] {
            Reply::Entries(entries) => entries.len(),
            Reply::Streams(streams) => streams.iter().map(|(_, entries)| entries.len()).sum(),
            other => panic!("{other:?}"),
        }
    };
    assert!((64..=MOST).contains(&entries_delivered(Step::Command(claim))));
    assert!((64..=MOST).contains(&entries_delivered(read.clone())));
}

/// Otherwise each stream would deliver as much as one alone, which together is more than the link
/// between two nodes carries.
#[test]
fn a_history_read_over_several_streams_shares_one_limit() {
    let mut shard = Stored::default();
    let keys = [0, 1, 2].map(|number| Bytes::from(format!("s{number}")));
    let large = Bytes::from(vec![b'v'; 1 << 20]);
    for key in &keys {
        let group = group();
        let start = GroupStart::After(EntryId::MIN);
        let key = key.clone();
        let make_stream = true;
        let entries_read = None;
        let create =
            Command::Group(GroupCommand::Create { key, group, start, make_stream, entries_read });
        assert_eq!(shard.apply(STAMP, &create), Reply::Ok);
    }
    let read = |from| {
        let streams = keys.iter().map(|key| (key.clone(), from)).collect();
        Command::Delivery(DeliveryCommand::Read(ReadGroup {
            streams,
            ..read_group(0, ReadFrom::New)
        }))
    };
    let given = |shard: &mut Stored, from| {
        let Reply::Streams(streams) = shard.apply(STAMP, &read(from)) else { unreachable!() };
        streams.iter().map(|(_, entries)| entries.len()).collect::<Vec<_>>()
    };
    for _ in 0..2 {
        for key in &keys {
            for _ in 0..20 {
                let Command::Add(add) = add(large.clone()) else { unreachable!() };
                shard.apply(STAMP, &Command::Add(Add { key: key.clone(), ..add }));
            }
        }
        assert_eq!(given(&mut shard, ReadFrom::New), [20; 3]);
    }
    let pending = given(&mut shard, ReadFrom::History(EntryId::MIN));
    assert!(
        pending.len() == 3 && pending.iter().all(|count| (21..=23).contains(count)),
        "{pending:?}"
    );
}

/// A single part with all consumers of a group could become too large for the store.
#[test]
fn the_cost_of_saving_a_consumer_does_not_depend_on_the_others() {
    let mut shard = shard(1);
    let name = |number: u64| Bytes::from(format!("consumer-{number}"));
    let create = |consumer| {
        Command::Group(GroupCommand::CreateConsumer { key: key(), group: group(), consumer })
    };
    for number in 0..10_000 {
        assert_eq!(shard.apply(STAMP, &create(name(number))), Reply::Count(1));
    }
    let parts = shard.state.checkpoint();
    assert!(parts.put.iter().all(|(_, value)| value.len() < 4 << 10));
    shard.store(parts);
    let read = ReadGroup { consumer: name(5_000), ..read_group(1, ReadFrom::New) };
    assert!(matches!(
        shard.apply(STAMP, &Command::Delivery(DeliveryCommand::Read(read))),
        Reply::Streams(_)
    ));
    let ack = Command::Settlement(SettlementCommand::Ack {
        key: key(),
        group: group(),
        ids: vec![id(0)],
    });
    assert_eq!(shard.apply(STAMP, &ack), Reply::Count(1));
    let parts = shard.state.checkpoint();
    let written: usize = parts.put.iter().map(|(_, value)| value.len()).sum();
    assert!(written < 4 << 10, "{written} bytes");
    shard.store(parts);
    let hash = shard.state.hash();
    shard.reload();
    assert_eq!(shard.state.hash(), hash);
}

#[test]
fn names_are_limited_in_length() {
    let mut shard = shard(1);
    let long = Bytes::from(vec![b'n'; NAME_BYTES_MAX + 1]);
    let fitting = long.slice(1..);
    let create = |consumer| {
        Command::Group(GroupCommand::CreateConsumer { key: key(), group: group(), consumer })
    };
    assert_eq!(shard.apply(STAMP, &create(fitting)), Reply::Count(1));
    let to = long.clone();
    for command in [
        create(long.clone()),
        Command::Key(KeyCommand::Rename { key: key(), to, only_new: false }),
        Command::Delivery(DeliveryCommand::Read(ReadGroup {
            consumer: long,
            ..read_group(1, ReadFrom::New)
        })),
    ] {
        assert_eq!(shard.apply(STAMP, &command), Reply::Refused(Refusal::NameTooLong));
    }
}

/// Otherwise the kept replies could become too large for a checkpoint.
#[test]
fn names_in_replies_count_against_the_limit_of_a_transaction() {
    let mut shard = cutting_shard(1);
    let consumer = Bytes::from(vec![b'n'; NAME_BYTES_MAX]);
    let read = ReadGroup { consumer, ..read_group(1, ReadFrom::New) };
    shard.apply(STAMP, &Command::Delivery(DeliveryCommand::Read(read)));
    let ask = Query::Consumers { key: key(), group: group() };
    let steps = vec![Step::Query(ask); 100];
    let transaction = Command::Transaction(Transaction { watched: Vec::new(), steps });
    assert_refused_whole(&shard, &transaction);
    let Reply::Transaction(replies) = shard.apply(STAMP, &transaction) else { unreachable!() };
    let answered = replies.iter().filter(|reply| matches!(reply, Reply::Consumers(_))).count();
    assert_eq!(answered, 64);
    let refused = Reply::Refused(Refusal::TransactionReadsTooMuch);
    assert!(replies[answered..].iter().all(|reply| *reply == refused));
}

/// Also for XAUTOCLAIM, XREADGROUP with CLAIM and XINFO STREAM.
#[test]
fn the_size_of_a_reply_includes_its_entries() {
    let field = Bytes::from(vec![b'x'; 100 << 10]);
    let large = |entry: Entry| Entry { fields: Some(Texts::of([&field, &field])), ..entry };
    let entries: Vec<Entry> = samples::entries().into_iter().map(large).collect();
    let mut with_entries = 0;
    for reply in samples::replies(&entries) {
        let encoded = reply.encode().len();
        if encoded > field.len() {
            with_entries += 1;
            assert!(
                reply.approximate_bytes() >= encoded,
                "{} of {encoded}",
                reply.approximate_bytes()
            );
        }
    }
    assert!(with_entries >= 7, "{with_entries}");
}

/// Otherwise a command with a few lines of ids could bring gigabytes of blocks into memory, on
/// every replica and at each replay.
#[test]
fn deleting_the_last_entry_of_a_block_does_not_read_it() {
    let mut shard = Stored::default();
    let large = Bytes::from(vec![b'v'; 8 << 10]);
    for _ in 0..100 {
        shard.apply(STAMP, &add(large.clone()));
    }
    shard.evict();
    let delete = Command::Stream(StreamCommand::DeleteEntries {
        key: key(),
        ids: (0..100).map(id).collect(),
        references: None,
    });
    assert_eq!(shard.blocks_read(STAMP, &delete), 0);
    assert_eq!(shard.apply(STAMP, &delete), Reply::Count(100));
}

/// Two commands whose blocks are hard to predict: a read with a MAXSIZE of 0, which another shard's
/// share may leave and which still delivers one entry, and a claim that repeats ids.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_command_can_read_every_block_it_needs() {
    let mut shard = shard(1000);
    shard.apply(
        STAMP,
        &Command::Stream(StreamCommand::DeleteEntries {
            key: key(),
            ids: vec![id(5), id(105)],
            references: None,
        }),
    );
    shard.evict();
    let limits = ReadLimits { entries: None, bytes: Some(0) };
    let read = Command::Delivery(DeliveryCommand::Read(ReadGroup {
        limits,
        ..read_group(0, ReadFrom::New)
    }));
    let Reply::Streams(streams) = shard.apply(STAMP, &read) else { unreachable!() };
    assert_eq!(streams[0].1.len(), 1, "the first entry is delivered whatever its size");
    shard.apply(STAMP, &Command::Delivery(DeliveryCommand::Read(read_group(0, ReadFrom::New))));
    shard.evict();
    let ids: Vec<EntryId> = [1, 2].into_iter().cycle().take(50_000).chain([150]).map(id).collect();
    let claim = Command::Delivery(DeliveryCommand::Claim(Claim {
        key: key(),
        group: group(),
        consumer: Bytes::from_static(b"d"),
        min_idle_ms: 0,
        ids,
        delivered: None,
        deliveries: None,
        force: false,
        just_id: false,
        last_id: None,
    }));
    let Reply::Entries(claimed) = shard.apply(STAMP, &claim) else { unreachable!() };
    assert_eq!(claimed.last().unwrap().id, id(150));
}

/// All replicas keep the reply, so it must not contain what only the leader knows.
#[test]
fn a_transaction_describes_consumers_equally_on_every_replica() {
    let mut shard = shard(10);
    shard.apply(STAMP, &Command::Delivery(DeliveryCommand::Read(read_group(0, ReadFrom::New))));
    let mut leader =
        Stored { state: shard.state.clone(), parts: shard.parts.clone(), cost_bytes: 0 };
    leader.state.note_seen(&read_group(0, ReadFrom::New), Stamp { now_ms: 500 });
    let steps = vec![
        Step::Query(Query::Consumers { key: key(), group: group() }),
        Step::Query(Query::StreamFull { key: key(), count: 0 }),
    ];
    let transaction = Command::Transaction(Transaction { watched: Vec::new(), steps });
    let later = Stamp { now_ms: 600 };
    assert_eq!(leader.apply(later, &transaction), shard.apply(later, &transaction));
}

/// Loading must not search all groups for each part of one.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_state_of_very_many_groups_is_loaded() {
    let mut shard = shard(1);
    for number in 0..50_000 {
        let group = Bytes::from(format!("group-{number}"));
        let start = GroupStart::After(EntryId::MIN);
        let make_stream = false;
        let entries_read = None;
        let create = Command::Group(GroupCommand::Create {
            key: key(),
            group: group.clone(),
            start,
            make_stream,
            entries_read,
        });
        shard.apply(STAMP, &create);
        let read = ReadGroup { group, ..read_group(1, ReadFrom::New) };
        shard.apply(STAMP, &Command::Delivery(DeliveryCommand::Read(read)));
    }
    let hash = shard.state.hash();
    shard.reload();
    assert_eq!(shard.state.hash(), hash);
}
