//! An entry that a producer adds under its own id is added once, whichever node leads when the
//! producer retries. A node learns the ids of earlier entries from the log, from a snapshot, or
//! from a checkpoint.

use std::time::Duration;

use base::{EntryId, NodeId, ShardId};
use bytes::Bytes;
use shard_api::{ClusterView, Pipeline, ProposeError, Shards};
use streams::Texts;
use streams::command::{Add, AddId, Command, Producer, StreamCommand};
use streams::reply::Reply;
use tokio::time::Instant;

use super::{little_journal, options, run, scenario_with};
use crate::cluster::Cluster;

const IDS: u64 = 40;

/// A stream that nobody else writes to.
const STREAM: Bytes = Bytes::from_static(b"once");

/// Adds all entries of a producer through a node, and returns the ids of the replies.
async fn produce(cluster: &Cluster, on: NodeId) -> Vec<EntryId> {
    let node = cluster.node(on);
    let mut entries = Vec::new();
    for number in 0..IDS {
        let id = Bytes::from(number.to_string());
        let add = Add {
            key: STREAM,
            id: AddId::Auto,
            fields: Texts::of([Bytes::from_static(b"f"), id.clone()]),
            must_exist: false,
            trim: None,
            producer: Some(Producer::new(Bytes::from_static(b"p"), id)),
            last_id: None,
        };
        match node.write(node.shard_of(&STREAM), Command::Add(add)).await {
            Ok(Reply::Added(id)) => entries.push(id),
            other => panic!("seed {}: {other:?}", cluster.seed()),
        }
    }
    entries
}

/// Crashes the leader of a shard, and waits for another one. Returns the crashed node.
async fn lose_leader(cluster: &mut Cluster, shard: ShardId) -> NodeId {
    let lost = cluster.leader(shard);
    cluster.crash(lost);
    let another = |cluster: &Cluster| cluster.known_leader(shard).is_some();
    cluster.until("led by another node", Duration::from_secs(30), another).await;
    lost
}

#[test]
fn a_producer_that_retries_gets_the_same_ids_from_every_later_leader() {
    scenario_with(little_journal, async |cluster| {
        let seed = cluster.seed();
        let shard = cluster.node(NodeId(1)).shard_of(&STREAM);
        let away = cluster.other(cluster.leader(shard));
        cluster.crash(away);
        let first = produce(cluster, cluster.all_but(away)[0]).await;
        // Enough load that the absent node needs a snapshot.
        let writes = cluster.load(&cluster.all_but(away), 10).end().await;
        cluster.start(away).await.unwrap();
        cluster.settle(&writes).await;
        let deadline = Instant::now() + Duration::from_secs(600);
        while cluster.leader(shard) != away {
            assert!(Instant::now() < deadline, "seed {seed}: {away} never leads");
            let lost = lose_leader(cluster, shard).await;
            cluster.start(lost).await.unwrap();
            cluster.ready().await;
        }
        assert_eq!(produce(cluster, away).await, first, "seed {seed}: led by who was away");
        let lost = lose_leader(cluster, shard).await;
        let living = cluster.all_but(lost);
        assert_eq!(produce(cluster, living[0]).await, first, "seed {seed}: the leader lost");
        cluster.start(lost).await.unwrap();
        cluster.ready().await;
        cluster.crash_and_start_all().await;
        cluster.ready().await;
        assert_eq!(produce(cluster, NodeId(1)).await, first, "seed {seed}: all started again");
        cluster.agree().await;
    });
}

#[test]
fn a_write_that_is_refused_while_the_cluster_forms_is_not_overtaken_by_its_pipeline() {
    run(options(1), async |mut cluster| {
        cluster.start_all().await;
        let node = cluster.node(NodeId(1));
        let pipeline = Pipeline::default();
        let write = |command| node.write_next(&pipeline, node.shard_of(&STREAM), command);
        // It needs a format, which the node has yet to learn.
        let newer = Command::Stream(StreamCommand::TidyLinks { key: STREAM });
        assert_eq!(write(newer).await, Err(ProposeError::Expired));
        cluster.ready().await;
        let add = Add { key: STREAM, fields: Texts::of(["f", "v"]), ..Add::default() };
        assert_eq!(write(Command::Add(add)).await, Err(ProposeError::Expired));
    });
}
