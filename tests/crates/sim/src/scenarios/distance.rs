//! Nodes with a high latency between them, with the default timeouts.

use std::time::Duration;

use base::{NodeId, ShardId};
use parking_lot::Mutex;
use shard_api::{ClusterView, Shards};
use shards::{Reads, ShardService};
use streams::reply::Reply;
use tokio::time::{Instant, sleep};

use super::load::{Writes, key, whole, write};
use super::{little_journal, options, run, scenario_with};
use crate::cluster::Cluster;
use crate::options::Options;

/// One-way latency between two nodes.
const FAR: Duration = Duration::from_millis(150);

/// Runs a test on a cluster whose messages take [`FAR`], once for each mode of reading.
fn far_apart(test: impl AsyncFn(&mut Cluster) + Sync) {
    for reads in [Reads::Quorum, Reads::Lease] {
        let change = |options: &mut Options| {
            options.reads = reads;
            options.delay = (FAR, FAR);
        };
        scenario_with(change, &test);
    }
}

/// Reads a stream through a node, and returns how long that took.
async fn read(node: &ShardService) -> Duration {
    let began = Instant::now();
    let key = key(1);
    let read = node.read(node.shard_of(&key), whole(key)).await;
    assert!(matches!(read, Ok(Reply::Entries(_))), "{read:?}");
    began.elapsed()
}

/// openraft itself waits for the reply to a heartbeat only as long as the heartbeat interval. With
/// that limit the lease would expire, and every write would fail.
#[test]
fn distant_nodes_write_and_read_without_an_error_or_an_election() {
    far_apart(async |cluster| {
        let writes = Mutex::<Writes>::default();
        let terms = |cluster: &Cluster| -> Vec<u64> {
            cluster.statuses()[0].shards.iter().map(|shard| shard.term).collect()
        };
        // Waits until leadership is balanced.
        sleep(Duration::from_secs(40)).await;
        let before = terms(cluster);
        for second in 0..60 {
            let node = cluster.node(NodeId(1 + second % 3));
            write(&node, second, &writes).await;
            let took = read(&node).await;
            assert!(took < Duration::from_millis(1_500), "a read took {took:?}");
            sleep(Duration::from_secs(1)).await;
        }
        let writes = writes.into_inner();
        writes.without_errors(cluster);
        assert_eq!(writes.added.len(), 60);
        assert!(writes.longest < Duration::from_secs(1), "a write took {:?}", writes.longest);
        cluster.load(&cluster.all(), 5).end().await.without_errors(cluster);
        assert_eq!(terms(cluster), before, "somebody was elected");
    });
}

#[test]
fn clients_of_other_nodes_see_only_latency_when_a_distant_leader_is_lost() {
    far_apart(async |cluster| {
        let leader = cluster.leader(ShardId(0));
        let lose = async |cluster: &mut Cluster| {
            cluster.crash(leader);
            sleep(Duration::from_secs(10)).await;
            cluster.start(leader).await.unwrap();
        };
        let writes = cluster.load_during(&cluster.all_but(leader), lose).await;
        writes.without_errors(cluster);
    });
}

#[test]
fn a_distant_follower_that_was_away_too_long_gets_a_snapshot() {
    let change = |options: &mut Options| {
        little_journal(options);
        options.padding_max = 20_000;
        options.delay = (FAR, FAR);
    };
    scenario_with(change, async |cluster| {
        let follower = cluster.other(cluster.leader(ShardId(0)));
        cluster.crash(follower);
        let writes = cluster.load(&cluster.all_but(follower), 20).end().await;
        cluster.start(follower).await.unwrap();
        cluster.settle(&writes).await;
        let shards = cluster.node(follower).status().shards;
        assert!(shards.iter().any(|shard| shard.checkpoint_index > 0), "{shards:#?}");
    });
}

/// Before a node with an empty disk joins, the leaders are asked whether it has ever voted. Half a
/// second is too short for their replies.
#[test]
fn a_distant_new_node_replaces_a_lost_one() {
    run(Options { delay: (FAR, FAR), ..options(1) }, async |mut cluster| {
        let new = cluster.form_and_replace_one().await;
        cluster.start(new).await.unwrap();
        let is_taken =
            |cluster: &Cluster| cluster.are_running_nodes_ready() && cluster.is_voter(new);
        cluster.until("with a new node", Duration::from_secs(60), is_taken).await;
    });
}
