//! Damaged stores and journals: a node restores itself from its journal or its peers, or refuses to
//! vote.

use std::path::Path;
use std::time::Duration;

use base::{Disk, NodeId, ShardId, SimDisk};
use parking_lot::Mutex;
use shard_api::{ClusterView, Shards};
use store::Memory;

use super::load::{KEYS, Writes, key, whole, write};
use super::{little_journal, scenario, scenario_with};
use crate::cluster::Cluster;

#[test]
fn a_node_whose_data_is_gone_never_votes_under_its_old_id() {
    scenario(async |cluster| {
        let emptied = NodeId(2);
        cluster.crash(emptied);
        cluster.empty(emptied);
        cluster.start(emptied).await.unwrap();
        let failure = cluster.failure(emptied, 10).await;
        assert_eq!(failure.exit_code(), 2, "{failure}");
        assert!(failure.to_string().contains("weir node replace 2"), "{failure}");
    });
}

#[test]
fn a_damaged_shard_is_refilled_by_a_peer_while_the_other_shards_continue() {
    scenario_with(little_journal, async |cluster| {
        let (node, _, writes) = cluster.checkpointed().await;
        cluster.crash(node);
        cluster.machines[&node].store.damage_shard(ShardId(0));
        cluster.start(node).await.unwrap();
        let status = cluster.node(node).status();
        let shards: Vec<_> = status.shards.iter().map(|one| one.shard).collect();
        assert!(!shards.contains(&ShardId(0)), "it must not vote before it is refilled");
        assert!(shards.contains(&ShardId(1)), "the others go on");
        assert!(!status.ready);
        cluster.settle(&writes).await;

        restart_without_peers(cluster, node).await;
        cluster.settle(&writes).await;
    });
}

/// Restored data is the node's own: its next start needs no peer.
async fn restart_without_peers(cluster: &mut Cluster, node: NodeId) {
    cluster.crash(node);
    cluster.start(node).await.unwrap();
    let shards = usize::from(cluster.options.shards) + 1;
    assert_eq!(cluster.node(node).status().shards.len(), shards);
}

/// Waits until a store that was set aside is deleted.
async fn rid_of_damaged(cluster: &Cluster, store: &Memory) {
    let removed = |_: &Cluster| store.aside_count() == 0;
    cluster.until("rid of the damaged store", Duration::from_secs(10), removed).await;
}

/// The error of a node that finds damage while it runs must say what to do.
#[test]
fn a_node_that_finds_damage_asks_for_a_restart_and_is_then_refilled() {
    scenario_with(little_journal, async |cluster| {
        let (_, _, writes) = cluster.checkpointed().await;
        // The restart empties the cache of every node.
        cluster.crash_and_start_all().await;
        cluster.ready().await;
        let shard = ShardId(0);
        let leader = cluster.leader(shard);
        let node = cluster.node(leader);
        (0..1_000).for_each(|at| cluster.machines[&leader].store.damage_some(shard, at));
        let read = tokio::spawn(async move {
            for key in (0..KEYS).map(key).filter(|key| node.shard_of(key) == shard) {
                drop(node.read(shard, whole(key)).await);
            }
        });
        let failure = cluster.failure(leader, 10).await;
        read.abort();
        assert_eq!(failure.exit_code(), 2, "{failure}");
        assert!(failure.to_string().contains("start again: "), "{failure}");
        cluster.crash(leader);
        cluster.start(leader).await.unwrap();
        cluster.settle(&writes).await;
    });
}

/// Only the sweep reads this page, which belongs to data that a shard had before it was refilled.
/// If the store were not set aside, the page would end the node after each start.
#[test]
fn a_store_with_an_unreadable_page_is_set_aside_at_the_next_start() {
    scenario_with(little_journal, async |cluster| {
        let (node, others, writes) = cluster.checkpointed().await;
        let store = cluster.machines[&node].store.clone();
        store.damage_unseen();
        let writes = Mutex::new(writes);
        for value in (u64::MAX - 2 * KEYS)..(u64::MAX - KEYS) {
            write(&cluster.node(others[0]), value, &writes).await;
        }
        let failure = cluster.failure(node, 60).await;
        assert_eq!(failure.exit_code(), 2, "{failure}");
        assert!(failure.to_string().contains("start again: "), "{failure}");
        cluster.crash(node);
        cluster.start(node).await.unwrap();
        assert_eq!(store.aside_count(), 1, "kept until there is a replacement of every shard");
        cluster.settle(&writes.into_inner()).await;
        rid_of_damaged(cluster, &store).await;
    });
}

#[test]
fn a_store_that_does_not_open_is_set_aside_and_refilled_before_its_node_votes() {
    scenario_with(little_journal, async |cluster| {
        let (node, others, writes) = cluster.checkpointed().await;
        let store = cluster.machines[&node].store.clone();
        cluster.crash(node);
        cluster.crash(others[0]);
        store.make_unreadable();
        cluster.start(node).await.unwrap();
        let status = cluster.node(node).status();
        assert!(status.shards.is_empty(), "it must not vote before it is refilled: {status:#?}");
        assert!(!status.ready);
        assert_eq!(store.aside_count(), 1, "kept until there is a replacement of every shard");
        // One other node runs. It and this node are a majority, once this node votes again.
        cluster.settle(&writes).await;
        rid_of_damaged(cluster, &store).await;
        cluster.start(others[0]).await.unwrap();
        cluster.settle(&writes).await;

        restart_without_peers(cluster, node).await;
        cluster.settle(&writes).await;
    });
}

#[test]
fn a_shard_without_a_checkpoint_is_rebuilt_from_the_journal() {
    scenario(async |cluster| {
        let node = cluster.other(cluster.leader(ShardId(0)));
        let writes = Mutex::<Writes>::default();
        for value in 0..2 * KEYS {
            write(&cluster.node(node), value, &writes).await;
        }
        let status = cluster.node(node).status();
        // The meta group may have one: it saves its members soon after the cluster has formed.
        let unsaved = Vec::from_iter(status.shards.iter().filter(|it| it.checkpoint_index == 0));
        let data_count = unsaved.iter().filter(|it| !it.shard.is_meta()).count();
        assert_eq!(data_count, usize::from(cluster.options.shards), "{status:#?}");
        let store = cluster.machines[&node].store.clone();
        cluster.crash(node);
        store.make_unreadable();
        cluster.start(node).await.unwrap();
        // Data shards start once the meta group has told the cluster's format. A copy from a peer would be a checkpoint.
        for before in unsaved {
            let runs = |cluster: &Cluster| {
                cluster.node(node).status().shards.iter().any(|it| it.shard == before.shard)
            };
            cluster.until("running", Duration::from_secs(30), runs).await;
            assert_eq!(cluster.replica(node, before.shard).checkpoint_index, 0);
        }
        rid_of_damaged(cluster, &store).await;
        cluster.settle(&writes.into_inner()).await;
    });
}

/// The follower's witness doesn't yet know of entries that were acknowledged less than 100 ms ago.
/// If such entries are lost, the journal looks torn at its end, and is cut there.
#[test]
fn a_follower_that_lost_newly_acknowledged_entries_gets_them_again() {
    scenario(async |cluster| {
        let shard = ShardId(0);
        let leader = cluster.leader(shard);
        let follower = cluster.other(leader);
        let writes = Mutex::<Writes>::default();
        let node = cluster.node(leader);
        let disk = cluster.machines[&follower].disk.clone();
        let is_of_shard = |value: &u64| node.shard_of(&key(value % KEYS)) == shard;
        let mut values = (0..).filter(is_of_shard);
        for value in values.by_ref().take(80) {
            write(&node, value, &writes).await;
        }
        // What is written right after a witness is in the next one only.
        let witness = || disk.bytes(Path::new("/data/witness")).unwrap();
        let last_witness = witness();
        while witness() == last_witness {
            write(&node, values.next().unwrap(), &writes).await;
        }
        for value in values.take(5) {
            write(&node, value, &writes).await;
        }
        let level = |cluster: &Cluster| {
            let lag = cluster.replica(leader, shard).lag;
            lag.iter().filter(|(of, _)| *of == follower).all(|(_, behind)| *behind == 0)
        };
        cluster.until("in step with its leader", Duration::from_secs(1), level).await;
        let before = cluster.replica(leader, shard);
        cluster.crash(follower);
        cut_newest(&disk);
        // Its leader must not send the entries before anybody has looked.
        cluster.net.isolate(follower);
        cluster.start(follower).await.unwrap();
        let lacks = |cluster: &Cluster| {
            let last = cluster.replica(follower, shard).last_index;
            (1..before.last_index).contains(&last)
        };
        cluster.until("found to lack entries", Duration::from_secs(1), lacks).await;
        cluster.net.heal();
        cluster.settle(&writes.into_inner()).await;
        let term = cluster.replica(leader, shard).term;
        assert_eq!(term, before.term, "nobody had to be elected for that");
    });
}

/// Zeroes the last bytes of a journal, as if they had never been written.
fn cut_newest(disk: &SimDisk) {
    let dir = Path::new("/data/journal");
    let names = disk.list(dir).unwrap();
    let newest = names.iter().rfind(|name| name.starts_with("segment-")).unwrap();
    let cut = |bytes: &mut Vec<u8>| {
        let end = bytes.iter().rposition(|byte| *byte != 0).unwrap();
        bytes[end - 300..=end].fill(0);
    };
    disk.tamper(&dir.join(newest), cut).unwrap();
}
