//! Lost nodes that are replaced by new ones, and further faults while they are.

use std::time::Duration;

use base::{NodeId, ShardId};
use shard_api::{ClusterView, NodeStatus};

use super::{options, ran_in_child, run, run_here, scenario};
use crate::cluster::Cluster;

impl Cluster {
    /// Forms the cluster, loses its third node, and has it replaced by a fourth. Returns the fourth
    /// node, which is not started yet.
    pub(super) async fn form_and_replace_one(&mut self) -> NodeId {
        self.form().await;
        let lost = NodeId(3);
        self.crash(lost);
        let new = self.replace(NodeId(1), lost).await;
        assert_eq!(new, NodeId(4));
        new
    }
}

#[test]
fn a_lost_node_is_replaced_under_a_new_id_while_writes_continue() {
    scenario(async |cluster| {
        let lost = cluster.one_of(&cluster.all()).unwrap();
        let on = cluster.all_but(lost);
        let replace = async |cluster: &mut Cluster| {
            cluster.crash(lost);
            let new = cluster.replace(on[0], lost).await;
            assert_eq!(new, NodeId(4));
            cluster.start(new).await.unwrap();
            let is_known = |status: &NodeStatus| {
                status.shards.iter().all(|shard| shard.voters.len() == 3)
                    && status.peers.iter().all(|peer| peer.node != lost)
                    && status.node_id_next == 5
            };
            let replaced = |cluster: &Cluster| {
                cluster.has_replaced(lost, new) && cluster.statuses().iter().all(is_known)
            };
            cluster.until("with a new node", Duration::from_secs(60), replaced).await;
        };
        let writes = cluster.load_during(&on, replace).await;
        writes.without_errors(cluster);
    });
}

/// The returning node is still a voter of a shard, and could lead it. The meta group has already
/// removed it, so it never learns that it was replaced. If it led the shard, its replacement would
/// never complete.
#[test]
fn a_lost_node_that_returns_leads_no_shard_and_its_place_is_taken() {
    if ran_in_child() {
        return;
    }
    let lost = NodeId(3);
    let is_voter = |cluster: &Cluster, of_meta: bool| {
        let shards = cluster.node(NodeId(1)).outline().shards;
        let mut shards = shards.iter().filter(|shard| shard.shard.is_meta() == of_meta);
        shards.any(|shard| shard.voters.contains(&lost))
    };
    // Whether the node returned while a shard still counted it as a voter.
    let returned_in_time = |seed: &u64| {
        run_here(options(*seed), async |mut cluster| {
            let new = cluster.form_and_replace_one().await;
            // Only the leader of the meta group can bring the new node up to date.
            let other = NodeId(3 - cluster.leader(ShardId::META).0);
            cluster.net.block(other, new);
            cluster.net.block(new, other);
            cluster.start(new).await.unwrap();
            let left = |cluster: &Cluster| !is_voter(cluster, true);
            cluster.until("without it in the meta group", Duration::from_secs(30), left).await;
            cluster.net.heal();
            if !is_voter(&cluster, false) {
                return false;
            }
            for id in [NodeId(1), NodeId(2)] {
                cluster.crash(id);
            }
            for id in [lost, NodeId(1), NodeId(2)] {
                cluster.start(id).await.unwrap();
            }
            let is_taken = |cluster: &Cluster| {
                [NodeId(1), NodeId(2), new].into_iter().all(|id| {
                    cluster.node(id).outline().shards.iter().all(|shard| {
                        let led = shard.leader.is_some_and(|leader| leader != lost);
                        led && shard.voters.contains(&new) && !shard.voters.contains(&lost)
                    })
                })
            };
            cluster.until("with a new node", Duration::from_secs(30), is_taken).await;
            let peers = cluster.node(lost).outline().peers;
            let heard = peers.iter().any(|peer| peer.connected && peer.node != lost);
            assert!(!heard, "seed {seed}: a node is connected to the lost one: {peers:?}");
            true
        })
    };
    assert!((1..=6).filter(returned_in_time).count() > 0, "it always came too late");
}

/// The new node's disk is emptied when the node votes in every shard, but before the meta group has
/// recorded that. It must not join again under its id, because its votes and the entries that it
/// acknowledged are gone.
#[test]
fn a_new_node_that_loses_its_data_once_it_votes_never_votes_again() {
    for seed in 1..=6 {
        run(options(seed), async |mut cluster| {
            let new = cluster.form_and_replace_one().await;
            cluster.start(new).await.unwrap();
            let votes = |cluster: &Cluster| cluster.is_voter(new);
            cluster.until("with the new node as a voter", Duration::from_secs(60), votes).await;
            cluster.crash(new);
            cluster.empty(new);
            cluster.start(new).await.unwrap();
            assert_eq!(cluster.failure(new, 10).await.exit_code(), 2);
        });
    }
}

/// Otherwise neither this node nor any other could be replaced any more.
#[test]
fn a_replacement_that_is_lost_while_it_joins_can_be_replaced() {
    for seed in 1..=8 {
        run(options(seed), async |mut cluster| {
            let first = cluster.form_and_replace_one().await;
            cluster.start(first).await.unwrap();
            // The seed decides how far the replacement gets: from no shard with the new node as a
            // voter to all of them.
            let begun = |cluster: &Cluster| {
                let shards = cluster.processes().flat_map(|process| process.node.outline().shards);
                shards.filter(|shard| shard.voters.contains(&first)).count() >= seed as usize / 2
            };
            cluster.until("changing its members", Duration::from_secs(60), begun).await;
            cluster.crash(first);
            let second = cluster.replace(NodeId(1), first).await;
            cluster.start(second).await.unwrap();
            let places = [NodeId(1), NodeId(2), second];
            let taken = |cluster: &Cluster| {
                places.iter().all(|id| {
                    let status = cluster.node(*id).outline();
                    status.ready && status.shards.iter().all(|shard| shard.voters == places)
                })
            };
            cluster.until("with the second new node", Duration::from_secs(60), taken).await;
        });
    }
}

/// The power is cut between the writes of the node's identity and of its first witness, among other
/// moments. This must not look like a lost witness, with which a node refuses to start.
#[test]
fn a_new_node_that_loses_power_while_it_joins_joins_after_a_restart() {
    for steps in 1..=24 {
        run(options(steps), async |mut cluster| {
            let new = cluster.form_and_replace_one().await;
            let disk = cluster.machines[&new].disk.clone();
            cluster.start(new).await.unwrap();
            disk.power_off_after(steps);
            let is_off = |_: &Cluster| disk.is_off();
            cluster.until("without power on a node", Duration::from_secs(20), is_off).await;
            cluster.crash(new);
            cluster.start(new).await.unwrap();
            let joined = |cluster: &Cluster| cluster.has_joined(new);
            cluster.until("joined by the new node", Duration::from_secs(60), joined).await;
        });
    }
}
