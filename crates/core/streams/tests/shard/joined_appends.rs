//! Joined appends have the replies, the events and the effect of the same appends one by one.

use base::{Entropy, EntryId, SeededEntropy};
use bytes::Bytes;
use streams::command::{
    Add, AddOptions, Appends, Command, Keep, Producer, References, Stamp, Trim,
};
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

pub(crate) fn joined(keys: &[Bytes], value: &str, options: Vec<AddOptions>) -> Command {
    let appends = Appends::of(keys.iter().map(|key| (key, ["f", value].into_iter())));
    Command::AddEach(appends.with_options(options))
}

/// Any trim and any request id, or none. Ids repeat, and the limits are near the streams' ends.
fn random_options(entropy: &dyn Entropy, now_ms: u64) -> AddOptions {
    let keep = match entropy.below(2) {
        0 => Keep::Newest(entropy.below(12)),
        _ => Keep::From(EntryId::new(now_ms.saturating_sub(entropy.below(8)), 0)),
    };
    let trim = Trim {
        keep,
        approximate: entropy.below(4) > 0,
        limit: (entropy.below(4) == 0).then(|| entropy.below(5)),
        references: if entropy.below(8) == 0 { References::Acked } else { References::Keep },
    };
    let producer = Producer::new("p".into(), entropy.below(5).to_string().into());
    AddOptions {
        trim: (entropy.below(2) == 0).then_some(trim),
        producer: (entropy.below(4) == 0).then_some(producer),
        is_damaged: entropy.below(40) == 0,
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn joined_appends_equal_single_ones_whatever_their_keys_hold() {
    let entropy = SeededEntropy::new(1);
    let key = || ["a", "b", "c", "d"][entropy.below(4) as usize];
    let [mut single, mut together] = [Stored::default(), Stored::default()];
    let mut mixed_count = 0;
    for now_ms in 1..2000 {
        let stamp = Stamp { now_ms };
        // In half of the time, streams are left alone and grow long enough to be trimmed.
        if now_ms % 100 < 50 {
            let obstacle = OBSTACLES[entropy.below(OBSTACLES.len() as u64) as usize];
            let obstacle = command(&obstacle.replace('K', key()));
            assert_eq!(single.apply(stamp, &obstacle), together.apply(stamp, &obstacle));
        }
        match entropy.below(8) {
            0 => together.reload(),
            1 => together.evict_streams(),
            _ => {}
        }

        let keys = Vec::from_iter((0..=entropy.below(8)).map(|_| Bytes::from(key())));
        let value = "v".repeat(entropy.below(2000) as usize);
        let options = Vec::from_iter(keys.iter().map(|_| random_options(&entropy, now_ms)));
        let (reply, events) =
            together.apply_with_events(stamp, &joined(&keys, &value, options.clone()));
        let mut single_events = Vec::new();
        for (place, (key, options)) in keys.into_iter().zip(options).enumerate() {
            let AddOptions { trim, producer, is_damaged } = options;
            let fields = Texts::of(["f", &value]);
            let add = Command::Add(Add { key, fields, trim, producer, ..Add::default() });
            let alone = if is_damaged { Command::Damaged } else { add };
            let (expected, events) = single.apply_with_events(stamp, &alone);
            assert_eq!(reply.of_append(place), expected, "at {now_ms}");
            single_events.extend(events);
        }
        assert_eq!(events, single_events, "at {now_ms}");
        assert_eq!(together.state.hash(), single.state.hash(), "at {now_ms}");
        mixed_count += u32::from(matches!(reply, Reply::Transaction(_)));
    }
    assert!((200..1800).contains(&mixed_count), "{mixed_count}");
}

/// Nodes of format 13 leave the clock where it is, and all replicas must agree.
#[test]
fn an_append_that_maxbacklog_refuses_moves_the_clock_only_from_format_14_on() {
    for (rules, next_id) in [(Rules::V13, EntryId::new(2, 0)), (Rules::NEWEST, EntryId::new(9, 0))]
    {
        let mut shard = Stored::under(rules);
        shard.apply(Stamp { now_ms: 1 }, &command("ensure a g 0 maxbacklog 1"));
        shard.apply(Stamp { now_ms: 1 }, &command("xadd a * f v"));
        let refused = shard.apply(Stamp { now_ms: 9 }, &command("xadd a * f v"));
        assert!(matches!(refused, Reply::Refused(Refusal::BacklogFull { .. })), "{refused:?}");
        let added = shard.apply(Stamp { now_ms: 2 }, &command("xadd b * f v"));
        assert_eq!(added, Reply::Added(next_id));
    }
}

/// The second append has every option, and the third none.
pub(crate) fn sample_with_options() -> Command {
    let trim = Trim {
        keep: Keep::Newest(9),
        approximate: true,
        limit: None,
        references: References::Keep,
    };
    let producer =
        Producer { former_name: Some("o".into()), ..Producer::new("p".into(), "1".into()) };
    let all = AddOptions { trim: Some(trim), producer: Some(producer), is_damaged: true };
    joined(&["a", "b", "a"].map(Bytes::from), "v", vec![AddOptions::default(), all])
}

#[test]
fn an_append_keeps_its_options_when_a_split_divides_its_command() {
    let Command::AddEach(appends) = sample_with_options() else { unreachable!() };
    let trimmed = |key: &str| {
        Vec::from_iter(appends.only(|it| it == key).trims().map(|(at, key, _)| (at, key.clone())))
    };
    assert_eq!((trimmed("a"), trimmed("b")), (vec![], vec![(0, Bytes::from("b"))]));
}
