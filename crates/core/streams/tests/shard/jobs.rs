//! Outcomes, cancelled jobs and priorities at their bounds. The scripts `outcomes`, `cancel` and `priorities` have the rules.

use std::collections::BTreeMap;

use base::{Entropy, EntryId, SeededEntropy};
use streams::Rules;
use streams::command::{Command, KeyCommand, SettlementCommand, Stamp};
use streams::error::Refusal;
use streams::jobs::{End, JobResult, JobState};
use streams::limits::{
    CANCELLED_RUNNING_MAX, ORDER_SCAN_MAX, OUTCOME_INLINE_BYTES_MAX, OUTCOMES_MAX, RESULT_BYTES_MAX,
};
use streams::memory::MemoryKind;
use streams::query::Query;
use streams::reply::{Entry, Reply};

use crate::script::{Request, Words, command, shown};
use crate::stored::Stored;

const NOW: Stamp = Stamp { now_ms: 1 };

pub(crate) fn states(shard: &Stored, now: Stamp, ids: &str) -> String {
    let Request::Query(query) = Words::new(&format!("xstate s g {ids}")).request() else {
        panic!()
    };
    shown(&shard.answer(now, &query))
}

/// A group `g` of the stream `s`, which has the entries from 1 to `count`, each with a value of its own in `k`.
fn queue(policy: &str, count: u64) -> Stored {
    let mut shard = Stored::default();
    shard.apply(NOW, &command(&format!("ensure s g 0 {policy}")));
    for ms in 1..=count {
        shard.apply(NOW, &command(&format!("xadd s {ms} k {ms}")));
    }
    shard
}

fn read(shard: &mut Stored, count: u64) -> Vec<u64> {
    match shard.apply(NOW, &command(&format!("xreadgroup group g ann count {count} streams s >"))) {
        Reply::Streams(streams) => streams[0].1.iter().map(|entry| entry.id.ms).collect(),
        _ => Vec::new(),
    }
}

fn complete(shard: &mut Stored, now: Stamp, ms: u64, result: &JobResult) -> Reply<Entry> {
    let id = EntryId::new(ms, 0);
    let complete = SettlementCommand::Complete {
        key: "s".into(),
        group: "g".into(),
        id,
        result: result.clone(),
    };
    shard.apply(now, &Command::Settlement(complete))
}

fn restore(shard: &mut Stored, rules: Rules) -> Result<Stored, Box<Reply<Entry>>> {
    let mut restored = Stored::under(rules);
    for piece in shard.export() {
        match restored.apply(NOW, &Command::Key(KeyCommand::Restore { attempt: 1, piece })) {
            Reply::Count(1) => restored.evict(),
            refused => return Err(refused.into()),
        }
    }
    Ok(restored)
}

fn run_upkeep(shard: &mut Stored, now: Stamp) {
    while let commands @ [_, ..] = &shard.search_upkeep(now)[..] {
        commands.iter().for_each(|command| drop(shard.apply(now, command)));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn outcomes_in_many_pages_agree_with_a_plain_map_and_leave_no_part_behind() {
    const JOBS: u64 = 1500;
    const KEEP_MS: u64 = 2000;
    for seed in 0..test_size::of(3, 100) {
        let random = SeededEntropy::new(seed);
        let mut shard = queue(&format!("keepoutcomes {KEEP_MS}"), JOBS);
        let mut kept = BTreeMap::new();
        let mut now = NOW;
        for step in 0..5000 {
            now.now_ms += random.below(3);
            let ms = 1 + random.below(JOBS);
            let bytes = [0, 30, OUTCOME_INLINE_BYTES_MAX, 101, RESULT_BYTES_MAX + 1]
                [random.below(5) as usize];
            let result = JobResult::of(vec![step as u8; bytes].into());
            shard
                .apply(now, &command(&format!("xclaim s g ann 0 {ms} force justid lastid {JOBS}")));
            assert_eq!(complete(&mut shard, now, ms, &result), Reply::Count(1));
            kept.insert(ms, (result, now.now_ms));
            match random.below(500) {
                0 => shard.reload(),
                1 => shard = restore(&mut shard, Rules::NEWEST).unwrap(),
                2..6 => shard.evict(),
                6..12 => run_upkeep(&mut shard, now),
                _ => {}
            }
        }
        let ids = Vec::from_iter((1..=JOBS).map(|ms| EntryId::new(ms, 0)));
        let expected = (1..=JOBS).map(|ms| {
            match kept.remove(&ms).filter(|(_, at)| at + KEEP_MS > now.now_ms) {
                Some((result, at)) => {
                    JobState::Ended { end: End::Done(result), ended_ms: Some(at) }
                }
                None => JobState::Unknown,
            }
        });
        let Reply::Jobs(found) =
            shard.answer(now, &Query::Jobs { key: "s".into(), group: "g".into(), ids })
        else {
            panic!()
        };
        assert!(found.states.into_iter().eq(expected), "seed {seed}");

        shard.apply(now, &command("xgroup destroy s g"));
        shard.apply(now, &command("xtrim s maxlen 0"));
        run_upkeep(&mut shard, now);
        shard.evict();
        assert_eq!(
            shard.parts_count(),
            2,
            "only the record of the stream and the counters of its timetable"
        );
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn an_outcome_takes_at_most_20_bytes_of_memory_and_the_oldest_go_first() {
    let count = test_size::of(20_000, OUTCOMES_MAX + 1000);
    let mut shard = queue("keepoutcomes 3600000", count);
    // The longest result that its page holds, so that there are most pages.
    let result = JobResult::of(vec![b'r'; OUTCOME_INLINE_BYTES_MAX].into());
    let random = SeededEntropy::new(1);
    while let mut batch @ [_, ..] = &mut read(&mut shard, 100)[..] {
        // Workers finish in any order.
        while !batch.is_empty() {
            batch.swap(0, random.below(batch.len() as u64) as usize);
            complete(&mut shard, NOW, *batch.split_off_first_mut().unwrap(), &result);
        }
    }
    shard.evict();
    let bytes = shard.state.footprint()[MemoryKind::Groups] as f64 / count.min(OUTCOMES_MAX) as f64;
    println!("{bytes:.1} bytes for each outcome");
    assert!(bytes <= 20.0, "{bytes}");
    assert_eq!(states(&shard, NOW, "1000") == "[unknown]", count > OUTCOMES_MAX);
    assert!(states(&shard, NOW, "1001").starts_with("[done r"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn an_urgent_job_is_delivered_by_the_read_that_finds_it() {
    let count = test_size::of(25_000, 100_000);
    let mut shard = queue("priorityby p", count);
    shard.apply(NOW, &command(&format!("xadd s {} p 5", count + 1)));
    let deliveries = std::iter::repeat_with(|| read(&mut shard, 10)).flatten();
    assert_eq!(deliveries.take_while(|ms| *ms <= count).count() as u64, count / ORDER_SCAN_MAX);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn one_read_finds_the_job_behind_any_number_of_cancelled_ones() {
    let count = test_size::of(25_000, 999_999);
    for policy in ["", "orderby k", "fairby k"] {
        let mut shard = queue(policy, count + 1);
        (1..=count).for_each(|ms| drop(shard.apply(NOW, &command(&format!("xcancel s g {ms}")))));
        shard.evict();
        assert_eq!(read(&mut shard, 1), [count + 1], "{policy}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_group_refuses_more_cancelled_jobs_than_it_may_remember_and_frees_their_memory() {
    let count = CANCELLED_RUNNING_MAX as u64;
    let mut shard = queue("orderby k", 3 * count);
    assert_eq!(read(&mut shard, count + 1).len() as u64, count + 1);
    let mut cancel = |ms| shard.apply(NOW, &command(&format!("xcancel s g {ms}")));
    (1..=count)
        .chain(count + 2..3 * count)
        .for_each(|ms| assert!(matches!(cancel(ms), Reply::Jobs(_))));
    assert_eq!(cancel(count + 1), Reply::Refused(Refusal::TooManyCancelled));
    assert!(shard.state.footprint()[MemoryKind::Blocked] > 100 * count as usize);

    assert_eq!(read(&mut shard, 1), [3 * count]);
    shard.apply(NOW, &command("xgroup delconsumer s g ann"));
    shard.evict();
    assert!(shard.state.footprint()[MemoryKind::Blocked] < 4000);
}

#[test]
fn a_shard_under_older_rules_refuses_a_backup_with_outcomes_cancelled_jobs_or_priorities() {
    for (policy, line) in [
        ("priorityby p", "xadd s 2 p 1"),
        ("keepoutcomes 9", "xadd s 2 p 1"),
        ("ackwait 9", "xcancel s g 1"),
    ] {
        let mut shard = queue(policy, 1);
        shard.apply(NOW, &command(line));
        assert_eq!(
            restore(&mut shard, Rules::V16).err(),
            Some(Reply::Refused(Refusal::NotRestorable).into())
        );
        assert!(restore(&mut shard, Rules::V17).is_ok());
    }
}

#[test]
fn each_group_whose_unread_jobs_hold_any_limit_back_is_named() {
    let now = Stamp { now_ms: 1_800_000_000_000 };
    for limit in ["keepms 1000", "keepbytes 100", "keeplen 10"] {
        let mut shard = Stored::default();
        for line in
            ["xgroup create s plain 0 mkstream", "ensure s g 0", "ensure s free 0 noprotect"]
        {
            shard.apply(now, &command(line));
        }
        shard.apply(now, &command(&format!("xretain s {limit}")));
        (0..500).for_each(|_| drop(shard.apply(now, &command("xadd s * f v"))));
        let named = shard.state.obstacles(&shard, Stamp { now_ms: now.now_ms + 2001 });
        assert_eq!(Vec::from_iter(named.into_iter().map(|it| it.group)), ["g", "plain"], "{limit}");
    }
}

#[test]
fn long_results_are_in_parts_that_may_be_archived_and_older_ones_stay_readable() {
    let result = |ms: u64| JobResult::of(format!("{ms:0200}").into());
    let archivable = |shard: &Stored| {
        Vec::from_iter(shard.parts.keys().filter_map(|it| Some(streams::text_of_part(it)?.1)))
    };
    let mut shard = Stored::under(Rules::V17);
    shard.apply(NOW, &command("ensure s g 0 keepoutcomes 1000"));
    let finish = |shard: &mut Stored, ms: u64| {
        shard.apply(NOW, &command(&format!("xadd s {ms} k v")));
        read(shard, 1);
        complete(shard, NOW, ms, &result(ms));
    };
    finish(&mut shard, 1);
    let mut shard = shard.upgraded();
    finish(&mut shard, 2);
    shard.reload();
    finish(&mut shard, 3);
    let mut shard = restore(&mut shard, Rules::NEWEST).unwrap();
    finish(&mut shard, 4);
    shard.reload();
    assert_eq!(archivable(&shard), [0, 1, 2]);
    let all = Vec::from_iter((1..=4).map(|ms| format!("done {ms:0200}")));
    assert_eq!(states(&shard, NOW, "1 2 3 4"), format!("[{}]", all.join(", ")));

    run_upkeep(&mut shard, Stamp { now_ms: 5000 });
    shard.evict();
    assert_eq!(archivable(&shard), [0; 0]);
}
