//! History in the archive: its damage is repaired from peers, by the blocks concerned.

use std::time::Duration;

use base::{EntryId, NodeId, ShardId};
use shard_api::problem::ProblemKind;
use shard_api::{ClusterView, MemberChange, Shards};
use store::Store;
use streams::command::{Command, Keep, References, StreamCommand, Trim};
use streams::error::Refusal;
use streams::reply::Reply;
use tokio::time::sleep;

use super::load::{KEYS, Writes, key, whole};
use super::scenario_with;
use crate::cluster::Cluster;
use crate::faults::archive::{self, Harm, Original};
use crate::options::Options;

pub(super) const SHARD: ShardId = ShardId(0);
pub(super) const WITHIN: Duration = Duration::from_secs(30);

pub(super) fn all_archived(options: &mut Options) {
    options.shards = 1;
    options.archive_budget = Some(0);
}

impl Cluster {
    /// Fills the archives, and ends all nodes.
    pub(super) async fn archived_and_down(&mut self) -> Writes {
        let writes = self.load(&self.all(), 6).end().await;
        sleep(Duration::from_secs(40)).await;
        for id in self.all() {
            assert!(self.node(id).archive_status().parts_bytes > 300_000);
            self.crash(id);
        }
        writes
    }

    /// Fills the archives, and crashes one follower. Returns the writes and that node.
    pub(super) async fn archived_with_follower_down(&mut self) -> (Writes, NodeId) {
        let writes = self.archived_and_down().await;
        self.start_all().await;
        self.ready().await;
        let follower = self.other(self.leader(SHARD));
        self.crash(follower);
        (writes, follower)
    }

    pub(super) fn remove_archive(&self, node: NodeId) -> Vec<Original> {
        let disk = &self.machines[&node].disk;
        archive::files(disk).iter().filter_map(|file| Harm::Remove.apply(disk, file)).collect()
    }

    /// The trim cuts inside a block, so it must read that block, and leaves it in place.
    pub(super) async fn trim_first_entry(&self, node: NodeId, writes: &Writes, stream: u64) {
        let ids = writes.added.iter().filter(|((of, _), _)| *of == stream).map(|(_, id)| *id);
        let keep = Keep::From(ids.min().and_then(EntryId::next).unwrap());
        let trim = Trim { keep, approximate: false, limit: None, references: References::Keep };
        let trimmed = self
            .node(node)
            .write(SHARD, Command::Stream(StreamCommand::Trim { key: key(stream), trim }))
            .await;
        assert_eq!(trimmed, Ok(Reply::Count(1)));
    }

    async fn until_repaired(&self, node: NodeId) {
        let is_repaired = |cluster: &Self| {
            cluster.node(node).archive_status().repaired_parts_count > 0
                && archive::is_repaired(cluster)
        };
        self.until("repaired", WITHIN, is_repaired).await;
    }
}

#[test]
fn three_damaged_nodes_repair_each_other_by_the_blocks_concerned_and_none_ends() {
    scenario_with(all_archived, async |cluster| {
        let writes = cluster.archived_and_down().await;
        for (id, harm) in
            cluster.all().into_iter().zip([Harm::Flip(99), Harm::Cut(9), Harm::Remove])
        {
            let disk = &cluster.machines[&id].disk;
            let files = archive::files(disk);
            harm.apply(disk, &files[id.0 as usize % files.len()]).unwrap();
        }
        cluster.start_all().await;
        for id in cluster.all() {
            cluster.until_repaired(id).await;
            let repaired = cluster.node(id).archive_status().repaired_parts_count;
            assert!(repaired <= 6, "one file has no more blocks: {repaired}");
        }
        cluster.settle(&writes).await;
        assert!(cluster.take_ended().is_empty());
    });
}

#[test]
fn a_read_of_lost_blocks_waits_for_their_copies() {
    scenario_with(all_archived, async |cluster| {
        let writes = cluster.archived_and_down().await;
        cluster.remove_archive(NodeId(1));
        cluster.remove_archive(NodeId(2));
        cluster.start_all().await;
        cluster.settle(&writes).await;
        assert!(cluster.take_ended().is_empty());
    });
}

#[test]
fn blocks_that_all_nodes_have_lost_are_refused_and_named_until_a_file_is_put_back() {
    scenario_with(all_archived, async |cluster| {
        let writes = cluster.archived_and_down().await;
        let originals = cluster.all().into_iter().map(|id| cluster.remove_archive(id));
        let originals: Vec<_> = originals.collect();
        cluster.start_all().await;
        cluster.ready().await;
        let node = cluster.node(NodeId(1));
        let refused = Reply::Refused(Refusal::ArchiveDamaged);
        assert_eq!(node.read(SHARD, whole(key(0))).await, Ok(refused));
        let problems = node.diagnosis().problems;
        assert!(problems.iter().any(|it| it.kind == ProblemKind::ArchiveDamage), "{problems:?}");

        assert!(originals[0].iter().all(|it| it.put_back(&cluster.machines[&NodeId(1)].disk)));
        cluster.until("repaired", WITHIN, archive::is_repaired).await;
        cluster.settle(&writes).await;
    });
}

#[test]
fn a_node_whose_log_needs_a_lost_block_ends_once_and_gets_all_lost_blocks_at_its_next_start() {
    scenario_with(all_archived, async |cluster| {
        let (writes, node) = cluster.archived_with_follower_down().await;
        let leader = cluster.leader(SHARD);
        cluster.remove_archive(node);
        for stream in 0..KEYS {
            cluster.trim_first_entry(leader, &writes, stream).await;
        }

        cluster.start(node).await.unwrap();
        let failure = cluster.failure(node, 10).await;
        assert_eq!(failure.exit_code(), 2, "{failure}");
        assert!(failure.to_string().contains("/data/archive/"), "{failure}");
        cluster.crash(node);
        cluster.start(node).await.unwrap();
        cluster.until_repaired(node).await;
        cluster.ready().await;
        cluster.agree().await;
        for number in 0..KEYS {
            let here = cluster.node(node).read(SHARD, whole(key(number))).await;
            assert!(matches!(here, Ok(Reply::Entries(_))), "{here:?}");
        }
        assert!(cluster.take_ended().is_empty());
    });
}

#[test]
fn a_replica_is_not_replaced_from_peers_that_have_lost_the_same_block() {
    scenario_with(all_archived, async |cluster| {
        let (writes, node) = cluster.archived_with_follower_down().await;
        let leader = cluster.leader(SHARD);
        let own_files = cluster.remove_archive(node);
        cluster.trim_first_entry(leader, &writes, 0).await;
        sleep(Duration::from_secs(40)).await;
        for peer in cluster.all().into_iter().filter(|id| *id != node) {
            cluster.crash(peer);
            cluster.remove_archive(peer);
            cluster.start(peer).await.unwrap();
        }
        cluster.start(node).await.unwrap();
        assert_eq!(cluster.failure(node, 20).await.exit_code(), 2);
        cluster.crash(node);
        cluster.start(node).await.unwrap();
        sleep(Duration::from_secs(10)).await;
        assert!(cluster.take_ended().is_empty());

        assert!(own_files.iter().all(|it| it.put_back(&cluster.machines[&node].disk)));
        cluster.until("repaired", WITHIN, archive::is_repaired).await;
        cluster.ready().await;
        cluster.agree().await;
    });
}

/// A node deletes a replica that has moved away, while its repairer waits for slow peers. They have lost
/// the same blocks, so the repairer then looks for the streams of these blocks, which are gone.
#[test]
fn a_repair_that_outlasts_its_replica_does_not_end_the_node() {
    scenario_with(all_archived, async |cluster| {
        cluster.archived_and_down().await;
        cluster.start_all().await;
        cluster.ready().await;
        cluster.grow(None).await;
        cluster.finish_moves().await;
        let drained = cluster.all().into_iter().find(|id| cluster.evicts_streams(*id)).unwrap();
        cluster.crash(drained);
        cluster.ready().await;
        cluster.change(MemberChange::Drain(drained)).await;
        cluster.finish_moves().await;
        for id in cluster.all() {
            cluster.crash(id);
            cluster.remove_archive(id);
        }
        for id in cluster.all_but(drained) {
            cluster.start(id).await.unwrap();
        }
        cluster.ready().await;

        cluster.start(drained).await.unwrap();
        let knows_damage = |it: &Cluster| !it.node(drained).archive_status().damage.is_empty();
        cluster.until("aware of its damage", WITHIN, knows_damage).await;
        cluster.net.slow_down(drained, Duration::from_millis(400));
        let is_deleted = |it: &Cluster| it.machines[&drained].store.root(SHARD).unwrap().is_none();
        cluster.until("deleted", WITHIN, is_deleted).await;
        sleep(WITHIN).await;
        let ended = cluster.take_ended();
        assert!(ended.is_empty(), "{ended:?}");
    });
}
