//! What the members answer an empty node that asks for an id. The questions between processes are not
//! simulated.

use std::time::Duration;

use base::{NodeId, ShardId};
use shard_api::ClusterView;
use shards::EnrolError;
use tokio::time::sleep;

use super::scenario_with;
use crate::cluster::{Cluster, member};
use crate::options::Options;

fn five_nodes(replicas: u64) -> impl Fn(&mut Options) {
    move |options| {
        options.nodes = 5;
        options.replicas = replicas;
    }
}

impl Cluster {
    /// Asks the member `on` for an id, for an empty node at the address of `former`.
    async fn enrol(&self, on: NodeId, former: NodeId) -> Result<NodeId, EnrolError> {
        let may_replace = true;
        let enrolled = self.call(on, async |node| node.enrol(member(former), may_replace).await);
        Ok(enrolled.await?.node)
    }

    /// Kills nodes, and gives the others the time to elect leaders.
    async fn lose(&mut self, nodes: &[NodeId]) {
        nodes.iter().for_each(|id| self.kill(*id));
        sleep(Duration::from_secs(5)).await;
    }

    async fn start_in_place_of(&mut self, lost: NodeId, new: NodeId) {
        self.add(new);
        self.start(new).await.unwrap();
        self.until("replaced", Duration::from_secs(60), |it| it.has_replaced(lost, new)).await;
    }
}

#[test]
fn of_two_emptied_nodes_that_ask_different_members_at_once_the_second_waits_for_the_first() {
    scenario_with(five_nodes(5), async |cluster| {
        let [one, other, four, five, six, seven] = [1, 2, 4, 5, 6, 7].map(NodeId);
        let replace_both = async |cluster: &mut Cluster| {
            cluster.lose(&[four, five]).await;
            let answers = tokio::join!(cluster.enrol(one, four), cluster.enrol(other, five));
            let (first, second, refusal) = match answers {
                (Ok(_), Err(refusal)) => (four, five, refusal),
                (Err(refusal), Ok(_)) => (five, four, refusal),
                both => panic!("seed {}: {both:?}", cluster.seed()),
            };
            assert!(refusal.to_string().contains("another node is being replaced"), "{refusal}");
            assert_eq!(cluster.enrol(other, first).await.unwrap(), six, "a repeated request");
            cluster.start_in_place_of(first, six).await;
            assert_eq!(cluster.enrol(one, second).await.unwrap(), seven);
            cluster.start_in_place_of(second, seven).await;
        };
        let writes = cluster.load_during(&[one, other], replace_both).await;
        writes.without_errors(cluster);
    });
}

/// The node that is merely down may have the only other copy of a write.
#[test]
fn an_emptied_node_is_not_replaced_while_one_of_its_shards_has_no_majority() {
    scenario_with(five_nodes(3), async |cluster| {
        let voters = |it: &Cluster| {
            let shards = it.node(NodeId(1)).outline().all_shards();
            shards.into_iter().find(|placed| placed.shard == ShardId(0)).unwrap().voters
        };
        cluster
            .until("with three replicas", Duration::from_secs(60), |it| voters(it).len() == 3)
            .await;
        cluster.finish_moves().await;
        let [emptied, down, left] = voters(cluster).try_into().unwrap();
        cluster.lose(&[emptied, down]).await;
        let refusal = cluster.enrol(left, emptied).await.unwrap_err();
        assert!(refusal.to_string().contains("no majority would be left"), "{refusal}");

        cluster.start(down).await.unwrap();
        cluster.ready().await;
        let new = cluster.enrol(left, emptied).await.unwrap();
        cluster.start_in_place_of(emptied, new).await;
    });
}
