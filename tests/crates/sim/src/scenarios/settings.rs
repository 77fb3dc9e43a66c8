//! Settings for the whole cluster: every shard follows a change once it is acknowledged. A change
//! that is committed but not acknowledged takes effect in the end, whichever node is lost
//! meanwhile.

use std::time::Duration;

use base::{NodeId, ShardId};
use shard_api::settings::{COMPATIBILITY, Compatibility, IDEMPOTENCE_SECONDS};
use shard_api::{ClusterView, Pending, Shards};
use streams::query::Query;
use streams::reply::Reply;
use tokio::time::{Instant, sleep};

use super::load::{KEYS, key};
use super::{append, scenario};
use crate::cluster::Cluster;

/// Changes settings through a node.
fn choose(cluster: &Cluster, on: NodeId, settings: &[(&str, u64)]) -> Pending {
    let settings = settings.iter().map(|(name, number)| ((*name).to_owned(), *number)).collect();
    let process = cluster.process(on);
    process.gate.within(|| process.node.configure(settings))
}

/// How long the stream of each key remembers producers, in milliseconds, as read through a node.
async fn windows_ms(cluster: &Cluster, on: NodeId) -> Vec<u64> {
    let node = cluster.node(on);
    let mut windows = Vec::new();
    for key in (0..KEYS).map(key) {
        append(&node, key.clone(), "v").await;
        match node.read(node.shard_of(&key), Query::Stream { key }).await {
            Ok(Reply::Stream(info)) => windows.push(info.summary.idempotence.unwrap().duration_ms),
            other => panic!("seed {}: {other:?}", cluster.seed()),
        }
    }
    windows
}

#[test]
fn every_shard_follows_the_settings_even_after_all_nodes_restart() {
    scenario(async |cluster| {
        let settings = [(IDEMPOTENCE_SECONDS, 7), (COMPATIBILITY, 702)];
        choose(cluster, NodeId(2), &settings).await.unwrap();
        assert_eq!(cluster.node(NodeId(2)).settings().compatibility, Compatibility::V7_2);
        assert_eq!(windows_ms(cluster, NodeId(1)).await, [7_000; KEYS as usize]);
        choose(cluster, NodeId(3), &[(IDEMPOTENCE_SECONDS, 9)]).await.unwrap();
        assert_eq!(windows_ms(cluster, NodeId(3)).await, [9_000; KEYS as usize]);
        cluster.crash_and_start_all().await;
        cluster.ready().await;
        cluster.agree().await;
        assert_eq!(windows_ms(cluster, NodeId(1)).await, [9_000; KEYS as usize]);
        let kept = |cluster: &Cluster| {
            let compatibility = |node: &shards::ShardService| node.settings().compatibility;
            cluster.processes().all(|it| compatibility(&it.node) == Compatibility::V7_2)
        };
        cluster.until("aware of the settings", Duration::from_secs(10), kept).await;
    });
}

#[test]
fn a_shard_that_missed_a_change_of_settings_gets_it_from_its_leader() {
    scenario(async |cluster| {
        let seed = cluster.seed();
        // The node that changes the setting crashes before it can tell the shards.
        let leader = cluster.leader(ShardId::META);
        let chooser = cluster.other(leader);
        let pending = choose(cluster, chooser, &[(IDEMPOTENCE_SECONDS, 3)]);
        let is_known =
            |cluster: &Cluster, id| cluster.node(id).settings().shards.idempotence_ms == 3_000;
        let deadline = Instant::now() + Duration::from_secs(10);
        while !is_known(cluster, leader) {
            assert!(Instant::now() < deadline, "seed {seed}: the setting was not changed");
            sleep(Duration::from_micros(100)).await;
        }
        assert!(!is_known(cluster, chooser), "seed {seed}: it may have told the shards");
        cluster.crash(chooser);
        drop(pending);
        let deadline = Instant::now() + Duration::from_secs(30);
        while windows_ms(cluster, leader).await != [3_000; KEYS as usize] {
            assert!(Instant::now() < deadline, "seed {seed}: a shard doesn't follow");
            sleep(Duration::from_millis(100)).await;
        }
        cluster.start(chooser).await.unwrap();
        cluster.ready().await;
        cluster.agree().await;
    });
}
