//! The bounds of turns and reasons, and quotas and repeats in splits and backups.

use base::EntryId;
use streams::Rules;
use streams::command::{Command, KeyCommand, Stamp};
use streams::error::Refusal;
use streams::limits::{GROUP_REASONS_BYTES_MAX, ORDER_BLOCKED_MAX, REASON_BYTES_MAX};
use streams::query::Query;
use streams::reply::Reply;

use crate::controls::{fill, has_work, holds, run, split_off};
use crate::script::shown;
use crate::stored::Stored;

fn shard_with(policy: &str) -> Stored {
    let mut shard = Stored::default();
    run(&mut shard, 0, &format!("ensure s g 0 {policy}"));
    shard
}

/// The sequence numbers of the entries that a read delivers.
fn read(shard: &mut Stored, now_ms: u64, count: u64) -> Vec<u64> {
    match run(shard, now_ms, &format!("xreadgroup group g ann count {count} streams s >")) {
        Reply::Streams(streams) => streams[0].1.iter().map(|entry| entry.id.seq).collect(),
        _ => Vec::new(),
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn behind_20_000_entries_of_one_key_another_comes_within_four_deliveries_at_any_count() {
    let mut shard = shard_with("fairby k");
    fill(&mut shard, 20_000, "k a");
    fill(&mut shard, 5, "k b");
    for count in [1, 10, 5000, 0] {
        let delivered = (0..4).flat_map(|_| read(&mut shard, 1, count));
        assert!(delivered.take(4).any(|seq| seq == 20_000), "COUNT {count}");
        run(&mut shard, 1, "xgroup setid s g 0");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_delivery_writes_as_much_with_many_keys_as_with_few() {
    let [few, many] = [1000, test_size::of(8000, 100_000)].map(|keys_count| {
        let mut shard = shard_with("fairby k rate 10000 5 maxbacklog 1000000");
        (0..2 * keys_count).for_each(|at| fill(&mut shard, 1, &format!("k {}", at % keys_count)));
        (0..30).for_each(|_| drop(read(&mut shard, 1, 1)));
        shard.evict();
        assert_eq!(read(&mut shard, 1, 3), [30, 31, 32]);
        shard.state.checkpoint().put.len()
    });
    assert_eq!(few, many);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn beyond_the_bound_on_blocked_entries_a_key_is_found_as_those_leave() {
    let mut shard = shard_with("fairby k perkey 1");
    fill(&mut shard, ORDER_BLOCKED_MAX + 1, "k a");
    fill(&mut shard, 1, "k b");
    assert_eq!(read(&mut shard, 1, 0), [0]);
    while has_work(&shard) {
        assert_eq!(read(&mut shard, 1, 0), []);
    }
    assert_eq!(holds(&shard).blocked_count, ORDER_BLOCKED_MAX);
    run(&mut shard, 1, "xack s g 1-0");
    assert_eq!(read(&mut shard, 1, 0), [1]);
    assert_eq!(read(&mut shard, 1, 0), [ORDER_BLOCKED_MAX + 1]);
}

#[test]
fn reasons_are_cut_between_characters_and_the_oldest_make_room() {
    let mut shard = shard_with("ackwait 100");
    fill(&mut shard, 1500, "k a");
    let long = "€".repeat(REASON_BYTES_MAX);
    for seq in read(&mut shard, 1, 0) {
        assert_eq!(
            run(&mut shard, 1, &format!("xnack s g fail 1-{seq} reason {long}")),
            Reply::Count(1)
        );
    }
    shard.reload();
    let all = Query::Reasons {
        key: "s".into(),
        group: "g".into(),
        start: EntryId::MIN,
        end: EntryId::MAX,
    };
    let Reply::Reasons(kept) = shard.answer(Stamp::default(), &all) else { panic!() };
    assert!((900..=GROUP_REASONS_BYTES_MAX / REASON_BYTES_MAX).contains(&kept.len()));
    assert_eq!(
        kept[0],
        (EntryId::new(1, 1500 - kept.len() as u64), "€".repeat(REASON_BYTES_MAX / 3).into())
    );
}

#[test]
fn quotas_reasons_and_repeats_move_with_their_stream_at_a_split() {
    let mut old = shard_with("fairby k rate 1 100 maxbacklog 4");
    fill(&mut old, 2, "k a");
    fill(&mut old, 1, "k b");
    assert_eq!(read(&mut old, 1, 9), [0]);
    fill(&mut old, 1, "k c");
    run(&mut old, 1, "xnack s g fail 1-0 reason timeout delay 9000");
    run(&mut old, 1, "xschedule s every 500 name n f v");
    let before = holds(&old);

    let mut new = split_off(&mut old);
    fill(&mut new, 1, "k refused");
    assert_eq!(holds(&new), before);
    assert_eq!(read(&mut new, 100, 9), []);
    assert_eq!(read(&mut new, 101, 9), [2]);
    assert_eq!(shown(&run(&mut new, 501, "xscheduledue s")), "1");
    assert_eq!(new.state.scheduled_next_ms(), Some(1001));
}

/// A node with an older program may log the piece all the same, and its own replica refuses it.
#[test]
fn a_backup_with_quotas_reasons_or_repeats_needs_the_rules_that_have_them() {
    for line in [
        "xgroup setpolicy s g maxbacklog 5",
        "xnack s g fail 1-0 reason timeout",
        "xschedule s every 500 name n f v",
    ] {
        let mut shard = Stored::under(Rules::V13);
        run(&mut shard, 0, "ensure s g 0 ackwait 100");
        fill(&mut shard, 1, "k a");
        read(&mut shard, 1, 1);
        run(&mut shard, 1, line);
        let [piece] = shard.export().try_into().unwrap();
        let restore = Command::Key(KeyCommand::Restore { attempt: 1, piece });
        for (rules, reply) in
            [(Rules::V12, Reply::Refused(Refusal::NotRestorable)), (Rules::V13, Reply::Count(1))]
        {
            let mut target = Stored::under(rules);
            assert_eq!(target.apply(Stamp::default(), &restore), reply, "{line}");
        }
    }
}
