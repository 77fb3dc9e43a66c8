//! The lease under which a node serves clients by the users that it knows.

use std::time::Duration;

use base::{Entropy, NodeId, ShardId};
use shard_api::Management;
use tokio::time::sleep;

use super::{scenario, scenario_with};
use crate::cluster::Cluster;

impl Cluster {
    /// Changes a user through a node. Returns the new revision if the change was acknowledged.
    pub(super) async fn change_user(&self, on: NodeId) -> Option<u64> {
        self.call(on, async |node| {
            let based_on = node.users().revision();
            let changes = [(b"user".to_vec(), Some(format!("~{based_on}").into_bytes()))].into();
            matches!(node.change_users(based_on, changes).await, Ok(true)).then_some(based_on + 1)
        })
        .await
    }
}

#[test]
fn once_a_change_is_answered_no_node_serves_clients_by_older_users() {
    scenario_with(
        |options| options.nodes = 5,
        async |cluster| {
            cluster.change_user(NodeId(1)).await.unwrap();
            let mut answered = 0;
            let mut behind = 0;
            let is_enough = |answered: u32, behind: u32| answered > 15 && behind > 10;
            for _ in 0..60 {
                if is_enough(answered, behind) && !test_size::is_long() {
                    break;
                }
                let any = || cluster.one_of(&cluster.all()).unwrap();
                let leader =
                    cluster.known_leader(ShardId::META).filter(|_| cluster.entropy.below(2) == 0);
                let cut = leader.unwrap_or_else(any);
                let on = any();
                for other in cluster.all_but(cut) {
                    cluster.net.block(other, cut);
                }
                sleep(cluster.below(1_000)).await;
                if let Some(revision) = cluster.change_user(on).await {
                    answered += 1;
                    for process in
                        cluster.processes().filter(|it| it.node.users().revision() < revision)
                    {
                        behind += 1;
                        assert!(
                            !process.node.users().is_current(),
                            "seed {}: node {}",
                            cluster.seed(),
                            process.id
                        );
                    }
                }
                cluster.net.heal();
                cluster.ready().await;
            }
            assert!(is_enough(answered, behind), "{answered} {behind}");
        },
    );
}

#[test]
fn a_node_with_longer_election_timeouts_has_no_longer_lease() {
    scenario_with(
        |options| options.patient_nodes = 1,
        async |cluster| {
            let patient = NodeId(1);
            cluster.change_user(patient).await.unwrap();
            cluster.node(patient).users().current().await;
            cluster.net.isolate(patient);
            sleep(Duration::from_secs(4)).await;
            assert!(!cluster.node(patient).users().is_current());
        },
    );
}

#[test]
fn the_lease_outlasts_a_failover_of_the_meta_group() {
    scenario(async |cluster| {
        cluster.change_user(NodeId(1)).await.unwrap();
        sleep(Duration::from_secs(10)).await;
        let leader = cluster.leader(ShardId::META);
        cluster.process(leader).gate.close();
        for _ in 0..200 {
            sleep(Duration::from_millis(50)).await;
            assert!(
                cluster.all_but(leader).iter().all(|id| cluster.node(*id).users().is_current())
            );
        }
    });
}

#[test]
fn each_append_of_a_pipeline_has_its_own_permission_and_its_place_among_the_replies() {
    scenario_with(
        |options| options.shards = 1,
        async |cluster| {
            let append = "XADD own * f v";
            let exchange = [
                ("ACL SETUSER u on >secret ~own* +@all", "OK"),
                ("AUTH u secret", "OK"),
                ("SET own-text v", "OK"),
                ("XADD own 7000000000000-0 f v", "0-0"),
                (append, "0-1"),
                ("XADD foreign * f v", "NOPERM"),
                (append, "0-2"),
                ("XADD own-text * f v", "WRONGTYPE"),
                (append, "0-3"),
                ("NONSENSE", "unknown"),
                (append, "0-4"),
                ("XADD own * f v g", "wrong number"),
                (append, "0-5"),
                ("XLEN own", "6"),
            ];
            let replies = cluster.ask(NodeId(1), &exchange.map(|(line, _)| line)).await;
            assert_eq!(replies.len(), exchange.len());
            for ((line, expected), reply) in exchange.iter().zip(replies) {
                assert!(reply.to_string().contains(expected), "{line}: {reply}");
            }
        },
    );
}
