//! The counts against a plain list of letters, and what they cost.

use std::collections::BTreeMap;

use base::EntryId;
use fake_shards::FakeShards;
use fuzz::Random;
use streams::Texts;
use streams::command::{Add, AddId, Command, GroupCommand, GroupStart, StreamCommand};
use streams::policy::Policy;
use streams::reply::GroupInfo;

use super::*;

const GROUPS: [(&str, &str); 3] = [("{dead}s", "g"), ("{dead}s", "h"), ("{dead}t", "g")];

struct Rig {
    shards: Arc<FakeShards>,
    counts: DeadLetterCounts,
    /// The index of each letter's group, by the milliseconds of its id.
    letters: BTreeMap<u64, usize>,
    last_ms: u64,
}

impl Rig {
    fn new() -> Self {
        let shards = Arc::new(FakeShards::new(1, base::ManualClock::at(0).into()));
        for (key, group) in GROUPS {
            let policy =
                Policy { dead_letter_stream: Some("dead".into()), ..Policy::default() }.into();
            let ensure = GroupCommand::Ensure {
                key: key.into(),
                group: group.into(),
                start: GroupStart::Last,
                policy,
            };
            shards.apply(&Command::Group(ensure)).unwrap();
        }
        Self { shards, counts: DeadLetterCounts::default(), letters: BTreeMap::new(), last_ms: 0 }
    }

    fn give_up(&mut self, index: usize, reason_bytes: usize) {
        let (key, group) = GROUPS[index];
        let reason = "x".repeat(reason_bytes);
        let fields = [
            ["f", "v"],
            ["weir-stream", key],
            ["weir-id", "1-0"],
            ["weir-group", group],
            ["weir-consumer", "c"],
            ["weir-deliveries", "1"],
            ["weir-reason", &reason],
        ];
        self.last_ms += 1;
        let fields = Texts::of(fields.into_iter().flatten());
        let add = Add { key: "dead".into(), id: AddId::Ms(self.last_ms), fields, ..Add::default() };
        self.shards.apply(&Command::Add(add)).unwrap();
        self.letters.insert(self.last_ms, index);
    }

    fn remove(&mut self, ms: impl Iterator<Item = u64>) {
        let ids = ms.filter(|it| self.letters.remove(it).is_some()).map(|it| EntryId::new(it, 0));
        let delete = StreamCommand::DeleteEntries {
            key: "dead".into(),
            ids: ids.collect(),
            references: None,
        };
        self.shards.apply(&Command::Stream(delete)).unwrap();
    }

    /// The counts that one request gets, and its number of reads.
    async fn ask(&self) -> ([Option<u64>; 3], usize) {
        let reads_before = self.shards.counts().reads;
        let backend = Backend::of_fake(self.shards.clone());
        let counting = self.counts.begin(&backend);
        let mut counts = [None; 3];
        for (count, (key, group)) in counts.iter_mut().zip(GROUPS) {
            *count = counting.of_group(&Bytes::from(key.to_string()), &self.status_of(group)).await;
        }
        (counts, self.shards.counts().reads - reads_before)
    }

    fn status_of(&self, group: &'static str) -> GroupStatus {
        GroupStatus {
            info: GroupInfo {
                name: group.into(),
                consumers_count: 0,
                pending_count: 0,
                nacked_count: None,
                last_delivered_id: EntryId::MIN,
                entries_read: None,
                lag: None,
                unread: None,
            },
            policy: Some(Policy { dead_letter_stream: Some("dead".into()), ..Policy::default() }),
            dead_letters_count: self.letters.len() as u64,
            is_dead_letter_blocked: false,
            lost_count: 0,
        }
    }

    fn expected(&self) -> [Option<u64>; 3] {
        [0, 1, 2].map(|index| Some(self.letters.values().filter(|it| **it == index).count() as u64))
    }
}

#[tokio::test]
async fn each_group_has_its_own_letters_after_any_appends_trims_and_deletions() {
    let mut random = Random::new(test_size::seed());
    let mut rig = Rig::new();
    for _ in 0..40 {
        let from = random.below(rig.last_ms as usize + 1) as u64;
        match random.below(4) {
            0 => rig.remove(0..from),
            1 => rig.remove((from..rig.last_ms + 1).step_by(1 + random.below(40))),
            _ => (0..random.below(100)).for_each(|_| rig.give_up(random.below(3), 20_000)),
        }
        assert_eq!(rig.ask().await.0, rig.expected());
    }
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_long_stream_is_counted_in_bounded_steps_and_then_not_read_again() {
    let mut rig = Rig::new();
    (0..1000).for_each(|at| rig.give_up(at % 2, 60_000));
    let (counts, reads) = rig.ask().await;
    assert!(counts == [None; 3] && reads <= 2 * READS_MAX as usize, "{counts:?} {reads}");
    assert_eq!(rig.ask().await.0, [Some(500), Some(500), Some(0)]);
    // Each group takes one read, which tells its dead-letter streams.
    assert_eq!(rig.ask().await, (rig.expected(), 2 + GROUPS.len()));
    rig.remove(700..701);
    let (counts, reads) = rig.ask().await;
    assert!(counts == rig.expected() && reads < 25 + GROUPS.len(), "{counts:?} {reads}");
}
