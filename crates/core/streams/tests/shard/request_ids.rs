//! How long a stream remembers request ids, and that they cost nothing afterwards.

use std::ops::Range;

use streams::command::{Add, Command, KeyCommand, Producer, Stamp};
use streams::error::Refusal;
use streams::limits::{
    GUARANTEED_IDS_MAX, IDEMPOTENCE_BYTES_MAX, IDEMPOTENCE_IDS_MAX, IDEMPOTENCE_MS_MAX,
    NUMBERED_ID_MS, NUMBERED_IDS_MAX, REQUEST_ID_BYTES, SURPLUS_ID_MS,
};
use streams::memory::MemoryKind;
use streams::reply::Reply;
use streams::{Rules, Texts};

use crate::paging::bytes_of;
use crate::script::command;
use crate::stored::Stored;

const DAY_MS: u64 = IDEMPOTENCE_MS_MAX;

fn at(now_ms: u64) -> Stamp {
    Stamp { now_ms }
}

/// Appends to a stream with each of these ids, and returns how many of them were new to it.
fn append(shard: &mut Stored, now_ms: u64, key: &str, producer: &str, ids: Range<u64>) -> usize {
    let is_new = |id: &u64| {
        let producer = Some(Producer::new(producer.to_owned().into(), id.to_string().into()));
        let add = Add {
            key: key.to_owned().into(),
            fields: Texts::of(["f", "v"]),
            producer,
            ..Add::default()
        };
        !shard.apply_with_events(at(now_ms), &Command::Add(add)).1.is_empty()
    };
    ids.filter(is_new).count()
}

fn remembers(shard: &mut Stored, now_ms: u64, producer: &str, id: u64) -> bool {
    append(shard, now_ms, "s", producer, id..id + 1) == 0
}

fn ids_bytes(shard: &mut Stored) -> usize {
    shard.reload();
    shard.state.footprint()[MemoryKind::RequestIds]
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn an_id_that_newer_ones_push_out_lasts_ten_minutes_unless_the_number_is_lowered() {
    let mut shard = Stored::default();
    append(&mut shard, 1000, "s", "workers", 0..12_000);
    let hash = shard.state.hash();
    shard.reload();
    assert_eq!(shard.state.hash(), hash);
    assert!(remembers(&mut shard, SURPLUS_ID_MS, "workers", 0));
    for line in ["xcfgset s maxsize 9999", "set 1 ids 9999"] {
        let mut lowered = shard.clone();
        lowered.apply(at(SURPLUS_ID_MS), &command(line));
        lowered.expire_ids(at(SURPLUS_ID_MS));
        assert!(ids_bytes(&mut lowered) < ids_bytes(&mut shard) * 9 / 10, "{line}");
        assert!(!remembers(&mut lowered, SURPLUS_ID_MS, "workers", 1999), "{line}");
    }
    let later = at(1000 + SURPLUS_ID_MS);
    assert_eq!(shard.expire_ids(later), 1);
    let drops =
        Vec::from_iter(shard.state.early_drops(later).map(|it| (it.age_ms, it.is_expected)));
    assert_eq!(drops, [(SURPLUS_ID_MS, true)]);
    shard.evict_streams();
    assert_eq!(shard.state.evicted_count(), 1, "with 10,000 ids");
    assert!(remembers(&mut shard, DAY_MS, "workers", 2000));
    assert!(!remembers(&mut shard, DAY_MS, "workers", 1999));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_fast_producer_at_the_limit_of_memory_is_named_and_takes_no_id_from_a_slow_one() {
    let mut shard = Stored::default();
    append(&mut shard, 1000, "s", "slow", 0..1);
    let count = (IDEMPOTENCE_BYTES_MAX / REQUEST_ID_BYTES) as u64;
    append(&mut shard, 2000, "s", "fast", 0..count - 1);
    assert_eq!(shard.state.early_drops(at(2000)).count(), 0);
    append(&mut shard, 5000, "s", "fast", count..count + 1);
    let drop = shard.state.early_drops(at(5000)).next().unwrap();
    assert_eq!((&drop.key[..], drop.age_ms, drop.is_expected), (&b"s"[..], 3000, false));
    assert!(remembers(&mut shard, 5000, "slow", 0) && remembers(&mut shard, 5000, "fast", 1));
    shard.evict();
    assert!(bytes_of(shard.state) < IDEMPOTENCE_BYTES_MAX as u64);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_new_producer_for_each_append_costs_little_more_and_is_bounded() {
    let mut shard = Stored::default();
    for producer in 0..=GUARANTEED_IDS_MAX {
        append(&mut shard, 1000, "s", &producer.to_string(), 0..1);
    }
    assert!(remembers(&mut shard, 1000, "0", 0));
    assert!(remembers(&mut shard, DAY_MS, "1", 0) && !remembers(&mut shard, DAY_MS, "0", 0));
    shard.evict();
    let bytes = bytes_of(shard.state) / GUARANTEED_IDS_MAX as u64;
    assert!(bytes < 160, "{bytes}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn idle_streams_with_ids_leave_memory_and_their_ids_expire_there() {
    const STREAMS: u64 = 64;
    let mut shard = Stored::default();
    for stream in 0..STREAMS {
        append(&mut shard, 1000, &format!("chat:{stream}"), "library", 0..300);
    }
    shard.apply(at(1000), &command("xcfgset chat:0 duration 5000"));
    shard.evict_streams();
    let idle_bytes = bytes_of(shard.state.clone()) / STREAMS;
    assert!(idle_bytes < 250, "{idle_bytes}");
    assert_eq!([5999, 6000, DAY_MS].map(|ms| shard.expire_ids(at(ms))), [0, 1, 0]);
    // The shard's duration holds for streams that were evicted under another one.
    shard.apply(at(6000), &command("set 1 duration 9000"));
    assert_eq!(shard.expire_ids(at(10_000)) as u64, STREAMS - 1);
    assert_eq!(ids_bytes(&mut shard), 0);
    assert!(!shard.state.has_expiring_ids());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn upkeep_replaces_the_ids_of_older_rules_and_backups_by_fingerprints() {
    let mut old = Stored::under(Rules::V14);
    append(&mut old, 1000, "s", "p", 0..IDEMPOTENCE_IDS_MAX + 1);
    append(&mut old, 1000, "evicted", "p", 0..1);
    assert!(old.state.early_drops(at(1000)).any(|it| !it.is_expected));
    old.evict_streams();
    assert_eq!(old.expire_ids(at(2 * DAY_MS)), 0);
    let mut restored = Stored::default();
    for piece in old.export() {
        restored.apply(at(1000), &Command::Key(KeyCommand::Restore { attempt: 1, piece }));
    }
    for mut shard in [old.upgraded(), restored] {
        assert_eq!(shard.expire_ids(at(2000)), 2);
        assert!(ids_bytes(&mut shard) < ids_bytes(&mut old) / 2);
        assert!(remembers(&mut shard, DAY_MS, "p", 1) && !remembers(&mut shard, DAY_MS, "p", 0));
    }
}

#[test]
fn older_rules_keep_ids_within_16_mib_and_always_the_newest() {
    let mut shard = Stored::under(Rules::V14);
    let large = "x".repeat(4 << 20);
    append(&mut shard, 1, "s", &large, 0..4);
    assert!(remembers(&mut shard, 1, &large, 1) && !remembers(&mut shard, 1, &large, 0));
    append(&mut shard, 1, "s", &large.repeat(5), 0..1);
    assert!(remembers(&mut shard, 1, &large.repeat(5), 0) && !remembers(&mut shard, 1, &large, 0));
}

#[test]
fn the_expiry_of_ids_aborts_no_transaction() {
    let mut shard = Stored::default();
    append(&mut shard, 1000, "s", "p", 0..1);
    let watch = Command::Key(KeyCommand::Watch { keys: vec!["s".into()] });
    let watched = shard.apply(at(1000), &watch);
    assert_eq!(shard.expire_ids(at(2 * DAY_MS)), 1);
    assert_eq!(shard.apply(at(2 * DAY_MS), &watch), watched);
}

/// An append to `s` by a producer that numbers its ids.
pub(crate) fn numbered(producer: &str, id: u64, answered: u64) -> Add {
    let producer = Producer::new(producer.to_owned().into(), id.to_string().into());
    let producer = Some(Producer { answered: Some(answered), ..producer });
    Add { key: "s".into(), fields: Texts::of(["f", "v"]), producer, ..Add::default() }
}

/// A numbered append that is sent while an earlier one is unanswered.
pub(crate) fn following(id: u64, earlier: u64) -> Add {
    let add = numbered("p", id, 0);
    Add { producer: add.producer.map(|it| Producer { follows: Some(earlier), ..it }), ..add }
}

#[test]
fn an_append_is_refused_until_the_one_that_it_follows_is_stored() {
    let mut shard = Stored::default();
    let mut send = |add| {
        shard.reload();
        shard.evict_streams();
        shard.apply(at(1000), &Command::Add(add))
    };
    assert_eq!(send(following(2, 1)), Reply::Refused(Refusal::OutOfTurn));
    send(numbered("p", 1, 0));
    assert_eq!(send(following(3, 2)), Reply::Refused(Refusal::OutOfTurn));
    let second = send(following(2, 1));
    assert!(matches!(send(following(3, 2)), Reply::Added(_)));
    assert_eq!(send(following(2, 1)), second);
}

#[test]
fn answered_ids_give_way_to_a_floor_which_refuses_late_copies_until_the_producer_is_forgotten() {
    let mut shard = Stored::default();
    let mut send = |id, answered| {
        let hash = shard.state.hash();
        shard.reload();
        assert_eq!(shard.state.hash(), hash);
        shard.evict_streams();
        shard.apply(at(1000), &Command::Add(numbered("p", id, answered)))
    };
    let replies = [send(1, 0), send(3, 0)];
    assert_eq!([send(1, 0), send(3, 0)], replies);
    assert_eq!(send(2, 0), Reply::Refused(Refusal::Overtaken), "it would follow the third");
    assert!(matches!(send(4, 3), Reply::Added(_)));
    assert_eq!(send(3, 0), Reply::Refused(Refusal::Overtaken));

    assert_eq!(shard.expire_ids(at(NUMBERED_ID_MS)), 0);
    assert_eq!(shard.expire_ids(at(1000 + NUMBERED_ID_MS)), 1);
    assert_eq!(shard.state.early_drops(at(0)).count(), 0);
    assert_eq!(ids_bytes(&mut shard), 0);
}

#[test]
fn a_request_is_the_same_whether_or_not_its_node_knows_of_numbers() {
    let mut shard = Stored::default();
    append(&mut shard, 0, "s", "p", 1..2);
    assert!(shard.apply_with_events(at(0), &Command::Add(numbered("p", 1, 0))).1.is_empty());
    shard.apply(at(0), &Command::Add(numbered("p", 2, 1)));
    assert!(remembers(&mut shard, 0, "p", 2));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn numbered_ids_are_bounded_and_evict_no_other() {
    let mut shard = Stored::default();
    append(&mut shard, 0, "s", "app", 7..8);
    let last = NUMBERED_IDS_MAX as u64 + 1;
    for id in 1..=last {
        shard.apply(at(0), &Command::Add(numbered("p", id, 0)));
    }
    assert_eq!(shard.state.early_drops(at(0)).count(), 1);
    shard.apply(at(0), &Command::Add(numbered("p", last + 1, last)));
    assert!(ids_bytes(&mut shard) < 10_000);
    assert!(remembers(&mut shard, DAY_MS - 1, "app", 7));
}
