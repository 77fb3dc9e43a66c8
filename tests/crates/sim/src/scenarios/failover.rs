//! Nodes that are lost, isolated or away for a while, under load.

use std::time::Duration;

use base::{NodeId, ShardId};
use shard_api::ClusterView;
use tokio::time::sleep;

use super::{little_journal, scenario, scenario_with};
use crate::cluster::Cluster;

#[test]
fn clients_of_other_nodes_see_only_latency_when_a_leader_is_lost() {
    scenario(async |cluster| {
        let leader = cluster.leader(ShardId(0));
        let fault = async |cluster: &mut Cluster| lose_for_5_seconds(cluster, leader).await;
        let writes = cluster.load_during(&cluster.all_but(leader), fault).await;
        writes.without_errors(cluster);
        assert!(writes.longest < Duration::from_secs(6), "{:?}", writes.longest);
    });
}

#[test]
fn clients_of_other_nodes_see_no_error_when_a_follower_is_lost() {
    scenario(async |cluster| {
        let follower = cluster.other(cluster.leader(ShardId(0)));
        let fault = async |cluster: &mut Cluster| lose_for_5_seconds(cluster, follower).await;
        let writes = cluster.load_during(&cluster.all_but(follower), fault).await;
        writes.without_errors(cluster);
    });
}

async fn lose_for_5_seconds(cluster: &mut Cluster, node: NodeId) {
    cluster.crash(node);
    sleep(Duration::from_secs(5)).await;
    cluster.start(node).await.unwrap();
}

#[test]
fn a_power_loss_of_all_nodes_loses_no_acknowledged_write() {
    scenario(async |cluster| {
        let load = cluster.load(&cluster.all(), 4);
        sleep(Duration::from_secs(3)).await;
        cluster.all().into_iter().for_each(|id| cluster.crash(id));
        let writes = load.end().await;
        cluster.start_all().await;
        assert!(writes.added.len() > 50, "{}", writes.added.len());
        cluster.settle(&writes).await;
    });
}

#[test]
fn an_isolated_leader_gives_no_wrong_answer() {
    scenario(async |cluster| {
        let leader = cluster.leader(ShardId(0));
        let isolate = async |cluster: &mut Cluster| {
            cluster.net.isolate(leader);
            sleep(Duration::from_secs(5)).await;
            cluster.net.heal();
        };
        cluster.load_during(&cluster.all(), isolate).await;
    });
}

#[test]
fn a_leader_that_can_send_but_not_receive_is_replaced() {
    scenario(async |cluster| {
        let leader = cluster.leader(ShardId(0));
        let deafen = async |cluster: &mut Cluster| {
            let others = cluster.all_but(leader);
            others.into_iter().for_each(|other| cluster.net.block(other, leader));
            sleep(Duration::from_secs(5)).await;
            cluster.net.heal();
        };
        cluster.load_during(&cluster.all(), deafen).await;
    });
}

#[test]
fn a_follower_that_was_away_too_long_gets_a_snapshot() {
    scenario_with(little_journal, async |cluster| {
        let follower = cluster.other(cluster.leader(ShardId(0)));
        cluster.crash(follower);
        let writes = cluster.load(&cluster.all_but(follower), 10).end().await;
        cluster.start(follower).await.unwrap();
        cluster.settle(&writes).await;
        let status = cluster.node(follower).status();
        assert!(status.shards.iter().any(|shard| shard.checkpoint_index > 0), "{status:#?}");
    });
}

#[test]
fn a_node_whose_state_machine_panics_ends() {
    scenario(async |cluster| {
        let leader = cluster.leader(ShardId(0));
        let follower = cluster.other(leader);
        let panic = async |cluster: &mut Cluster| {
            cluster.call(follower, async |node| node.panic_state_machine(ShardId(0)).await).await;
            let failure = cluster.failure(follower, 10).await.to_string();
            assert!(failure.contains("the state machine of shard 0 has ended"), "{failure}");
            cluster.crash(follower);
            cluster.start(follower).await.unwrap();
        };
        let writes = cluster.load_during(&[leader], panic).await;
        cluster.settle(&writes).await;
    });
}

#[test]
fn a_group_whose_core_panics_is_rebuilt() {
    scenario(async |cluster| {
        let panic = async |cluster: &mut Cluster| {
            let leader = cluster.leader(ShardId(0));
            cluster.call(leader, async |node| node.panic_core(ShardId(0)).await).await;
            sleep(Duration::from_secs(3)).await;
            let follower = cluster.other(cluster.leader(ShardId(1)));
            cluster.call(follower, async |node| node.panic_core(ShardId(1)).await).await;
        };
        let writes = cluster.load_during(&cluster.all(), panic).await;
        writes.without_errors(cluster);
    });
}
