//! Clusters in zones, which lose whole zones.

use std::time::Duration;

use base::NodeId;
use shard_api::{ClusterView, MemberChange};

use super::scenario_with;
use crate::cluster::Cluster;
use crate::options::Options;

fn two_nodes_in_each_of_three_zones(options: &mut Options) {
    options.nodes = 6;
    options.zones = 3;
    options.shards = 4;
}

impl Cluster {
    /// Waits until all nodes know the zones of all, and no replica is left to move.
    async fn spread(&self) {
        let knows_all = |id: &NodeId| self.node(*id).diagnosis().zones.len() == self.all().len();
        self.until("in zones", Duration::from_secs(60), |it| it.up().iter().all(knows_all)).await;
        self.finish_moves().await;
    }

    fn zone_problems(&self) -> Vec<String> {
        let problems = self.node(self.up()[0]).diagnosis().problems.into_iter();
        problems.filter(|it| it.kind.name() == "zone").map(|it| it.cause.to_string()).collect()
    }

    /// Cuts the power of each zone in turn. Every shard must accept writes meanwhile, and the meta
    /// group a change.
    async fn survives_each_zone(&mut self) {
        for one in self.all() {
            let zone = self.zone_with(one);
            if zone[0] != one {
                continue;
            }
            zone.iter().for_each(|id| self.crash(*id));
            let writes = self.load(&self.up(), 2).end().await;
            writes.without_errors(self);
            self.change(MemberChange::Replicas(3)).await;
            for id in zone {
                self.start(id).await.unwrap();
            }
            self.ready().await;
        }
    }
}

#[test]
fn every_group_survives_the_loss_of_any_zone() {
    scenario_with(two_nodes_in_each_of_three_zones, async |cluster| {
        cluster.spread().await;
        assert_eq!(cluster.zone_problems(), [""; 0]);
        cluster.survives_each_zone().await;
    });
}

/// Node 7 is in the zone of nodes 1 and 2, so node 5 alone is left in that of the lost node.
#[test]
fn a_replacement_in_another_zone_leaves_no_majority_there() {
    scenario_with(two_nodes_in_each_of_three_zones, async |cluster| {
        let lost = NodeId(6);
        cluster.spread().await;
        cluster.crash(lost);
        let new = cluster.replace(NodeId(1), lost).await;
        cluster.start(new).await.unwrap();
        cluster.until("replaced", Duration::from_secs(60), |it| it.has_replaced(lost, new)).await;
        cluster.remove(lost);
        cluster.set_clocks();
        cluster.spread().await;
        assert_eq!(cluster.zone_problems(), [""; 0]);
        cluster.survives_each_zone().await;
    });
}

#[test]
fn a_majority_in_one_zone_is_a_problem_until_a_third_zone_has_a_node() {
    let in_two_zones = |options: &mut Options| options.zones = 3;
    scenario_with(in_two_zones, async |cluster| {
        cluster.spread().await;
        let cause = "without zone zone-0, shards 0, 1, meta would have no majority";
        assert_eq!(cluster.zone_problems(), [cause]);
        cluster.grow(None).await;
        cluster.spread().await;
        assert!(!cluster.zone_problems().is_empty());
        cluster.grow(None).await;
        cluster.spread().await;
        assert_eq!(cluster.zone_problems(), [""; 0]);
    });
}

#[test]
fn a_zone_that_is_drained_is_named_as_the_cause() {
    scenario_with(two_nodes_in_each_of_three_zones, async |cluster| {
        cluster.spread().await;
        for node in cluster.zone_with(NodeId(6)) {
            cluster.change(MemberChange::Drain(node)).await;
            cluster.spread().await;
        }
        let problems = cluster.node(NodeId(1)).diagnosis().problems;
        assert!(problems[0].next_step.starts_with("end the drain of nodes 5, 6"), "{problems:?}");
    });
}

#[test]
fn leaders_stay_in_the_preferred_zone_and_return_to_it() {
    scenario_with(
        |options| options.zones = 3,
        async |cluster| {
            let preferred = NodeId(3);
            let leads_all = |it: &Cluster| {
                it.node(preferred)
                    .outline()
                    .placements
                    .iter()
                    .all(|it| it.leader == Some(preferred))
            };
            cluster.spread().await;
            cluster.change(MemberChange::LeaderZone(cluster.options.zone_of(preferred))).await;
            cluster.until("led from the zone", Duration::from_secs(30), leads_all).await;
            cluster.crash(preferred);
            cluster.load(&cluster.up(), 2).end().await.without_errors(cluster);
            cluster.start(preferred).await.unwrap();
            cluster.ready().await;
            cluster.until("led from the zone again", Duration::from_secs(30), leads_all).await;
            for _ in 0..15 {
                tokio::time::sleep(Duration::from_secs(1)).await;
                assert!(leads_all(cluster));
            }
        },
    );
}

#[test]
fn a_preferred_zone_without_a_voter_is_a_problem() {
    scenario_with(
        |options| options.zones = 3,
        async |cluster| {
            let is_named = |it: &Cluster| {
                it.zone_problems().iter().any(|cause| cause.ends_with("in which no node votes"))
            };
            cluster.spread().await;
            cluster.change(MemberChange::LeaderZone(cluster.options.zone_of(NodeId(3)))).await;
            assert!(!is_named(cluster));
            cluster.change(MemberChange::Switch([NodeId(1), NodeId(2)].into())).await;
            cluster.until("named", Duration::from_secs(60), is_named).await;
            cluster.change(MemberChange::LeaderZone(None)).await;
            cluster.until("mended", Duration::from_secs(60), |it| !is_named(it)).await;
        },
    );
}
