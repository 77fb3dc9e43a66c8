//! Requests to several shards that answer what each test tells them to.

use base::EntryId;
use fake_shards::{FakeShards, Request};
use port_common::shards::PortShards;
use shard_api::{ClusterView, ProposeError};
use streams::SCAN_POSITION_BITS;
use streams::command::{GroupReadEffect, KeyCommand, ReadFrom, ReadLimits, ShardCommand};
use streams::error::Refusal;
use streams::query::After;
use streams::reply::{Delivery, PreviousDelivery};

use super::*;

/// Three shards that answer each request when the test says so. The first letter of a key names its
/// shard.
struct Script(Arc<FakeShards>);

impl Script {
    /// Answers the pending request of a shard, and returns what the request was.
    fn answer(&self, key: &str, outcome: Outcome) -> String {
        match self.0.answer_held_with(self.0.shard_of(key.as_bytes()), outcome) {
            Request::Write(command) => format!("{command:?}"),
            Request::Read(query) => format!("{query:?}"),
        }
    }

    fn is_idle(&self) -> bool {
        self.0.held_count() == 0
    }
}

fn scripted() -> (Script, Arc<PortShards>) {
    let by_letter = |key: &[u8]| ShardId(u16::from(key[0] - b'a'));
    let shards = Arc::new(FakeShards::new(3, Arc::default()).with_placement(by_letter));
    shards.hold();
    (Script(shards.clone()), PortShards::new(shards, Default::default()))
}

fn poll(answer: &mut PendingAnswer) -> Poll<Outcome> {
    Pin::new(answer).poll(&mut Context::from_waker(std::task::Waker::noop()))
}

fn keys(names: &str) -> Vec<Bytes> {
    names.split(' ').map(|name| Bytes::copy_from_slice(name.as_bytes())).collect()
}

fn found(key: &str) -> (Bytes, Vec<Entry>) {
    (Bytes::copy_from_slice(key.as_bytes()), vec![Entry { id: EntryId::MIN, fields: None }])
}

fn group_read(streams: &[(&'static str, ReadFrom)]) -> ReadGroup {
    let stream = |(key, from): &(&'static str, ReadFrom)| (Bytes::from(*key), *from);
    ReadGroup {
        group: "g".into(),
        consumer: "c".into(),
        streams: streams.iter().map(stream).collect(),
        ..ReadGroup::default()
    }
}

#[test]
fn a_group_read_of_one_shard_is_proposed_without_a_probe() {
    let (script, shards) = scripted();
    let streams = |names: [&'static str; 2]| group_read(&names.map(|name| (name, ReadFrom::New)));
    let mut answer = PendingAnswer::read_group(&shards, streams(["a1", "a2"]));
    assert!(!answer.is_probing());
    assert!(script.answer("a", Ok(Reply::Nil)).starts_with("Delivery(Read"));
    assert_eq!(poll(&mut answer), Poll::Ready(Ok(Reply::Nil)));
    // With several shards, a refusal of one must be seen before another one delivers.
    assert!(PendingAnswer::read_group(&shards, streams(["a1", "b1"])).is_probing());
}

#[test]
fn keys_of_one_shard_are_one_request() {
    let (script, shards) = scripted();
    let mut answer = PendingAnswer::write(
        &shards,
        &Pipeline::default(),
        Command::Key(KeyCommand::Delete { keys: keys("a1 a2 a1") }),
    );
    assert!(poll(&mut answer).is_pending());
    assert!(script.answer("a", Ok(Reply::Count(2))).contains("a2"));
    assert_eq!(poll(&mut answer), Poll::Ready(Ok(Reply::Count(2))));
}

#[test]
fn counts_of_several_shards_are_added_up() {
    let (script, shards) = scripted();
    let mut answer = PendingAnswer::read(&shards, Query::Exists { keys: keys("a1 b1 a2") });
    script.answer("b", Ok(Reply::Count(1)));
    assert!(poll(&mut answer).is_pending());
    assert!(script.answer("a", Ok(Reply::Count(2))).contains("a2"));
    assert_eq!(poll(&mut answer), Poll::Ready(Ok(Reply::Count(3))));

    let mut answer = PendingAnswer::read(&shards, Query::KeysCount);
    for key in ["a", "b", "c"] {
        script.answer(key, Ok(Reply::Count(5)));
    }
    assert_eq!(poll(&mut answer), Poll::Ready(Ok(Reply::Count(15))));
}

#[test]
fn streams_of_several_shards_are_returned_in_the_order_of_the_request() {
    let (script, shards) = scripted();
    let streams = keys("b1 a1 b2 a2").into_iter().map(|key| (key, After::Last)).collect();
    let mut answer = PendingAnswer::read(
        &shards,
        Query::Read { count: 0, limits: ReadLimits::default(), streams },
    );
    script.answer("a", Ok(Reply::Streams(vec![found("a1"), found("a2")])));
    script.answer("b", Ok(Reply::Streams(vec![found("b2")])));
    let merged = vec![found("a1"), found("b2"), found("a2")];
    assert_eq!(poll(&mut answer), Poll::Ready(Ok(Reply::Streams(merged))));

    let streams = keys("a1 b1").into_iter().map(|key| (key, After::Last)).collect();
    let mut answer = PendingAnswer::read(
        &shards,
        Query::Read { count: 0, limits: ReadLimits::default(), streams },
    );
    script.answer("a", Ok(Reply::Nil));
    script.answer("b", Ok(Reply::Nil));
    assert_eq!(poll(&mut answer), Poll::Ready(Ok(Reply::Nil)));
}

#[test]
fn a_write_to_several_shards_that_failed_in_one_is_unknown() {
    let (script, shards) = scripted();
    let outcome = |a: Outcome, b: Outcome| {
        let mut answer = PendingAnswer::write(
            &shards,
            &Pipeline::default(),
            Command::Key(KeyCommand::Delete { keys: keys("a1 b1") }),
        );
        script.answer("a", a);
        assert!(poll(&mut answer).is_pending());
        script.answer("b", b);
        match poll(&mut answer) {
            Poll::Ready(outcome) => outcome,
            Poll::Pending => panic!("both shards have answered"),
        }
    };
    let done = Ok(Reply::Count(1));
    let expired = Err(ProposeError::Expired);
    assert_eq!(outcome(expired.clone(), done.clone()), Err(ProposeError::Unknown));
    assert_eq!(outcome(done, Err(ProposeError::Unknown)), Err(ProposeError::Unknown));
    assert_eq!(outcome(expired.clone(), expired), Err(ProposeError::Expired));
    let busy = Err(ProposeError::Overloaded("memory"));
    assert_eq!(outcome(busy, Err(ProposeError::Stopped)), Err(ProposeError::Unknown));
}

#[test]
fn a_group_read_is_proposed_only_to_shards_with_something_to_deliver() {
    let (script, shards) = scripted();
    let history = ReadFrom::History(EntryId::MIN);
    let read = [("a1", ReadFrom::New), ("b1", ReadFrom::New), ("b2", history)];
    let mut answer = PendingAnswer::read_group(&shards, group_read(&read));
    assert!(answer.is_probing());
    assert!(script.answer("a", Ok(Reply::Count(1))).starts_with("WouldDeliver"));
    assert!(script.answer("b", Ok(Reply::Count(0))).starts_with("WouldDeliver"));
    assert!(poll(&mut answer).is_pending());
    assert!(!answer.is_probing());
    assert!(script.answer("a", Ok(Reply::Streams(vec![found("a1")]))).starts_with("Delivery(Read"));
    assert!(script.is_idle());
    let merged = vec![found("a1"), ("b2".into(), vec![])];
    assert_eq!(poll(&mut answer), Poll::Ready(Ok(Reply::Streams(merged))));

    let read = [("a1", ReadFrom::New), ("b1", ReadFrom::New)];
    let mut answer = PendingAnswer::read_group(&shards, group_read(&read));
    script.answer("a", Ok(Reply::Count(0)));
    script.answer("b", Ok(Reply::Count(0)));
    assert_eq!(poll(&mut answer), Poll::Ready(Ok(Reply::Nil)));
}

#[test]
fn a_last_delivery_shares_its_reply_with_no_other_shard() {
    let (script, shards) = scripted();
    let probe = |first: GroupReadEffect, second: GroupReadEffect| {
        let read = group_read(&[("a1", ReadFrom::New), ("b1", ReadFrom::New)]);
        let mut answer = PendingAnswer::read_group(&shards, read);
        script.answer("a", Ok(Reply::Count(first as u64)));
        script.answer("b", Ok(Reply::Count(second as u64)));
        assert!(poll(&mut answer).is_pending());
        answer
    };
    let _answer = probe(GroupReadEffect::Change, GroupReadEffect::LastDelivery);
    assert!(script.answer("b", Ok(Reply::Nil)).contains("OwnReply"));
    assert!(script.is_idle());
    // One may fall due between the probe and the read.
    let _answer = probe(GroupReadEffect::Change, GroupReadEffect::Change);
    for key in ["a", "b"] {
        assert!(script.answer(key, Ok(Reply::Nil)).contains("SharedReply"));
    }
}

#[test]
fn a_read_of_several_shards_respects_maxcount() {
    let (script, shards) = scripted();
    let limits = ReadLimits { entries: Some(2), bytes: None };
    let streams = keys("a1 b1 a2").into_iter().map(|key| (key, After::Last)).collect();
    let mut answer = PendingAnswer::read(&shards, Query::Read { count: 0, limits, streams });
    script.answer("a", Ok(Reply::Streams(vec![found("a1"), found("a2")])));
    script.answer("b", Ok(Reply::Streams(vec![found("b1")])));
    let first = vec![found("a1"), found("b1")];
    assert_eq!(poll(&mut answer), Poll::Ready(Ok(Reply::Streams(first))));
}

/// Starts a group read with limits, of streams that all have entries.
fn limited_read(
    script: &Script,
    shards: &Arc<PortShards>,
    keys: &[&'static str],
    limits: ReadLimits,
) -> PendingAnswer {
    let streams = Vec::from_iter(keys.iter().map(|key| (*key, ReadFrom::New)));
    let mut answer =
        PendingAnswer::read_group(shards, ReadGroup { limits, ..group_read(&streams) });
    for key in keys {
        script.answer(key, Ok(Reply::Count(GroupReadEffect::Change as u64)));
    }
    assert!(poll(&mut answer).is_pending());
    answer
}

#[test]
fn a_group_read_with_maxcount_gives_each_stream_what_the_earlier_ones_have_left() {
    let (script, shards) = scripted();
    let limits = ReadLimits { entries: Some(2), bytes: None };
    let mut answer = limited_read(&script, &shards, &["a1", "b1", "c1"], limits);
    let first = script.answer("a", Ok(Reply::Streams(vec![found("a1")])));
    assert!(first.contains("Some(2)") && first.contains("SharedReply"));
    assert!(script.is_idle() && poll(&mut answer).is_pending() && answer.is_probing());
    assert!(script.answer("b", Ok(Reply::Streams(vec![found("b1")]))).contains("Some(1)"));
    assert_eq!(poll(&mut answer), Poll::Ready(Ok(Reply::Streams(vec![found("a1"), found("b1")]))));
    assert!(script.is_idle());
}

/// A read with a share of zero bytes still delivered an entry, from a block that `apply` had not
/// been given: every replica stopped.
#[test]
fn a_shard_for_which_nothing_is_left_of_maxsize_gets_no_read() {
    let (script, shards) = scripted();
    let limits = ReadLimits { entries: None, bytes: Some(1) };
    let mut answer = limited_read(&script, &shards, &["a1", "b1"], limits);
    script.answer("a", Ok(Reply::Streams(vec![found("a1")])));
    assert_eq!(poll(&mut answer), Poll::Ready(Ok(Reply::Streams(vec![found("a1")]))));
    assert!(script.is_idle());
}

#[test]
fn claims_of_several_shards_are_returned_in_the_order_of_the_request() {
    let (script, shards) = scripted();
    let claimed = |key: &str| {
        let (key, entries) = found(key);
        let previous = Some(PreviousDelivery { idle_ms: 9, deliveries: 1 });
        let delivery = |entry| Delivery { entry, previous };
        (key, entries.into_iter().map(delivery).collect::<Vec<_>>())
    };
    let history = ReadFrom::History(EntryId::MIN);
    let read = [("b1", history), ("a1", ReadFrom::New), ("c1", ReadFrom::New)];
    let read = ReadGroup { claim_idle_ms: Some(5), ..group_read(&read) };
    let mut answer = PendingAnswer::read_group(&shards, read);
    script.answer("a", Ok(Reply::Count(1)));
    script.answer("b", Ok(Reply::Count(0)));
    script.answer("c", Ok(Reply::Count(1)));
    assert!(poll(&mut answer).is_pending());
    script.answer("a", Ok(Reply::Deliveries(vec![claimed("a1")])));
    script.answer("c", Ok(Reply::Nil));
    let merged = vec![("b1".into(), vec![]), claimed("a1")];
    assert_eq!(poll(&mut answer), Poll::Ready(Ok(Reply::Deliveries(merged))));
}

#[test]
fn a_group_read_that_one_shard_refuses_delivers_nothing() {
    let (script, shards) = scripted();
    let read = [("a1", ReadFrom::New), ("b1", ReadFrom::New)];
    let mut answer = PendingAnswer::read_group(&shards, group_read(&read));
    let refused = Ok(Reply::Refused(Refusal::NoKey));
    script.answer("a", Ok(Reply::Count(1)));
    script.answer("b", refused.clone());
    assert_eq!(poll(&mut answer), Poll::Ready(refused));
    assert!(script.is_idle());

    // A probe changes nothing, so its failure means that nothing happened.
    let mut answer = PendingAnswer::read_group(&shards, group_read(&read));
    script.answer("a", Err(ProposeError::Stopped));
    script.answer("b", Ok(Reply::Count(1)));
    assert_eq!(poll(&mut answer), Poll::Ready(Err(ProposeError::Expired)));
}

/// The group of one stream may be destroyed between the probe and the read.
#[test]
fn a_refusal_of_one_shard_does_not_hide_what_another_delivered() {
    let (script, shards) = scripted();
    let read = [("a1", ReadFrom::New), ("b1", ReadFrom::New)];
    let refused = Ok(Reply::Refused(Refusal::NoKey));
    let answered = |delivered| {
        let mut answer = PendingAnswer::read_group(&shards, group_read(&read));
        script.answer("a", Ok(Reply::Count(1)));
        script.answer("b", Ok(Reply::Count(1)));
        assert!(poll(&mut answer).is_pending());
        script.answer("a", refused.clone());
        script.answer("b", Ok(delivered));
        poll(&mut answer)
    };
    let given = Reply::Streams(vec![found("b1")]);
    assert_eq!(answered(given.clone()), Poll::Ready(Ok(given)));
    assert_eq!(answered(Reply::Nil), Poll::Ready(refused.clone()));
}

#[test]
fn an_error_of_one_shard_does_not_hide_what_another_delivered() {
    let (script, shards) = scripted();
    let read = [("a1", ReadFrom::New), ("b1", ReadFrom::New)];
    for error in [ProposeError::Unknown, ProposeError::Expired] {
        let mut answer = PendingAnswer::read_group(&shards, group_read(&read));
        script.answer("a", Ok(Reply::Count(1)));
        script.answer("b", Ok(Reply::Count(1)));
        assert!(poll(&mut answer).is_pending());
        script.answer("a", Err(error));
        let given = Reply::Streams(vec![found("b1")]);
        script.answer("b", Ok(given.clone()));
        assert_eq!(poll(&mut answer), Poll::Ready(Ok(given)));
    }
}

#[test]
fn a_scan_continues_with_the_next_shard() {
    let (script, shards) = scripted();
    let scan = |cursor| {
        let query = Query::Scan { position: cursor, count: 5, pattern: None, only: None };
        PendingAnswer::read(&shards, query)
    };
    let found = |next| Reply::Scanned { next, keys: keys("x") };
    let step = |cursor, shard: &str, position: u64, next| {
        let mut answer = scan(cursor);
        let request = script.answer(shard, Ok(found(next)));
        assert!(request.contains(&format!("position: {position},")), "{request}");
        match poll(&mut answer) {
            Poll::Ready(Ok(Reply::Scanned { next, keys: found })) => {
                assert_eq!(found, keys("x"));
                next
            }
            other => panic!("{other:?}"),
        }
    };
    let cursor = step(0, "a", 0, 17);
    let cursor = step(cursor, "a", 17, 0);
    let cursor = step(cursor, "b", 0, 1 << (SCAN_POSITION_BITS - 1));
    assert!(cursor < 1 << 53, "some clients keep cursors as floating-point numbers");
    let cursor = step(cursor, "b", 1 << (SCAN_POSITION_BITS - 1), 0);
    assert_eq!(step(cursor, "c", 0, 0), 0);

    // An invalid cursor ends the scan.
    let end = Reply::Scanned { next: 0, keys: Vec::new() };
    assert_eq!(poll(&mut scan(u64::MAX)), Poll::Ready(Ok(end.clone())));
    assert_eq!(poll(&mut scan(3 << SCAN_POSITION_BITS)), Poll::Ready(Ok(end)));
    assert!(script.is_idle());
}

#[test]
fn keys_of_all_shards_are_concatenated() {
    let (script, shards) = scripted();
    let mut answer = PendingAnswer::read(&shards, Query::Keys { pattern: "*".into() });
    for key in ["c", "a", "b"] {
        assert!(poll(&mut answer).is_pending());
        script.answer(key, Ok(Reply::Keys(keys(key))));
    }
    assert_eq!(poll(&mut answer), Poll::Ready(Ok(Reply::Keys(keys("a b c")))));
}

#[test]
fn a_random_key_comes_from_any_shard_that_has_one() {
    let (script, shards) = scripted();
    let some = |position, answers: [&'static str; 3]| {
        let mut answer = PendingAnswer::read(&shards, Query::KeyAt { position });
        for (shard, answer) in ["a", "b", "c"].into_iter().zip(answers) {
            let reply = if answer.is_empty() { Reply::NoKey } else { Reply::Text(answer.into()) };
            script.answer(shard, Ok(reply));
        }
        poll(&mut answer)
    };
    let text = |text: &'static str| Poll::Ready(Ok(Reply::Text(text.into())));
    assert_eq!(some(0, ["a1", "b1", ""]), text("a1"));
    assert_eq!(some(1, ["a1", "b1", ""]), text("b1"));
    assert_eq!(some(2, ["a1", "b1", ""]), text("a1"));
    assert_eq!(some(5, ["", "", ""]), Poll::Ready(Ok(Reply::NoKey)));
}

#[test]
fn a_flush_succeeds_once_every_shard_has_flushed() {
    let (script, shards) = scripted();
    let mut answer =
        PendingAnswer::write(&shards, &Pipeline::default(), Command::Shard(ShardCommand::Flush));
    for shard in ["b", "c", "a"] {
        assert!(poll(&mut answer).is_pending());
        assert_eq!(script.answer(shard, Ok(Reply::Ok)), "Shard(Flush)");
    }
    assert_eq!(poll(&mut answer), Poll::Ready(Ok(Reply::Ok)));

    let mut answer =
        PendingAnswer::write(&shards, &Pipeline::default(), Command::Shard(ShardCommand::Flush));
    script.answer("a", Ok(Reply::Ok));
    script.answer("b", Err(ProposeError::Expired));
    script.answer("c", Ok(Reply::Ok));
    assert_eq!(poll(&mut answer), Poll::Ready(Err(ProposeError::Unknown)));
}
