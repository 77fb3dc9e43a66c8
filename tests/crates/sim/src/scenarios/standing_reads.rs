//! Blocked consumers, whose reads the leader proposes: an entry is pending for a consumer exactly if
//! that consumer has received it, or was told that it may have.

use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId};
use futures::future::join_all;
use resp::Value;
use shard_api::Shards;
use shards::ShardService;
use tokio::task::JoinHandle;
use tokio::time::sleep;
use weir_proto::v1;

use super::scenario_with;
use crate::cluster::Cluster;
use crate::connection::{self, Connection};
use crate::pipe::Delay;

const SHARD: ShardId = ShardId(0);

/// Long enough for a leader to hear of a reader, or for a reply to arrive.
const MOMENT: Duration = Duration::from_millis(200);

const ADD: &str = "XADD jobs * f v";

fn no_delay() -> Delay {
    Arc::new(|| Duration::ZERO)
}

/// Runs a scenario with one shard, which has the group `g` with the consumer `c`.
fn with_group(test: impl AsyncFn(&mut Cluster) + Sync) {
    scenario_with(
        |options| options.shards = 1,
        async |cluster| {
            ask(cluster, NodeId(1), "XGROUP CREATE jobs g $ MKSTREAM").await;
            ask(cluster, NodeId(1), "XGROUP CREATECONSUMER jobs g c").await;
            // Otherwise the leader would add the cluster's settings to the log in its own time.
            let configure = async |node: &ShardService| node.configure(Default::default()).await;
            cluster.call(NodeId(1), configure).await.unwrap();
            sleep(MOMENT).await;
            test(cluster).await;
        },
    );
}

/// Sends a request on a connection of its own. The reply is `None` if the connection is lost.
fn start(cluster: &Cluster, at: NodeId, request: &str) -> JoinHandle<Option<Value>> {
    let mut connection = Connection::open(&cluster.process(at), &no_delay());
    let words: Vec<String> = request.split(' ').map(str::to_owned).collect();
    tokio::spawn(async move { connection.send(&[words]).await.pop() })
}

async fn ask(cluster: &Cluster, at: NodeId, request: &str) -> Value {
    start(cluster, at, request).await.unwrap().unwrap()
}

/// Starts a read of one entry, and waits until it blocks.
async fn block(cluster: &Cluster, at: NodeId, options: &str) -> JoinHandle<Option<Value>> {
    let request = format!("XREADGROUP GROUP g c COUNT 1 {options} STREAMS jobs >");
    let reader = start(cluster, at, &request);
    sleep(MOMENT).await;
    reader
}

/// Checks that a reply has the entry with this id.
fn assert_has(reply: Option<Value>, id: &Value) {
    let reply = reply.unwrap().to_string();
    assert!(reply.contains(id.as_text().unwrap()), "{reply} lacks {id}");
}

async fn pending_count(cluster: &Cluster, at: NodeId) -> i64 {
    ask(cluster, at, "XPENDING jobs g").await.as_items().unwrap()[0].as_integer().unwrap()
}

fn last_index(cluster: &Cluster) -> u64 {
    cluster.replica(cluster.leader(SHARD), SHARD).last_index
}

/// The log entries from an append until a reader at each node has its entry.
async fn entries_for_wake_ups(cluster: &Cluster, options: &str) -> Vec<u64> {
    let mut counts = Vec::new();
    for at in cluster.all() {
        let reader = block(cluster, at, options).await;
        let before = last_index(cluster);
        let id = ask(cluster, NodeId(1), ADD).await;
        assert_has(reader.await.unwrap(), &id);
        counts.push(last_index(cluster) - before);
    }
    counts
}

#[test]
fn an_append_and_its_delivery_share_a_log_entry_except_with_noack() {
    with_group(async |cluster| {
        assert_eq!(entries_for_wake_ups(cluster, "BLOCK 0").await, [1; 3]);
        assert_eq!(entries_for_wake_ups(cluster, "NOACK BLOCK 0").await, [2; 3]);
        cluster.agree().await;
        cluster.crash_and_start_all().await;
        cluster.ready().await;
        assert_eq!(pending_count(cluster, NodeId(1)).await, 3);
        assert_eq!(entries_for_wake_ups(cluster, "BLOCK 0").await, [1; 3]);
    });
}

#[test]
fn consume_gets_an_entry_from_the_log_entry_that_appends_it() {
    with_group(async |cluster| {
        for at in cluster.all() {
            let request = v1::ConsumeRequest {
                stream: "jobs".into(),
                group: "g".into(),
                consumer: "c".into(),
                credit_entries: 1,
                ..v1::ConsumeRequest::default()
            };
            let process = cluster.process(at);
            let before = last_index(cluster);
            let append = async {
                sleep(MOMENT).await;
                ask(cluster, NodeId(1), ADD).await
            };
            let delay = no_delay();
            let consume = connection::consume(&process, &delay, request, 2 * MOMENT);
            let (responses, _) = tokio::join!(consume, append);
            assert_eq!(responses.iter().flat_map(|it| &it.deliveries).count(), 1);
            assert_eq!(last_index(cluster) - before, 1);
        }
    });
}

#[test]
fn a_read_that_has_timed_out_or_left_writes_nothing_and_takes_nothing() {
    with_group(async |cluster| {
        // A new cluster adds a log entry of its own during its first minute.
        sleep(Duration::from_secs(60)).await;
        let before = last_index(cluster);
        for at in cluster.all().repeat(2) {
            // The leader forgets a node that has had no waits for seconds.
            sleep(Duration::from_secs(3)).await;
            block(cluster, at, "BLOCK 0").await.abort();
            assert!(block(cluster, at, "BLOCK 300").await.await.unwrap().unwrap().is_null());
            assert_eq!(last_index(cluster), before, "at node {at}");
        }
        ask(cluster, NodeId(1), ADD).await;
        assert_eq!(pending_count(cluster, NodeId(1)).await, 0);
    });
}

#[test]
fn a_read_that_times_out_during_its_delivery_returns_the_entry() {
    with_group(async |cluster| {
        let leader = cluster.leader(SHARD);
        let mut received = 0;
        for after_ms in 0..30 {
            let reader = block(cluster, cluster.other(leader), "BLOCK 215").await;
            sleep(Duration::from_millis(after_ms)).await;
            ask(cluster, leader, ADD).await;
            received += i64::from(!reader.await.unwrap().unwrap().is_null());
            assert_eq!(pending_count(cluster, leader).await, received);
            ask(cluster, leader, "XGROUP SETID jobs g $").await;
        }
        assert!((1..30).contains(&received), "both orders must occur");
    });
}

#[test]
fn a_delivery_survives_the_loss_of_its_leader_at_any_moment() {
    with_group(async |cluster| {
        for (after_ms, count) in (0..12).zip(1..) {
            let leader = cluster.leader(SHARD);
            let others = cluster.all_but(leader);
            let reader = block(cluster, others[0], "BLOCK 0").await;
            let producer = start(cluster, others[1], ADD);
            sleep(Duration::from_millis(after_ms)).await;
            cluster.crash(leader);
            assert_has(reader.await.unwrap(), &producer.await.unwrap().unwrap());
            assert_eq!(pending_count(cluster, others[0]).await, count);
            cluster.start(leader).await.unwrap();
            cluster.ready().await;
        }
        cluster.agree().await;
    });
}

#[test]
fn a_reader_whose_node_has_missed_the_reply_gets_it_later() {
    with_group(async |cluster| {
        let leader = cluster.leader(SHARD);
        let at = cluster.other(leader);
        let reader = block(cluster, at, "BLOCK 500").await;
        cluster.net.slow_down(at, Duration::from_secs(1));
        let id = ask(cluster, leader, ADD).await;
        assert_eq!(pending_count(cluster, leader).await, 1);
        cluster.net.cut(leader, at);
        cluster.net.slow_down(at, Duration::ZERO);
        assert_has(reader.await.unwrap(), &id);
    });
}

#[test]
fn a_reader_that_cannot_learn_whether_it_got_an_entry_is_told_so() {
    with_group(async |cluster| {
        let at = cluster.other(cluster.leader(SHARD));
        let reader = block(cluster, at, "BLOCK 500").await;
        cluster.net.isolate(at);
        let reply = reader.await.unwrap().unwrap();
        assert!(reply.as_error().is_some_and(|it| it.starts_with("UNKNOWN")), "{reply}");
    });
}

#[test]
fn a_reader_at_a_node_that_is_gone_or_has_restarted_takes_nothing() {
    with_group(async |cluster| {
        for restarts in [true, false] {
            let leader = cluster.leader(SHARD);
            let gone = cluster.other(leader);
            let _first = block(cluster, gone, "BLOCK 0").await;
            let second = block(cluster, leader, "BLOCK 0").await;
            cluster.crash(gone);
            if restarts {
                cluster.start(gone).await.unwrap();
                cluster.ready().await;
            }
            sleep(MOMENT).await;
            let id = ask(cluster, leader, ADD).await;
            assert_has(second.await.unwrap(), &id);
        }
    });
}

#[test]
fn large_entries_and_more_readers_than_read_sessions_are_served_too() {
    with_group(async |cluster| {
        let at = cluster.other(cluster.leader(SHARD));
        let reader = block(cluster, at, "BLOCK 0").await;
        let id = ask(cluster, at, &format!("XADD jobs * f {}", "x".repeat(300_000))).await;
        assert_has(reader.await.unwrap(), &id);

        let read = "XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS jobs >";
        let readers: Vec<_> = (0..300).map(|_| start(cluster, at, read)).collect();
        sleep(MOMENT).await;
        ask(cluster, at, &format!("XADDALL jobs{}", " FIELDS 1 f v".repeat(300))).await;
        let replies = join_all(readers).await;
        assert!(replies.iter().flatten().flatten().filter_map(Value::as_items).count() == 300);
        assert_eq!(pending_count(cluster, at).await, 301);
        cluster.agree().await;
    });
}
