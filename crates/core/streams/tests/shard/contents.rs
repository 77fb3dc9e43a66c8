//! The hashes of two streams' backups show what one of them lacks.

use std::collections::BTreeMap;

use base::{Entropy, EntryId, SeededEntropy};
use streams::command::Stamp;
use streams::reply::Reply;
use streams::{Contents, MissingEntries, Texts};

use crate::script::{Request, Words, command};
use crate::stored::Stored;

const NOW: Stamp = Stamp { now_ms: 1000 };

fn shard(lines: &[&str]) -> Stored {
    let mut shard = Stored::default();
    lines.iter().for_each(|line| drop(shard.apply(NOW, &command(line))));
    shard
}

fn contents(shard: &mut Stored, mut contents: Contents) -> Contents {
    shard.export().iter().for_each(|piece| contents.add(piece));
    contents
}

fn entries(shard: &mut Stored) -> BTreeMap<EntryId, Option<Texts>> {
    let Request::Query(query) = Words::new("xrange s - +").request() else { panic!("a query") };
    let Reply::Entries(entries) = shard.load_and_answer(NOW, &query) else { panic!("entries") };
    entries.into_iter().map(|entry| (entry.id, entry.fields)).collect()
}

/// Appends, deletes and trims, and changes the size of the blocks.
fn change(shard: &mut Stored, random: &SeededEntropy, steps_max: u64) {
    for _ in 0..random.below(steps_max) {
        let line = match random.below(40) {
            0 => format!("set {} entries {}", 2 + random.below(1000), 1 + random.below(5)),
            1 => format!("xtrim s minid 0-{}", random.below(steps_max / 4)),
            2..6 => format!("xdel s 0-{}", random.below(steps_max)),
            _ => format!("xadd s 0-* f {}", random.below(3)),
        };
        shard.apply(NOW, &command(&line));
    }
}

fn missing(saved: &mut Stored, present: &mut Stored) -> MissingEntries {
    let last_id = entries(saved).into_keys().next_back().unwrap_or_default();
    let present = contents(present, Contents::for_comparison_up_to(last_id));
    contents(saved, Contents::default()).entries_missing_in(&present)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn of_two_histories_with_the_same_ids_every_missing_or_replaced_entry_is_counted() {
    for seed in 0..test_size::of(40, 2000) {
        let random = SeededEntropy::new(seed);
        let mut saved = shard(&["set 1 entries 2", "xadd s 0-* f v"]);
        change(&mut saved, &random, 900);
        let mut present = saved.clone();
        change(&mut saved, &random, 40);
        change(&mut present, &random, 40);

        let mut expected = MissingEntries::default();
        let present_entries = entries(&mut present);
        for (id, fields) in entries(&mut saved) {
            match present_entries.get(&id) {
                Some(other) => expected.replaced_count += u64::from(*other != fields),
                None => expected.absent_count += 1,
            }
        }
        assert_eq!(missing(&mut saved, &mut present), expected, "seed {seed}");
    }
}

#[test]
fn a_difference_far_back_in_a_long_stream_is_found_with_its_whole_block() {
    let long = |first: &str| {
        let mut shard = shard(&["set 1 entries 2", first]);
        (0..2200).for_each(|_| drop(shard.apply(NOW, &command("xadd s 0-* f v"))));
        shard
    };
    let mut saved = long("xadd s 0-* f saved");
    assert_eq!(missing(&mut saved.clone(), &mut saved), MissingEntries::default());
    let found = missing(&mut saved, &mut long("xadd s 0-* f other"));
    assert_eq!(found, MissingEntries { absent_count: 0, replaced_count: 2, is_upper_bound: true });
}

#[test]
fn groups_and_scheduled_entries_are_compared_by_their_contents() {
    let of = |last_lines: &[&str]| {
        let first_lines = [
            "xadd s 1 f v",
            "xadd s 2 f v",
            "xgroup create s g 0",
            "xreadgroup group g ann streams s >",
        ];
        contents(&mut shard(&[&first_lines, last_lines].concat()), Contents::default())
    };
    let saved = of(&["xack s g 1", "xschedule s in 50 name n f v"]);
    let same = of(&["xschedule s in 50 name n f v", "xack s g 1"]);
    let other = of(&["xack s g 2", "xschedule s in 50 name n f other"]);
    assert!(saved.groups() == same.groups() && saved.scheduled_missing_in(&same).is_empty());
    assert_ne!(saved.groups(), other.groups());
    assert_eq!(saved.scheduled_missing_in(&other), [1050]);
}
