//! Snapshots and moves that are interrupted, and followers that have most of a shard already.

use std::time::Duration;

use base::{NodeId, ShardId};
use shard_api::ClusterView;
use tokio::time::sleep;

use super::{append, little_journal, scenario_with};
use crate::cluster::{Cluster, MOVE_BYTES_PER_SECOND};
use crate::options::Options;

const SHARD: ShardId = ShardId(0);

/// What a move copies in a second.
const SECOND_BYTES: u64 = MOVE_BYTES_PER_SECOND;

const ENTRY_BYTES: u64 = SECOND_BYTES / 8;

/// Runs a scenario with one shard: once with all blocks in sled, and once with the archive.
fn with_and_without_archive(test: impl AsyncFn(&mut Cluster) + Sync) {
    for archive_budget in [None, Some(0)] {
        let change = |options: &mut Options| {
            little_journal(options);
            options.shards = 1;
            options.archive_budget = archive_budget;
        };
        scenario_with(change, &test);
    }
}

impl Cluster {
    /// Appends so many bytes to one stream, and waits for the checkpoints.
    async fn write_history(&self, bytes: u64) {
        let node = self.node(self.leader(SHARD));
        for _ in 0..bytes / ENTRY_BYTES {
            append(&node, "s".into(), vec![7; usize::try_from(ENTRY_BYTES).unwrap()]).await;
        }
        sleep(Duration::from_secs(3)).await;
    }

    fn runs_shard(&self, node: NodeId) -> bool {
        self.node(node).outline().shards.iter().any(|it| it.shard == SHARD)
    }

    /// Begins to move the shard from a follower to a new node, and waits until that copies it.
    async fn begin_move(&mut self) -> NodeId {
        let follower = self.other(self.leader(SHARD));
        let new = self.grow(Some(follower)).await;
        self.wait_for_bytes(self.net.bulk_bytes() + ENTRY_BYTES).await;
        new
    }

    /// Waits until all transfers together have sent so many bytes.
    async fn wait_for_bytes(&self, bytes: u64) {
        self.until("sent", Duration::from_secs(30), |it| it.net.bulk_bytes() >= bytes).await;
    }

    /// Waits until a node runs the shard and has deleted its inbox, and all replicas agree.
    async fn wait_for_copy(&self, node: NodeId) {
        self.until("copied", Duration::from_secs(30), |it| it.runs_shard(node)).await;
        self.agree().await;
        let store = &self.machines[&node].store;
        let is_deleted = |_: &Self| store::Store::root(store, SHARD.inbox()).unwrap().is_none();
        self.until("without an inbox", Duration::from_secs(5), is_deleted).await;
    }
}

#[test]
fn a_follower_that_was_away_gets_only_what_is_new() {
    with_and_without_archive(async |cluster| {
        cluster.write_history(4 * SECOND_BYTES).await;
        let follower = cluster.other(cluster.leader(SHARD));
        cluster.crash(follower);
        cluster.write_history(SECOND_BYTES).await;
        // With so little journal, a follower that runs may have needed a snapshot, too.
        let sent_before = cluster.net.bulk_bytes();
        cluster.start(follower).await.unwrap();
        cluster.wait_for_copy(follower).await;
        let sent = cluster.net.bulk_bytes() - sent_before;
        assert!((SECOND_BYTES..2 * SECOND_BYTES).contains(&sent), "{sent} bytes");
    });
}

#[test]
fn a_snapshot_arrives_although_no_connection_lasts_for_all_of_it() {
    with_and_without_archive(async |cluster| {
        let follower = cluster.other(cluster.leader(SHARD));
        cluster.crash(follower);
        cluster.write_history(8 * SECOND_BYTES).await;
        cluster.start(follower).await.unwrap();
        let applied = cluster.replica(cluster.leader(SHARD), SHARD).applied_index;
        let has_arrived = |it: &Cluster| {
            // Five calls and their replies carry less than half of it.
            if !it.net.is_cut_pending() {
                it.net.cut_transfer(11);
            }
            it.replica(follower, SHARD).applied_index >= applied
        };
        cluster.until("installed", Duration::from_secs(30), has_arrived).await;
        cluster.net.cut_transfer(0);
        cluster.wait_for_copy(follower).await;
    });
}

#[test]
fn a_move_resumes_after_cut_links_and_from_another_sender() {
    with_and_without_archive(async |cluster| {
        let size = 8 * SECOND_BYTES;
        cluster.write_history(size).await;
        // A follower may have needed a snapshot of that history.
        let start = cluster.net.bulk_bytes();
        let new = cluster.begin_move().await;
        for seconds in [2, 5] {
            cluster.wait_for_bytes(start + seconds * SECOND_BYTES).await;
            cluster.all_but(new).into_iter().for_each(|peer| cluster.net.cut(peer, new));
        }
        cluster.wait_for_bytes(start + 9 * SECOND_BYTES).await;
        let sender = cluster.node(new).diagnosis().copies[0].from;
        cluster.crash(sender);
        cluster.until("copied", Duration::from_secs(30), |it| it.runs_shard(new)).await;
        let sent = cluster.net.bulk_bytes() - start;
        // All before the first cut may be lost, and then what waits for a put.
        assert!(sent < size + 5 * SECOND_BYTES, "{sent} bytes after {start}");
        cluster.start(sender).await.unwrap();
        cluster.finish_moves().await;
        cluster.wait_for_copy(new).await;
    });
}

#[test]
fn a_move_resumes_after_a_power_cut_of_its_receiver() {
    with_and_without_archive(async |cluster| {
        let size = 9 * SECOND_BYTES;
        cluster.write_history(size).await;
        let start = cluster.net.bulk_bytes();
        let new = cluster.begin_move().await;
        cluster.wait_for_bytes(start + 2 * SECOND_BYTES).await;
        cluster.all_but(new).into_iter().for_each(|peer| cluster.net.cut(peer, new));
        cluster.wait_for_bytes(start + 9 * SECOND_BYTES).await;
        cluster.crash(new);
        let before = cluster.net.bulk_bytes();
        cluster.start(new).await.unwrap();
        cluster.until("copied", Duration::from_secs(30), |it| it.runs_shard(new)).await;
        let sent = cluster.net.bulk_bytes() - before;
        assert!(sent < size - 3 * SECOND_BYTES, "{sent} bytes");
        cluster.finish_moves().await;
        cluster.wait_for_copy(new).await;
    });
}
