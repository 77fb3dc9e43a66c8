//! Who belongs to a cluster: a node is replaced only if it is lost, and only a majority can decide
//! that.

use std::path::Path;
use std::time::Duration;

use base::NodeId;
use journal::guard::{Forming, Identity};
use shard_api::{ClusterView, Members};
use tokio::time::sleep;

use super::{options, ran_in_child, run, run_here, scenario};
use crate::cluster::{Cluster, replacement_of};
use crate::options::Options;

/// One wrong digit in the id could otherwise end a cluster: with one node lost for good, the other
/// nodes would ignore a second one.
#[test]
fn a_living_node_is_not_replaced() {
    scenario(async |cluster| {
        cluster.crash(NodeId(3));
        for living in [NodeId(1), NodeId(2)] {
            let refused =
                cluster.request_replacement(NodeId(1), living).await.unwrap_err().to_string();
            assert!(refused.contains("ask another") || refused.contains("answers"), "{refused}");
        }
        assert_eq!(cluster.replace(NodeId(1), NodeId(3)).await, NodeId(4));
    });
}

/// A member that was away may not know that the new node already votes. If the new node's disk was
/// emptied since, that member alone could admit it again, without its earlier votes.
#[test]
fn only_members_that_reach_a_majority_admit_a_new_node() {
    scenario(async |cluster| {
        cluster.crash(NodeId(3));
        let new = cluster.replace(NodeId(1), NodeId(3)).await;
        cluster.agree().await;
        cluster.crash(NodeId(2));
        sleep(Duration::from_secs(2)).await;
        cluster.start(new).await.unwrap();
        sleep(Duration::from_secs(10)).await;
        let shards = cluster.node(new).status().shards;
        assert!(shards.is_empty(), "a single member has admitted it");
        cluster.start(NodeId(2)).await.unwrap();
        let joined = |cluster: &Cluster| cluster.has_joined(new);
        cluster.until("joined by the new node", Duration::from_secs(60), joined).await;
    });
}

/// A member that was away must not admit nodes from its old state as soon as it is back.
#[test]
fn a_member_that_was_away_admits_nodes_only_once_it_has_caught_up() {
    for seed in 1..=8 {
        run(Options { nodes: 5, replicas: 5, ..options(seed) }, async |mut cluster| {
            let away = NodeId(2);
            let lost = NodeId(5);
            cluster.form().await;
            cluster.crash(lost);
            let new = cluster.replace(NodeId(1), lost).await;
            cluster.agree().await;
            cluster.crash(away);
            cluster.start(new).await.unwrap();
            let votes = |cluster: &Cluster| cluster.is_voter(new);
            cluster.until("with the new node as a voter", Duration::from_secs(60), votes).await;
            cluster.crash(new);
            cluster.empty(new);
            for other in [NodeId(1), NodeId(3), NodeId(4)] {
                cluster.net.block(new, other);
                cluster.net.block(other, new);
            }
            cluster.start(new).await.unwrap();
            cluster.start(away).await.unwrap();
            assert_eq!(cluster.failure(new, 20).await.exit_code(), 2, "seed {seed}");
        });
    }
}

/// The replacement is requested while too few nodes run. The returning node itself could then help
/// to commit it. The others would ignore that node from then on, and no majority would be left.
#[test]
fn a_node_that_returns_before_it_is_replaced_stays_a_member() {
    scenario(async |cluster| {
        let alone = NodeId(1);
        let away = NodeId(2);
        let returning = NodeId(3);
        cluster.crash(away);
        cluster.crash(returning);
        let is_alone = |cluster: &Cluster| {
            let peers = cluster.node(alone).outline().peers;
            peers.iter().all(|peer| peer.node == alone || !peer.connected)
        };
        cluster.until("without connections", Duration::from_secs(20), is_alone).await;
        let gate = cluster.process(alone).gate;
        let node = cluster.node(alone);
        let request = async move { node.replace(returning, replacement_of(returning)).await };
        let replaced = tokio::spawn(gate.run(request));
        sleep(Duration::from_secs(1)).await;
        cluster.start(returning).await.unwrap();
        let refused = replaced.await.unwrap().unwrap_err().to_string();
        assert!(refused.contains("node 3 answers"), "{refused}");
        cluster.load(&[alone], 1).end().await.without_errors(cluster);
        cluster.start(away).await.unwrap();
        cluster.ready().await;
    });
}

/// Any node must be able to tell that the cluster is formed. If only the first of the list could,
/// its loss at that moment would make the others refuse every client, for ever.
#[test]
fn a_formed_cluster_becomes_ready_even_if_its_first_node_is_lost_at_once() {
    if ran_in_child() {
        return;
    }
    let is_formed_in_time = |step: &u64| {
        run_here(options(step + 1), async |mut cluster| {
            cluster.start_all().await;
            sleep(Duration::from_millis(200 + 40 * step)).await;
            cluster.crash(NodeId(1));
            sleep(Duration::from_secs(5)).await;
            let is_formed = cluster.statuses().iter().any(|status| status.node_id_next > 0);
            if is_formed {
                let ready = Duration::from_secs(20);
                cluster.until("ready", ready, Cluster::are_running_nodes_ready).await;
            }
            is_formed
        })
    };
    let formed = (0..40).filter(is_formed_in_time).count();
    assert!((1..40).contains(&formed), "{formed} of 40 were formed");
}

/// The first node of the list crashes before it has recorded that the cluster is formed, and
/// returns after another node's disk was emptied. That node must not join again, because its
/// earlier votes are gone.
#[test]
fn the_first_node_admits_no_emptied_node_to_a_cluster_that_others_know() {
    scenario(async |cluster| {
        let first = NodeId(1);
        let emptied = NodeId(3);
        let dir = Path::new("/data");
        cluster.crash(first);
        cluster.crash(emptied);
        let disk = cluster.machines[&first].disk.clone();
        let identity = Identity::load(&disk, dir).unwrap().unwrap();
        Identity { forming: Forming::Forming, ..identity }.save(&disk, dir).unwrap();
        cluster.empty(emptied);
        cluster.start(first).await.unwrap();
        for _ in 0..2 {
            cluster.start(emptied).await.unwrap();
            assert_eq!(cluster.failure(emptied, 10).await.exit_code(), 2);
            cluster.crash(emptied);
        }
    });
}

/// Shards ignore requests from earlier runs of a node. If restoring the identity file of the first
/// run made a node look like that run, no shard would answer it, though it says that it is ready.
#[test]
fn shards_answer_a_node_whose_old_identity_file_was_restored() {
    scenario(async |cluster| {
        let node = NodeId(2);
        let file = Path::new("/data/identity");
        let first = cluster.machines[&node].disk.bytes(file).unwrap();
        for _ in 0..4 {
            cluster.crash(node);
            cluster.start(node).await.unwrap();
            cluster.ready().await;
            cluster.load(&[node], 1).end().await.without_errors(cluster);
        }
        cluster.crash(node);
        cluster.machines[&node].disk.tamper(file, |bytes| *bytes = first).unwrap();
        cluster.start(node).await.unwrap();
        cluster.ready().await;
        let writes = cluster.load(&[node], 2).end().await;
        writes.without_errors(cluster);
        assert!(!writes.added.is_empty());
    });
}
