//! A group that has to read the keys of its unfinished jobs takes no more memory than the leader allows, and can be
//! drained meanwhile.

use std::collections::BTreeSet;

use base::EntryId;
use streams::Headroom;
use streams::command::Stamp;
use streams::controls::ObstacleKind;
use streams::memory::MemoryLevel::{Full, Low, Short};
use streams::reply::Reply;

use crate::admission::{NOW, REFUSED, delivered, headroom, propose, run};
use crate::script::command;
use crate::stored::Stored;

const JOBS: u64 = 4000;

/// The value of a job's field `k`. Two jobs share each.
fn key_of(id: EntryId) -> u64 {
    id.ms.div_ceil(2)
}

/// A group with PRIORITYBY that has looked at all its jobs, and has delivered so many.
fn queue(pending_count: u64) -> Stored {
    let mut shard = Stored::default();
    let before = Stamp { now_ms: 1 };
    for ms in 1..=JOBS {
        let key = key_of(EntryId::new(ms, 0));
        shard.apply(before, &command(&format!("xadd s {ms} k {key} p {}", ms % 5 + 1)));
    }
    shard.apply(before, &command("ensure s g 0 ackwait 500 priorityby p"));
    shard.apply(before, &command(&format!("fetch s g gone {pending_count}")));
    shard
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_change_of_policy_is_refused_if_each_job_with_a_key_of_its_own_would_not_fit() {
    let shard = queue(1);
    let mut nearly_short = headroom(&shard, Low);
    nearly_short.memory.limit_bytes = 10 << 20;
    nearly_short.memory.held_bytes = nearly_short.memory.limit_bytes / 100 * 77;
    let is_refused = |headroom: Headroom, line: &str| {
        propose(&mut shard.clone(), headroom, &command(line)) == REFUSED
    };
    for line in ["xgroup setpolicy s g fairby k priorityby p", "xgroup patch s g fair_by fairby k"]
    {
        assert!(is_refused(nearly_short, line), "{line}");
        assert!(!is_refused(headroom(&shard, Low), line), "{line}");
    }
    for policy in ["ackwait 9 priorityby p", "priorityby other", "ackwait 9", ""] {
        assert!(
            !is_refused(headroom(&shard, Full), &format!("xgroup setpolicy s g {policy}")),
            "{policy}"
        );
    }
}

/// The change has passed, and memory has run short before the group has read any key.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_group_that_may_not_read_all_keys_does_not_grow_is_named_and_is_drained() {
    let states = [(1, Short), (300, Full), (1, Full), (1500, Short)];
    for policy in ["orderby k", "fairby k", "fairby k perkey 1", "fairby k priorityby p"] {
        for &(pending_count, level) in test_size::of(&states[..2], &states) {
            let case = format!("{policy}, {pending_count} pending, {level:?}");
            let mut shard = queue(pending_count);
            shard.apply(NOW, &command(&format!("xgroup setpolicy s g ackwait 500 {policy}")));
            let before = shard.state.held_bytes();
            let headroom = headroom(&shard, level);
            for command in shard.search_upkeep(NOW) {
                assert_eq!(propose(&mut shard, headroom, &command), Reply::Count(0), "{case}");
            }
            let obstacles = shard.state.obstacles(&shard, NOW);
            assert!(obstacles.iter().any(|it| it.kind == ObstacleKind::LookAheadStopped), "{case}");

            let mut done = BTreeSet::new();
            let read = "xreadgroup group g ann count 50 claim 500 streams s >";
            while let Reply::Deliveries(streams) = run(&mut shard, level, read) {
                assert!(shard.state.held_bytes() < before + 200_000, "{case}");
                for job in &streams[0].1 {
                    let id = job.entry.id;
                    let is_new = job.previous.unwrap().deliveries == 0;
                    // With ORDERBY, the first job of a key has ended before the second one begins.
                    let first = EntryId::new(id.ms - 1, 0);
                    let must_follow = policy == "orderby k" && is_new && id.ms % 2 == 0;
                    assert!(!must_follow || done.contains(&first), "{case}: {id}");
                }
                for job in &streams[0].1 {
                    assert!(done.insert(job.entry.id), "{case}");
                    run(&mut shard, level, &format!("xack s g {}", job.entry.id));
                }
            }
            assert_eq!(done.len() as u64, JOBS, "{case}");
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn status_names_a_group_that_may_not_look_further_for_higher_priorities() {
    let mut shard = queue(1);
    shard.apply(NOW, &command("xadd s * p 5"));
    assert!(shard.state.obstacles(&shard, NOW).is_empty());
    assert_eq!(
        delivered(run(&mut shard, Short, "xreadgroup group g ann count 3 streams s >")).len(),
        3
    );
    assert_eq!(shard.state.obstacles(&shard, NOW)[0].kind, ObstacleKind::LookAheadStopped);
}
