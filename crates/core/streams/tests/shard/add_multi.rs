//! One append to several streams meets the limits of all of them before it changes any.

use base::NodeId;
use bytes::Bytes;
use streams::command::{
    Add, AddAll, AddMulti, Command, GroupCommand, GroupStart, Producer, Stamp, Step, Transaction,
};
use streams::error::Refusal;
use streams::policy::Policy;
use streams::reply::Reply;
use streams::restriction::Restriction;
use streams::{NoBlocks, Rules, State, Texts};

use crate::stored::Stored;

pub(crate) fn to_both() -> Command {
    to_first_and("s".into())
}

fn to_first_and(second: Bytes) -> Command {
    let to = |key| AddAll {
        key,
        last_id: None,
        producer: Some(Producer::new("p".into(), "1".into())),
        entries: vec![Texts::of(["f", "v"])],
    };
    Command::AddMulti(AddMulti::new(vec![to("{s}first".into()), to(second)]).unwrap())
}

#[test]
fn a_name_that_is_too_long_refuses_all_entries() {
    let command = to_first_and(format!("{{s}}{}", "x".repeat(1 << 20)).into());
    let reply = Stored::default().apply(Stamp::default(), &command);
    assert_eq!(reply, Reply::Refused(Refusal::NameTooLong));
}

#[test]
fn a_limit_of_the_last_stream_refuses_all_entries_even_in_a_transaction() {
    let in_transaction = Command::Transaction(Transaction {
        watched: Vec::new(),
        steps: vec![Step::Command(to_both())],
    });
    for command in [to_both(), in_transaction] {
        let mut state = State::new();
        state.adopt_rules(Rules::NEWEST);
        let mut apply = |restriction, command: &Command| {
            state.apply_with(None, restriction, &NoBlocks, Stamp::default(), command).unwrap().reply
        };
        let closed =
            Restriction { closed_keys: ["s".into()].into(), ..Restriction::none(NodeId(2)) };
        assert_eq!(apply(Some(closed), &command), Reply::Refused(Refusal::OutOfMemory(NodeId(2))));

        let policy = Box::new(Policy { backlog_max: Some(1), ..Policy::default() });
        apply(
            None,
            &Command::Group(GroupCommand::Ensure {
                key: "s".into(),
                group: "g".into(),
                start: GroupStart::Last,
                policy,
            }),
        );
        apply(
            None,
            &Command::Add(Add { key: "s".into(), fields: Texts::of(["f", "v"]), ..Add::default() }),
        );
        assert!(matches!(apply(None, &command), Reply::Refused(Refusal::BacklogFull { .. })));
        assert_eq!(state.keys_count(), 1);
    }
}

#[test]
fn a_repeat_gets_the_first_ids_from_evicted_streams() {
    let mut shard = Stored::default();
    let first = shard.apply(Stamp { now_ms: 1000 }, &to_both());
    shard.reload();
    shard.evict_streams();
    assert!(matches!(&first, Reply::Ids(ids) if ids.len() == 2));
    assert_eq!(shard.apply(Stamp { now_ms: 2000 }, &to_both()), first);
}
