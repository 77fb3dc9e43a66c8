//! The cost of commands, as the number of entries and items that they visit.

use base::EntryId;
use bytes::Bytes;

use crate::api::collection::{Change, CollectionType, End, MemberRange, Score, ScoreCondition};
use crate::api::command::{
    Add, AddId, AutoClaim, Claim, CollectionCommand, Command, DeliveryCommand, GroupCommand,
    GroupStart, Keep, KeyCommand, Nack, NackMode, ReadFrom, ReadGroup, References,
    SettlementCommand, Stamp, Step, StreamCommand, Transaction, Trim,
};
use crate::api::id::StreamNumber;
use crate::api::query::Query;
use crate::api::reply::{EntryRef, Reply};
use crate::api::rules::Rules;
use crate::api::texts::Texts;
use crate::data::blocks::block::NoBlocks;
use crate::data::steps;
use crate::shard::state::State;

const KEY: Bytes = Bytes::from_static(b"s");

fn id(number: u64) -> EntryId {
    EntryId::new(number, 0)
}

fn ids(count: u64) -> Vec<EntryId> {
    (1..=count).map(id).collect()
}

fn group(number: u64) -> Bytes {
    Bytes::from(format!("g{number}"))
}

fn add(id: AddId) -> Command {
    let fields = Texts::of(["f", "v"]);
    Command::Add(Add {
        key: KEY,
        id,
        fields,
        must_exist: false,
        trim: None,
        producer: None,
        last_id: None,
    })
}

fn create(number: u64) -> Command {
    let group = group(number);
    let start = GroupStart::After(EntryId::MIN);
    Command::Group(GroupCommand::Create {
        key: KEY,
        group,
        start,
        make_stream: true,
        entries_read: None,
    })
}

fn read(number: u64, count: u64) -> Command {
    let streams = vec![(KEY, ReadFrom::New)];
    let group = group(number);
    let consumer = Bytes::from("c");
    Command::Delivery(DeliveryCommand::Read(ReadGroup {
        group,
        consumer,
        count,
        streams,
        ..ReadGroup::default()
    }))
}

/// A stream of `entries` entries, all of them pending in each of `groups` groups.
fn state(entries: u64, groups: u64) -> State {
    let mut state = State::new();
    for number in 1..=entries {
        apply(&mut state, &add(AddId::Exact(id(number))));
    }
    for number in 0..groups {
        apply(&mut state, &create(number));
        apply(&mut state, &read(number, 0));
    }
    state
}

/// Applies a command to a state that was never stored, and whose blocks are thus all in memory.
fn apply(state: &mut State, command: &Command) -> Reply<EntryRef> {
    let applied = state.apply(&NoBlocks, Stamp { now_ms: 1 }, command).unwrap();
    assert!(!matches!(applied.reply, Reply::Refused(_)), "{command:?}: {:?}", applied.reply);
    applied.reply
}

/// The steps that a command takes.
fn cost(mut state: State, command: &Command) -> u64 {
    steps::of(|| apply(&mut state, command))
}

fn claim(ids: Vec<EntryId>) -> Command {
    Command::Delivery(DeliveryCommand::Claim(Claim {
        key: KEY,
        group: group(0),
        consumer: Bytes::from("other"),
        min_idle_ms: 0,
        ids,
        delivered: None,
        deliveries: None,
        force: false,
        just_id: false,
        last_id: None,
    }))
}

fn auto_claim(count: u64) -> Command {
    let start = EntryId::MIN;
    let consumer = Bytes::from("other");
    let min_idle_ms = 0;
    let just_id = false;
    let group = group(0);
    Command::Delivery(DeliveryCommand::AutoClaim(AutoClaim {
        key: KEY,
        group,
        consumer,
        min_idle_ms,
        start,
        count,
        just_id,
    }))
}

fn nack(ids: Vec<EntryId>) -> Command {
    let group = group(0);
    let mode = NackMode::Fail;
    Command::Settlement(SettlementCommand::Nack(Nack {
        key: KEY,
        group,
        mode,
        ids,
        deliveries: None,
        force: false,
        reason: Bytes::new(),
        delay_ms: None,
    }))
}

fn trim(newest: u64, references: References) -> Command {
    let keep = Keep::Newest(newest);
    let trim = Trim { keep, approximate: false, limit: None, references };
    Command::Stream(StreamCommand::Trim { key: KEY, trim })
}

fn set_id(last_id: EntryId) -> Command {
    Command::Stream(StreamCommand::SetId {
        key: KEY,
        last_id,
        entries_added: None,
        max_deleted_id: None,
    })
}

/// Commands that affect `count` entries.
fn commands_on(count: u64) -> Vec<Command> {
    let delete = |references| {
        Command::Stream(StreamCommand::DeleteEntries {
            key: KEY,
            ids: ids(count),
            references: Some(references),
        })
    };
    let ack_delete = |references| {
        let group = group(0);
        let ids = ids(count);
        Command::Settlement(SettlementCommand::AckDelete { key: KEY, group, ids, references })
    };
    vec![
        Command::Settlement(SettlementCommand::Ack { key: KEY, group: group(0), ids: ids(count) }),
        nack(ids(count)),
        claim(ids(count)),
        auto_claim(count),
        Command::Stream(StreamCommand::DeleteEntries {
            key: KEY,
            ids: ids(count),
            references: None,
        }),
        delete(References::Keep),
        delete(References::Delete),
        delete(References::Acked),
        ack_delete(References::Keep),
        ack_delete(References::Delete),
        ack_delete(References::Acked),
        trim(0, References::Keep),
        trim(0, References::Delete),
        trim(0, References::Acked),
        Command::Group(GroupCommand::DeleteConsumer {
            key: KEY,
            group: group(0),
            consumer: Bytes::from("c"),
        }),
        Command::Group(GroupCommand::Destroy { key: KEY, group: group(0) }),
        Command::Key(KeyCommand::Copy { key: KEY, to: Bytes::from("copy"), replace: true }),
        Command::Key(KeyCommand::Delete { keys: vec![KEY] }),
        create(1_000),
    ]
}

fn shown(command: &Command) -> String {
    format!("{command:?}").chars().take(120).collect()
}

/// Fails unless four times the amount of work takes about four times the steps.
fn assert_linear(what: &str, little: u64, much: u64) {
    assert!(
        much <= little * 5 + 200,
        "{what}: {little} steps, and {much} for four times the amount"
    );
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn the_cost_of_a_command_is_linear_in_the_entries_it_affects() {
    for (little, much) in commands_on(400).iter().zip(&commands_on(1_600)) {
        let few = cost(state(400, 2), little);
        assert_linear(&shown(little), few, cost(state(1_600, 2), much));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn the_cost_of_a_command_is_linear_in_the_groups_it_affects() {
    for command in commands_on(150) {
        let few = cost(state(150, 8), &command);
        assert_linear(&shown(&command), few, cost(state(150, 32), &command));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn the_cost_of_a_command_does_not_depend_on_other_entries() {
    let commands = [
        add(AddId::Auto),
        Command::Settlement(SettlementCommand::Ack { key: KEY, group: group(0), ids: ids(1) }),
        nack(ids(1)),
        claim(ids(1)),
        auto_claim(1),
        Command::Stream(StreamCommand::DeleteEntries { key: KEY, ids: ids(1), references: None }),
        Command::Stream(StreamCommand::DeleteEntries {
            key: KEY,
            ids: ids(1),
            references: Some(References::Delete),
        }),
        trim(u64::MAX, References::Keep),
        create(1_000),
        read(0, 1),
        Command::Group(GroupCommand::Destroy { key: KEY, group: group(0) }),
        set_id(id(1_000_000)),
    ];
    for command in commands {
        let small = cost(state(400, 1), &command);
        let large = cost(state(6_400, 1), &command);
        assert!(large <= small + 50, "{}: {small} steps, and {large}", shown(&command));
    }
}

#[test]
fn moving_a_stream_back_visits_no_pending_entry_if_none_was_deleted() {
    let back = |entries: u64| {
        let mut state = state(entries, 1);
        apply(&mut state, &set_id(id(1_000_000)));
        cost(state, &set_id(id(999_999)))
    };
    assert_eq!(back(400), back(6_400));
}

#[test]
fn the_cost_of_a_transaction_is_linear_in_its_steps() {
    let range = Query::Range {
        key: KEY,
        start: EntryId::MIN,
        end: EntryId::MAX,
        count: Some(1),
        reverse: false,
        trimmed_up_to: None,
    };
    let many = |count| {
        let steps = vec![Step::Query(range.clone()); count];
        Command::Transaction(Transaction { watched: Vec::new(), steps })
    };
    let few = cost(state(10, 1), &many(100));
    assert_linear("a transaction", few, cost(state(10, 1), &many(400)));
}

#[test]
fn a_range_decodes_each_entry_once() {
    // Sealed blocks, and an open one at the end.
    let state = state(250, 0);
    for reverse in [false, true] {
        let query = Query::Range {
            key: KEY,
            start: EntryId::MIN,
            end: EntryId::MAX,
            count: None,
            reverse,
            trimmed_up_to: None,
        };
        let taken = steps::of(|| {
            let reply = state.answer(&NoBlocks, Stamp::default(), &query).unwrap();
            let reply = state.resolve(&NoBlocks, reply).unwrap();
            let Reply::Entries(entries) = reply else { panic!("{reply:?}") };
            assert_eq!(entries.len(), 250);
            assert!(entries.iter().all(|entry| entry.fields.is_some()));
        });
        // One step for each entry, and a few to find the blocks.
        assert!(taken <= 300, "{taken} steps");
    }
}

#[test]
fn resolving_a_reply_decodes_each_entry_once() {
    let state = state(250, 0);
    let named = |id| EntryRef { stream: StreamNumber(0), id };
    let forward: Vec<EntryRef> = ids(250).into_iter().map(named).collect();
    for entries in [forward.iter().copied().rev().collect(), forward] {
        let taken = steps::of(|| {
            let reply = state.resolve(&NoBlocks, Reply::Entries(entries)).unwrap();
            assert!(matches!(reply, Reply::Entries(found) if found.len() == 250));
        });
        assert!(taken <= 300, "{taken} steps");
    }
}

#[test]
fn under_rules_v11_the_hash_visits_no_block_of_the_index() {
    let hash_steps = |entries, rules| {
        let mut state = state(entries, 0);
        state.adopt_rules(rules);
        steps::of(|| state.hash())
    };
    assert!(hash_steps(1_000, Rules::V10) < hash_steps(10_000, Rules::V10));
    assert_eq!(hash_steps(1_000, Rules::V11), hash_steps(10_000, Rules::V11));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_change_of_one_member_visits_as_many_in_a_large_sorted_set_as_in_a_small_one() {
    let set_scores = |numbers: std::ops::Range<u32>| {
        let member = |it: u32| (it.to_string().into(), Score::new(it.into()).unwrap());
        let members = numbers.map(member).collect();
        Change::SetScores { members, condition: ScoreCondition::ALWAYS, counts_changed: false }
    };
    let visits_in = |members_count| {
        let mut state = State::new();
        let mut change = |change| {
            apply(&mut state, &Command::Collection(CollectionCommand::Change { key: KEY, change }))
        };
        change(set_scores(0..members_count));
        steps::of(|| {
            change(set_scores(members_count..members_count + 1));
            change(Change::Remove { of_type: CollectionType::SortedSet, names: vec!["5".into()] });
            change(Change::Pop { end: End::Lowest, count: None });
            change(Change::RemoveRange(MemberRange::Ranks { first: -2, last: -2 }));
        })
    };
    assert_eq!(visits_in(100_000), visits_in(10));
}
