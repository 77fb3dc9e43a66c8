//! The bounds of ORDERBY, the deadlines under JITTER and a pause, and controls in splits and backups.

use std::collections::{BTreeMap, BTreeSet};

use base::{EntryId, SlotId};
use streams::command::{
    Command, DeliveryCommand, GroupCommand, SettlementCommand, ShardCommand, Stamp,
};
use streams::controls::Holds;
use streams::delivery::{Action, Settled, Token};
use streams::limits::{HOLDS_VALUE_BYTES_MAX, ORDER_BLOCKED_MAX, ORDER_SCAN_MAX};
use streams::query::Query;
use streams::reply::{Entry, PendingStatus, Reply};
use streams::split::SplitStep;

use crate::script::{Request, Words, command, shown};
use crate::stored::Stored;

const READ: &str = "xreadgroup group g ann streams s >";

/// A shard under the newest rules, with the group `g` of the stream `s`.
fn shard_with(policy: &str) -> Stored {
    let mut shard = Stored::default();
    run(&mut shard, 0, &format!("ensure s g 0 {policy}"));
    shard
}

pub(crate) fn run(shard: &mut Stored, now_ms: u64, line: &str) -> Reply<Entry> {
    let reply = shard.apply(Stamp { now_ms }, &command(line));
    assert!(!matches!(reply, Reply::Refused(_)), "{line}: {reply:?}");
    reply
}

/// Adds entries whose ids are 1-0, 1-1 and so on.
pub(crate) fn fill(shard: &mut Stored, count: u64, fields: &str) {
    let add = command(&format!("xadd s * {fields}"));
    (0..count).for_each(|_| drop(shard.apply(Stamp { now_ms: 1 }, &add)));
}

fn read_ids(shard: &mut Stored, now_ms: u64, line: &str) -> BTreeSet<EntryId> {
    match run(shard, now_ms, line) {
        Reply::Streams(streams) => streams[0].1.iter().map(|entry| entry.id).collect(),
        Reply::Deliveries(streams) => streams[0].1.iter().map(|it| it.entry.id).collect(),
        _ => BTreeSet::new(),
    }
}

pub(crate) fn has_work(shard: &Stored) -> bool {
    let Command::Delivery(DeliveryCommand::Read(read)) = command(READ) else { unreachable!() };
    shard.state.is_ready(&Query::WouldDeliver(read))
}

fn holds_query(keys_max: u64) -> Query {
    Query::Holds { key: "s".into(), group: "g".into(), keys_max, lists_largest: false }
}

pub(crate) fn holds(shard: &Stored) -> Holds {
    let Reply::Holds(holds) = shard.answer(Stamp::default(), &holds_query(10)) else { panic!() };
    holds
}

fn pending(shard: &Stored, now_ms: u64) -> Vec<PendingStatus> {
    let query =
        Query::PendingPage { key: "s".into(), group: "g".into(), from: EntryId::MIN, count: 1000 };
    let Reply::PendingPage(list) = shard.answer(Stamp { now_ms }, &query) else { panic!() };
    list
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_read_that_only_blocks_entries_is_bounded_and_worth_repeating() {
    let mut shard = shard_with("orderby k");
    fill(&mut shard, 2 * ORDER_SCAN_MAX + 2, "k stuck");
    run(&mut shard, 2, "xadd s * k free");
    assert_eq!(shown(&run(&mut shard, 2, READ)), "s [1-0 k=stuck]");
    assert_eq!(holds(&shard).blocked_count, ORDER_SCAN_MAX);
    assert_eq!(run(&mut shard, 2, READ), Reply::Nil);
    assert!(has_work(&shard));
    assert_eq!(shown(&run(&mut shard, 2, READ)), "s [2-0 k=free]");
    assert!(!has_work(&shard));

    // A change of the field is as bounded, and delivers nothing before all keys are known.
    run(&mut shard, 2, "xgroup setpolicy s g orderby other");
    for _ in 0..2 {
        assert_eq!(run(&mut shard, 2, READ), Reply::Nil);
        assert!(has_work(&shard));
    }
    let first = run(&mut shard, 2, "xreadgroup group g ann count 1 streams s >");
    assert_eq!(shown(&first), "s [1-1 k=stuck]");
}

#[test]
fn a_group_at_the_limit_of_blocked_entries_waits_until_one_leaves() {
    if !test_size::is_long() {
        return;
    }
    let mut shard = shard_with("orderby k");
    fill(&mut shard, ORDER_BLOCKED_MAX + 1, "k stuck");
    run(&mut shard, 2, "xadd s * k free");
    while has_work(&shard) {
        assert!(!read_ids(&mut shard, 2, READ).contains(&EntryId::new(2, 0)));
    }
    assert_eq!(holds(&shard).blocked_count, ORDER_BLOCKED_MAX);
    run(&mut shard, 2, "xack s g 1-0");
    assert_eq!(shown(&run(&mut shard, 2, READ)), "s [1-1 k=stuck, 2-0 k=free]");
}

#[test]
fn the_worst_keys_are_listed_without_reading_the_others() {
    let mut shard = shard_with("orderby k");
    let long = "x".repeat(HOLDS_VALUE_BYTES_MAX);
    (0..1000).for_each(|key| fill(&mut shard, 2, &format!("k {key}")));
    fill(&mut shard, 4, &format!("k {long}1"));
    fill(&mut shard, 3, &format!("k {long}2"));
    run(&mut shard, 1, READ);
    shard.evict();
    assert!(shard.blocks_read_by_query(Stamp::default(), &holds_query(3)) <= 3);
    let worst = holds(&shard).blocking;
    let worst: Vec<_> = worst.iter().map(|key| (&key.value[..], key.blocked_count)).collect();
    assert_eq!(worst[..3], [(long.as_bytes(), 3), (long.as_bytes(), 2), (b"0", 1)]);
}

#[test]
fn blocked_entries_are_lost_with_a_folded_page_as_with_its_blocks() {
    let mut plain = shard_with("orderby k");
    run(&mut plain, 0, "set 1 entries 1");
    fill(&mut plain, 1000, "k stuck");
    run(&mut plain, 1, READ);
    let mut folded = plain.clone();
    folded.evict();
    assert!(folded.pages_count() > 0);
    for shard in [&mut plain, &mut folded] {
        run(shard, 1, "xtrim s maxlen 10");
        assert_eq!(holds(shard).blocked_count, 10);
    }
    assert_eq!(plain.state.hash(), folded.state.hash());
}

#[test]
fn a_blocked_entry_that_the_lenient_rules_removed_is_never_delivered() {
    let mut shard = Stored::default();
    run(&mut shard, 0, "ensure s g 0 orderby k");
    fill(&mut shard, 3, "k a");
    for line in [READ, "xdel s 1-1", "xack s g 1-0"] {
        run(&mut shard, 1, line);
    }
    assert_eq!(shown(&run(&mut shard, 1, READ)), "s [1-2 k=a]");
}

/// Fails unless the delays of the pending entries at time 1 spread over a range, and `read` gets each
/// entry exactly when its delay is over. The read is `early_ms` ahead of the policy.
fn assert_spread(mut shard: Stored, read: &str, early_ms: u64, least_ms: u64, most_ms: u64) {
    let mut by_delay: BTreeMap<u64, BTreeSet<EntryId>> = BTreeMap::new();
    for entry in pending(&shard, 1) {
        by_delay.entry(entry.due.unwrap().in_ms - early_ms).or_default().insert(entry.id);
    }
    let delays: Vec<u64> = by_delay.keys().copied().collect();
    assert_eq!((delays[0], delays[delays.len() - 1], delays.len()), (least_ms, most_ms, 16));
    for (at, (delay_ms, ids)) in by_delay.into_iter().enumerate() {
        if at == delays.len() / 2 {
            shard.reload();
        }
        assert_eq!(read_ids(&mut shard, delay_ms, read), BTreeSet::new());
        assert_eq!(read_ids(&mut shard, delay_ms + 1, read), ids);
    }
}

#[test]
fn jitter_only_lengthens_back_off_and_each_entry_comes_at_its_own_time() {
    let mut shard = shard_with("ackwait 100 backoff 1000");
    fill(&mut shard, 300, "f v");
    let ids = read_ids(&mut shard, 1, READ);
    run(&mut shard, 1, "xgroup setpolicy s g ackwait 100 backoff 1000 jitter 50");
    assert_spread(shard.clone(), READ, 0, 1100, 1600);

    let mut without = shard.clone();
    run(&mut without, 1, "xgroup setpolicy s g ackwait 100 backoff 1000");
    assert_eq!(read_ids(&mut without, 1101, READ), ids);

    // A claim doesn't wait for ACKWAIT.
    assert_spread(shard.clone(), "xreadgroup group g ann claim 0 streams s >", 100, 1000, 1500);

    for id in ids {
        run(&mut shard, 1, &format!("xnack s g fail {id}"));
    }
    assert_spread(shard, READ, 0, 1000, 1500);
}

#[test]
fn nothing_is_said_to_fall_due_before_a_pause_ends() {
    let mut shard = shard_with("ackwait 100");
    fill(&mut shard, 1, "f v");
    run(&mut shard, 1, READ);
    for (pause, in_ms) in [("for 50", Some(100)), ("for 500", Some(500)), ("", None)] {
        run(&mut shard, 1, &format!("xgroup pause s g {pause}"));
        assert_eq!(pending(&shard, 1)[0].due.map(|due| due.in_ms), in_ms);
    }
}

/// Fetches the only entry of the stream, pauses the group, and settles the entry.
fn settle_during_a_pause(shard: &mut Stored, action: Action) -> Reply<Entry> {
    fill(shard, 1, "f v");
    let Reply::Fetched { entries, .. } = run(shard, 1, "fetch s g ann 1") else { panic!() };
    let token = Token { id: entries[0].entry.id, number: entries[0].number };
    run(shard, 1, "xgroup pause s g");
    let settlements = vec![(token, action)];
    let settle = Command::Settlement(SettlementCommand::Settle {
        key: "s".into(),
        group: "g".into(),
        settlements,
    });
    shard.apply(Stamp { now_ms: 1 }, &settle)
}

#[test]
fn an_entry_that_its_worker_gives_up_during_a_pause_moves_at_once_with_its_reason() {
    for (action, reason) in [
        (Action::DeadLetter { reason: "unreadable".into() }, "weir-reason=rejected: unreadable"),
        (Action::Retry { delay_ms: None, reason: "".into() }, "weir-reason=max-deliveries"),
    ] {
        let mut shard = shard_with("maxdeliver 1 deadletter {s}:dead");
        assert_eq!(settle_during_a_pause(&mut shard, action), Reply::Settled(vec![Settled::Done]));
        let Request::Query(range) = Words::new("xrange {s}:dead - +").request() else { panic!() };
        let letters = shown(&shard.answer(Stamp::default(), &range));
        assert!(letters.contains(reason), "{letters}");
        assert_eq!(pending(&shard, 1), []);
    }
}

#[test]
fn upkeep_that_was_proposed_before_a_pause_gives_nothing_up_during_it() {
    let mut shard = shard_with("ackwait 100 maxdeliver 1 deadletter {s}:dead");
    fill(&mut shard, 1, "f v");
    let ids = read_ids(&mut shard, 1, READ).into_iter().collect();
    let due = Command::Group(GroupCommand::Due { key: "s".into(), group: "g".into(), ids });
    run(&mut shard, 200, "xgroup pause s g");
    assert_eq!(shard.apply(Stamp { now_ms: 200 }, &due), Reply::Count(0));
    run(&mut shard, 200, "xgroup resume s g");
    assert_eq!(shard.apply(Stamp { now_ms: 200 }, &due), Reply::Count(1));
}

/// Splits a shard right below the slot of the stream `s`, and returns the new shard.
pub(crate) fn split_off(old: &mut Stored) -> Stored {
    let cut = base::slot_of(b"s");
    for step in [SplitStep::Begin { first: SlotId(0), cut, last: SlotId(16_383) }, SplitStep::Cut] {
        old.apply(Stamp::default(), &Command::Shard(ShardCommand::Split { number: 1, step }));
    }
    old.reload();
    let mut parts = old.parts.clone();
    parts.retain(|key, _| old.state.part_departs(key));
    Stored { state: old.state.fork().unwrap(), parts, cost_bytes: 0 }
}

#[test]
fn blocked_entries_and_a_pause_move_with_their_stream_at_a_split() {
    let mut old = shard_with("orderby k");
    fill(&mut old, 300, "k a");
    fill(&mut old, 2, "k b");
    assert_eq!(shown(&run(&mut old, 1, READ)), "s [1-0 k=a, 1-300 k=b]");
    // A part of the order is in the store at the cut, and the rest has changed since.
    old.evict();
    run(&mut old, 1, "xack s g 1-300");
    run(&mut old, 1, "xgroup pause s g for 100");
    let before = holds(&old);

    let mut new = split_off(&mut old);
    assert_eq!(holds(&new), before);
    assert_eq!((old.state.has_upkeep(), new.state.has_upkeep()), (false, true));
    assert_eq!(run(&mut new, 100, READ), Reply::Nil);
    assert_eq!(shown(&run(&mut new, 101, READ)), "s [1-301 k=b]");
    for seq in 1..300 {
        run(&mut new, 101, &format!("xack s g 1-{}", seq - 1));
        assert_eq!(read_ids(&mut new, 101, READ), [EntryId::new(1, seq)].into());
        if seq % 100 == 0 {
            new.reload();
        }
    }
    assert_eq!(holds(&new), Holds::default());

    old.apply(
        Stamp::default(),
        &Command::Shard(ShardCommand::Split { number: 1, step: SplitStep::End }),
    );
    old.evict();
    assert_eq!(old.parts_count(), 0);
}

#[test]
fn the_oldest_unacknowledged_entry_may_be_undelivered_pending_or_blocked() {
    let now = Stamp { now_ms: 10 };
    let query = Query::OldestUnacknowledged { key: "s".into(), group: "g".into() };
    let mut shard = Stored::default();
    for (line, oldest_ms) in [
        ("xgroup create s g 0 mkstream", None),
        ("xgroup setpolicy s g ackwait 100 orderby k", None),
        ("xadd s 1-0 k a", Some(1)),
        ("xadd s 2-0 k a", Some(1)),
        ("xadd s 3-0 k b", Some(1)),
        ("xreadgroup group g ann streams s >", Some(1)),
        ("xack s g 1-0", Some(2)),
        ("xack s g 3-0", Some(2)),
        ("xreadgroup group g ann streams s >", Some(2)),
        ("xgroup setid s g 0", Some(1)),
    ] {
        shard.apply(now, &command(line));
        let oldest = oldest_ms.map(|ms| EntryId::new(ms, 0));
        assert_eq!(shard.answer(now, &query), Reply::Ids(Vec::from_iter(oldest)), "{line}");
    }
}
