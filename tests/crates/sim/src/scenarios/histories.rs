//! A node starts from an old copy of its data, and forms a majority with one that lags. The third returns
//! with writes that only it has.

use std::time::Duration;

use base::{NodeId, ShardId};
use tokio::time::sleep;

use super::{append, little_journal, scenario_with};
use crate::cluster::Cluster;
use crate::options::Options;

const SHARD: ShardId = ShardId(0);

fn one_shard(options: &mut Options) {
    little_journal(options);
    options.shards = 1;
}

async fn append_some(cluster: &Cluster, on: NodeId, count: usize) {
    for _ in 0..count {
        append(&cluster.node(on), "s".into(), vec![7; 10_000]).await;
    }
}

/// `roles` has the node that returns, the one that lags and the one with the old copy. The new majority
/// appends `later_count` entries before the first returns.
async fn part_and_meet(cluster: &mut Cluster, roles: [NodeId; 3], later_count: usize) {
    let [returning, lagging, copied] = roles;
    append_some(cluster, returning, 3).await;
    cluster.agree().await;
    // The store then stays as it is, and needs no copy.
    cluster.node(copied).hold_checkpoints(true);
    sleep(Duration::from_secs(1)).await;
    let copy = cluster.machines[&copied].disk.fork(cluster.seed());
    // The copy has the lock of a running process.
    copy.kill();
    cluster.kill(lagging);
    append_some(cluster, returning, 5).await;
    sleep(Duration::from_secs(1)).await;
    let before = cluster.replica(returning, SHARD);
    cluster.kill(returning);
    cluster.kill(copied);
    cluster.machines.get_mut(&copied).unwrap().disk = copy;

    for id in [lagging, copied] {
        cluster.start(id).await.unwrap();
    }
    cluster.ready().await;
    append_some(cluster, lagging, later_count).await;
    sleep(Duration::from_secs(15)).await;
    cluster.start(returning).await.unwrap();
    let failure = cluster.failure(returning, 30).await;
    assert_eq!(failure.exit_code(), 2);
    assert!(failure.to_string().contains("`weir backup rescued --data-dir /data`"), "{failure}");
    let after = cluster.replica(returning, SHARD);
    assert_eq!(after.last_index, before.last_index, "its log has changed");
    // The journal may lack the news of the last commit, since that gets no sync of its own.
    assert!((before.applied_index - 1..=before.applied_index).contains(&after.applied_index));

    cluster.crash(returning);
    assert_eq!(cluster.start(returning).await, Err(failure));
    cluster.kill(returning);
    append_some(cluster, lagging, 1).await;
    cluster.agree().await;
}

/// If the lagging node has led, both histories go on in the same term. With 100 later entries, the leader
/// has purged its log and sends a snapshot.
#[test]
fn a_node_with_another_history_ends_for_good_and_keeps_its_data() {
    for leader_role in 0..3 {
        for later_count in [0, 2, 20, 100] {
            scenario_with(one_shard, async |cluster| {
                let leader = cluster.leader(SHARD);
                let mut roles = cluster.all_but(leader);
                roles.insert(leader_role, leader);
                part_and_meet(cluster, roles.try_into().unwrap(), later_count).await;
            });
        }
    }
}
