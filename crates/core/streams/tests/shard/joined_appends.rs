//! Joined appends have the replies, the events and the effect of the same appends one by one.

use base::{Entropy, EntryId, SeededEntropy};
use bytes::Bytes;
use streams::command::{Add, Appends, Command, Stamp};
use streams::error::Refusal;
use streams::reply::Reply;
use streams::{Rules, Texts};

use super::script::command;
use super::stored::Stored;

/// Each gives the key K a reason not to take an append as it comes, or removes one.
const OBSTACLES: [&str; 7] = [
    "del K",
    "del K",
    "incr K",
    "pexpire K 3",
    "watch K",
    "ensure K g 0 maxbacklog 5",
    "xadd K 18446744073709551615-18446744073709551613 f v",
];

pub(crate) fn joined(keys: &[Bytes], value: &str) -> Command {
    Command::AddEach(Appends::of(keys.iter().map(|key| (key, ["f", value].into_iter()))))
}

#[test]
fn joined_appends_equal_single_ones_whatever_their_keys_hold() {
    let entropy = SeededEntropy::new(1);
    let key = || ["a", "b", "c", "d"][entropy.below(4) as usize];
    let [mut single, mut together] = [Stored::default(), Stored::default()];
    single.state.adopt_rules(Rules::V14);
    together.state.adopt_rules(Rules::V14);
    let mut mixed_count = 0;
    for now_ms in 1..1000 {
        let stamp = Stamp { now_ms };
        let obstacle =
            command(&OBSTACLES[entropy.below(OBSTACLES.len() as u64) as usize].replace('K', key()));
        assert_eq!(single.apply(stamp, &obstacle), together.apply(stamp, &obstacle));
        match entropy.below(8) {
            0 => together.reload(),
            1 => together.evict_streams(),
            _ => {}
        }

        let keys = Vec::from_iter((0..=entropy.below(8)).map(|_| Bytes::from(key())));
        let value = "v".repeat(entropy.below(2000) as usize);
        let (reply, events) = together.apply_with_events(stamp, &joined(&keys, &value));
        let mut single_events = Vec::new();
        for (place, key) in keys.into_iter().enumerate() {
            let add = Add { key, fields: Texts::of(["f", &value]), ..Add::default() };
            let (expected, events) = single.apply_with_events(stamp, &Command::Add(add));
            assert_eq!(reply.of_append(place), expected, "at {now_ms}");
            single_events.extend(events);
        }
        assert_eq!(events, single_events, "at {now_ms}");
        assert_eq!(together.state.hash(), single.state.hash(), "at {now_ms}");
        mixed_count += u32::from(matches!(reply, Reply::Transaction(_)));
    }
    assert!((100..900).contains(&mixed_count), "{mixed_count}");
}

/// Nodes of format 13 leave the clock where it is, and all replicas must agree.
#[test]
fn an_append_that_maxbacklog_refuses_moves_the_clock_only_from_format_14_on() {
    for (rules, next_id) in [(Rules::V13, EntryId::new(2, 0)), (Rules::V14, EntryId::new(9, 0))] {
        let mut shard = Stored::default();
        shard.state.adopt_rules(rules);
        shard.apply(Stamp { now_ms: 1 }, &command("ensure a g 0 maxbacklog 1"));
        shard.apply(Stamp { now_ms: 1 }, &command("xadd a * f v"));
        let refused = shard.apply(Stamp { now_ms: 9 }, &command("xadd a * f v"));
        assert!(matches!(refused, Reply::Refused(Refusal::BacklogFull { .. })), "{refused:?}");
        let added = shard.apply(Stamp { now_ms: 2 }, &command("xadd b * f v"));
        assert_eq!(added, Reply::Added(next_id));
    }
}
