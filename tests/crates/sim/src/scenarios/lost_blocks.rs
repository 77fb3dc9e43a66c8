//! Blocks that every replica has lost cost their entries, and nothing else.

use std::time::Duration;

use base::{EntryId, NodeId};
use bytes::Bytes;
use shard_api::problem::ProblemKind;
use shard_api::{AdminError, ClusterView, Management, Shards};
use streams::command::{Command, Keep, KeyCommand, References, StreamCommand, Trim};
use streams::error::Refusal;
use streams::lost::LostEntries;
use streams::query::Query;
use streams::reply::Reply;
use tokio::time::{Instant, sleep};

use super::archive::{SHARD, WITHIN, all_archived};
use super::load::{KEYS, Writes, key, whole};
use super::{append, scenario_with};
use crate::cluster::Cluster;
use crate::faults::archive;
use crate::promotion::{Survivor, add_standby};

const DAMAGED: Reply<streams::reply::Entry> = Reply::Refused(Refusal::ArchiveDamaged);

/// A trim that must read the first block of a stream.
fn cut_first_block(writes: &Writes, stream: u64) -> Command {
    let ids = writes.added.iter().filter(|((of, _), _)| *of == stream).map(|(_, id)| *id);
    let keep = Keep::From(ids.min().and_then(EntryId::next).unwrap());
    let trim = Trim { keep, approximate: false, limit: None, references: References::Keep };
    Command::Stream(StreamCommand::Trim { key: key(stream), trim })
}

impl Cluster {
    /// Starts all nodes without their archives.
    async fn start_without_archives(&mut self) {
        self.all().into_iter().for_each(|id| drop(self.remove_archive(id)));
        self.start_all().await;
    }

    /// Restarts the nodes that have ended because their logs need a lost block.
    async fn restart_ended(&mut self) {
        for (id, _, failure) in self.take_ended() {
            self.restart_after(id, &failure.to_string()).await;
        }
    }

    async fn restart_after(&mut self, id: NodeId, failure: &str) {
        assert!(failure.contains(archive::ARCHIVE_DIR), "{failure}");
        self.crash(id);
        self.start(id).await.unwrap();
    }

    async fn write_off_at(&self, node: NodeId) -> Result<Vec<LostEntries>, AdminError> {
        self.call(node, async |node| node.write_off(false).await).await
    }

    /// Does what an operator does, until no node knows of damage.
    async fn write_off_all(&mut self) -> Vec<LostEntries> {
        let deadline = Instant::now() + 2 * WITHIN;
        let mut lost = Vec::new();
        while lost.is_empty() || !archive::is_repaired(self) || !self.are_running_nodes_ready() {
            self.restart_ended().await;
            for id in self.up() {
                lost.extend(self.write_off_at(id).await.unwrap_or_default());
            }
            sleep(Duration::from_secs(2)).await;
            self.wait_longer("written off", deadline).await;
        }
        lost
    }

    /// Checks that all replicas are equal, and lack only acknowledged entries that were written off.
    async fn check_rest(&self, writes: &Writes, lost: &[LostEntries]) {
        self.agree().await;
        let node = self.node(self.up()[0]);
        for number in 0..KEYS {
            let Ok(Reply::Entries(entries)) = node.read(SHARD, whole(key(number))).await else {
                panic!("seed {}: stream {number} can't be read", self.seed());
            };
            let of_stream = lost.iter().filter(|it| it.key == key(number));
            let is_lost =
                |id: &EntryId| of_stream.clone().any(|it| (it.first..=it.last).contains(id));
            let added = writes.added.iter().filter(|((of, _), _)| *of == number).map(|(_, id)| *id);
            let mut expected: Vec<_> = added.filter(|id| !is_lost(id)).collect();
            expected.sort();
            assert!(!expected.is_empty(), "the open block is not in the archive");
            assert_eq!(entries.iter().map(|entry| entry.id).collect::<Vec<_>>(), expected);
        }
    }

    /// Makes all replicas stop at a committed trim, as if the leader had lost its block only after it
    /// had checked it.
    async fn stuck(&mut self) -> Writes {
        let writes = self.archived_and_down().await;
        self.start_all().await;
        self.ready().await;
        self.processes().for_each(|process| process.node.hold_checkpoints(true));
        self.trim_first_entry(self.leader(SHARD), &writes, 0).await;
        self.agree().await;
        self.all().into_iter().for_each(|id| self.crash(id));
        for id in self.all() {
            self.remove_archive(id);
            // A node that knows the trim to be committed meets the lost block during its start already.
            if let Err(failure) = self.start(id).await {
                self.restart_after(id, &failure.to_string()).await;
            }
        }
        let is_stuck = |cluster: &Self, id| {
            let problems = cluster.node(id).diagnosis().problems;
            problems.iter().any(|it| {
                it.kind == ProblemKind::Damage && it.cause.to_string().contains("lost block")
            })
        };
        let deadline = Instant::now() + WITHIN;
        while self.up().into_iter().filter(|id| is_stuck(self, *id)).count() < 2 {
            self.restart_ended().await;
            self.wait_longer("stuck", deadline).await;
        }
        writes
    }
}

#[test]
fn a_write_that_needs_a_lost_block_is_refused_and_the_shard_goes_on() {
    scenario_with(all_archived, async |cluster| {
        let writes = cluster.archived_and_down().await;
        cluster.start_without_archives().await;
        cluster.ready().await;
        for id in cluster.all() {
            let node = cluster.node(id);
            assert_eq!(node.write(SHARD, cut_first_block(&writes, 0)).await, Ok(DAMAGED));
            append(&node, key(0), "later").await;
            append(&node, Bytes::from("other"), "later").await;
        }
        let node = cluster.node(NodeId(1));
        let names_stream = |cluster: &Cluster| {
            let problems = cluster.node(NodeId(1)).diagnosis().problems;
            problems.iter().any(|it| it.cause.to_string().contains("entries of the stream \"key-"))
        };
        cluster.until("named", WITHIN, names_stream).await;
        let removed =
            node.write(SHARD, Command::Key(KeyCommand::Delete { keys: vec![key(0)] })).await;
        assert_eq!(removed, Ok(Reply::Count(1)));
        assert_eq!(node.read(SHARD, Query::Length { key: key(0) }).await, Ok(Reply::Count(0)));
        cluster.agree().await;
        assert!(cluster.take_ended().is_empty());
    });
}

#[test]
fn a_write_off_removes_only_the_lost_entries_and_waits_for_every_replica() {
    scenario_with(all_archived, async |cluster| {
        let writes = cluster.archived_and_down().await;
        cluster.start_without_archives().await;
        cluster.ready().await;
        cluster.crash(NodeId(3));
        sleep(Duration::from_secs(10)).await;
        assert_eq!(cluster.node(NodeId(1)).read(SHARD, whole(key(0))).await, Ok(DAMAGED));
        sleep(Duration::from_secs(5)).await;
        let refusal = cluster.write_off_at(NodeId(1)).await.unwrap_err();
        assert!(refusal.to_string().contains("node 3 has not confirmed"), "{refusal}");

        cluster.start(NodeId(3)).await.unwrap();
        let lost = cluster.write_off_all().await;
        cluster.check_rest(&writes, &lost).await;
        assert!(cluster.take_ended().is_empty());
    });
}

#[test]
fn a_stuck_shard_works_again_after_a_write_off_and_its_replicas_are_equal() {
    scenario_with(all_archived, async |cluster| {
        let writes = cluster.stuck().await;
        let lost = cluster.write_off_all().await;
        cluster.check_rest(&writes, &lost).await;
        cluster.crash_and_start_all().await;
        cluster.ready().await;
        cluster.check_rest(&writes, &lost).await;
        append(&cluster.node(NodeId(1)), key(0), "later").await;
        assert!(cluster.take_ended().is_empty());
    });
}

#[test]
fn a_write_off_survives_a_power_cut_before_any_replica_has_applied_it() {
    scenario_with(all_archived, async |cluster| {
        let writes = cluster.stuck().await;
        let deadline = Instant::now() + WITHIN;
        let mut lost = Vec::new();
        while lost.is_empty() {
            cluster.restart_ended().await;
            lost = cluster.write_off_at(NodeId(1)).await.unwrap_or_default();
            cluster.wait_longer("written off", deadline).await;
        }
        cluster.crash_and_start_all().await;
        let works = |it: &Cluster| it.are_running_nodes_ready() && archive::is_repaired(it);
        while !works(cluster) {
            cluster.restart_ended().await;
            cluster.wait_longer("ready", deadline + WITHIN).await;
        }
        cluster.check_rest(&writes, &lost).await;
    });
}

#[test]
fn a_standby_that_is_promoted_during_a_write_off_is_refused_or_lacks_only_those_entries() {
    scenario_with(all_archived, async |cluster| {
        let standby = add_standby(cluster).await;
        let writes = cluster.stuck().await;
        let deadline = Instant::now() + 2 * WITHIN;
        let mut lost = Vec::new();
        let mut survivors = Vec::new();
        while lost.is_empty() || !archive::is_repaired(cluster) || !cluster.has_equal_replicas() {
            cluster.restart_ended().await;
            let asked = cluster.one_of(&cluster.up()).unwrap();
            lost.extend(cluster.write_off_at(asked).await.unwrap_or_default());
            sleep(cluster.below(500)).await;
            survivors.push(Survivor::of(cluster, standby, false));
            cluster.wait_longer("written off", deadline).await;
        }
        sleep(Duration::from_secs(2)).await;
        survivors.push(Survivor::of(cluster, standby, true));
        cluster.all().into_iter().for_each(|id| cluster.crash(id));
        for survivor in survivors {
            if let Some(mut new) = survivor.promote(cluster).await {
                new.check_rest(&writes, &lost).await;
                new.kill(standby);
            }
        }
    });
}
