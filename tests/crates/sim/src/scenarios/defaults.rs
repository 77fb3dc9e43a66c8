//! Defaults by key prefix: they hold across a split, a failover and a restart, and delete no stream
//! early.

use std::time::Duration;

use base::{NodeId, ShardId, SlotId};
use bytes::Bytes;
use shard_api::defaults::DefaultsChange;
use shard_api::{ClusterView, Shards};
use streams::defaults::PrefixDefaults;
use streams::query::Query;
use streams::reply::Reply;
use tokio::time::{Instant, sleep};

use super::{append, scenario_with};
use crate::cluster::Cluster;

const IDLE: Duration = Duration::from_secs(20);

/// More than the clocks of the nodes differ by.
const CLOCKS_APART: Duration = Duration::from_secs(2);

/// Keys on either side of the middle slot.
const IDLE_KEYS: [&str; 2] = ["chat:{a}", "chat:{b}"];
const EXEMPT_KEYS: [&str; 2] = ["chat:vip{a}", "other{b}"];

/// Sets the IDLE-MS of a prefix through a node, or none.
async fn set(cluster: &Cluster, on: NodeId, prefix: &'static str, idle: Option<Duration>) {
    let idle_ms = idle.map(|idle| idle.as_millis() as u64);
    let defaults = PrefixDefaults { prefix: prefix.into(), idle_ms, ..PrefixDefaults::default() };
    let change = DefaultsChange::Set(defaults);
    let existed = cluster.call(on, async |node| node.change_defaults(change).await).await;
    assert_eq!(existed, Ok(false), "seed {}", cluster.seed());
}

/// How many of these keys exist; `None` if a shard doesn't answer.
async fn existing(cluster: &Cluster, on: NodeId, keys: [&'static str; 2]) -> Option<u64> {
    let node = cluster.node(on);
    let mut count = 0;
    for key in keys.map(Bytes::from) {
        let exists = node.read(node.shard_of(&key), Query::Exists { keys: vec![key] }).await;
        let Ok(Reply::Count(exists)) = exists else { return None };
        count += exists;
    }
    Some(count)
}

#[test]
fn idle_streams_go_on_time_after_a_split_and_a_failover() {
    scenario_with(
        |options| options.shards = 1,
        async |cluster| {
            let seed = cluster.seed();
            for key in IDLE_KEYS.into_iter().chain(EXEMPT_KEYS) {
                append(&cluster.node(NodeId(1)), key.into(), "v").await;
            }
            let earliest = Instant::now() + IDLE - CLOCKS_APART;
            set(cluster, NodeId(2), "chat:vip", None).await;
            set(cluster, NodeId(3), "chat:", Some(IDLE)).await;
            cluster.split(ShardId(0), SlotId(8192)).await;
            cluster.ready().await;
            let lost = cluster.leader(ShardId(1));
            cluster.crash(lost);
            let reader = cluster.other(lost);
            loop {
                match existing(cluster, reader, IDLE_KEYS).await {
                    None | Some(2) => {}
                    Some(count) => {
                        assert!(Instant::now() >= earliest, "seed {seed}: a stream went early");
                        if count == 0 {
                            break;
                        }
                    }
                }
                assert!(Instant::now() < earliest + IDLE, "seed {seed}: an idle stream stays");
                sleep(Duration::from_millis(500)).await;
            }
            cluster.start(lost).await.unwrap();
            cluster.crash_and_start_all().await;
            cluster.ready().await;
            cluster.agree().await;
            assert_eq!(existing(cluster, lost, EXEMPT_KEYS).await, Some(2), "seed {seed}");
            let listed = cluster.call(lost, async |node| node.defaults().await).await;
            assert_eq!(listed.map(|all| all.len()), Ok(2), "seed {seed}");
        },
    );
}
