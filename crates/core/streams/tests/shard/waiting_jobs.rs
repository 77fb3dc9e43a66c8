//! A job that is snoozed, released or delivered alone holds up no new job, under any policy and for any
//! kind of reader.

use base::EntryId;
use streams::command::Stamp;
use streams::controls::ObstacleKind;
use streams::limits::{ORDER_BLOCKED_MAX, SNOOZED_WITHOUT_PLACE_MAX};
use streams::query::Query;
use streams::reply::{Entry, Reply};

use crate::joined_appends::joined;
use crate::script::command;
use crate::stored::Stored;

const READS: [&str; 4] = [
    "xreadgroup group g ann count 1 streams s >",
    "xreadgroup group g ann count 20 streams s >",
    "fetch s g ann 1 call 7777",
    "fetch s g ann 20 call 7777",
];

struct Queue {
    shard: Stored,
    now_ms: u64,
}

impl Queue {
    /// A queue whose old jobs have the ids 1-0, 1-1 and so on.
    fn new(policy: &str, old_count: u64) -> Self {
        let mut queue = Self { shard: Stored::default(), now_ms: 1 };
        queue.run(&format!("ensure s g 0 ackwait 1000 {policy}"));
        queue.add(old_count);
        queue
    }

    fn add(&mut self, count: u64) {
        for number in 0..count {
            self.run(&format!("xadd s * own {}:{number} same a", self.now_ms));
        }
    }

    fn run(&mut self, line: &str) -> Reply<Entry> {
        self.shard.apply(Stamp { now_ms: self.now_ms }, &command(line))
    }

    fn read(&mut self, line: &str) -> Vec<EntryId> {
        self.now_ms += 10;
        match self.run(line) {
            Reply::Fetched { entries, .. } => entries.iter().map(|it| it.entry.id).collect(),
            Reply::Streams(streams) => streams[0].1.iter().map(|it| it.id).collect(),
            Reply::Nil => Vec::new(),
            other => panic!("{other:?}"),
        }
    }

    /// Reads once, gives the old jobs back with these options, and finishes the new ones. Returns the
    /// numbers of both.
    fn work(&mut self, read: &str, options: &str) -> (usize, usize) {
        let (old, new): (Vec<_>, Vec<_>) = self.read(read).into_iter().partition(|id| id.ms == 1);
        old.iter().for_each(|id| drop(self.run(&format!("xnack s g silent {id} {options}"))));
        new.iter().for_each(|id| drop(self.run(&format!("xack s g {id}"))));
        (old.len(), new.len())
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn new_jobs_and_jobs_that_are_given_back_for_ever_share_the_deliveries() {
    let policies = ["", "maxdeliver 1 deadletter {s}d", "orderby own", "fairby same", "fairby own"];
    let bounded = ["maxpending 1", "maxpending 2", "maxpending 2 fairby same"];
    for (policy, options) in
        policies.into_iter().chain(bounded).flat_map(|it| [(it, ""), (it, "delay 5")])
    {
        for read in READS {
            let mut queue = Queue::new(policy, 25);
            // No old job may be left unread in front of the new ones.
            let reads_count = if read.contains("20") && !policy.contains("max") { 5 } else { 100 };
            for _ in 0..reads_count {
                queue.work(read, options);
            }
            queue.shard.reload();
            queue.add(10);
            let mut old_count = 0;
            let mut new_count = 0;
            while new_count < 10 {
                let (old, new) = queue.work(read, options);
                old_count += old;
                new_count += new;
                assert!(
                    old + new > 0 && old_count <= 50,
                    "{policy}, {read}, {options}: {new_count} new"
                );
            }
            assert!(old_count > 0 || queue.work(read, options).0 > 0, "{policy}, {read}");
        }
    }
}

#[test]
fn snoozing_jobs_share_the_place_that_a_failed_job_leaves() {
    let mut queue = Queue::new("maxpending 2", 10);
    for _ in 0..40 {
        queue.work(READS[1], "delay 5");
    }
    queue.run("xnack s g fail 1-0 delay 3600000");
    queue.add(20);
    let (old, new): (Vec<_>, Vec<_>) = (0..10).map(|_| queue.work(READS[1], "delay 5")).unzip();
    assert!(old.iter().sum::<usize>() >= 5 && new.iter().sum::<usize>() >= 5, "{old:?}, {new:?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn snoozed_jobs_take_no_place_up_to_their_limit() {
    let mut queue = Queue::new("maxpending 500", 2 * SNOOZED_WITHOUT_PLACE_MAX);
    let snoozed = (0..30).map(|_| queue.work("fetch s g ann 999", "delay 3600000").0 as u64);
    assert_eq!(snoozed.sum::<u64>(), SNOOZED_WITHOUT_PLACE_MAX + 500);
    queue.shard.reload();
    queue.now_ms += 3_600_000;
    assert_eq!(queue.read("fetch s g ann 999").len(), 500);
    assert_eq!(queue.read("fetch s g ann 999"), []);
}

#[test]
fn a_snoozed_job_keeps_its_key_and_a_failed_one_its_place() {
    for (policy, action, further) in [
        ("maxpending 1", "release", 1),
        ("orderby same maxpending 1", "release", 0),
        ("maxpending 1", "retry", 0),
    ] {
        let mut queue = Queue::new(policy, 2);
        queue.read("fetch s g ann 5");
        queue.run(&format!("settle s g 1-0 1 {action} after 3600000"));
        queue.shard.reload();
        assert_eq!(queue.read("fetch s g ann 5").len(), further, "{policy}, {action}");
    }
}

#[test]
fn suspects_run_alone_with_a_round_of_new_jobs_between_them() {
    for policy in ["", "orderby own", "fairby same"] {
        for (read, count) in READS.into_iter().zip([1, 20, 1, 20]) {
            let mut queue = Queue::new(&format!("maxdeliver 2 deadletter {{s}}d {policy}"), 4);
            queue.read("fetch s g killed 20 call 0");
            queue.now_ms += 1000;
            queue.add(2 * count);
            let rounds = [(); 6].map(|()| {
                queue.shard.reload();
                let ids = queue.read(read);
                ids.iter().for_each(|id| drop(queue.run(&format!("xack s g {id}"))));
                (ids.iter().any(|id| id.ms == 1), ids.len() as u64)
            });
            let suspect = (true, 1);
            let new = (false, count);
            assert_eq!(rounds, [suspect, new, suspect, new, suspect, suspect], "{policy}, {read}");
        }
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "blocks a million entries"]
    fn a_tenant_that_fills_its_group_is_named() {
        let mut queue = Queue::new("fairby same", 0);
        let appends = joined(&vec!["s".into(); 1000], "v", Vec::new());
        for round in 1..ORDER_BLOCKED_MAX / 1000 + 5 {
            queue.shard.apply(Stamp::default(), &appends);
            queue.read("fetch s g ann 1");
            let obstacles = queue.shard.state.obstacles(&queue.shard, Stamp::default());
            let is_named = obstacles.iter().any(|it| it.kind == ObstacleKind::FillsGroup);
            assert_eq!(is_named, round * 999 >= ORDER_BLOCKED_MAX);
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn behind_many_blocked_jobs_few_appends_trim_and_finished_jobs_still_leave() {
    let mut queue = Queue::new("fairby same", 1500);
    let length = |queue: &Queue| match queue
        .shard
        .answer(Stamp { now_ms: 0 }, &Query::Length { key: "s".into() })
    {
        Reply::Count(length) => length,
        other => panic!("{other:?}"),
    };
    let mut trims_count = 0;
    for _ in 0..1000 {
        for id in queue.read(READS[0]) {
            queue.run(&format!("xack s g {id}"));
        }
        let before = length(&queue);
        queue.run("xadd s maxlen ~ 10 acked * same b");
        trims_count += u64::from(length(&queue) <= before);
    }
    assert!((1..=10).contains(&trims_count), "{trims_count}");
    assert!((1500..1800).contains(&length(&queue)), "{}", length(&queue));
}
