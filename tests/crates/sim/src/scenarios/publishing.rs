//! The order in which subscribers get the messages that scripts publish through several nodes.

use std::time::Duration;

use base::NodeId;
use futures::future::join_all;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::scenario_with;
use super::splits::{OLD, one_shard};
use crate::cluster::Cluster;
use crate::options::Options;

const ROUNDS: i64 = 40;

/// Publishes the next two numbers of a counter, and returns the second.
const COUNT: &str = "local last = redis.call('INCRBY', KEYS[1], 2) \
    redis.call('PUBLISH', 'numbers', last - 1) redis.call('PUBLISH', 'numbers', last) return last";

/// One node has no replica, and links differ much in their delays.
fn four_nodes(options: &mut Options) {
    one_shard(options);
    options.nodes = 4;
    options.replicas = 3;
    options.delay = (Duration::from_micros(100), Duration::from_millis(30));
}

impl Cluster {
    /// Runs scripts, and echoes the number of each by a plain PUBLISH.
    fn publish_numbers(&self, node: NodeId) -> JoinHandle<()> {
        let mut connection = self.connect(node);
        tokio::spawn(async move {
            for _ in 0..ROUNDS {
                let replies = connection.send(&[vec!["EVAL", COUNT, "1", "count"]]).await;
                let number = replies[0].as_integer().unwrap().to_string();
                connection.send(&[vec!["PUBLISH", "echoes", &number]]).await;
            }
        })
    }

    /// Checks the order of the messages until they cease. Returns how many numbers and echoes have come.
    async fn judge_numbers(&self, node: NodeId) -> JoinHandle<(i64, i64)> {
        let mut connection = self.connect(node);
        connection.send(&[vec!["SUBSCRIBE", "numbers"], vec!["SUBSCRIBE", "echoes"]]).await;
        tokio::spawn(async move {
            let mut numbers_count = 0;
            let mut echoes_count = 0;
            let mut greatest = 0;
            while let Ok(Some(message)) =
                timeout(Duration::from_secs(8), connection.receive()).await
            {
                let [_, channel, payload] = message.as_items().unwrap() else {
                    panic!("{message}")
                };
                let number: i64 = payload.as_text().unwrap().parse().unwrap();
                if channel.as_text() == Some("numbers") {
                    assert!(number > greatest, "node {node} has got {number} after {greatest}");
                    numbers_count += 1;
                } else {
                    echoes_count += 1;
                }
                greatest = greatest.max(number);
            }
            (numbers_count, echoes_count)
        })
    }
}

#[test]
fn subscribers_get_the_messages_of_scripts_in_commit_order_and_no_plain_one_overtakes_them() {
    scenario_with(four_nodes, async |cluster| {
        let judges = join_all(cluster.all().into_iter().map(|it| cluster.judge_numbers(it))).await;
        join_all(cluster.all().into_iter().map(|it| cluster.publish_numbers(it))).await;
        for judge in judges {
            assert_eq!(judge.await.unwrap(), (8 * ROUNDS, 4 * ROUNDS));
        }
    });
}

#[test]
fn a_failover_doubles_and_reorders_no_message_and_a_replay_publishes_none() {
    scenario_with(four_nodes, async |cluster| {
        let leader = cluster.leader(OLD);
        let others = cluster.all_but(leader);
        let judges = join_all(others.iter().map(|it| cluster.judge_numbers(*it))).await;
        let clients = Vec::from_iter(others.iter().map(|it| cluster.publish_numbers(*it)));
        sleep(Duration::from_millis(500) + cluster.below(500)).await;
        cluster.crash(leader);
        join_all(clients).await;
        cluster.start(leader).await.unwrap();
        assert_eq!(cluster.judge_numbers(leader).await.await.unwrap(), (0, 0));
        for judge in judges {
            let (numbers_count, echoes_count) = judge.await.unwrap();
            // Only the scripts that were under way at the crash may lose their messages.
            assert!(numbers_count >= 6 * (ROUNDS - 2), "{numbers_count} numbers");
            assert_eq!(echoes_count, 3 * ROUNDS);
        }
    });
}
