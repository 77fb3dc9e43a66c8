//! The problems that nodes list, and the progress of their copies.

use std::time::Duration;

use base::{EntryId, NodeId, ShardId, SlotId};
use shard_api::problem::{Diagnosis, Problem};
use shard_api::{ClusterView, MemberChange, Shards};
use streams::command::{
    Command, DeliveryCommand, GroupCommand, GroupStart, ReadFrom, ReadGroup, SettlementCommand,
    StreamCommand,
};
use streams::policy::{Policy, Retention};
use tokio::time::sleep;

use super::full_disks::{FULL, SHORT, with_minimum};
use super::{append, scenario, scenario_with};
use crate::cluster::{Cluster, MOVE_BYTES_PER_SECOND};
use crate::options::Options;

const SHARD: ShardId = ShardId(0);

impl Cluster {
    fn diagnosis(&self, node: NodeId) -> Diagnosis {
        self.node(node).diagnosis()
    }

    /// The kind and the node of each problem that a node lists.
    pub(super) fn problems(&self, node: NodeId) -> Vec<String> {
        let brief = |it: &Problem| match it.node {
            Some(node) => format!("{} {node}", it.kind.name()),
            None => it.kind.name().to_owned(),
        };
        self.diagnosis(node).problems.iter().map(brief).collect()
    }

    /// Waits until each of these nodes lists exactly these problems.
    pub(super) async fn lists(&self, nodes: &[NodeId], expected: &[&str]) {
        for _ in 0..600 {
            if nodes.iter().all(|node| self.problems(*node) == expected) {
                return;
            }
            sleep(Duration::from_millis(100)).await;
        }
        let lists: Vec<_> = nodes.iter().map(|node| self.diagnosis(*node)).collect();
        panic!("seed {}: not {expected:?}: {lists:#?}", self.seed());
    }

    /// Begins to move the shard of node 3 to a new node, which takes 10 s to copy it.
    async fn begin_slow_move(&mut self) -> NodeId {
        let value = vec![7; usize::try_from(MOVE_BYTES_PER_SECOND / 8).unwrap()];
        for _ in 0..80 {
            append(&self.node(NodeId(1)), "s".into(), value.clone()).await;
        }
        sleep(Duration::from_secs(1)).await;
        let new = self.grow(Some(NodeId(3))).await;
        self.set_clocks();
        let copies = |it: &Self| it.diagnosis(new).copies.iter().any(|copy| copy.shard == SHARD);
        self.until("copying", Duration::from_secs(10), copies).await;
        new
    }
}

fn one_shard(options: &mut Options) {
    with_minimum(options);
    options.shards = 1;
}

#[test]
fn every_node_blames_the_one_whose_clock_is_wrong_and_a_healthy_cluster_lists_nothing() {
    scenario(async |cluster| {
        cluster.lists(&cluster.all(), &[]).await;
        cluster.machines[&NodeId(2)].clock.jump(-3_600_000);
        cluster.lists(&cluster.all(), &["clock 2"]).await;
        cluster.set_clocks();
        cluster.lists(&cluster.all(), &[]).await;
    });
}

#[test]
fn a_leader_that_is_cut_off_reports_no_lag_of_followers() {
    scenario(async |cluster| {
        let old = cluster.leader(SHARD);
        assert_eq!(cluster.replica(old, SHARD).lag.len(), 2);
        cluster.net.isolate(old);
        let has_lost = |it: &Cluster| it.replica(old, SHARD).leader.is_none();
        cluster.until("without a leader", Duration::from_secs(10), has_lost).await;
        assert_eq!(cluster.replica(old, SHARD).lag, []);
        cluster.lists(&cluster.all_but(old), &[&format!("unreachable {old}")]).await;
    });
}

#[test]
fn a_single_replica_on_three_nodes_is_a_problem_until_there_are_three() {
    scenario_with(one_shard, async |cluster| {
        cluster.change(MemberChange::Replicas(1)).await;
        cluster.finish_moves().await;
        let holder = cluster.leader(SHARD);
        cluster.lists(&cluster.all(), &[&format!("few_replicas {holder}")]).await;
        cluster.change(MemberChange::Replicas(3)).await;
        cluster.lists(&cluster.all(), &[]).await;
    });
}

#[test]
fn a_move_shows_its_bytes_and_rate_and_waits_for_a_node_that_is_full_or_down() {
    scenario_with(one_shard, async |cluster| {
        let new = cluster.begin_slow_move().await;
        sleep(Duration::from_secs(6)).await;
        let Diagnosis { copies, problems, .. } = cluster.diagnosis(new);
        assert_eq!(problems, []);
        assert!((4..=8).contains(&(copies[0].bytes / MOVE_BYTES_PER_SECOND)), "{copies:?}");
        let percent = 100 * copies[0].bytes_per_second / MOVE_BYTES_PER_SECOND;
        assert!((70..=140).contains(&percent), "{copies:?}");

        cluster.leave_free(new, FULL);
        cluster.lists(&cluster.all(), &["disk_full 4", "move_stuck 4"]).await;
        sleep(Duration::from_secs(20)).await;
        assert!(!cluster.replica(NodeId(1), SHARD).voters.contains(&new));
        cluster.leave_free(new, u64::MAX);
        cluster.crash(new);
        cluster.lists(&cluster.up(), &["unreachable 4", "move_stuck 4"]).await;
        cluster.start(new).await.unwrap();
        let votes = |it: &Cluster| it.replica(NodeId(1), SHARD).voters.contains(&new);
        cluster.until("moved", Duration::from_secs(60), votes).await;
        cluster.lists(&[new], &[]).await;
    });
}

/// The node has the whole shard, but the leader cannot send it log entries.
#[test]
fn a_move_without_progress_is_listed_by_its_node() {
    scenario_with(one_shard, async |cluster| {
        let new = cluster.begin_slow_move().await;
        // If any voter could send the copy, that one would become the leader.
        cluster.all_but(new).into_iter().for_each(|node| cluster.net.narrow(node, new));
        let is_stuck = |it: &Cluster| it.problems(new).contains(&format!("move_stuck {new}"));
        sleep(Duration::from_secs(20)).await;
        assert!(!is_stuck(cluster));
        cluster.until("stuck", Duration::from_secs(90), is_stuck).await;
        cluster.net.heal();
        cluster.lists(&[new], &[]).await;
    });
}

#[test]
fn a_split_that_waits_for_disk_space_or_makes_no_progress_is_listed() {
    scenario_with(one_shard, async |cluster| {
        cluster.load(&cluster.all(), 1).end().await;
        cluster.leave_free(NodeId(1), SHORT);
        cluster.node(NodeId(2)).hold_checkpoints(true);
        sleep(Duration::from_secs(1)).await;
        cluster.begin_split(SHARD, SlotId(8192)).await;
        cluster.lists(&[NodeId(1)], &["disk_short 1", "split_stuck 1"]).await;
        cluster.lists(&[NodeId(2)], &["split_stuck 2"]).await;
        assert_eq!(cluster.problems(NodeId(3)), [""; 0], "it only waits for the others");
        cluster.leave_free(NodeId(1), u64::MAX);
        cluster.node(NodeId(2)).hold_checkpoints(false);
        cluster.split_ends(2).await;
        cluster.lists(&cluster.all(), &[]).await;
    });
}

/// Nothing is written meanwhile, so the shard's own clock stands still.
#[test]
fn an_entry_that_holds_back_retention_is_listed_until_it_is_acknowledged() {
    scenario_with(one_shard, async |cluster| {
        cluster.set_clocks();
        let node = cluster.node(NodeId(1));
        let id = append(&node, "s".into(), "v").await;
        let policy = Policy { protect: true, ..Policy::default() }.into();
        let changes = Retention { age_ms: Some(1000), ..Retention::default() };
        let streams = vec![("s".into(), ReadFrom::New)];
        for command in [
            Command::Group(GroupCommand::Ensure {
                key: "s".into(),
                group: "g".into(),
                start: GroupStart::After(EntryId::MIN),
                policy,
            }),
            Command::Stream(StreamCommand::Configure {
                key: "s".into(),
                retention: Some(changes),
                duration_ms: None,
                ids_max: None,
            }),
            Command::Delivery(DeliveryCommand::Read(ReadGroup {
                group: "g".into(),
                streams,
                ..ReadGroup::default()
            })),
        ] {
            node.write(SHARD, command).await.unwrap();
        }
        cluster.lists(&cluster.all(), &["retention_held"]).await;
        let Problem { cause, next_step, .. } = &cluster.diagnosis(NodeId(2)).problems[0];
        assert!(
            cause.to_string().contains(&id.to_string()) && next_step.contains("--max-deliver"),
            "{cause}"
        );
        node.write(
            SHARD,
            Command::Settlement(SettlementCommand::Ack {
                key: "s".into(),
                group: "g".into(),
                ids: vec![id],
            }),
        )
        .await
        .unwrap();
        cluster.lists(&cluster.all(), &[]).await;
    });
}
