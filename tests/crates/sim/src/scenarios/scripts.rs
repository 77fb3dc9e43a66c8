//! Scripts across failovers and splits: each runs once or not at all, and whole, on every replica.

use std::time::Duration;

use base::NodeId;
use checker::history::Outcome;
use checker::replies::{count_of, judge};
use resp::Value;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::scenario_with;
use super::splits::{MIDDLE, OLD, one_shard};
use crate::cluster::Cluster;

/// The tags of keys on either side of [`MIDDLE`].
const TAGS: [&str; 2] = ["a", "b"];

/// Numbers an entry by a counter, and hands it to a group. The time comes from the log, not from the
/// replica's clock.
const NUMBER: &str = "local number = redis.call('INCR', KEYS[1]) \
    redis.call('XADD', KEYS[2], '*', 'number', number, 'time', redis.call('TIME')[1]) \
    redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', KEYS[2], '>') \
    return number";

/// The numbers that a client got, and how many of its scripts may have run besides.
#[derive(Default)]
struct Numbers {
    known: Vec<u64>,
    unknown_count: u64,
}

impl Cluster {
    fn run_scripts(&self, node: NodeId, tag: &str, seconds: u64) -> JoinHandle<Numbers> {
        let mut connection = self.connect(node);
        let keys = ["count", "stream"].map(|name| format!("{{{tag}}}:{name}"));
        let end = Instant::now() + Duration::from_secs(seconds);
        tokio::spawn(async move {
            let mut numbers = Numbers::default();
            while Instant::now() < end {
                let request = vec!["EVAL", NUMBER, "2", &keys[0], &keys[1]];
                let reply = connection.send(&[request]).await.pop();
                match judge(reply.as_ref(), count_of) {
                    Outcome::Ok(number) => numbers.known.push(number),
                    Outcome::Unknown => numbers.unknown_count += 1,
                    Outcome::Fail => assert!(!reply.unwrap().to_string().contains("ERR")),
                }
                sleep(Duration::from_millis(20)).await;
            }
            numbers
        })
    }

    /// Runs scripts through a follower during a fault, and checks what they have left.
    async fn scripts_during(&mut self, fault: impl AsyncFnOnce(&mut Self)) {
        let node = self.other(self.leader(OLD));
        for tag in TAGS {
            let stream = format!("{{{tag}}}:stream");
            self.connect(node)
                .send(&[vec!["XGROUP", "CREATE", &stream, "g", "0", "MKSTREAM"]])
                .await;
        }
        let clients = TAGS.map(|tag| [(); 2].map(|()| self.run_scripts(node, tag, 8)));
        sleep(Duration::from_secs(1)).await;
        fault(self).await;
        for (tag, clients) in TAGS.into_iter().zip(clients) {
            let mut all = Numbers::default();
            for client in clients {
                let Numbers { known, unknown_count } = client.await.unwrap();
                assert!(known.is_sorted_by(|earlier, later| earlier < later));
                all.known.extend(known);
                all.unknown_count += unknown_count;
            }
            self.ready().await;
            self.check_numbers(node, tag, all).await;
        }
        self.agree().await;
        // The logs are applied again.
        self.crash_and_start_all().await;
        self.ready().await;
        self.agree().await;
    }

    async fn check_numbers(&self, node: NodeId, tag: &str, mut numbers: Numbers) {
        let [count, stream] = ["count", "stream"].map(|name| format!("{{{tag}}}:{name}"));
        let requests = [
            vec!["INCRBY", &count, "0"],
            vec!["XRANGE", &stream, "-", "+"],
            vec!["XPENDING", &stream, "g"],
        ];
        let replies = self.connect(node).send(&requests).await;
        let count = count_of(&replies[0]).unwrap();
        let number_of = |entry: &Value| entry.as_items()?[1].as_items()?[1].as_text()?.parse().ok();
        let stored: Vec<u64> =
            replies[1].as_items().unwrap().iter().filter_map(number_of).collect();
        assert_eq!(stored, Vec::from_iter(1..=count), "a script ran in part");
        assert_eq!(count_of(&replies[2].as_items().unwrap()[0]), Some(count));

        let known_count = numbers.known.len() as u64;
        numbers.known.sort_unstable();
        numbers.known.dedup();
        assert_eq!(numbers.known.len() as u64, known_count, "two scripts got one number");
        assert!(known_count > 100 && numbers.known.last() <= Some(&count), "a script is lost");
        assert!(count <= known_count + numbers.unknown_count, "a script ran twice");
    }
}

#[test]
fn scripts_run_once_and_whole_across_a_failover() {
    scenario_with(one_shard, async |cluster| {
        let leader = cluster.leader(OLD);
        let failover = async |cluster: &mut Cluster| {
            cluster.crash(leader);
            sleep(Duration::from_secs(3)).await;
            cluster.start(leader).await.unwrap();
        };
        cluster.scripts_during(failover).await;
    });
}

#[test]
fn scripts_run_once_and_whole_across_a_split_whose_leader_dies() {
    scenario_with(one_shard, async |cluster| {
        let leader = cluster.leader(OLD);
        let split = async |cluster: &mut Cluster| {
            cluster.begin_split(OLD, MIDDLE).await;
            sleep(cluster.below(2_000)).await;
            cluster.crash(leader);
            sleep(Duration::from_secs(2)).await;
            cluster.start(leader).await.unwrap();
            cluster.split_ends(2).await;
        };
        cluster.scripts_during(split).await;
    });
}
