//! A node without its peers: before the cluster is formed, and after a majority is lost.

use std::sync::Arc;
use std::time::Duration;

use base::{EntryId, NodeId};
use parking_lot::Mutex;
use shard_api::ClusterView;
use tokio::time::{Instant, sleep};

use super::load::{KEYS, Writes, write};
use super::{options, run};
use crate::cluster::Cluster;

/// The write must not be refused at once with "no leader in the time allowed".
#[test]
fn a_write_before_the_cluster_is_formed_waits_until_its_timeout() {
    run(options(1), async |mut cluster| {
        let first = NodeId(1);
        cluster.start(first).await.unwrap();
        let writes = Arc::<Mutex<Writes>>::default();
        let began = Instant::now();
        write(&cluster.node(first), 1, &writes).await;
        assert_eq!(writes.lock().refused.len(), 1);
        let waited = began.elapsed();
        assert!((10_000..10_500).contains(&waited.as_millis()), "{waited:?}");

        // Both writes go to one stream, so that the ids show their order.
        let node = cluster.node(first);
        let outcomes = writes.clone();
        let writing = tokio::spawn(async move {
            let one = |turn: u64| write(&node, 1 + turn * KEYS, &outcomes);
            tokio::join!(one(1), one(2));
        });
        sleep(Duration::from_secs(3)).await;
        assert_eq!(cluster.node(first).status().waits_for(), Some("nodes 2, 3".to_owned()));
        cluster.start(NodeId(2)).await.unwrap();
        cluster.start(NodeId(3)).await.unwrap();
        writing.await.unwrap();
        cluster.ready().await;
        let writes = std::mem::take(&mut *writes.lock());
        let ids: Vec<EntryId> = writes.added.values().copied().collect();
        assert!(ids.len() == 2 && ids[0] < ids[1], "{ids:?}");
        cluster.settle(&writes).await;
    });
}

/// The status must not name a lost leader for as long as it is away.
#[test]
fn a_node_without_a_majority_reports_no_leader_and_for_how_long() {
    for seed in 1..=4 {
        run(options(seed), async |mut cluster| {
            cluster.form().await;
            let left = NodeId(1 + seed % 3);
            cluster.all_but(left).into_iter().for_each(|id| cluster.crash(id));
            let leaderless = |cluster: &Cluster| {
                let shards = cluster.node(left).outline().shards;
                shards.iter().all(|one| one.leader.is_none() && one.leaderless.is_some())
            };
            cluster.until("without leaders", Duration::from_secs(5), leaderless).await;
            sleep(Duration::from_secs(60)).await;
            for shard in cluster.node(left).status().shards {
                let since = shard.leaderless.expect("nobody has come back");
                assert!((59..66).contains(&since.as_secs()), "{shard:?}");
                assert!(shard.elected.is_some(), "{shard:?}");
            }
            for id in cluster.all_but(left) {
                cluster.start(id).await.unwrap();
            }
            cluster.ready().await;
            let shards = cluster.node(left).status().shards;
            assert!(shards.iter().all(|one| one.leader.is_some() && one.leaderless.is_none()));
        });
    }
}
