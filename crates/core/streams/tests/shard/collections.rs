//! Hashes, sets, sorted sets and lists: their limits and costs, and that saving, loading and restoring
//! change nothing. The server's tests compare the replies with those of Redis.

use std::collections::BTreeSet;

use base::{Entropy, SeededEntropy};
use bytes::Bytes;
use streams::collection::CollectionType::{self, Hash, List, Set, SortedSet};
use streams::collection::{
    Change, CollectionRefusal, End, FieldMode, Listing, Reading, ScoreCondition, Shape, Shown,
    Value,
};
use streams::command::{CollectionCommand, Command, KeyCommand, Stamp, Step, Transaction};
use streams::error::Refusal;
use streams::limits::{
    COLLECTION_OVERHEAD_BYTES, COLLECTIONS_BYTES_MAX, ELEMENT_BYTES_MAX, ELEMENT_OVERHEAD_BYTES,
};
use streams::list::{ListChange, MoveItem};
use streams::query::Query;
use streams::reply::{Entry, Reply};
use streams::{Outline, Rules};

use super::samples::collections::{readings, score};
use super::samples::{collections, lists};
use super::script::command;
use super::stored::Stored;

const NOW: Stamp = Stamp { now_ms: 1000 };
const FULL: Reply<Entry> = Reply::Refused(Refusal::Collection(CollectionRefusal::Full));

pub(crate) fn on(key: &'static str, change: Change) -> Command {
    Command::Collection(CollectionCommand::Change { key: key.into(), change })
}

fn read(key: &'static str, of_type: CollectionType, reading: Reading) -> Query {
    Query::Collection { key: key.into(), of_type, reading }
}

pub(crate) fn name(number: u64) -> Bytes {
    format!("{number:06}").into()
}

pub(crate) fn set_field(field: u64, value_bytes: usize) -> Change {
    let fields = vec![(name(field), vec![b'v'; value_bytes].into())];
    Change::SetFields { fields, mode: FieldMode::Counted }
}

pub(crate) fn set_scores(members: impl Iterator<Item = (u64, u64)>) -> Change {
    let members = members.map(|(member, it)| (name(member), score(it as f64))).collect();
    Change::SetScores { members, condition: ScoreCondition::ALWAYS, counts_changed: false }
}

pub(crate) fn push(end: End, items: impl Iterator<Item = Bytes>) -> Change {
    Change::List(ListChange::Push { end, items: items.collect(), creates_list: true })
}

pub(crate) fn move_item(source: &'static str, target: &'static str) -> Command {
    let source = source.into();
    let target = target.into();
    Command::Collection(CollectionCommand::MoveItem(MoveItem {
        source,
        source_end: End::Highest,
        target,
        target_end: End::Lowest,
    }))
}

fn changes() -> Vec<Change> {
    [collections::changes(), lists::changes()].concat()
}

fn listing(reply: Reply<Entry>) -> Listing {
    let Reply::Listing(listing) = reply else { panic!("{reply:?}") };
    listing
}

fn names(values: Vec<Value>) -> impl Iterator<Item = Bytes> {
    values.into_iter().map(|it| if let Value::Text(name) = it { name } else { panic!("{it:?}") })
}

/// Fills a shard without collections exactly to its limit, with the hash `h`.
fn fill(shard: &mut Stored) {
    let bytes = ELEMENT_BYTES_MAX - ELEMENT_OVERHEAD_BYTES - name(0).len();
    let first_bytes = bytes - COLLECTION_OVERHEAD_BYTES - "h".len();
    for field in 0..(COLLECTIONS_BYTES_MAX / ELEMENT_BYTES_MAX) as u64 {
        let change = set_field(field, if field == 0 { first_bytes } else { bytes });
        assert_eq!(shard.apply(NOW, &on("h", change)), Reply::Count(1));
    }
    assert_eq!(shard.apply(NOW, &on("h", set_field(0, first_bytes + 1))), FULL);
    assert_eq!(shard.state.collections_bytes(), COLLECTIONS_BYTES_MAX as u64);
}

#[test]
fn a_command_with_one_element_that_is_too_large_changes_nothing() {
    let mut shard = Stored::default();
    let add = |bytes| on("s", Change::AddMembers { members: vec![name(0), vec![0; bytes].into()] });
    let too_long = Reply::Refused(Refusal::Collection(CollectionRefusal::TooLong));
    assert_eq!(shard.apply(NOW, &add(ELEMENT_BYTES_MAX + 1)), too_long);
    assert_eq!(shard.state.keys_count(), 0);
    assert_eq!(shard.apply(NOW, &add(ELEMENT_BYTES_MAX)), Reply::Count(2));
}

#[test]
fn a_full_shard_refuses_only_commands_that_need_more_room() {
    let mut shard = Stored::default();
    fill(&mut shard);
    shard.reload();
    for (request, reply) in [
        (on("z", set_scores([(1, 1)].into_iter())), FULL),
        (command("copy h new"), FULL),
        (command("rename h longer"), FULL),
        (command("incr string"), Reply::Signed(1)),
        (command("xgroup create s g 0 mkstream"), Reply::Ok),
        (on("h", set_field(1, 0)), Reply::Count(0)),
        (on("z", set_scores([(1, 1)].into_iter())), Reply::Count(1)),
    ] {
        assert_eq!(shard.apply(NOW, &request), reply, "{:?}", request.keys().next());
    }
}

#[test]
fn a_pop_whose_reply_would_be_too_large_removes_nothing() {
    let mut shard = Stored::default();
    let members = (0..40).map(|byte| vec![byte; ELEMENT_BYTES_MAX].into()).collect();
    shard.apply(NOW, &on("s", Change::AddMembers { members }));
    let too_large = Reply::Refused(Refusal::Collection(CollectionRefusal::ReplyTooLarge));
    assert_eq!(shard.apply(NOW, &on("s", Change::PopAny { count: Some(33) })), too_large);
    assert_eq!(shard.answer(NOW, &read("s", Set, Reading::All { shown: Shown::Names })), too_large);
    assert_eq!(shard.answer(NOW, &read("s", Set, Reading::Length)), Reply::Count(40));
}

/// How many of 100 equal reads a transaction answers before it has read too much.
fn answered_in_a_transaction(shard: &mut Stored, reading: Reading) -> usize {
    answered_of_100(shard, Step::Query(read("s", Set, reading)))
}

/// How many of 100 equal steps are answered under rules V12. The newest rules answer all or none.
fn answered_of_100(shard: &mut Stored, step: Step) -> usize {
    let steps = vec![step; 100];
    let transaction = Command::Transaction(Transaction { watched: Vec::new(), steps });
    let is_refused_whole = matches!(shard.upgraded().apply(NOW, &transaction), Reply::Refused(_));
    let Reply::Transaction(replies) = shard.apply(NOW, &transaction) else { unreachable!() };
    let answered = replies
        .iter()
        .filter(|it| **it != Reply::Refused(Refusal::TransactionReadsTooMuch))
        .count();
    assert_eq!(is_refused_whole, answered < 100);
    answered
}

#[test]
fn a_read_that_is_refused_as_too_large_counts_against_its_transaction() {
    let mut shard = Stored::under(Rules::V12);
    shard.apply(NOW, &on("s", Change::AddMembers { members: vec![vec![b'a'; 1000].into()] }));
    let endless = Reading::Sample { seed: 1, count: Some(i64::MIN), shown: Shown::Names };
    assert_eq!(answered_in_a_transaction(&mut shard, endless), 2);
}

#[test]
fn a_costly_pattern_ends_the_step_of_a_scan_and_counts_against_its_transaction() {
    let mut shard = Stored::under(Rules::V12);
    let members = (0..100).map(|it| [&[b'a'; 1000][..], &name(it)].concat().into()).collect();
    shard.apply(NOW, &on("s", Change::AddMembers { members }));
    let scan = |pattern: String| Reading::Scan {
        position: 0,
        count: 1000,
        pattern: Some(pattern.into()),
        shown: Shown::Names,
    };
    let costly = read("s", Set, scan(format!("*{}b", "a".repeat(200))));
    assert_eq!(shard.upgraded().answer(NOW, &costly), Reply::Refused(Refusal::PatternTooSlow));
    let ended_early = Listing { shape: Shape::Step { next: 8 }, values: Vec::new() };
    assert_eq!(shard.answer(NOW, &costly), Reply::Listing(ended_early));
    assert_eq!(answered_in_a_transaction(&mut shard, scan("b".into())), 64);
}

#[test]
fn under_older_rules_a_restore_refuses_a_collection_as_older_programs_do() {
    let mut shard = Stored::default();
    shard.apply(NOW, &on("h", set_field(0, 1)));
    let mut copy = Stored::under(Rules::V11);
    let restore = Command::Key(KeyCommand::Restore { attempt: 1, piece: shard.export().remove(0) });
    assert_eq!(copy.apply(NOW, &restore), Reply::Refused(Refusal::NotRestorable));
}

/// Restores a set whose only member has this number and size, and a part of its own.
fn restore_of_member(number: u64, bytes: usize) -> Reply<Entry> {
    let varint = |mut value: u64| {
        let mut encoded = Vec::new();
        while value >= 0x80 {
            encoded.push(value.to_le_bytes()[0] | 0x80);
            value >>= 7;
        }
        encoded.push(value.to_le_bytes()[0]);
        encoded
    };
    let mut shard = Stored::default();
    shard.apply(NOW, &on("s", Change::AddMembers { members: vec![vec![b'm'; 2000].into()] }));
    let mut piece = shard.export().remove(0);
    let (name, value) = piece.parts.iter_mut().max_by_key(|(_, value)| value.len()).unwrap();
    let version_and_count = &value[..2];
    let kind_of_part = &name[..1];
    *value = [version_and_count, &varint(number), &varint(bytes as u64), &vec![b'm'; bytes]]
        .concat()
        .into();
    *name = [kind_of_part, &(2 * number + 1).to_be_bytes()].concat().into();
    let mut copy = Stored::default();
    copy.apply(NOW, &Command::Key(KeyCommand::Restore { attempt: 1, piece }))
}

#[test]
fn a_restore_refuses_an_element_that_no_command_could_have_made() {
    let number_end = 1 << 62;
    let refused = Reply::Refused(Refusal::NotRestorable);
    assert_eq!(restore_of_member(number_end - 1, ELEMENT_BYTES_MAX), Reply::Count(1));
    assert_eq!(restore_of_member(number_end, ELEMENT_BYTES_MAX), refused);
    assert_eq!(restore_of_member(0, ELEMENT_BYTES_MAX + 1), refused);
}

#[test]
fn no_collection_replaces_a_stream() {
    let mut shard = Stored::default();
    shard.apply(NOW, &command("xadd s 1-1 f v"));
    shard.apply(NOW, &on("h", set_field(0, 1)));
    let hash = shard.state.hash();
    let others = ["rename h s", "copy h s replace", "xadd h 1-1 f v", "incr h"].map(command);
    for request in changes().into_iter().map(|change| on("s", change)).chain(others) {
        assert_eq!(shard.apply(NOW, &request), Reply::Refused(Refusal::WrongType), "{request:?}");
    }
    assert_eq!(shard.state.hash(), hash);
}

/// One of the samples, a change of many elements, or a command for keys of any type.
pub(crate) fn random_command(random: &SeededEntropy) -> Command {
    const OTHERS: [&str; 7] = [
        "rename a b",
        "copy b c replace",
        "copy c a replace",
        "del c",
        "watch a",
        "incr c",
        "tick",
    ];
    let pick = |count: usize| random.below(count as u64) as usize;
    let changes = changes();
    let keys = ["a", "b", "c"];
    let change = match random.below(14) {
        12 => return move_item(keys[pick(3)], keys[pick(3)]),
        13 => push([End::Lowest, End::Highest][pick(2)], (0..random.below(40)).map(name)),
        0 => return command(OTHERS[pick(OTHERS.len())]),
        1 => set_scores((0..40).map(|_| (random.below(200), random.below(9)))),
        2..5 => set_field(random.below(80), [1, 2000][pick(2)]),
        5 => Change::Remove {
            of_type: Hash,
            names: (0..9).map(|_| name(random.below(80))).collect(),
        },
        _ => changes[pick(changes.len())].clone(),
    };
    on(keys[pick(3)], change)
}

fn contents(shard: &mut Stored) -> Vec<Reply<Entry>> {
    let mut replies = Vec::new();
    for key in ["a", "b", "c"] {
        for of_type in [Hash, Set, SortedSet, List] {
            let all = readings().into_iter().chain(lists::readings());
            let queries = all.map(|reading| read(key, of_type, reading));
            replies.extend(queries.map(|query| shard.answer(NOW, &query)));
        }
    }
    replies
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn random_commands_survive_saving_loading_and_backups_and_leak_no_room() {
    let random = SeededEntropy::new(1);
    let mut alone = Stored::default();
    let mut loaded = Stored::default();
    for step in 0..6_000 {
        let command = random_command(&random);
        let expected = alone.apply_with_events(NOW, &command);
        assert_eq!(loaded.apply_with_events(NOW, &command), expected, "{command:?}");
        match random.below(6) {
            0 => loaded.reload(),
            1 | 2 => loaded.evict_streams(),
            _ => {}
        }
        assert_eq!(alone.state.hash(), loaded.state.hash(), "{command:?}");
        if step % 50 == 0 {
            assert_eq!(contents(&mut loaded), contents(&mut alone));
            assert_eq!(contents(&mut restored(&mut loaded)), contents(&mut alone));
        }
    }
    alone.apply(NOW, &command("del a b c"));
    fill(&mut alone);
}

fn restored(shard: &mut Stored) -> Stored {
    let mut copy = Stored::default();
    for piece in shard.export() {
        assert_eq!(
            copy.apply(NOW, &Command::Key(KeyCommand::Restore { attempt: 1, piece })),
            Reply::Count(1)
        );
    }
    copy.reload();
    copy
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_large_collection_is_restored_from_several_pieces() {
    let mut shard = Stored::default();
    shard.apply(NOW, &on("a", set_scores((0..30_000).map(|member| (member, member % 7)))));
    assert!(shard.export().len() > 1);
    assert_eq!(contents(&mut restored(&mut shard)), contents(&mut shard));
}

#[test]
fn an_item_stays_in_its_list_if_the_target_of_its_move_refuses_it() {
    let mut shard = Stored::default();
    let largest = Bytes::from(vec![0; ELEMENT_BYTES_MAX]);
    assert_eq!(
        shard.apply(NOW, &on("l", push(End::Lowest, [largest].into_iter()))),
        Reply::Count(1)
    );
    shard.apply(NOW, &command("xadd s 1-1 f v"));
    for field in 0..200 {
        shard.apply(NOW, &on("h", set_field(field, ELEMENT_BYTES_MAX - name(field).len())));
    }
    let hash = shard.state.hash();
    assert_eq!(shard.apply(NOW, &move_item("l", "s")), Reply::Refused(Refusal::WrongType));
    assert_eq!(shard.apply(NOW, &move_item("l", "new")), FULL);
    assert_eq!(shard.state.hash(), hash);
}

#[test]
fn a_search_through_a_list_counts_against_its_transaction() {
    let mut shard = Stored::under(Rules::V12);
    let item = Bytes::from(vec![0; ELEMENT_BYTES_MAX - ELEMENT_OVERHEAD_BYTES]);
    shard.apply(NOW, &on("l", push(End::Lowest, [item].into_iter())));
    let search = on("l", Change::List(ListChange::Remove { item: name(0), count: 0 }));
    assert_eq!(answered_of_100(&mut shard, Step::Command(search)), 64);
}

#[test]
fn outlines_of_collections_differ_by_their_elements_and_not_by_their_order() {
    let outline = |members: [(u64, u64); 2]| {
        let mut shard = Stored::default();
        shard.apply(NOW, &on("a", set_scores(members.into_iter())));
        let mut outline = Outline::default();
        shard.export().iter().for_each(|piece| outline.add(piece));
        outline.value.unwrap()
    };
    assert_eq!(outline([(1, 5), (2, 6)]), outline([(2, 6), (1, 5)]));
    assert_ne!(outline([(1, 5), (2, 6)]), outline([(1, 6), (2, 5)]));
}

/// The parts and the bytes of the checkpoint after a command.
fn saved_by(shard: &mut Stored, command: &Command) -> (usize, usize) {
    shard.evict();
    shard.apply(NOW, command);
    let parts = shard.state.checkpoint();
    let bytes = parts.put.iter().map(|(_, value)| value.len()).sum();
    let count = parts.put.len() + parts.removed.len();
    shard.store(parts);
    (count, bytes)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_checkpoint_writes_one_small_part_for_a_changed_member_of_a_large_set() {
    let mut shard = Stored::default();
    shard.apply(NOW, &on("z", set_scores((0..100_000).map(|member| (member, member)))));
    for change in [
        set_scores([(50_000, 3)].into_iter()),
        set_scores([(100_000, 70_000)].into_iter()),
        Change::Remove { of_type: SortedSet, names: vec![name(7)] },
        Change::Pop { end: End::Lowest, count: None },
    ] {
        let (count, bytes) = saved_by(&mut shard, &on("z", change));
        assert!(count == 1 && bytes < 1024, "{count} parts, {bytes} bytes");
    }
}

#[test]
fn a_checkpoint_writes_one_small_part_for_a_changed_item_of_a_long_list() {
    let mut shard = Stored::default();
    shard.apply(NOW, &on("l", push(End::Highest, (0..20_000).map(name))));
    for change in [
        push(End::Lowest, [name(0)].into_iter()),
        Change::List(ListChange::Pop { end: End::Highest, count: None }),
        Change::List(ListChange::Set { index: 7_000, item: name(0) }),
        Change::List(ListChange::Remove { item: name(9_000), count: 0 }),
        Change::List(ListChange::Trim { first: 0, last: -2 }),
    ] {
        let (count, bytes) = saved_by(&mut shard, &on("l", change));
        assert!(count == 1 && bytes < 1024, "{count} parts, {bytes} bytes");
    }
}

#[test]
fn a_checkpoint_does_not_write_the_large_neighbours_of_a_changed_field() {
    let mut shard = Stored::default();
    for field in 0..10 {
        shard.apply(NOW, &on("h", set_field(field, 100_000)));
    }
    let (_, bytes) = saved_by(&mut shard, &on("h", set_field(5, 1)));
    assert!(bytes < 100, "{bytes}");
}

#[test]
fn a_scan_returns_each_member_that_stays_once_while_others_come_and_go() {
    let mut shard = Stored::default();
    shard.apply(NOW, &on("z", set_scores((0..3_000).map(|member| (member, member)))));
    let mut seen = Vec::new();
    let mut position = 0;
    for step in 0.. {
        let scan = Reading::Scan { position, count: 10, pattern: None, shown: Shown::Names };
        let Listing { shape, values } = listing(shard.answer(NOW, &read("z", SortedSet, scan)));
        assert!(values.len() < 200);
        seen.extend(names(values));
        let Shape::Step { next: next @ 1.. } = shape else { break };
        position = next;
        shard.apply(NOW, &on("z", Change::Pop { end: End::Highest, count: Some(20) }));
        shard.apply(NOW, &on("z", set_scores([(step * 70, 0), (5_000 + step, 0)].into_iter())));
        shard.reload();
    }
    seen.retain(|member| *member < name(2_000));
    assert_eq!(seen, Vec::from_iter((0..2_000).map(name)));
}

#[test]
fn a_scan_ends_although_each_member_that_it_returns_is_removed_and_added_again() {
    let mut shard = Stored::under(Rules::V12);
    shard.apply(NOW, &on("z", set_scores((0..1000).map(|it| (it, it)))));
    let mut returned = Vec::new();
    let mut position = 0;
    loop {
        let scan = Reading::Scan { position, count: 10, pattern: None, shown: Shown::Names };
        let step = listing(shard.answer(NOW, &read("z", SortedSet, scan)));
        // The first cursor is from before an upgrade.
        shard.state.adopt_rules(Rules::NEWEST);
        let names: Vec<Bytes> = names(step.values).collect();
        let numbers = (returned.len()..).take(names.len()).map(|at| (at as u64 % 1000, 0));
        returned.extend(names.clone());
        shard.apply(NOW, &on("z", Change::Remove { of_type: SortedSet, names }));
        shard.apply(NOW, &on("z", set_scores(numbers)));
        assert!(returned.len() < 2000, "the scan does not end");
        let Shape::Step { next: next @ 1.. } = step.shape else { break };
        assert!(next < 1 << 53, "JavaScript would round {next}");
        position = next;
    }
    assert_eq!(returned[..1000], Vec::from_iter((0..1000).map(name)));
}

#[test]
fn samples_reach_every_member_about_equally_often_and_repeat_none() {
    let mut shard = Stored::default();
    shard.apply(NOW, &on("s", Change::AddMembers { members: (0..1_000).map(name).collect() }));
    shard
        .apply(NOW, &on("s", Change::Remove { of_type: Set, names: (1..991).map(name).collect() }));
    let mut drawn = Vec::new();
    for seed in 0..1_000 {
        let sample = Reading::Sample { seed, count: Some(3), shown: Shown::Names };
        let distinct =
            BTreeSet::from_iter(names(listing(shard.answer(NOW, &read("s", Set, sample))).values));
        assert_eq!(distinct.len(), 3);
        drawn.extend(distinct);
    }
    for member in [0].into_iter().chain(991..1_000).map(name) {
        let count = drawn.iter().filter(|it| **it == member).count();
        assert!((240..360).contains(&count), "{member:?}: {count}");
    }
}

/// A hash such as Centrifugo keeps for each channel.
#[test]
fn two_hundred_thousand_small_hashes_fit_and_take_about_what_they_are_charged() {
    const COUNT: u64 = 2000;
    let mut shard = Stored::default();
    for number in 0..COUNT {
        let key = format!("centrifugo.stream.meta.channel-{number:06}").into();
        let fields = vec![("e".into(), "1798788000".into()), ("s".into(), "12".into())];
        shard.apply(
            NOW,
            &Command::Collection(CollectionCommand::Change {
                key,
                change: Change::SetFields { fields, mode: FieldMode::Counted },
            }),
        );
    }
    shard.evict();
    let charged = shard.state.collections_bytes() / COUNT;
    let taken = crate::paging::bytes_of(shard.state) / COUNT;
    println!("a small hash is charged {charged} bytes, and takes {taken}");
    assert!(200_000 * charged <= COLLECTIONS_BYTES_MAX as u64 && taken < charged * 3 / 2);
}

#[test]
fn a_setting_replaces_the_limit_and_the_refusal_names_it() {
    let mut shard = Stored::default();
    shard.apply(NOW, &command("set 1 limits 100 1000"));
    shard.reload();
    assert_eq!(shard.apply(NOW, &on("h", set_field(0, 300))), Reply::Count(1));
    assert_eq!(
        shard.apply(NOW, &on("h", set_field(1, 300))),
        Reply::Refused(Refusal::CollectionsFull { bytes_max: 1000 })
    );
    assert_eq!(
        shard.apply(NOW, &command("incr n")),
        Reply::Refused(Refusal::StringsFull { bytes_max: 100 })
    );
    shard.apply(NOW, &command("set 2 limits 100 2000"));
    assert_eq!(shard.apply(NOW, &on("h", set_field(1, 300))), Reply::Count(1));
}

#[test]
fn small_collections_are_charged_anew_when_the_rules_switch() {
    let [mut old, mut new] = [Rules::V14, Rules::NEWEST].map(Stored::under);
    for shard in [&mut old, &mut new] {
        shard.apply(NOW, &on("h", set_field(0, 10)));
    }
    assert_eq!(old.state.collections_bytes(), 2048 + 1 + 256 + 16);
    assert_eq!(old.upgraded().state.collections_bytes(), new.state.collections_bytes());
}
