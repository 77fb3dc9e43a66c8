//! A vacuum leaves no erased byte and every other entry, whatever happens meanwhile.

use std::time::Duration;

use base::NodeId;
use shard_api::{Management, NodeVacuum, VacuumId, VacuumStage};
use streams::reply::Entry;
use tokio::time::sleep;

use super::archive::{SHARD, WITHIN, all_archived};
use super::scenario_with;
use crate::cluster::Cluster;
use crate::faults::archive;
use crate::faults::vacuum::{erase, write};

fn is_at(node: NodeId, stage: VacuumStage) -> impl Fn(&[NodeVacuum]) -> bool {
    move |nodes| nodes.iter().any(|it| it.node == node && it.stage >= stage)
}

impl Cluster {
    /// Writes secrets, and waits until the nodes have stored them.
    async fn store_secrets(&self) {
        write(&self.node(NodeId(1)), 200).await;
        sleep(Duration::from_secs(40)).await;
        write(&self.node(NodeId(1)), 4).await;
    }

    async fn erase_secrets(&self) -> Vec<Entry> {
        let kept = erase(&self.node(self.leader(SHARD))).await.unwrap();
        assert_ne!(self.places_with_secrets(), [""; 0]);
        kept
    }
}

#[test]
fn a_crash_at_any_stage_only_repeats_the_turn_of_its_node() {
    for (stage, budget) in
        [(VacuumStage::Blocks, None), (VacuumStage::Archive, Some(0)), (VacuumStage::Done, Some(0))]
    {
        let options = |it: &mut crate::options::Options| it.archive_budget = budget;
        scenario_with(options, async |cluster| {
            cluster.store_secrets().await;
            let kept = cluster.erase_secrets().await;
            let load = cluster.load(&[NodeId(3)], 5);
            cluster.vacuum_until(1, is_at(NodeId(2), stage)).await;
            cluster.crash(NodeId(2));
            cluster.vacuum_until(1, |nodes| nodes[1].stage == VacuumStage::Away).await;
            cluster.start(NodeId(2)).await.unwrap();
            cluster.finish_vacuum(1, &kept).await;
            cluster.settle(&load.end().await).await;
        });
    }
}

#[test]
fn a_node_that_gets_old_blocks_from_a_peer_after_its_turn_gets_another() {
    scenario_with(all_archived, async |cluster| {
        cluster.store_secrets().await;
        let kept = cluster.erase_secrets().await;
        cluster.vacuum_until(1, is_at(NodeId(1), VacuumStage::Done)).await;
        // Node 2 has begun its turn, so only node 3 still has the old blocks for sure.
        cluster.crash(NodeId(2));
        cluster.remove_archive(NodeId(1));
        let is_repaired = |it: &Cluster| {
            it.node(NodeId(1)).archive_status().repaired_parts_count > 0 && archive::is_repaired(it)
        };
        cluster.until("repaired", WITHIN, is_repaired).await;
        assert!(cluster.places_with_secrets().iter().any(|it| it.starts_with("node 1")));
        cluster.start(NodeId(2)).await.unwrap();
        cluster.finish_vacuum(1, &kept).await;
    });
}

#[test]
fn a_node_that_has_missed_the_erasure_is_vacuumed_after_its_snapshot() {
    let options = |it: &mut crate::options::Options| {
        all_archived(it);
        super::little_journal(it);
    };
    scenario_with(options, async |cluster| {
        cluster.store_secrets().await;
        let away = cluster.other(cluster.leader(SHARD));
        cluster.crash(away);
        let kept = cluster.erase_secrets().await;
        let writes = cluster.load(&cluster.up(), 10).end().await;
        cluster.start(away).await.unwrap();
        cluster.finish_vacuum(1, &kept).await;
        cluster.settle(&writes).await;
    });
}

#[test]
fn a_later_vacuum_ends_an_earlier_one_and_a_node_without_room_is_named() {
    scenario_with(all_archived, async |cluster| {
        cluster.vacuum_until(1, is_at(NodeId(1), VacuumStage::Blocks)).await;
        let disk = &cluster.machines[&NodeId(3)].disk;
        disk.set_capacity(disk.used() + (16 << 10));
        let step = async |id| {
            cluster.call(NodeId(2), async |node| node.vacuum(VacuumId(id)).await).await.unwrap()
        };
        step(2).await;
        sleep(Duration::from_secs(1)).await;
        let later = step(2).await;
        assert_eq!(later[0].stage, VacuumStage::Waiting);
        assert!(
            later[2].cause.as_ref().is_some_and(|it| it.contains("free disk space")),
            "{later:?}"
        );
        assert!(step(1).await.iter().all(|it| it.stage == VacuumStage::Failed));
    });
}
