//! Replies that turn out to be large at a node that has no memory for them.

use std::time::Duration;

use base::{NodeId, ShardId};
use resp::Value;
use shard_api::Shards;
use shard_api::client_memory::Reservation;
use tokio::time::sleep;

use super::scenario_with;
use crate::cluster::Cluster;
use crate::options::Options;

const SHARD: ShardId = ShardId(0);

/// Longer than a withheld reply may hold up other commands.
pub(super) const BEYOND_HOLD_UP: Duration = Duration::from_millis(500);

const POP: &str =
    "EVAL return{redis.call('LPOP','list'),redis.call('XRANGE','s','-','+')} 2 list s";

/// One shard on three of four nodes.
pub(super) fn with_node_without_shard(options: &mut Options) {
    options.nodes = 4;
    options.shards = 1;
}

/// Nodes whose clients have 2 MiB.
fn with_little_memory(options: &mut Options) {
    with_node_without_shard(options);
    options.memory_bytes = 8 << 20;
}

impl Cluster {
    /// The leader of the only shard, a follower, and the node without the shard, once leadership is balanced.
    pub(super) async fn roles(&self) -> [NodeId; 3] {
        sleep(Duration::from_secs(40)).await;
        let leader = self.leader(SHARD);
        let voters = self.replica(leader, SHARD).voters;
        let others = self.all_but(leader);
        let find = |votes| *others.iter().find(|id| voters.contains(id) == votes).unwrap();
        [leader, find(true), find(false)]
    }

    /// Overdraws a node's memory for clients, as a slow reader of a very large reply does.
    pub(super) fn overdraw(&self, node: NodeId) -> Reservation {
        let node = self.node(node);
        node.client_memory().charge(node.client_memory().bytes_max() + 1)
    }

    /// Stores what [`POP`] reads: two short items, and an entry of `entry_bytes`.
    async fn store_for_pop(&self, entry_bytes: usize) {
        let append = format!("XADD s 1 f {}", "x".repeat(entry_bytes));
        self.ask(self.leader(SHARD), &["FLUSHALL", "RPUSH list first second", &append]).await;
    }
}

fn assert_popped(replies: &[Value], entry_bytes: usize) {
    let text = replies[0].to_string();
    assert!(text.contains("first") && text.len() > entry_bytes, "{text:.200}");
}

#[test]
fn small_requests_go_on_while_a_large_reply_waits_for_memory() {
    scenario_with(with_node_without_shard, async |cluster| {
        for node in cluster.roles().await {
            cluster.store_for_pop(100_000).await;
            let held = cluster.overdraw(node);
            let large = cluster.start_asking(node, &[POP]);
            sleep(BEYOND_HOLD_UP).await;
            let small = [
                "XADD jobs * f v",
                "XREADGROUP GROUP g c COUNT 1 STREAMS jobs >",
                "RPUSH other 1",
                "LPOP other",
                "EVAL return(1) 1 other",
            ];
            cluster.ask(node, &["XGROUP CREATE jobs g 0 MKSTREAM"]).await;
            // Far more commands than a shard keeps replies for.
            for _ in 0..20 {
                let replies = cluster.ask(node, &small.repeat(100)).await;
                let served = replies.iter().filter(|it| it.as_error().is_none() && !it.is_null());
                assert_eq!(served.count(), 500, "{:?}", replies.last());
            }
            assert!(!large.is_finished());
            drop(held);
            assert_popped(&large.await.unwrap(), 100_000);
        }
    });
}

#[test]
fn a_withheld_reply_outlasts_its_leader_and_its_entries() {
    for role in [1, 2] {
        scenario_with(with_node_without_shard, async |cluster| {
            let roles = cluster.roles().await;
            let [leader, node] = [roles[0], roles[role]];
            cluster.store_for_pop(100_000).await;
            let held = cluster.overdraw(node);
            let large = cluster.start_asking(node, &[POP]);
            sleep(BEYOND_HOLD_UP).await;
            assert_eq!(cluster.ask(node, &["DEL s"]).await, [Value::Integer(1)]);
            cluster.crash(leader);
            assert_eq!(cluster.ask(node, &["INCR n"]).await, [Value::Integer(1)]);
            drop(held);
            assert_popped(&large.await.unwrap(), 100_000);
            assert_eq!(cluster.ask(node, &["LLEN list"]).await, [Value::Integer(1)]);
        });
    }
}

#[test]
fn while_many_replies_wait_a_command_with_a_large_one_is_refused_and_changes_nothing() {
    scenario_with(with_little_memory, async |cluster| {
        for node in cluster.roles().await {
            cluster.store_for_pop(1_000_000).await;
            let held = cluster.overdraw(node);
            let large = cluster.start_asking(node, &[POP]);
            sleep(BEYOND_HOLD_UP).await;
            let replies = cluster.ask(node, &[POP, "LLEN list"]).await;
            assert!(replies[0].as_error().is_some_and(|it| it.starts_with("OOM")), "{replies:?}");
            assert_eq!(replies[1], Value::Integer(1));
            drop(held);
            assert_popped(&large.await.unwrap(), 1_000_000);
        }
    });
}

#[test]
fn a_transaction_whose_reply_no_node_could_hold_is_refused_and_changes_nothing() {
    scenario_with(with_little_memory, async |cluster| {
        let store = format!("HSET hash f {}", "x".repeat(1_000_000));
        cluster.ask(cluster.leader(SHARD), &[&store]).await;
        let transaction =
            [&["MULTI", "INCR n"][..], &["HGETALL hash"; 8], &["EXEC", "GET n"]].concat();
        for node in cluster.roles().await {
            let replies = cluster.ask(node, &transaction).await;
            let [.., executed, counted] = &replies[..] else { panic!("no replies") };
            assert!(
                executed.as_error().is_some_and(|it| it.starts_with("EXECABORT"))
                    && counted.is_null(),
                "{:.200}",
                executed.to_string()
            );
        }
    });
}

/// Those clients ignore errors, which faults cause at any time.
#[test]
fn the_script_of_the_random_clients_runs() {
    scenario_with(with_node_without_shard, async |cluster| {
        let request = ["EVAL", crate::clients::contents::SCRIPT, "1", "s", "*", "f", "v"];
        let reply = cluster.connect(NodeId(1)).send(&[request.to_vec()]).await.remove(0);
        assert_eq!(reply.as_items().map(<[_]>::len), Some(4), "{reply}");
    });
}
