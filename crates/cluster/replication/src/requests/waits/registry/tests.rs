//! Which readers are woken, on a real state.

use base::EntryId;
use streams::command::{
    Add, AddId, Command, DeliveryCommand, GroupCommand, GroupStart, KeyCommand, ReadFrom,
    ReadGroup, ReadLimits, Receiver, References, SettlementCommand, Stamp, StreamCommand,
};
use streams::controls::Pause;
use streams::delivery::{Action, Fetch, Token};
use streams::policy::Policy;
use streams::query::After;
use streams::{NoBlocks, Rules, Texts};

use super::*;

/// A shard whose registry is notified of every applied command.
#[derive(Default)]
struct Shard {
    state: State,
    waits: Registry,
}

impl Shard {
    fn apply(&mut self, command: &Command) {
        let applied = self.state.apply(&NoBlocks, Stamp { now_ms: 1 }, command).unwrap();
        for event in applied.events {
            self.waits.key_changed(&self.state, event.key());
        }
    }

    fn with_group() -> Self {
        let mut shard = Self::default();
        shard.apply(&Command::Group(GroupCommand::Create {
            key: key("s"),
            group: key("g"),
            start: GroupStart::Last,
            make_stream: true,
            entries_read: None,
        }));
        shard
    }

    fn with_controls(controls: Policy) -> Self {
        let mut shard = Self::with_group();
        shard.state.adopt_rules(Rules::NEWEST);
        let policy = Some(Box::new(giving_up_after(5, controls)));
        shard.apply(&Command::Group(GroupCommand::SetPolicy {
            key: key("s"),
            group: key("g"),
            policy,
        }));
        shard
    }

    fn pause(&mut self, pause: Pause) {
        self.apply(&Command::Group(GroupCommand::Pause { key: key("s"), group: key("g"), pause }));
    }

    fn add_entry(&mut self, stream: &'static str, ms: u64) {
        self.apply(&Command::Add(Add {
            key: key(stream),
            id: AddId::Exact(EntryId::new(ms, 0)),
            fields: Texts::of(["f", "v"]),
            must_exist: false,
            trim: None,
            producer: None,
            last_id: None,
        }));
    }

    fn wait(&mut self, id: u64, query: Query) {
        self.waits.add(&self.state, (NodeId(1), id), query);
    }

    fn woken(&mut self) -> Vec<u64> {
        self.waits.take_woken().into_iter().map(|(_, id)| id).collect()
    }

    /// Acts as a woken reader: reads, then ends its wait.
    fn serve(&mut self, id: u64, count: u64) {
        self.apply(&Command::Delivery(DeliveryCommand::Read(read("c", count))));
        self.waits.remove(&self.state, (NodeId(1), id));
    }
}

fn giving_up_after(deliveries: u64, policy: Policy) -> Policy {
    let dead_letter_stream = Some(key("{s}:dead"));
    Policy { deliveries_max: Some(deliveries), dead_letter_stream, ..policy }
}

fn key(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

fn read(consumer: &'static str, count: u64) -> ReadGroup {
    ReadGroup {
        group: key("g"),
        consumer: key(consumer),
        count,
        streams: vec![(key("s"), ReadFrom::New)],
        ..ReadGroup::default()
    }
}

fn in_group(count: u64) -> Query {
    Query::WouldDeliver(read("c", count))
}

fn alone(streams: &[(&'static str, u64)]) -> Query {
    let streams =
        streams.iter().map(|(name, ms)| (key(name), After::Id(EntryId::new(*ms, 0)))).collect();
    Query::Read { count: 0, limits: ReadLimits::default(), streams }
}

#[test]
fn all_reads_without_a_group_are_woken_by_entries_after_their_id() {
    let mut shard = Shard::default();
    shard.wait(1, alone(&[("s", 0)]));
    shard.wait(2, alone(&[("s", 5), ("t", 0)]));
    shard.wait(3, alone(&[("t", 0)]));
    assert_eq!(shard.woken(), []);
    shard.add_entry("s", 5);
    assert_eq!(shard.woken(), [1]);
    shard.add_entry("s", 6);
    assert_eq!(shard.woken(), [2], "1 is woken already");
    shard.add_entry("t", 1);
    assert_eq!(shard.woken(), [3]);
    shard.wait(4, alone(&[("s", 5)]));
    assert_eq!(shard.woken(), [4], "it is there already");
}

/// If every arrival and departure checked all waits, ten thousand readers of one stream would
/// take minutes.
#[test]
fn adding_or_removing_a_read_without_a_group_does_not_check_the_others() {
    let mut shard = Shard::default();
    shard.add_entry("s", 1);
    (0..20_000).for_each(|id| shard.wait(id, alone(&[("s", 1)])));
    shard.add_entry("s", 2);
    assert_eq!(shard.woken().len(), 20_000);
    (0..20_000).for_each(|id| shard.waits.resume(&shard.state, (NodeId(1), id)));
    assert_eq!(shard.woken().len(), 20_000, "it is still there");
    (0..20_000).for_each(|id| shard.waits.remove(&shard.state, (NodeId(1), id)));
    assert!(shard.waits.waits.is_empty() && shard.waits.queues.is_empty());
}

/// If all streams were checked once for each stream, the node would block for so long that it
/// loses its leadership.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn the_cost_of_a_claiming_reader_is_not_quadratic_in_its_streams() {
    const STREAMS: u64 = 10_000;
    let mut shard = Shard::default();
    let name = |number: u64| Bytes::from(number.to_string());
    for number in 0..STREAMS {
        shard.apply(&Command::Group(GroupCommand::Create {
            key: name(number),
            group: key("g"),
            start: GroupStart::Last,
            make_stream: true,
            entries_read: None,
        }));
    }
    let streams = (0..STREAMS).map(|number| (name(number), ReadFrom::New)).collect();
    let claim = ReadGroup { claim_idle_ms: Some(500), streams, ..read("c", 1) };
    shard.wait(1, Query::WouldDeliver(claim.clone()));
    shard.wait(2, Query::WouldDeliver(claim));
    shard.waits.resume(&shard.state, (NodeId(1), 1));
    (1..=2).for_each(|id| shard.waits.remove(&shard.state, (NodeId(1), id)));
    assert!(shard.waits.waits.is_empty() && shard.woken().is_empty());
}

#[test]
fn one_entry_wakes_the_first_in_line_and_the_next_entry_the_second() {
    let mut shard = Shard::with_group();
    (1..=3).for_each(|id| shard.wait(id, in_group(1)));
    shard.add_entry("s", 1);
    assert_eq!(shard.woken(), [1]);
    shard.add_entry("s", 2);
    assert_eq!(shard.woken(), [2], "one entry is promised to the first");
    shard.serve(1, 1);
    shard.serve(2, 1);
    assert_eq!(shard.woken(), []);
    shard.add_entry("s", 3);
    assert_eq!(shard.woken(), [3]);
}

#[test]
fn as_many_readers_are_woken_as_there_are_entries_for() {
    let mut shard = Shard::with_group();
    (1..=5).for_each(|ms| shard.add_entry("s", ms));
    (1..=4).for_each(|id| shard.wait(id, in_group(2)));
    assert_eq!(shard.woken(), [1, 2, 3], "five entries, two for each");
    shard.wait(9, in_group(0));
    shard.serve(1, 5);
    assert_eq!(shard.woken(), [], "the first took all");
}

#[test]
fn entries_about_to_be_appended_wake_standing_reads_in_their_order() {
    let mut shard = Shard::with_group();
    (1..=5).for_each(|id| shard.wait(id, in_group(2)));
    let mut expect = |count| {
        shard.waits.expect_entries(&shard.state, &key("s"), count, |(_, id)| id != 4);
        shard.woken()
    };
    assert_eq!(expect(2), [1, 2]);
    assert_eq!(expect(10), [3], "5 must not overtake 4");
}

#[test]
fn a_burst_is_shared_among_the_idle_readers() {
    let mut shard = Shard::with_group();
    for (id, count) in [(1, 10), (2, 1), (3, 0), (4, 10)] {
        shard.wait(id, in_group(count));
    }
    let shares = shard.waits.expect_entries(&shard.state, &key("s"), 12, |_| true);
    assert_eq!(shard.woken(), [1, 2, 3, 4]);
    assert_eq!(shares, [(1, 3), (2, 1), (3, 4)].map(|(id, share)| ((NodeId(1), id), share)));
}

#[test]
fn the_readers_of_an_absent_node_are_passed_over_and_keep_their_places() {
    let mut shard = Shard::with_group();
    (1..=2).for_each(|id| shard.waits.add(&shard.state, (NodeId(2), id), in_group(1)));
    (3..=5).for_each(|id| shard.wait(id, in_group(1)));
    shard.add_entry("s", 1);
    assert_eq!(shard.woken(), [1]);
    shard.waits.set_absent(&shard.state, [NodeId(2)].into());
    assert_eq!(shard.woken(), [3], "it gets what was promised to the first");
    shard.waits.expect_entries(&shard.state, &key("s"), 1, |_| true);
    assert_eq!(shard.woken(), [4]);
    shard.waits.set_absent(&shard.state, BTreeSet::new());
    shard.waits.expect_entries(&shard.state, &key("s"), 1, |_| true);
    assert_eq!(shard.woken(), [2]);
}

#[test]
fn no_entries_are_expected_for_a_group_that_would_not_deliver_them() {
    let mut shard = Shard::with_controls(Policy { pending_max: Some(2), ..Policy::default() });
    (1..=3).for_each(|id| shard.wait(id, in_group(1)));
    for (pause, woken) in [(Pause::ForMs(100), vec![]), (Pause::None, vec![1, 2])] {
        shard.pause(pause);
        shard.waits.expect_entries(&shard.state, &key("s"), 3, |_| true);
        assert_eq!(shard.woken(), woken);
    }
}

#[test]
fn a_reader_without_a_count_is_woken_alone() {
    let mut shard = Shard::with_group();
    (1..=2).for_each(|id| shard.wait(id, in_group(0)));
    (1..=3).for_each(|ms| shard.add_entry("s", ms));
    assert_eq!(shard.woken(), [1]);
}

#[test]
fn entries_promised_to_a_reader_that_left_go_to_the_next_one() {
    let mut shard = Shard::with_group();
    (1..=3).for_each(|id| shard.wait(id, in_group(1)));
    shard.add_entry("s", 1);
    assert_eq!(shard.woken(), [1]);
    shard.waits.remove(&shard.state, (NodeId(1), 1));
    assert_eq!(shard.woken(), [2]);
    shard.waits.remove_node(&shard.state, NodeId(1));
    assert!(shard.waits.waits.is_empty() && shard.waits.queues.is_empty());
    assert_eq!(shard.woken(), []);
}

#[test]
fn a_reader_that_found_nothing_keeps_its_place() {
    let mut shard = Shard::with_group();
    (1..=2).for_each(|id| shard.wait(id, in_group(1)));
    shard.add_entry("s", 1);
    assert_eq!(shard.woken(), [1]);
    // A client that was not blocked was faster.
    shard.apply(&Command::Delivery(DeliveryCommand::Read(read("other", 1))));
    shard.waits.resume(&shard.state, (NodeId(1), 1));
    assert_eq!(shard.woken(), []);
    shard.add_entry("s", 2);
    assert_eq!(shard.woken(), [1], "before 2");
}

#[test]
fn an_entry_that_was_pending_for_long_enough_wakes_one_claiming_reader() {
    let mut shard = Shard::with_group();
    shard.add_entry("s", 1);
    shard.apply(&Command::Delivery(DeliveryCommand::Read(read("c", 1))));
    let claim = |consumer, idle_ms| {
        Query::WouldDeliver(ReadGroup { claim_idle_ms: Some(idle_ms), ..read(consumer, 1) })
    };
    shard.wait(1, in_group(1));
    shard.wait(2, claim("d", 500));
    shard.wait(3, claim("e", 500));
    shard.waits.time_passed(&shard.state, 500);
    assert_eq!(shard.woken(), [], "it was delivered at 1");
    shard.waits.time_passed(&shard.state, 501);
    assert_eq!(shard.woken(), [2], "one at a time");
    shard.waits.resume(&shard.state, (NodeId(1), 2));
    shard.waits.remove(&shard.state, (NodeId(1), 2));
    shard.waits.time_passed(&shard.state, 501);
    assert_eq!(shard.woken(), [3]);
}

#[test]
fn removing_a_group_wakes_all_its_readers_and_no_reads_without_a_group() {
    for command in [
        Command::Group(GroupCommand::Destroy { key: key("s"), group: key("g") }),
        Command::Key(KeyCommand::Delete { keys: vec![key("s")] }),
    ] {
        let mut shard = Shard::with_group();
        (1..=3).for_each(|id| shard.wait(id, in_group(1)));
        shard.wait(4, alone(&[("s", 9)]));
        shard.apply(&command);
        assert_eq!(shard.woken(), [1, 2, 3]);
    }
}

#[test]
fn an_entry_that_falls_due_wakes_a_reader_that_may_get_it() {
    let mut shard = Shard::with_group();
    let policy = Policy { ack_wait_ms: Some(100), ..Policy::default() };
    let policy = Some(Box::new(policy));
    shard.apply(&Command::Group(GroupCommand::SetPolicy {
        key: key("s"),
        group: key("g"),
        policy,
    }));
    shard.add_entry("s", 1);
    shard.apply(&Command::Delivery(DeliveryCommand::Read(read("c", 1))));
    shard.wait(1, Query::WouldDeliver(ReadGroup { no_ack: true, ..read("c", 1) }));
    (2..=3).for_each(|id| shard.wait(id, in_group(1)));
    shard.waits.time_passed(&shard.state, 100);
    assert_eq!(shard.woken(), [], "delivered at 1, so due at 101");
    shard.waits.time_passed(&shard.state, 101);
    assert_eq!(shard.woken(), [2], "readers with NOACK get new entries only");
    shard.waits.time_passed(&shard.state, 101);
    assert_eq!(shard.woken(), [], "the entry is promised");
}

#[test]
fn each_last_delivery_wakes_one_reader_that_does_not_defer_it() {
    let mut shard = Shard::with_group();
    shard.state.adopt_rules(Rules::NEWEST);
    let policy = giving_up_after(2, Policy { ack_wait_ms: Some(100), ..Policy::default() });
    let policy = Some(Box::new(policy));
    shard.apply(&Command::Group(GroupCommand::SetPolicy {
        key: key("s"),
        group: key("g"),
        policy,
    }));
    (1..=2).for_each(|ms| shard.add_entry("s", ms));
    shard.apply(&Command::Delivery(DeliveryCommand::Read(read("c", 10))));
    shard.wait(
        1,
        Query::WouldDeliver(ReadGroup { receiver: Receiver::SharedReply, ..read("c", 10) }),
    );
    (2..=4).for_each(|id| shard.wait(id, in_group(10)));
    shard.waits.time_passed(&shard.state, 101);
    assert_eq!(shard.woken(), [2, 3]);
    shard.waits.time_passed(&shard.state, 101);
    assert_eq!(shard.woken(), [], "both are promised");
}

/// All entries of these tests have the same value in this field.
fn ordered() -> Policy {
    Policy { order_by: Some(key("f")), ..Policy::default() }
}

/// The commands that take the entry 1-0, with the shard's first token, off the pending list.
fn ways_to_finish() -> Vec<Command> {
    let id = EntryId::new(1, 0);
    let settle = |action| {
        Command::Settlement(SettlementCommand::Settle {
            key: key("s"),
            group: key("g"),
            settlements: vec![(Token { id, number: 1 }, action)],
        })
    };
    let references = References::Acked;
    vec![
        Command::Settlement(SettlementCommand::Ack {
            key: key("s"),
            group: key("g"),
            ids: vec![id],
        }),
        settle(Action::Ack),
        settle(Action::DeadLetter { reason: key("bad") }),
        Command::Settlement(SettlementCommand::AckDelete {
            key: key("s"),
            group: key("g"),
            ids: vec![id],
            references,
        }),
        Command::Stream(StreamCommand::DeleteEntries {
            key: key("s"),
            ids: vec![id],
            references: Some(References::Delete),
        }),
    ]
}

#[test]
fn whatever_finishes_an_entry_that_holds_others_back_wakes_one_reader() {
    let limited = Policy { pending_max: Some(1), ..Policy::default() };
    for controls in [ordered(), limited] {
        for finish in ways_to_finish() {
            let mut shard = Shard::with_controls(controls.clone());
            (1..=3).for_each(|ms| shard.add_entry("s", ms));
            shard.apply(&Command::Delivery(DeliveryCommand::Fetch(Fetch {
                key: key("s"),
                group: key("g"),
                consumer: key("c"),
                entries_max: 10,
                bytes_max: u64::MAX,
                receiver: Receiver::OwnReply,
            })));
            (1..=2).for_each(|id| shard.wait(id, in_group(1)));
            assert_eq!(shard.woken(), [], "{controls:?}");
            shard.apply(&finish);
            assert_eq!(shard.woken(), [1], "{controls:?}: {finish:?}");
        }
    }
}

#[test]
fn a_reader_whose_read_only_blocked_entries_is_woken_until_none_is_ahead() {
    let mut shard = Shard::with_controls(ordered());
    shard.add_entry("s", 1);
    shard.apply(&Command::Delivery(DeliveryCommand::Read(read("c", 1))));
    (0..=streams::limits::ORDER_SCAN_MAX).for_each(|at| shard.add_entry("s", 2 + at));
    shard.wait(1, in_group(1));
    for _ in 0..2 {
        assert_eq!(shard.woken(), [1]);
        shard.apply(&Command::Delivery(DeliveryCommand::Read(read("c", 1))));
        shard.waits.resume(&shard.state, (NodeId(1), 1));
    }
    shard.waits.time_passed(&shard.state, 1000);
    assert_eq!(shard.woken(), []);
}

#[test]
fn the_readers_of_a_paused_group_sleep_until_it_is_resumed_or_its_time_is_over() {
    for is_resumed in [true, false] {
        let mut shard = Shard::with_group();
        shard.add_entry("s", 1);
        shard.apply(&Command::Delivery(DeliveryCommand::Read(read("c", 1))));
        shard.pause(Pause::ForMs(100));
        shard.wait(1, in_group(1));
        shard.wait(2, Query::WouldDeliver(ReadGroup { claim_idle_ms: Some(0), ..read("d", 1) }));
        shard.add_entry("s", 2);
        shard.waits.time_passed(&shard.state, 100);
        assert_eq!(shard.woken(), [], "paused at 1");
        if is_resumed {
            shard.pause(Pause::None)
        } else {
            shard.waits.time_passed(&shard.state, 101)
        }
        assert_eq!(shard.woken(), [1]);
    }
}

#[test]
fn undelivered_entries_are_counted_across_blocks_and_deletions() {
    let mut shard = Shard::with_group();
    (1..=250).for_each(|ms| shard.add_entry("s", ms));
    let new = |new| Undelivered::Entries(Deliverable { new, ..Deliverable::default() });
    let left = |shard: &Shard| shard.state.undelivered(b"s", b"g", 1, 1000);
    assert_eq!(left(&shard), new(250));
    assert_eq!(shard.state.undelivered(b"s", b"g", 1, 7), new(7));
    shard.apply(&Command::Delivery(DeliveryCommand::Read(read("c", 200))));
    assert_eq!(left(&shard), new(50));
    let ids = (201..=249).map(|ms| EntryId::new(ms, 0)).collect();
    shard.apply(&Command::Stream(StreamCommand::DeleteEntries {
        key: key("s"),
        ids,
        references: None,
    }));
    assert_eq!(left(&shard), new(1));
    shard.apply(&Command::Delivery(DeliveryCommand::Read(read("c", 1))));
    assert_eq!(left(&shard), new(0));
    assert_eq!(shard.state.undelivered(b"s", b"none", 1, 1), Undelivered::Gone);
}

#[test]
fn readers_are_woken_when_the_rate_allows_more_and_only_as_many() {
    let mut shard = Shard::with_group();
    let policy = Policy { rate_deliveries: Some(2), rate_window_ms: Some(30), ..Policy::default() };
    let policy = Some(Box::new(policy));
    shard.apply(&Command::Group(GroupCommand::SetPolicy {
        key: key("s"),
        group: key("g"),
        policy,
    }));
    (1..=5).for_each(|id| shard.wait(id, in_group(1)));
    (1..=9).for_each(|ms| shard.add_entry("s", ms));
    assert_eq!(shard.woken(), [1, 2]);
    (1..=2).for_each(|id| shard.serve(id, 1));
    assert_eq!(shard.waits.next_alarm_ms(), Some(31));
    for (now_ms, woken) in [(30, vec![]), (31, vec![3, 4])] {
        shard.waits.ring_alarms(&shard.state, now_ms);
        assert_eq!(shard.woken(), woken);
    }
    shard.waits.remove_node(&shard.state, NodeId(1));
    assert_eq!(shard.waits.next_alarm_ms(), None);
}
