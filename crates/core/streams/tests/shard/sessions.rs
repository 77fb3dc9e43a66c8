//! Exactly-once commands: a gateway's commands are applied in order and once, whatever is repeated,
//! whichever incarnation sends it, and whatever is saved and loaded in between.

use super::stored::{Stored, new_state};
use base::{EntryId, Incarnation, NodeId};
use bytes::Bytes;
use streams::command::{
    Add, AddId, Command, DeliveryCommand, GroupCommand, GroupStart, Keep, ReadFrom, ReadGroup,
    References, Stamp, StreamCommand, Trim,
};
use streams::limits::{KEPT_REPLIES_MAX, KEPT_REPLY_BYTES_MAX};
use streams::reply::{Entry, Reply};
use streams::{Admit, NoBlocks, NotAdmitted, Origin, State, Texts};

const STAMP: Stamp = Stamp { now_ms: 100 };

fn incarnation(node: u64, count: u64) -> Origin {
    Origin {
        node: NodeId(node),
        read_session: None,
        incarnation: Incarnation { count, random: count * 7 },
    }
}

fn key() -> Bytes {
    Bytes::from_static(b"s")
}

fn add() -> Command {
    let fields = Texts::of(["f", "v"]);
    Command::Add(Add {
        key: key(),
        id: AddId::Auto,
        fields,
        must_exist: false,
        trim: None,
        producer: None,
        last_id: None,
    })
}

/// Handles a command from a gateway, as a node does.
fn send(state: &mut State, from: Origin, sequence: u64, lowest: u64, command: &Command) -> Admit {
    let admit = state.admit(&from, sequence, lowest);
    if admit == Admit::Apply {
        let applied = state.apply(&NoBlocks, STAMP, command).unwrap();
        state.keep(&from, sequence, &applied.reply);
    }
    admit
}

fn refused(why: NotAdmitted) -> Admit {
    Admit::Refused(why)
}

fn kept(ms: u64, seq: u64) -> Admit {
    Admit::Duplicate(Reply::Added(EntryId::new(ms, seq)))
}

#[test]
fn a_repeated_command_is_not_applied_again() {
    let mut state = new_state();
    for sequence in 1..=3 {
        assert_eq!(send(&mut state, incarnation(1, 1), sequence, 1, &add()), Admit::Apply);
    }
    assert_eq!(send(&mut state, incarnation(1, 1), 2, 1, &add()), kept(100, 1));
    assert_eq!(send(&mut state, incarnation(1, 1), 3, 1, &add()), kept(100, 2));
    assert_eq!(state.last_applied(&incarnation(1, 1)), Some(3));
    assert_eq!(state.keys_count(), 1);
    assert_eq!(send(&mut state, incarnation(1, 1), 4, 1, &add()), Admit::Apply);
}

#[test]
fn a_gap_is_refused_until_it_is_filled() {
    let mut state = new_state();
    assert_eq!(send(&mut state, incarnation(1, 1), 2, 1, &add()), refused(NotAdmitted::Gap));
    assert_eq!(send(&mut state, incarnation(1, 1), 1, 1, &add()), Admit::Apply);
    assert_eq!(send(&mut state, incarnation(1, 1), 3, 1, &add()), refused(NotAdmitted::Gap));
    assert_eq!(send(&mut state, incarnation(1, 1), 2, 1, &add()), Admit::Apply);
}

#[test]
fn an_answered_command_is_forgotten_and_never_applied_again() {
    let mut state = new_state();
    for sequence in 1..=3 {
        send(&mut state, incarnation(1, 1), sequence, 1, &add());
    }
    assert_eq!(send(&mut state, incarnation(1, 1), 4, 3, &add()), Admit::Apply);
    assert_eq!(send(&mut state, incarnation(1, 1), 2, 3, &add()), refused(NotAdmitted::Stale));
    assert_eq!(send(&mut state, incarnation(1, 1), 3, 3, &add()), kept(100, 2));
    assert_eq!(send(&mut state, incarnation(1, 1), 0, 3, &add()), refused(NotAdmitted::Stale));
    // The last sequence number stays, even when all replies are forgotten.
    assert_eq!(send(&mut state, incarnation(1, 1), 4, 99, &add()), refused(NotAdmitted::Stale));
    assert_eq!(send(&mut state, incarnation(1, 1), 5, 99, &add()), Admit::Apply);
}

#[test]
fn an_older_incarnation_is_refused_and_a_newer_one_starts_a_new_session() {
    let mut state = new_state();
    send(&mut state, incarnation(1, 2), 1, 1, &add());
    assert_eq!(send(&mut state, incarnation(1, 1), 1, 1, &add()), refused(NotAdmitted::Stale));
    assert_eq!(send(&mut state, incarnation(1, 3), 2, 1, &add()), refused(NotAdmitted::Gap));
    assert_eq!(send(&mut state, incarnation(1, 3), 1, 1, &add()), Admit::Apply);
    assert_eq!(send(&mut state, incarnation(1, 2), 2, 1, &add()), refused(NotAdmitted::Stale));
    assert_eq!(state.last_applied(&incarnation(1, 2)), None);
    // Each node has sequence numbers of its own.
    assert_eq!(send(&mut state, incarnation(2, 1), 1, 1, &add()), Admit::Apply);
}

#[test]
fn incarnations_with_the_same_count_are_told_apart() {
    let mut state = new_state();
    let twin = |random| Origin {
        node: NodeId(1),
        read_session: None,
        incarnation: Incarnation { count: 1, random },
    };
    send(&mut state, twin(5), 1, 1, &add());
    assert_eq!(send(&mut state, twin(4), 1, 1, &add()), refused(NotAdmitted::Stale));
    assert_eq!(send(&mut state, twin(6), 1, 1, &add()), Admit::Apply);
}

#[test]
fn a_void_command_uses_up_its_sequence_number() {
    let mut state = new_state();
    assert_eq!(send(&mut state, incarnation(1, 1), 1, 1, &Command::Void), Admit::Apply);
    assert_eq!(send(&mut state, incarnation(1, 1), 1, 1, &add()), Admit::Duplicate(Reply::Nil));
    assert_eq!(state.keys_count(), 0);
}

#[test]
fn a_command_refused_for_too_many_kept_replies_can_be_repeated() {
    let mut state = new_state();
    let max = KEPT_REPLIES_MAX as u64;
    for sequence in 1..=max {
        assert_eq!(send(&mut state, incarnation(1, 1), sequence, 1, &Command::Void), Admit::Apply);
    }
    let next = max + 1;
    assert_eq!(send(&mut state, incarnation(1, 1), next, 1, &add()), refused(NotAdmitted::TooMany));
    assert_eq!(state.keys_count(), 0);
    assert_eq!(send(&mut state, incarnation(1, 1), next, 2, &add()), Admit::Apply);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn too_many_bytes_of_replies_are_refused() {
    let mut state = new_state();
    let create = Command::Group(GroupCommand::Create {
        key: key(),
        group: Bytes::from_static(b"g"),
        start: GroupStart::After(EntryId::MIN),
        make_stream: true,
        entries_read: None,
    });
    send(&mut state, incarnation(1, 1), 1, 1, &create);
    for sequence in 2..=1001 {
        send(&mut state, incarnation(1, 1), sequence, sequence, &add());
    }
    let read = |from| {
        Command::Delivery(DeliveryCommand::Read(ReadGroup {
            group: Bytes::from_static(b"g"),
            consumer: Bytes::from_static(b"c"),
            count: 0,
            no_ack: false,
            streams: vec![(key(), from)],
            ..ReadGroup::default()
        }))
    };
    send(&mut state, incarnation(1, 1), 1002, 1002, &read(ReadFrom::New));
    let history = read(ReadFrom::History(EntryId::MIN));
    let mut sequence = 1003;
    while send(&mut state, incarnation(1, 1), sequence, 1003, &history) == Admit::Apply {
        sequence += 1;
    }
    let replies = sequence - 1003;
    assert!((replies * (1000 * 24 + 200)) as usize >= KEPT_REPLY_BYTES_MAX);
    assert!(replies < 200, "{replies}");
}

#[test]
fn sessions_survive_saving_and_loading() {
    let mut shard = Stored::default();
    for sequence in 1..=5 {
        send(&mut shard.state, incarnation(1, 1), sequence, 3, &add());
        shard.reload();
    }
    assert_eq!(shard.state.last_applied(&incarnation(1, 1)), Some(5));
    assert_eq!(send(&mut shard.state, incarnation(1, 1), 4, 3, &add()), kept(100, 3));
    assert_eq!(
        send(&mut shard.state, incarnation(1, 1), 2, 3, &add()),
        refused(NotAdmitted::Stale)
    );
    assert_eq!(send(&mut shard.state, incarnation(1, 1), 7, 3, &add()), refused(NotAdmitted::Gap));
}

#[test]
fn the_hash_includes_sessions() {
    let mut one = new_state();
    let mut other = new_state();
    send(&mut one, incarnation(1, 1), 1, 1, &Command::Void);
    assert_ne!(one.hash(), other.hash());
    send(&mut other, incarnation(1, 1), 1, 1, &Command::Void);
    assert_eq!(one.hash(), other.hash());
}

#[test]
fn a_kept_reply_lists_entries_trimmed_since_without_fields() {
    let mut state = new_state();
    let none = NoBlocks;
    for sequence in 1..=2 {
        send(&mut state, incarnation(1, 1), sequence, 1, &add());
    }
    let group = Bytes::from_static(b"g");
    let start = GroupStart::After(EntryId::MIN);
    let make_stream = false;
    let entries_read = None;
    let create = Command::Group(GroupCommand::Create {
        key: key(),
        group,
        start,
        make_stream,
        entries_read,
    });
    send(&mut state, incarnation(1, 1), 3, 1, &create);
    let read = Command::Delivery(DeliveryCommand::Read(ReadGroup {
        group: Bytes::from_static(b"g"),
        consumer: Bytes::from_static(b"c"),
        count: 0,
        no_ack: false,
        streams: vec![(key(), ReadFrom::New)],
        ..ReadGroup::default()
    }));
    send(&mut state, incarnation(1, 1), 4, 1, &read);
    let trim = Trim {
        keep: Keep::Newest(1),
        approximate: false,
        limit: None,
        references: References::Keep,
    };
    send(
        &mut state,
        incarnation(1, 1),
        5,
        1,
        &Command::Stream(StreamCommand::Trim { key: key(), trim }),
    );
    let Admit::Duplicate(reply) = send(&mut state, incarnation(1, 1), 4, 1, &read) else {
        panic!("it was kept");
    };
    let Reply::Streams(streams) = state.resolve(&none, reply).unwrap() else {
        panic!("of streams");
    };
    let fields = Some(Texts::of(["f", "v"]));
    let trimmed = Entry { id: EntryId::new(100, 0), fields: None };
    assert_eq!(streams, [(key(), vec![trimmed, Entry { id: EntryId::new(100, 1), fields }])]);
}

/// The leader answers group reads that deliver nothing without the log, but they use sequence
/// numbers.
#[test]
fn sequence_numbers_answered_without_the_log_are_skipped() {
    let mut state = new_state();
    assert_eq!(send(&mut state, incarnation(1, 1), 1, 1, &add()), Admit::Apply);
    assert_eq!(send(&mut state, incarnation(1, 1), 4, 1, &add()), refused(NotAdmitted::Gap));
    // The gateway doesn't have the reply to 1 yet and may request it again.
    state.skip(&incarnation(1, 1), 4, 1);
    assert_eq!(send(&mut state, incarnation(1, 1), 4, 1, &add()), Admit::Apply);
    assert_eq!(send(&mut state, incarnation(1, 1), 1, 1, &add()), kept(100, 0));
    assert_eq!(send(&mut state, incarnation(1, 1), 2, 1, &add()), Admit::Duplicate(Reply::Nil));
    // A million reads later the gateway has all replies.
    state.skip(&incarnation(1, 1), 1_000_000, 1_000_000);
    assert_eq!(send(&mut state, incarnation(1, 1), 5, 1, &add()), refused(NotAdmitted::Stale));
    assert_eq!(send(&mut state, incarnation(1, 1), 1_000_000, 1_000_000, &add()), Admit::Apply);
    // An older incarnation skips nothing, and no number is reused.
    state.skip(&incarnation(1, 1), 7, 7);
    assert_eq!(state.last_applied(&incarnation(1, 1)), Some(1_000_000));
    state.skip(&incarnation(1, 0), 2_000_000, 2_000_000);
    assert_eq!(state.last_applied(&incarnation(1, 1)), Some(1_000_000));
}

#[test]
fn a_gap_larger_than_the_kept_replies_is_not_skipped() {
    let mut state = new_state();
    let far = KEPT_REPLIES_MAX as u64 + 2;
    state.skip(&incarnation(1, 1), far, 1);
    assert_eq!(send(&mut state, incarnation(1, 1), far, 1, &add()), refused(NotAdmitted::Gap));
}
