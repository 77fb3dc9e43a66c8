//! Standbys far away: their lag, what they cost the voters, switches, and their promotion.

use std::time::Duration;

use base::{Clock, NodeId, ShardId, SlotId};
use shard_api::problem::ProblemKind;
use shard_api::{ClusterView, MemberChange};
use tokio::time::{Instant, sleep};

use super::{append, little_journal, scenario, scenario_with};
use crate::cluster::Cluster;
use crate::old_region::judge_return;
use crate::promotion::{Survivor, add_standby, lag_of};

const WITHIN: Duration = Duration::from_secs(60);
const ONE_WAY: Duration = Duration::from_millis(50);
const FIRST: NodeId = NodeId(1);

impl Cluster {
    pub(super) async fn far_standby(&mut self) -> NodeId {
        let standby = add_standby(self).await;
        self.net.slow_down(standby, ONE_WAY);
        standby
    }

    /// The lag of the last node, as the first one knows it.
    fn known_lag(&self) -> Duration {
        self.node(FIRST).outline().peers.pop().unwrap().standby_lag.unwrap()
    }

    async fn switch_to(&self, voters: &[NodeId]) {
        self.change(MemberChange::Switch(voters.iter().copied().collect())).await;
        let is_done = |it: &Self| {
            it.statuses().iter().flat_map(|it| &it.placements).all(|it| it.voters == voters)
        };
        self.until("switched", WITHIN, is_done).await;
        let knows_lags = |it: &Self| {
            it.statuses()
                .iter()
                .flat_map(|it| &it.peers)
                .all(|it| it.is_standby == it.standby_lag.is_some())
        };
        self.until("caught up", WITHIN, knows_lags).await;
    }
}

#[test]
fn a_standby_delays_no_write_and_its_lag_grows_while_it_is_silent() {
    scenario(async |cluster| {
        let standby = cluster.far_standby().await;
        let began = Instant::now();
        append(&cluster.node(FIRST), "a".into(), "1").await;
        assert!(began.elapsed() < ONE_WAY);
        sleep(Duration::from_secs(3)).await;
        assert!(cluster.known_lag() < Duration::from_secs(1));
        assert!(!cluster.node(standby).outline().is_in_service);

        cluster.crash(standby);
        sleep(Duration::from_secs(31)).await;
        assert_eq!(cluster.known_lag().as_secs(), 31);
        let problems = cluster.node(FIRST).diagnosis().problems;
        assert!(problems.iter().any(|it| it.kind == ProblemKind::StandbyBehind), "{problems:?}");
    });
}

#[test]
fn the_clocks_of_standbys_outvote_no_voter() {
    scenario_with(
        |options| options.nodes = 1,
        async |cluster| {
            for _ in 0..2 {
                let standby = add_standby(cluster).await;
                cluster.machines[&standby].clock.jump(3_600_000);
            }
            sleep(Duration::from_secs(15)).await;
            let id = append(&cluster.node(FIRST), "a".into(), "1").await;
            assert!(id.ms.abs_diff(cluster.machines[&FIRST].clock.wall_ms()) < 1000);
        },
    );
}

#[test]
fn a_switch_and_the_way_back_give_no_error_under_load() {
    scenario(async |cluster| {
        let near = cluster.all();
        let mut far = Vec::new();
        for _ in 0..3 {
            far.push(cluster.far_standby().await);
        }
        cluster.set_clocks();
        sleep(Duration::from_secs(1)).await;
        let switch = async |cluster: &mut Cluster| {
            for voters in [&far[..], &far[..1], &near] {
                cluster.switch_to(voters).await;
            }
        };
        let writes = cluster.load_during(&near, switch).await;
        writes.without_errors(cluster);
        cluster.settle(&writes).await;
    });
}

#[test]
fn a_standby_that_makes_up_for_missed_splits_can_be_promoted_at_any_moment() {
    scenario_with(little_journal, async |cluster| {
        let standby = cluster.far_standby().await;
        cluster.crash(standby);
        cluster.split(ShardId(0), SlotId(4000)).await;
        cluster.split(ShardId(1), SlotId(12000)).await;
        let writes = cluster.load(&cluster.up(), 2).end().await;
        cluster.start(standby).await.unwrap();
        let mut survivors = Vec::new();
        let deadline = Instant::now() + WITHIN;
        while lag_of(cluster, standby).is_none() {
            survivors.push(Survivor::of(cluster, standby, true));
            sleep(4 * ONE_WAY).await;
            cluster.wait_longer("caught up", deadline).await;
        }
        let whole = Survivor::of(cluster, standby, true);
        cluster.all().into_iter().for_each(|id| cluster.crash(id));
        for survivor in survivors {
            let mut new = survivor.promote(cluster).await.unwrap();
            // The new shard may get the id of one that was left out.
            new.split(ShardId(0), SlotId(100)).await;
            new.kill(standby);
        }
        whole.promote(cluster).await.unwrap().settle(&writes).await;
    });
}

#[test]
fn a_fenced_cluster_accepts_no_write_after_its_return_until_the_fence_is_lifted() {
    scenario(async |cluster| {
        let standby = cluster.far_standby().await;
        judge_return(cluster, standby, true).await;
    });
}

#[test]
fn a_drill_stops_nothing_and_each_cluster_names_the_other() {
    scenario(async |cluster| {
        let standby = cluster.far_standby().await;
        judge_return(cluster, standby, false).await;
    });
}
