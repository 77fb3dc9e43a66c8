//! The client against nodes that are unreachable, stop, fall silent or die during a call.

mod batches;
mod fake;
mod late;
mod schedules;
mod stopping;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use fake::{FakeNode, Reply};
use futures::{StreamExt, TryStreamExt};
use tokio::sync::mpsc;
use tokio::time::advance;
use tokio_stream::wrappers::ReceiverStream;

use crate::{Append, Client, Entry, EntryId, Error, IdChoice, Range, limits};

/// A test that waits longer for one step has hung.
const STEP_MAX: Duration = Duration::from_secs(300);

async fn in_time<T>(work: impl Future<Output = T>) -> T {
    tokio::time::timeout(STEP_MAX, work).await.expect("the step hangs")
}

fn client_of(nodes: &[&FakeNode]) -> Client {
    client_of_newest(&Vec::from_iter(nodes.iter().map(|node| node.address.as_str())))
}

fn client_of_newest(addresses: &[&str]) -> Client {
    built(Client::builder(addresses.iter().copied()))
}

/// A client that takes the cluster to have every feature. Fake nodes have no status.
fn built(builder: crate::Builder) -> Client {
    let client = builder.build().unwrap();
    client.0.format.store(u32::MAX, Ordering::Relaxed);
    client
}

/// Shorter than the first pause, so a call tries each node once.
const SHORT_TIMEOUT: Duration = Duration::from_millis(40);

fn client_with_short_timeout(nodes: &[&FakeNode]) -> Client {
    let addresses = nodes.iter().map(|node| node.address.clone());
    built(Client::builder(addresses).timeout(SHORT_TIMEOUT))
}

/// Keeps a paused clock from jumping while the test waits for a socket: tokio leaves it alone for as
/// long as a blocking task runs. Time then passes only by `advance`, unless the test hangs.
fn hold_clock() -> std::sync::mpsc::Sender<()> {
    let (holder, released) = std::sync::mpsc::channel();
    tokio::task::spawn_blocking(move || released.recv_timeout(STEP_MAX));
    holder
}

/// Runs a call, and lets its timeout pass once the node has received this many calls.
async fn timing_out<T>(call: impl Future<Output = T>, node: &FakeNode, received: usize) -> T {
    let time_passes = async {
        node.received(received).await;
        advance(SHORT_TIMEOUT).await;
    };
    in_time(async { tokio::join!(call, time_passes).0 }).await
}

/// With an id of its own, an append is a plain write, which must not be repeated.
fn entry(value: usize) -> Append {
    Append { id: IdChoice::Ms(1), ..Append::to("s").field("n", value) }
}

fn numbers(range: std::ops::Range<usize>) -> Vec<String> {
    range.map(|number| number.to_string()).collect()
}

#[tokio::test]
async fn an_address_that_refuses_connections_has_no_status() {
    let gone = FakeNode::start();
    gone.kill();
    assert_eq!(client_of(&[&gone]).brief_status_at(&gone.address).await, Ok(None));
}

#[test]
fn a_builder_prints_no_secret() {
    let builder = Client::builder(["a:1"]).password("s3cret").certificate("own", "s3cret");
    let printed = format!("{builder:?}");
    assert!(printed.contains("a:1") && !printed.contains("s3cret"), "{printed}");
}

#[tokio::test]
async fn an_unreachable_node_is_skipped() {
    let gone = FakeNode::start();
    let node = FakeNode::start();
    gone.kill();
    in_time(client_of(&[&gone, &node]).append(entry(1))).await.unwrap();
    assert_eq!(node.values(), ["1"]);
}

#[tokio::test]
async fn a_write_that_had_no_effect_is_retried_at_another_node() {
    let one = FakeNode::start();
    let two = FakeNode::start();
    one.script(Reply::nothing_happened("NO_LEADER"));
    in_time(client_of(&[&one, &two]).append(entry(1))).await.unwrap();
    assert_eq!((one.values().len(), two.values().len()), (0, 1));
}

#[tokio::test]
async fn a_client_with_one_address_connects_anew() {
    let node = FakeNode::start();
    // The pauses between these add up to more than `RECONNECT_AFTER`.
    (0..6).for_each(|_| node.script(Reply::nothing_happened("NO_LEADER")));
    let client = built(Client::builder([&node.address]).timeout(STEP_MAX));
    client.append(entry(1)).await.unwrap();
    assert_ne!(node.peers().first(), node.peers().last());
}

#[tokio::test]
async fn a_write_that_may_have_happened_is_never_repeated() {
    let one = FakeNode::start();
    let two = FakeNode::start();
    one.script(Reply::unknown());
    let error = in_time(client_of(&[&one, &two]).append(entry(1))).await.unwrap_err();
    assert!(matches!(error, Error::Unknown(_)), "{error:?}");
    assert_eq!((one.values().len(), two.values().len()), (0, 0));
}

#[tokio::test]
async fn a_write_that_timed_out_without_effect_is_unavailable_and_the_next_call_uses_another_node()
{
    let one = FakeNode::start();
    let two = FakeNode::start();
    one.script(Reply::nothing_happened_before_deadline());
    let client = client_of(&[&one, &two]);
    let error = in_time(client.append(entry(1))).await.unwrap_err();
    assert!(matches!(error, Error::Unavailable(_)), "{error:?}");
    assert_eq!((one.values().len(), two.values().len()), (0, 0));
    in_time(client.append(entry(2))).await.unwrap();
    assert_eq!((one.values().len(), two.values().len()), (0, 1));
}

#[tokio::test]
async fn a_write_whose_node_dies_is_unknown_and_never_repeated() {
    let one = FakeNode::start();
    let two = FakeNode::start();
    one.script(Reply::Silence);
    let client = client_of(&[&one, &two]);
    let append = tokio::spawn(async move { client.append(entry(1)).await });
    in_time(one.received(1)).await;
    one.kill();
    let error = in_time(append).await.unwrap().unwrap_err();
    assert!(matches!(error, Error::Unknown(_)), "{error:?}");
    assert_eq!(two.values().len(), 0);
}

#[tokio::test]
async fn a_read_whose_node_dies_is_repeated() {
    let one = FakeNode::start();
    let two = FakeNode::start();
    one.script(Reply::Silence);
    let client = client_of(&[&one, &two]);
    let describe = tokio::spawn(async move { client.describe("s").await });
    in_time(one.received(1)).await;
    one.kill();
    assert_eq!(in_time(describe).await.unwrap().unwrap().shard, 7);
}

#[tokio::test(start_paused = true)]
async fn a_timeout_is_unknown_for_a_write_and_unavailable_for_a_read() {
    let _clock = hold_clock();
    let node = FakeNode::start();
    node.script(Reply::Silence);
    node.script(Reply::Silence);
    let client = client_with_short_timeout(&[&node]);
    let error = timing_out(client.append(entry(1)), &node, 1).await.unwrap_err();
    assert!(matches!(error, Error::Unknown(_)), "{error:?}");
    let error = timing_out(client.describe("s"), &node, 2).await.unwrap_err();
    assert!(matches!(error, Error::Unavailable(_)), "{error:?}");
}

#[tokio::test(start_paused = true)]
async fn a_read_whose_last_attempt_is_cut_short_reports_the_refusal_before_it() {
    let _clock = hold_clock();
    let node = FakeNode::start();
    node.script(Reply::nothing_happened("NO_LEADER"));
    node.script(Reply::Silence);
    // One node gets the whole timeout for an attempt, so the second one is the last.
    let client = client_of(&[&node]);
    let time_passes = async {
        node.received(1).await;
        // The refusal is still on its way. Some time after it the client asks again.
        while node.passwords().len() < 2 {
            advance(Duration::from_millis(1)).await;
            std::thread::sleep(Duration::from_millis(1));
        }
        advance(limits::TIMEOUT).await;
    };
    let error = tokio::join!(client.describe("s"), time_passes).0.unwrap_err();
    assert!(matches!(&error, Error::Unavailable(it) if it.reason == "NO_LEADER"), "{error:?}");
}

#[tokio::test(start_paused = true)]
async fn without_any_node_a_write_is_unavailable_before_its_timeout() {
    let _clock = hold_clock();
    let one = FakeNode::start();
    let two = FakeNode::start();
    one.kill();
    two.kill();
    let error =
        in_time(client_with_short_timeout(&[&one, &two]).append(entry(1))).await.unwrap_err();
    assert!(matches!(error, Error::Unavailable(_)), "{error:?}");
}

#[tokio::test]
async fn the_next_attempt_goes_to_the_leader_that_the_node_names() {
    let one = FakeNode::start();
    let two = FakeNode::start();
    let three = FakeNode::start();
    one.script(Reply::leader_is(&three.address));
    let client = client_of(&[&one, &two, &three]);
    in_time(client.append(entry(1))).await.unwrap();
    in_time(client.append(entry(2))).await.unwrap();
    assert_eq!((two.values().len(), three.values().len()), (0, 2));
}

#[tokio::test]
async fn overload_is_retried_and_a_full_disk_is_an_error() {
    let node = FakeNode::start();
    node.script(Reply::exhausted("OVERLOADED"));
    in_time(client_of(&[&node]).append(entry(1))).await.unwrap();
    node.script(Reply::exhausted("DISK_FULL"));
    let error = in_time(client_of(&[&node]).append(entry(2))).await.unwrap_err();
    assert!(
        matches!(&error, Error::Exhausted(detail) if detail.reason == "DISK_FULL"),
        "{error:?}"
    );
}

#[tokio::test]
async fn every_call_sends_the_password() {
    let node = FakeNode::start();
    let builder = Client::builder([node.address.clone()]).password("secret");
    let client = built(builder);
    in_time(client.append(entry(1))).await.unwrap();
    let many = client.append_many(futures::stream::iter([entry(2)]));
    in_time(many.try_collect::<Vec<_>>()).await.unwrap();
    in_time(client.range(Range::of("s")).try_collect::<Vec<_>>()).await.unwrap();
    assert_eq!(node.passwords(), vec![Some("Bearer secret".to_owned()); 3]);
    assert!(!format!("{client:?}").contains("secret"));
}

#[test]
fn an_invalid_address_is_an_error() {
    for address in ["", "localhost", "localhost:port", "a b:1", "localhost:99999"] {
        let error = Client::connect([address]).unwrap_err();
        assert!(matches!(error, Error::Address(_)), "{address}: {error:?}");
    }
    assert!(Client::connect(Vec::<String>::new()).is_err());
}

#[tokio::test]
async fn append_many_returns_results_in_order() {
    const COUNT: usize = 5000;
    let node = FakeNode::start();
    let appends = futures::stream::iter((0..COUNT).map(entry));
    let results = client_of(&[&node]).append_many(appends).try_collect::<Vec<EntryId>>();
    let ids = in_time(results).await.unwrap();
    let expected: Vec<_> = (1..=COUNT as u64).map(|seq| EntryId::new(1, seq)).collect();
    assert_eq!(ids, expected);
    assert_eq!(node.values(), numbers(0..COUNT));
}

#[tokio::test]
async fn appends_that_a_stopping_node_has_not_answered_go_to_another_node_once_and_in_order() {
    const COUNT: usize = 5000;
    let one = FakeNode::start();
    let two = FakeNode::start();
    one.stop_after(3);
    let appends = futures::stream::iter((0..COUNT).map(entry));
    let results = client_of(&[&one, &two]).append_many(appends).try_collect::<Vec<EntryId>>();
    assert_eq!(in_time(results).await.unwrap().len(), COUNT);
    let first = one.values();
    let second = two.values();
    assert!(!first.is_empty() && !second.is_empty());
    assert_eq!([first, second].concat(), numbers(0..COUNT));
}

#[tokio::test]
async fn unanswered_appends_are_unknown_when_their_node_dies_and_no_more_are_sent() {
    let one = FakeNode::start();
    let two = FakeNode::start();
    one.silent_after(2);
    let (sender, receiver) = mpsc::channel(16);
    let mut results = client_of(&[&one, &two]).append_many(ReceiverStream::new(receiver));
    for number in 0..2 {
        sender.send(entry(number)).await.unwrap();
        in_time(results.next()).await.unwrap().unwrap();
    }
    for number in 2..5 {
        sender.send(entry(number)).await.unwrap();
        in_time(one.received(number + 1)).await;
    }
    one.kill();
    for _ in 2..5 {
        let error = in_time(results.next()).await.unwrap().unwrap_err();
        assert!(matches!(error, Error::Unknown(_)), "{error:?}");
    }
    assert_eq!(in_time(results.next()).await, None);
    assert_eq!(two.values().len(), 0);
}

#[tokio::test]
async fn append_many_survives_a_node_that_dies_while_no_append_is_unanswered() {
    let one = FakeNode::start();
    let two = FakeNode::start();
    let client = client_of(&[&one, &two]);
    let (sender, receiver) = mpsc::channel(16);
    let mut results = client.append_many(ReceiverStream::new(receiver));
    sender.send(entry(0)).await.unwrap();
    in_time(results.next()).await.unwrap().unwrap();
    one.kill();
    // The other node answers this after the client has noticed that the connection closed.
    in_time(client.describe("s")).await.unwrap();
    sender.send(entry(1)).await.unwrap();
    in_time(results.next()).await.unwrap().unwrap();
    drop(sender);
    assert_eq!(in_time(results.next()).await, None);
    assert_eq!(two.values(), ["1"]);
}

#[tokio::test(start_paused = true)]
async fn append_many_without_any_node_returns_one_error_for_each_append() {
    let _clock = hold_clock();
    let gone = FakeNode::start();
    gone.kill();
    let appends = futures::stream::iter((0..1).map(entry));
    let results: Vec<_> =
        in_time(client_with_short_timeout(&[&gone]).append_many(appends).collect()).await;
    assert_eq!(results.len(), 1);
    assert!(matches!(results[0], Err(Error::Unavailable(_))), "{results:?}");
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn untaken_results_stop_append_many_from_taking_appends() {
    const COUNT: usize = 200_000;
    let node = FakeNode::start();
    let taken = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&taken);
    let appends = futures::stream::iter(0..COUNT).map(move |number| {
        counted.fetch_add(1, Ordering::SeqCst);
        entry(number)
    });
    let mut results = client_of(&[&node]).append_many(appends);
    let buffered = limits::WAITING_APPENDS + limits::RESULTS;
    in_time(node.received(limits::RESULTS)).await;
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
    assert!(taken.load(Ordering::SeqCst) <= buffered + limits::BATCH_APPENDS);
    for _ in 0..COUNT {
        in_time(results.next()).await.unwrap().unwrap();
    }
}

#[tokio::test]
async fn a_read_continues_at_another_node_after_the_last_entry() {
    let one = FakeNode::start();
    let two = FakeNode::start();
    one.stop_after(2);
    let read = async |range| {
        let entries: Vec<Entry> =
            in_time(client_of(&[&one, &two]).range(range).try_collect()).await.unwrap();
        entries.into_iter().map(|entry| entry.id.seq).collect::<Vec<_>>()
    };
    // Each node has the entries 1-1 to 1-20 and returns pages of five.
    assert_eq!(read(Range::of("s")).await, (1..=20).collect::<Vec<_>>());
    assert_eq!(read(Range::of("s").limit(13)).await, (1..=13).collect::<Vec<_>>());
    let reverse = Range::of("s").reverse().end(EntryId::new(1, 18));
    assert_eq!(read(reverse).await, (1..=18).rev().collect::<Vec<_>>());
    assert_eq!(two.ranges(), 3);
}

#[tokio::test]
async fn a_tail_continues_at_another_node_without_a_gap() {
    for (after, expected) in [(None, 11..=20), (Some(EntryId::new(1, 2)), 3..=20)] {
        let one = FakeNode::start();
        let two = FakeNode::start();
        one.stop_after(4);
        let entries = client_of(&[&one, &two]).tail("s", after).take(expected.clone().count());
        let entries: Vec<Entry> = in_time(entries.try_collect()).await.unwrap();
        let ids: Vec<u64> = entries.into_iter().map(|entry| entry.id.seq).collect();
        assert_eq!(ids, expected.collect::<Vec<_>>());
    }
}

/// A node that lost power closes no connection, so only a timeout tells.
#[tokio::test(start_paused = true)]
async fn a_read_continues_at_another_node_when_its_node_falls_silent() {
    let _clock = hold_clock();
    let one = FakeNode::start();
    let two = FakeNode::start();
    one.silent_after(2);
    let client = client_with_short_timeout(&[&one, &two]);
    let mut range = client.range(Range::of("s"));
    let mut entries: Vec<Entry> = in_time(range.by_ref().take(10).try_collect()).await.unwrap();
    let (rest, ()) = tokio::join!(biased; range.try_collect::<Vec<_>>(), advance(SHORT_TIMEOUT));
    entries.extend(rest.unwrap());
    assert_eq!(
        entries.iter().map(|entry| entry.id.seq).collect::<Vec<_>>(),
        (1..=20).collect::<Vec<_>>()
    );
    assert_eq!((one.ranges(), two.ranges()), (1, 1));
}

/// The producer is idle for longer than the timeout before its node dies.
#[tokio::test(start_paused = true)]
async fn the_timeout_of_append_many_starts_anew_after_an_idle_time() {
    let _clock = hold_clock();
    let one = FakeNode::start();
    let two = FakeNode::start();
    let (sender, receiver) = mpsc::channel(16);
    let client = client_with_short_timeout(&[&one, &two]);
    let mut results = client.append_many(ReceiverStream::new(receiver));
    sender.send(entry(0)).await.unwrap();
    in_time(results.next()).await.unwrap().unwrap();
    advance(2 * SHORT_TIMEOUT).await;
    one.kill();
    in_time(client.describe("s")).await.unwrap();
    sender.send(entry(1)).await.unwrap();
    in_time(results.next()).await.unwrap().unwrap();
    assert_eq!(two.values(), ["1"]);
}

/// The kernel still accepts connections for a frozen process, so connecting again proves nothing.
#[tokio::test(start_paused = true)]
async fn after_a_timeout_the_next_call_uses_another_node() {
    let _clock = hold_clock();
    let one = FakeNode::start();
    let two = FakeNode::start();
    one.script(Reply::Silence);
    let client = client_with_short_timeout(&[&one, &two]);
    let error = timing_out(client.append(entry(1)), &one, 1).await.unwrap_err();
    assert!(matches!(error, Error::Unknown(_)), "{error:?}");
    in_time(client.append(entry(2))).await.unwrap();
    assert_eq!((one.values().len(), two.values().len()), (0, 1));
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_read_leaves_a_silent_node_early_enough_for_another_to_answer() {
    let one = FakeNode::start();
    let two = FakeNode::start();
    one.script(Reply::Silence);
    one.script(Reply::Silence);
    let client = client_of(&[&one, &two]);
    assert_eq!(in_time(client.describe("s")).await.unwrap().shard, 7);
    let client = client_of(&[&one, &two]);
    assert!(in_time(client.range(Range::of("s")).try_collect::<Vec<_>>()).await.is_ok());
}

#[tokio::test]
async fn an_append_that_is_too_large_fails_alone() {
    let node = FakeNode::start();
    let large = || Append::to("s").field("n", "x".repeat(limits::BATCH_BYTES));
    node.limit_messages(limits::BATCH_BYTES);
    let appends = [entry(0), large(), entry(1), entry(2)];
    let results = client_of(&[&node]).append_many(futures::stream::iter(appends));
    let results: Vec<_> = in_time(results.collect::<Vec<_>>()).await;
    let failed: Vec<bool> = results.iter().map(Result::is_err).collect();
    assert_eq!(failed, [false, true, false, false]);
    assert!(matches!(&results[1], Err(Error::Invalid(_))), "{:?}", results[1]);
    assert_eq!(node.values(), ["0", "1", "2"]);
}

/// A node refuses a message as a whole, with every append in it.
#[tokio::test]
async fn a_large_append_gets_a_message_of_its_own() {
    let node = FakeNode::start();
    let large = || Append::to("s").field("n", "x".repeat(limits::BATCH_BYTES));
    let appends = [entry(0), entry(1), large(), entry(2), entry(3)];
    let results = client_of(&[&node]).append_many(futures::stream::iter(appends));
    in_time(results.try_collect::<Vec<_>>()).await.unwrap();
    // The first append starts the call and is sent alone.
    assert_eq!(node.batches(), [1, 1, 1, 2]);
}
