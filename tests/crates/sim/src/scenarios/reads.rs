//! Reads by quorum: how long they take, who answers them, and that none is stale.

use std::time::Duration;

use base::{Format, NodeId, ShardId};
use futures::future::join_all;
use shard_api::{ClusterView, Outcome, Shards};
use streams::query::Query;
use streams::reply::Reply;
use tokio::time::{Instant, sleep, timeout};

use super::load::{key, whole};
use super::{append, scenario_with};
use crate::cluster::Cluster;
use crate::options::Options;

const SHARD: ShardId = ShardId(0);

/// The delay of every message in [`distant`].
const DELAY: Duration = Duration::from_millis(10);

fn one_shard(options: &mut Options) {
    options.shards = 1;
}

fn distant(options: &mut Options) {
    one_shard(options);
    options.delay = (DELAY, DELAY);
}

async fn length(cluster: &Cluster, node: NodeId) -> Outcome {
    cluster.node(node).read(SHARD, Query::Length { key: key(0) }).await
}

/// Appends an entry, and waits until every node knows the cluster's format.
async fn with_entry(cluster: &Cluster) {
    append(&cluster.node(NodeId(1)), key(0), "first").await;
    let knows_format = |cluster: &Cluster| {
        cluster.processes().all(|process| process.node.format() == Format::NEWEST)
    };
    cluster.until("in the newest format", Duration::from_secs(5), knows_format).await;
}

#[test]
fn a_read_takes_one_round_trip_at_every_node() {
    scenario_with(distant, async |cluster| {
        with_entry(cluster).await;
        for node in cluster.all() {
            let began = Instant::now();
            assert_eq!(length(cluster, node).await, Ok(Reply::Count(1)));
            let took = began.elapsed();
            assert!((2 * DELAY..3 * DELAY).contains(&took), "node {node}: {took:?}");
        }
    });
}

#[test]
fn a_slow_follower_delays_only_one_read_of_the_leader() {
    scenario_with(distant, async |cluster| {
        with_entry(cluster).await;
        let leader = cluster.leader(SHARD);
        for slow in cluster.all_but(leader) {
            cluster.net.slow_down(slow, 10 * DELAY);
            for limit in [4 * DELAY, 5 * DELAY / 2] {
                assert_eq!(timeout(limit, length(cluster, leader)).await, Ok(Ok(Reply::Count(1))));
            }
            cluster.net.slow_down(slow, Duration::ZERO);
            sleep(30 * DELAY).await;
        }
    });
}

/// The leader's timers almost stand still, so it keeps its lease while it is replaced. Among five
/// replicas, the follower that is cut off with it doesn't make a quorum.
#[test]
fn a_replaced_leader_answers_no_read_whatever_its_clock_says() {
    for nodes in [3, 5] {
        let change = |options: &mut Options| {
            one_shard(options);
            (options.nodes, options.replicas) = (nodes, nodes as _);
        };
        scenario_with(change, async |cluster| {
            with_entry(cluster).await;
            let leader = cluster.leader(SHARD);
            let mut cut_off = cluster.all_but(leader);
            let others = cut_off.split_off(nodes as usize / 2 - 1);
            cut_off.push(leader);
            for one in &cut_off {
                cluster.process(*one).gate.set_drift(-990);
                for other in &others {
                    cluster.net.block(*one, *other);
                    cluster.net.block(*other, *one);
                }
            }
            append(&cluster.node(others[0]), key(0), "second").await;
            let read = async |node| timeout(Duration::from_secs(1), length(cluster, node)).await;
            let replies = join_all(cut_off.iter().copied().map(read)).await;
            assert!(replies.iter().all(Result::is_err), "{nodes} nodes: {replies:?}");
        });
    }
}

/// Several readers of large replies make a follower wait for its replica instead of the leader's
/// replies.
#[test]
fn large_reads_at_followers_see_every_acknowledged_write() {
    scenario_with(one_shard, async |cluster| {
        with_entry(cluster).await;
        let leader = cluster.leader(SHARD);
        for count in 2..60 {
            append(&cluster.node(leader), key(0), vec![b'v'; 2000]).await;
            let readers = cluster.all_but(leader).repeat(3).into_iter();
            for reply in
                join_all(readers.map(|id| cluster.node(id).read(SHARD, whole(key(0))))).await
            {
                let Ok(Reply::Entries(entries)) = reply else { panic!("{reply:?}") };
                assert_eq!(entries.len(), count, "seed {}", cluster.seed());
            }
        }
    });
}
