//! The steps of a split in the state machine: what is refused, what is kept, and the bytes.

use base::{EntryId, NodeId, SlotId};
use bytes::Bytes;
use streams::command::{
    Add, Command, DeliveryCommand, GroupCommand, GroupStart, KeyCommand, ReadFrom, ReadGroup,
    ShardCommand, Stamp,
};
use streams::error::Refusal;
use streams::limits::{SPLIT_END_KEYS_MAX, SPLIT_KEPT_BYTES_MAX};
use streams::query::Query;
use streams::reply::{EntryRef, Reply};
use streams::split::{SplitProgress, SplitStep};
use streams::{Admit, Batch, CommandRun, NoBlocks, Origin, State, Texts};

use crate::stored::new_state;

const BEGIN: SplitStep =
    SplitStep::Begin { first: SlotId(0), cut: SlotId(8192), last: SlotId(16_383) };

/// The slot of the first is below the cut, that of the second above it.
const STAYS: Bytes = Bytes::from_static(b"b");
const DEPARTS: Bytes = Bytes::from_static(b"a");

const MISPLACED: Reply<EntryRef> = Reply::Refused(Refusal::Misplaced);

fn apply(state: &mut State, command: Command) -> Reply<EntryRef> {
    state.apply(&NoBlocks, Stamp { now_ms: 5 }, &command).unwrap().reply
}

fn split(state: &mut State, number: u64, steps: &[SplitStep]) -> SplitProgress {
    steps.iter().for_each(|step| {
        drop(apply(state, Command::Shard(ShardCommand::Split { number, step: *step })))
    });
    state.split_progress(number)
}

fn add(key: Bytes) -> Command {
    Command::Add(Add { key, fields: Texts::of(["f", "v"]), ..Add::default() })
}

#[test]
fn the_keys_that_depart_count_against_the_limit_of_a_node_only_once() {
    let mut state = new_state();
    for key in [STAYS, DEPARTS] {
        let line = format!("mset {} {}", key.escape_ascii(), "x".repeat(100_000));
        apply(&mut state, crate::script::command(&line));
    }
    let before = state.held_bytes();
    split(&mut state, 1, &[BEGIN, SplitStep::Cut]);
    state.checkpoint();
    state.release();
    let after = state.held_bytes() + state.fork().unwrap().held_bytes();
    assert!(after.abs_diff(before) < 10_000, "{before} bytes, then {after}");
}

#[test]
fn from_the_cut_on_a_shard_refuses_the_keys_that_it_no_longer_owns() {
    let mut state = new_state();
    split(&mut state, 1, &[BEGIN]);
    assert!(matches!(apply(&mut state, add(DEPARTS)), Reply::Added(_)));
    assert_eq!(
        apply(
            &mut state,
            Command::Key(KeyCommand::Rename { key: DEPARTS, to: STAYS, only_new: false })
        ),
        MISPLACED
    );
    for step in [SplitStep::Cut, SplitStep::End] {
        split(&mut state, 1, &[step]);
        assert!(matches!(apply(&mut state, add(STAYS)), Reply::Added(_)));
        assert_eq!(apply(&mut state, add(DEPARTS)), MISPLACED);
        assert_eq!(
            apply(&mut state, Command::Key(KeyCommand::Delete { keys: vec![STAYS, DEPARTS] })),
            MISPLACED
        );
        let length = state.answer(&NoBlocks, Stamp::default(), &Query::Length { key: DEPARTS });
        assert_eq!((length, state.keys_count(), state.splits()), (Ok(MISPLACED), 1, 1));
    }
}

#[test]
fn a_reply_that_the_old_shard_keeps_has_its_entries_after_they_have_departed() {
    let mut state = new_state();
    let origin = Origin { node: NodeId(1), ..Origin::default() };
    let group = Bytes::from("g");
    let start = GroupStart::After(EntryId::MIN);
    apply(&mut state, add(DEPARTS));
    let create = Command::Group(GroupCommand::Create {
        key: DEPARTS,
        group: group.clone(),
        start,
        make_stream: false,
        entries_read: None,
    });
    apply(&mut state, create);
    let streams = vec![(DEPARTS, ReadFrom::New)];
    assert_eq!(state.admit(&origin, 1, 1), Admit::Apply);
    let reply = apply(
        &mut state,
        Command::Delivery(DeliveryCommand::Read(ReadGroup {
            group,
            streams,
            ..ReadGroup::default()
        })),
    );
    state.keep(&origin, 1, &reply);
    let expected = state.resolve(&NoBlocks, reply).unwrap();
    assert!(expected.has_entries());
    split(&mut state, 1, &[BEGIN, SplitStep::Cut]);
    let at_cut = state.checkpoint();
    state.release();
    assert_eq!(state.fork().unwrap().last_applied(&origin), None, "the new shard has no sessions");
    let mut loaded = State::load(&at_cut.header, at_cut.put).unwrap();
    assert_eq!(loaded.hash(), state.hash());
    split(&mut loaded, 1, &[SplitStep::End]);
    let Admit::Duplicate(kept) = loaded.admit(&origin, 1, 1) else { panic!("no reply is kept") };
    assert_eq!(loaded.resolve(&NoBlocks, kept).unwrap(), expected);
}

/// A gateway that is gone never confirms its replies.
#[test]
fn kept_replies_too_large_to_store_do_not_prevent_a_cut() {
    let mut state = new_state();
    let origin = Origin { node: NodeId(1), ..Origin::default() };
    let fields = Texts::of([b"f".to_vec(), vec![0; SPLIT_KEPT_BYTES_MAX as usize / 100]]);
    apply(&mut state, Command::Add(Add { key: DEPARTS, fields, ..Add::default() }));
    let query = Query::Stream { key: DEPARTS };
    let reply = state.answer(&NoBlocks, Stamp::default(), &query).unwrap();
    for sequence in 1..=100 {
        assert_eq!(state.admit(&origin, sequence, 1), Admit::Apply);
        state.keep(&origin, sequence, &reply);
    }
    assert_eq!(split(&mut state, 1, &[BEGIN, SplitStep::Cut]), SplitProgress::Cut);
    assert!(matches!(state.admit(&origin, 1, 1), Admit::Duplicate(Reply::Resolved(_))));
    assert_eq!(state.admit(&origin, 100, 1), Admit::Duplicate(Reply::Refused(Refusal::Stale)));
}

#[test]
fn late_and_repeated_steps_change_nothing() {
    let all = [BEGIN, SplitStep::Cut, SplitStep::Cancel, SplitStep::End];
    let mut state = new_state();
    assert_eq!(split(&mut state, 1, &[SplitStep::Cut, SplitStep::End]), SplitProgress::NotBegun);
    assert_eq!(
        split(&mut state, 1, &[SplitStep::Cancel, BEGIN, SplitStep::Cut]),
        SplitProgress::Over
    );
    assert_eq!(split(&mut state, 2, &[BEGIN, SplitStep::End]), SplitProgress::Begun);
    assert_eq!(split(&mut state, 2, &all[..3].repeat(2)), SplitProgress::Cut);
    let hash = state.hash();
    split(&mut state, 1, &all);
    split(&mut state, 3, &all);
    assert_eq!((state.hash(), state.splits()), (hash, 1));
}

#[test]
fn departed_keys_are_deleted_in_bounded_steps() {
    let mut state = new_state();
    (0..=SPLIT_END_KEYS_MAX)
        .for_each(|it| drop(apply(&mut state, add(format!("{{a}}{it}").into()))));
    split(&mut state, 1, &[BEGIN, SplitStep::Cut]);
    state.checkpoint();
    state.release();
    assert_eq!(split(&mut state, 1, &[SplitStep::End]), SplitProgress::Ending);
    assert!(state.fork().is_none(), "some of the keys are missing");
    assert_eq!(state.checkpoint().dropped_prefixes.len(), SPLIT_END_KEYS_MAX);
    assert_eq!(split(&mut state, 1, &[SplitStep::End]), SplitProgress::Over);
}

#[test]
fn a_split_has_these_bytes_in_the_log_and_in_a_checkpoint() {
    let steps = [BEGIN, SplitStep::Cut, SplitStep::Cancel, SplitStep::End];
    let commands = steps.map(|step| Command::Shard(ShardCommand::Split { number: 7, step })).into();
    let run = CommandRun { first: 1, splits: 2, commands, ..CommandRun::default() };
    let batch = Batch { stamp: Stamp { now_ms: 5 }, runs: vec![run], ..Batch::default() };
    let head = [3, 5, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 2, 4];
    let steps = [17, 7, 1, 0, 128, 64, 255, 127, 17, 7, 2, 17, 7, 3, 17, 7, 4];
    assert_eq!(batch.encode(), [&head[..], &steps].concat());
    assert_eq!(Batch::decode(&batch.encode()), Ok(batch));
    let mut state = State::new();
    split(&mut state, 7, &[BEGIN, SplitStep::Cut]);
    let header = state.checkpoint().header;
    let counters = &header[1..(header.len() - 12) / 2];
    let slots = [1, 0, 255, 63, 1, 7, 2, 1, 128, 64, 255, 127, 1];
    assert_eq!(header, [&[3][..], counters, &slots, counters].concat());
    assert_eq!(counters[..2], [5, 0]);
}
