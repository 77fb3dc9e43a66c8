//! A cluster that was formed with one shard on three nodes grows to nine of each. For three times
//! the appends, each node then applies as many as before, and sends about as many frames.

use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, SLOTS_COUNT, ShardId, SlotId};
use futures::future::join_all;
use shard_api::{ClusterView, Shards};
use streams::query::Query;
use streams::reply::Reply;

use super::scenario_with;
use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::pipe::Delay;

/// The load on one shard.
const CONNECTIONS: usize = 8;
const PIPELINE: usize = 8;
const TURNS: usize = 25;

/// What the busiest node has done; frames are the average of all nodes.
#[derive(Debug)]
struct Work {
    appends: usize,
    applied: u64,
    syncs: u64,
    frames: u64,
}

/// Puts the same load on every shard, at its leader, as cluster-aware clients do.
async fn measure(cluster: &Cluster, name: &str) -> Work {
    let map = cluster.node(NodeId(1)).map();
    let key_of = |shard| {
        (0..)
            .map(|it| format!("{name}{it}"))
            .find(|it| map.shard_of(it.as_bytes()) == shard)
            .unwrap()
    };
    let syncs = || cluster.machines.values().map(|it| it.disk.syncs()).collect::<Vec<_>>();
    let syncs_before = syncs();
    let frames_before = cluster.net.frames_sent();
    let client = async |(shard, number): (ShardId, usize)| {
        let delay: Delay = Arc::new(move || Duration::from_micros(40 * number as u64));
        let mut connection = Connection::open(&cluster.process(cluster.leader(shard)), &delay);
        let key = key_of(shard);
        for _ in 0..TURNS {
            let replies = connection.send(&vec![vec!["XADD", &key, "*", "f", "v"]; PIPELINE]).await;
            assert_eq!(replies.iter().filter(|it| it.as_error().is_none()).count(), PIPELINE);
        }
    };
    let clients = map.shards().flat_map(|shard| (0..CONNECTIONS).map(move |it| (shard, it)));
    join_all(clients.map(client)).await;
    let syncs = syncs().into_iter().zip(syncs_before).map(|(after, before)| after - before).max();
    let frames = (cluster.net.frames_sent() - frames_before) / cluster.all().len() as u64;
    cluster.agree().await;
    let mut applied = 0;
    for node in cluster.processes().map(|process| &process.node) {
        let mut here = 0;
        for shard in node.outline().shards.iter().map(|it| it.shard).filter(|it| !it.is_meta()) {
            let length = node.read_here(shard, Query::Length { key: key_of(shard).into() }).await;
            let Ok(Reply::Count(length)) = length else { panic!("{length:?}") };
            here += length;
        }
        applied = applied.max(here);
    }
    let appends = usize::from(map.len()) * CONNECTIONS * PIPELINE * TURNS;
    Work { appends, applied, syncs: syncs.unwrap(), frames }
}

/// Cuts each shard into three.
async fn split_all(cluster: &Cluster) {
    let map = cluster.node(NodeId(1)).map();
    for shard in map.shards() {
        let first = map.slots_of(shard).unwrap().0;
        let third = SLOTS_COUNT / map.len() / 3;
        for cut in [first.0 + 2 * third, first.0 + third] {
            cluster.split(shard, SlotId(cut)).await;
        }
    }
    cluster.finish_moves().await;
}

#[test]
fn nine_nodes_carry_three_times_the_appends_of_three_and_none_applies_more() {
    let options = |options: &mut crate::options::Options| {
        (options.shards, options.checkpoint_bytes) = (1, 8 << 20);
        options.delay = (Duration::ZERO, Duration::from_micros(100));
    };
    scenario_with(options, async |cluster| {
        split_all(cluster).await;
        let three = measure(cluster, "three").await;
        split_all(cluster).await;
        for _ in 0..6 {
            cluster.grow(None).await;
        }
        cluster.set_clocks();
        cluster.finish_moves().await;
        let nine = measure(cluster, "nine").await;
        println!("three nodes: {three:?}\nnine nodes: {nine:?}");
        assert_eq!((nine.appends, nine.applied), (3 * three.appends, three.applied));
        assert!(4 * nine.frames <= 5 * three.frames);
        // On three nodes, all shards have the same voters, fall into step, and share more syncs.
        assert!(nine.syncs <= 3 * three.syncs);
    });
}
