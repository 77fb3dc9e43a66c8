//! Shards that are split while they work.

use std::time::Duration;

use base::{NodeId, ShardId, SlotId, slot_of};
use futures::future::join_all;
use resp::Value;
use shard_api::{ClusterView, Management, SplitStage};
use store::Store;
use tokio::time::sleep;

use super::load::{KEYS, key};
use super::{append, little_journal, scenario_with};
use crate::cluster::Cluster;
use crate::options::Options;

pub(super) const OLD: ShardId = ShardId(0);
const NEW: ShardId = ShardId(1);
pub(super) const MIDDLE: SlotId = SlotId(8192);

/// Keys on either side of [`MIDDLE`].
pub(super) const STAYS: &str = "b";
pub(super) const DEPARTS: &str = "a";

pub(super) fn one_shard(options: &mut Options) {
    options.shards = 1;
}

impl Cluster {
    pub(super) async fn begin_split(&self, shard: ShardId, cut: SlotId) {
        self.call(self.up()[0], async |node| node.split_shard(shard, cut).await).await.unwrap();
    }

    /// Splits a shard, and waits until every running node routes by the new map.
    pub(super) async fn split(&self, shard: ShardId, cut: SlotId) {
        let count = self.shards_count() + 1;
        self.begin_split(shard, cut).await;
        self.split_ends(count).await;
    }

    pub(super) async fn split_ends(&self, count: u16) {
        let is_done = |it: &Self| {
            let mut nodes = it.processes().map(|process| &process.node);
            nodes.all(|node| node.outline().split.is_none() && node.map().len() == count)
        };
        self.until("split", Duration::from_secs(60), is_done).await;
    }
}

#[test]
fn the_keys_of_these_scenarios_are_on_both_sides() {
    assert!(slot_of(STAYS.as_bytes()) < MIDDLE && slot_of(DEPARTS.as_bytes()) >= MIDDLE);
    let departing = (0..KEYS).filter(|number| slot_of(&key(*number)) >= MIDDLE).count() as u64;
    assert!((1..KEYS).contains(&departing));
}

#[test]
fn a_split_under_load_gives_no_error_and_pauses_for_less_than_a_second() {
    scenario_with(one_shard, async |cluster| {
        let split = async |cluster: &mut Cluster| cluster.split(OLD, MIDDLE).await;
        let writes = cluster.load_during(&cluster.all(), split).await;
        assert!(writes.unknown.is_empty() && writes.refused.is_empty(), "{writes:?}");
        assert!(writes.longest < Duration::from_secs(1), "{:?}", writes.longest);
        let keys = [OLD, NEW].map(|shard| cluster.replica(NodeId(1), shard).keys);
        assert!(keys[0] > 0 && keys[1] > 0 && keys[0] + keys[1] == KEYS, "{keys:?}");
    });
}

/// DEL names keys of both sides. If a later command overtook it, or it an earlier one, a count would
/// differ.
#[test]
fn pipelined_commands_keep_their_order_across_a_split() {
    scenario_with(one_shard, async |cluster| {
        let client = async |node: NodeId| {
            let [stays, departs] = [STAYS, DEPARTS].map(|tag| format!("{{{tag}}}{node}"));
            let first = vec!["INCR", &stays];
            let second = vec!["INCR", &departs];
            let turn = [first, second.clone(), second, vec!["DEL", &stays, &departs]];
            let requests = [turn.clone(), turn.clone(), turn].concat();
            let expected =
                [1, 1, 2, 2].repeat(3).into_iter().map(Value::Integer).collect::<Vec<_>>();
            let mut connection = cluster.connect(node);
            while cluster.node(node).map().len() == 1 {
                assert_eq!(connection.send(&requests).await, expected, "seed {}", cluster.seed());
            }
        };
        tokio::join!(join_all(cluster.all().into_iter().map(client)), cluster.split(OLD, MIDDLE));
    });
}

#[test]
fn joined_appends_are_divided_by_a_split_and_each_gets_its_own_reply() {
    scenario_with(one_shard, async |cluster| {
        let client = async |node: NodeId| {
            let [stays, departs] = [STAYS, DEPARTS].map(|tag| format!("{{{tag}}}{node}"));
            // Behind these ids, each stream numbers its entries by itself.
            let starts = [
                format!("XADD {stays} 7000000000000-0 f v"),
                format!("XADD {departs} 8000000000000-0 f v"),
            ];
            cluster.ask(node, &[&starts[0], &starts[1]]).await;
            let requests = [&departs, &stays, &departs].map(|key| vec!["XADD", key, "*", "f", "v"]);
            let mut connection = cluster.connect(node);
            for turn in (1..).take_while(|_| cluster.node(node).map().len() == 1) {
                let expected = [(8, 2 * turn - 1), (7, turn), (8, 2 * turn)]
                    .map(|(ms, seq)| Value::bulk(&format!("{ms}000000000000-{seq}")));
                assert_eq!(connection.send(&requests).await, expected, "seed {}", cluster.seed());
            }
        };
        tokio::join!(join_all(cluster.all().into_iter().map(client)), cluster.split(OLD, MIDDLE));
    });
}

#[test]
fn requests_for_all_keys_miss_none_during_a_split() {
    for flushes in [false, true] {
        scenario_with(one_shard, async |cluster| {
            let fill = [format!("SET {STAYS} 1"), format!("SET {DEPARTS} 1")];
            let last = if flushes { "FLUSHALL" } else { "PING" };
            let turn = [&fill[0], &fill[1], "dbsize", "EXISTS a b", last, "dbsize"];
            let client = async {
                while cluster.node(NodeId(2)).map().len() == 1 {
                    let replies = cluster.ask(NodeId(2), &turn).await;
                    let counts = [2, 3, 5].map(|at| replies[at].clone());
                    assert_eq!(counts, [2, 2, if flushes { 0 } else { 2 }].map(Value::Integer));
                }
            };
            tokio::join!(client, cluster.split(OLD, MIDDLE));
        });
    }
}

#[test]
fn blocked_readers_get_what_the_new_shard_appends() {
    scenario_with(one_shard, async |cluster| {
        let groups = [STAYS, DEPARTS].map(|key| format!("XGROUP CREATE {key} g $ MKSTREAM"));
        cluster.ask(NodeId(1), &[&groups[0], &groups[1], "XGROUP CREATE a h $"]).await;
        let reads = [
            "XREAD BLOCK 0 STREAMS a $",
            "XREAD BLOCK 0 STREAMS b a $ $",
            "XREADGROUP GROUP h c BLOCK 0 STREAMS a >",
            "XREADGROUP GROUP g c BLOCK 0 STREAMS b a > >",
        ];
        let read = async |(line, node)| cluster.ask(node, &[line]).await;
        let readers = join_all(reads.into_iter().zip(cluster.all().into_iter().cycle()).map(read));
        let split_and_append = async {
            sleep(Duration::from_millis(200)).await;
            cluster.split(OLD, MIDDLE).await;
            append(&cluster.node(NodeId(3)), DEPARTS.into(), "awaited").await;
        };
        for replies in tokio::join!(readers, split_and_append).0 {
            assert!(
                matches!(&replies[..], [Value::Array(streams)] if streams.len() == 1),
                "{replies:?}"
            );
        }
    });
}

#[test]
fn a_split_finishes_after_a_power_cut_of_all_nodes_at_any_moment() {
    for after_ms in (0..600).step_by(40) {
        scenario_with(one_shard, async |cluster| {
            let writes = cluster.load(&cluster.all(), 1).end().await;
            cluster.begin_split(OLD, MIDDLE).await;
            sleep(Duration::from_millis(after_ms)).await;
            cluster.crash_and_start_all().await;
            cluster.split_ends(2).await;
            cluster.settle(&writes).await;
        });
    }
}

/// The copy has to begin again after the first power cut, and finds no space. Another power cut at
/// the end shows whether the stores have the whole new shard.
#[test]
fn a_split_that_finds_all_disks_full_after_the_cut_waits_for_space_and_loses_nothing() {
    const FREE_MIN: u64 = 1 << 30;
    let change = |options: &mut Options| {
        one_shard(options);
        options.disk_free_min = FREE_MIN;
    };
    let has_new_shard = |cluster: &Cluster| {
        let mut roots = cluster.machines.values().filter_map(|it| it.store.root(NEW).unwrap());
        roots.any(|root| !shards::is_unfinished_fork(&root))
    };
    scenario_with(change, async |cluster| {
        let writes = cluster.load(&cluster.all(), 1).end().await;
        // Node 3 never gets its copy ready, which delays the cut. During that delay the other nodes
        // stop their checkpoints too, so no node finishes its copy.
        cluster.node(NodeId(3)).hold_checkpoints(true);
        cluster.begin_split(OLD, MIDDLE).await;
        sleep(Duration::from_secs(5)).await;
        cluster.processes().for_each(|process| process.node.hold_checkpoints(true));
        let stage = |it: &Cluster| it.node(NodeId(1)).outline().split.map(|split| split.stage);
        let is_cut = |it: &Cluster| stage(it) == Some(SplitStage::Finishing);
        cluster.until("cut", Duration::from_secs(40), is_cut).await;
        cluster.machines.values().for_each(|it| it.disk.set_capacity(FREE_MIN));
        cluster.crash_and_start_all().await;
        // Long enough for a checkpoint of the old shard, which has the cut.
        sleep(Duration::from_secs(60)).await;
        assert!(is_cut(cluster) && !has_new_shard(cluster));
        let delete = format!("DEL {STAYS}");
        assert_eq!(cluster.ask(NodeId(1), &[&delete]).await, [Value::Integer(0)]);
        let replies = cluster.ask(NodeId(1), &[&format!("XLEN {DEPARTS}")]).await;
        let is_down = replies[0].as_error().is_some_and(|text| text.starts_with("CLUSTERDOWN"));
        assert!(is_down, "{replies:?}");
        cluster.machines.values().for_each(|it| it.disk.set_capacity(u64::MAX));
        cluster.split_ends(2).await;
        cluster.crash_and_start_all().await;
        cluster.settle(&writes).await;
    });
}

/// The next leader may propose the cut again before it has applied the first one.
#[test]
fn a_leader_that_is_lost_at_any_moment_of_a_split_costs_only_a_failover() {
    for after_ms in (100..500).step_by(8) {
        scenario_with(one_shard, async |cluster| {
            let leader = cluster.leader(OLD);
            let load = cluster.load(&cluster.all_but(leader), 1);
            cluster.begin_split(OLD, MIDDLE).await;
            sleep(Duration::from_millis(after_ms)).await;
            cluster.crash(leader);
            cluster.split_ends(2).await;
            let writes = load.end().await;
            writes.without_errors(cluster);
            assert!(writes.longest < Duration::from_secs(5), "{after_ms}: {:?}", writes.longest);
            cluster.settle(&writes).await;
        });
    }
}

/// While its meta group is rebuilt, a node knows of no split. Both remaining voters are needed.
#[test]
fn a_split_finishes_after_a_node_has_rebuilt_its_meta_group() {
    for sync_ms in (20..100).step_by(10) {
        scenario_with(one_shard, async |cluster| {
            let leader = cluster.leader(OLD);
            cluster.crash(cluster.other(leader));
            let follower = cluster.other(leader);
            cluster.call(follower, async |node| node.split_shard(OLD, MIDDLE).await).await.unwrap();
            // The shard's copy can't begin without its leader.
            cluster.process(leader).gate.close();
            cluster.set_pace(follower, Duration::from_millis(sync_ms));
            cluster.call(follower, async |node| node.panic_core(ShardId::META).await).await;
            sleep(Duration::from_secs(2)).await;
            cluster.set_pace(follower, Duration::ZERO);
            cluster.process(leader).gate.open();
            cluster.split_ends(2).await;
        });
    }
}

#[test]
fn a_node_that_missed_a_split_gets_both_shards() {
    for needs_snapshot in [false, true] {
        let change = |options: &mut Options| {
            one_shard(options);
            if needs_snapshot {
                little_journal(options);
            }
        };
        scenario_with(change, async |cluster| {
            let away = NodeId(3);
            let others = [NodeId(1), NodeId(2)];
            cluster.crash(away);
            let split = async |cluster: &mut Cluster| cluster.split(OLD, MIDDLE).await;
            let writes = cluster.load_during(&others, split).await;
            cluster.start(away).await.unwrap();
            cluster.until("ready", Duration::from_secs(30), Cluster::is_ready).await;
            cluster.settle(&writes).await;
            assert!(cluster.replica(away, NEW).keys > 0);
        });
    }
}

#[test]
fn a_cancelled_split_leaves_nothing_behind_and_another_can_follow() {
    scenario_with(one_shard, async |cluster| {
        let writes = cluster.load(&cluster.all(), 2).end().await;
        // Its copy never gets in step, so the split waits for it.
        cluster.node(NodeId(3)).hold_checkpoints(true);
        cluster.begin_split(OLD, MIDDLE).await;
        let has_copy = |it: &Cluster| it.machines[&NodeId(1)].store.root(NEW).unwrap().is_some();
        cluster.until("copied", Duration::from_secs(5), has_copy).await;
        let renamed = cluster.ask(NodeId(1), &["SET a 1", "RENAME a b"]).await;
        assert!(renamed[1].as_error().is_some(), "{renamed:?}");
        let status = cluster.node(NodeId(1)).outline().split.unwrap();
        assert!(status.stage == SplitStage::Copying && status.copied_bytes > 0, "{status:?}");
        cluster.call(NodeId(2), async |node| node.cancel_split().await).await.unwrap();
        cluster.node(NodeId(3)).hold_checkpoints(false);
        cluster.split_ends(1).await;
        cluster.until("deleted", Duration::from_secs(5), |it| !has_copy(it)).await;
        assert_eq!(cluster.ask(NodeId(1), &["RENAME a b"]).await[0].as_error(), None);
        cluster.split(OLD, SlotId(3000)).await;
        cluster.settle(&writes).await;
    });
}

#[test]
fn the_configured_number_of_shards_counts_only_when_the_cluster_forms() {
    scenario_with(one_shard, async |cluster| {
        let writes = cluster.load(&cluster.all(), 1).end().await;
        cluster.split(OLD, MIDDLE).await;
        cluster.options.shards = 5;
        cluster.crash_and_start_all().await;
        let new = cluster.grow(None).await;
        cluster.finish_moves().await;
        cluster.options.shards = 1;
        assert_eq!((cluster.shards_count(), cluster.node(new).map().len()), (2, 2));
        cluster.settle(&writes).await;
    });
}
