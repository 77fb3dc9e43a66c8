//! Shards that move between nodes.

use std::time::Duration;

use base::{NodeId, ShardId};
use shard_api::{MemberChange, Members, NodeStatus};
use store::Store;
use tokio::time::{Instant, sleep};

use super::{append, scenario, scenario_with};
use crate::cluster::{Cluster, MOVE_BYTES_PER_SECOND, member};

impl Cluster {
    pub(super) async fn change(&self, change: MemberChange) {
        self.call(self.up()[0], async |node| node.change_members(change).await).await.unwrap();
    }

    pub(super) async fn grow(&mut self, replaces: Option<NodeId>) -> NodeId {
        let node = NodeId(self.statuses()[0].node_id_next);
        self.change(MemberChange::Add { node, addresses: member(node).into(), replaces }).await;
        self.add(node);
        self.start(node).await.unwrap();
        node
    }

    /// Waits until no shard is about to move, and each node has only its own replicas.
    pub(super) async fn finish_moves(&self) {
        let is_done = |it: &NodeStatus| {
            it.ready
                && it.placements.iter().all(|placed| {
                    let is_here = it.shards.iter().any(|shard| shard.shard == placed.shard);
                    placed.moving_to.is_none()
                        && (placed.shard.is_meta() || is_here == placed.voters.contains(&it.node))
                })
        };
        self.until("settled", Duration::from_secs(60), |it| it.statuses().iter().all(is_done))
            .await;
    }
}

#[test]
fn a_grown_cluster_has_balanced_replicas_and_leaders_and_five_meta_voters() {
    scenario_with(
        |options| options.shards = 14,
        async |cluster| {
            let grow = async |cluster: &mut Cluster| {
                for _ in 0..4 {
                    cluster.grow(None).await;
                }
                cluster.finish_moves().await;
            };
            cluster.load_during(&cluster.all(), grow).await.without_errors(cluster);
            assert!(cluster.statuses().iter().all(|status| status.shards.len() == 6 + 1));
            assert_eq!(cluster.replica(NodeId(7), ShardId::META).voters.len(), 5);
            let leads = |it: &NodeStatus| {
                it.shards.iter().filter(|shard| shard.leader == Some(it.node)).count()
            };
            // The clocks of new machines are behind, and a node with a wrong clock does not lead.
            cluster.set_clocks();
            cluster
                .until("balanced", Duration::from_secs(200), |it| {
                    it.statuses().iter().all(|it| (1..=3).contains(&leads(it)))
                })
                .await;
        },
    );
}

#[test]
fn a_shard_returns_to_a_node_that_had_deleted_it() {
    for restarts in [false, true] {
        scenario_with(
            |options| (options.nodes, options.shards) = (4, 4),
            async |cluster| {
                let one = NodeId(2);
                let away_and_back = async |cluster: &mut Cluster| {
                    cluster.change(MemberChange::Drain(one)).await;
                    cluster.finish_moves().await;
                    let is_deleted = |it: &Cluster| {
                        (0..4).all(|shard| {
                            it.machines[&one].store.root(ShardId(shard)).unwrap().is_none()
                        })
                    };
                    cluster.until("deleted", Duration::from_secs(5), is_deleted).await;
                    assert_eq!(cluster.statuses()[1].shards.len(), 1);
                    if restarts {
                        cluster.crash(one);
                        cluster.start(one).await.unwrap();
                    }
                    cluster.change(MemberChange::Undrain(one)).await;
                    cluster.finish_moves().await;
                };
                cluster.load_during(&[NodeId(1)], away_and_back).await.without_errors(cluster);
                assert_eq!(cluster.statuses()[1].shards.len(), 4);
                cluster.agree().await;
            },
        );
    }
}

#[test]
fn a_shard_is_copied_within_the_stated_rate() {
    scenario_with(
        |options| options.shards = 1,
        async |cluster| {
            for _ in 0..80 {
                append(
                    &cluster.node(NodeId(1)),
                    "s".into(),
                    vec![7; MOVE_BYTES_PER_SECOND as usize / 8],
                )
                .await;
            }
            sleep(Duration::from_secs(1)).await;
            let began = Instant::now();
            let new = cluster.grow(Some(NodeId(3))).await;
            cluster
                .until("copied", Duration::from_secs(15), |it| {
                    it.statuses().iter().any(|it| it.node == new && it.shards.len() == 2)
                })
                .await;
            assert!(began.elapsed() > Duration::from_secs(10), "{:?}", began.elapsed());
        },
    );
}

#[test]
fn a_node_without_a_replica_follows_a_silent_failover() {
    scenario_with(
        |options| (options.nodes, options.shards) = (5, 1),
        async |cluster| {
            cluster.finish_moves().await;
            let node = cluster.node(NodeId(5));
            append(&node, "s".into(), "before").await;
            cluster.process(cluster.leader(ShardId(0))).gate.close();
            let began = Instant::now();
            append(&node, "s".into(), "after").await;
            assert!(began.elapsed() < Duration::from_secs(3), "{:?}", began.elapsed());
        },
    );
}

#[test]
fn a_single_node_can_move_to_another_machine() {
    scenario_with(
        |options| options.nodes = 1,
        async |cluster| {
            let id = append(&cluster.node(NodeId(1)), "s".into(), "kept").await;
            let new = cluster.grow(Some(NodeId(1))).await;
            tokio::time::timeout(Duration::from_secs(30), cluster.node(NodeId(1)).removed())
                .await
                .unwrap();
            cluster.crash(NodeId(1));
            cluster.finish_moves().await;
            assert_eq!(cluster.statuses()[0].shards.iter().map(|shard| shard.keys).sum::<u64>(), 1);
            assert!(append(&cluster.node(new), "s".into(), "next").await > id);
        },
    );
}

#[test]
fn nodes_that_were_added_and_never_started_cost_no_majority() {
    scenario(async |cluster| {
        for node in (4..=7).map(NodeId) {
            cluster
                .change(MemberChange::Add { node, addresses: member(node).into(), replaces: None })
                .await;
        }
        cluster.crash(NodeId(3));
        sleep(Duration::from_secs(10)).await;
        assert!(cluster.are_running_nodes_ready());
        for node in (4..=7).map(NodeId) {
            cluster.change(MemberChange::Remove(node)).await;
        }
        cluster.until("without them", Duration::from_secs(5), Cluster::is_settled).await;
    });
}
