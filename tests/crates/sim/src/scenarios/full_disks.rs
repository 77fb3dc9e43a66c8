//! Disks that are full: who leads, which appends are refused, and backups.

use std::collections::BTreeSet;
use std::time::Duration;

use base::{NodeId, ShardId};
use bytes::Bytes;
use shard_api::{ClusterView, Management, ProposeError, Shards};
use tokio::time::sleep;

use super::{add, append, scenario_with};
use crate::cluster::Cluster;
use crate::options::Options;

/// So large that what a scenario writes changes no disk's state.
const FREE_MIN: u64 = 1 << 30;

/// Free bytes of a disk that is full, and of one that has just enough for appends.
pub(super) const FULL: u64 = FREE_MIN / 2;
pub(super) const SHORT: u64 = FREE_MIN + (100 << 20);

const SHARD: ShardId = ShardId(0);

pub(super) fn with_minimum(options: &mut Options) {
    options.disk_free_min = FREE_MIN;
}

fn one_shard_with_minimum(options: &mut Options) {
    with_minimum(options);
    options.shards = 1;
}

impl Cluster {
    pub(super) fn leave_free(&self, node: NodeId, bytes: u64) {
        let disk = &self.machines[&node].disk;
        disk.set_capacity(disk.used().saturating_add(bytes));
    }

    fn leads_any(&self, node: NodeId) -> bool {
        self.node(node).outline().shards.iter().any(|shard| shard.leader == Some(node))
    }

    fn key_of(&self, shard: ShardId) -> Bytes {
        let keys = (0..).map(|number: u32| Bytes::from(number.to_string()));
        keys.take(100).find(|key| self.node(self.up()[0]).shard_of(key) == shard).unwrap()
    }

    fn terms(&self, node: NodeId) -> Vec<u64> {
        self.node(node).outline().shards.iter().map(|shard| shard.term).collect()
    }
}

#[test]
fn a_full_node_gives_up_its_leaderships_at_once_and_gets_none_back_until_it_has_spare_space() {
    scenario_with(with_minimum, async |cluster| {
        let full = cluster.leader(SHARD);
        cluster.leave_free(full, FULL);
        for _ in 0..20 {
            let added = cluster.node(full).write(SHARD, add(cluster.key_of(SHARD), "v")).await;
            assert!(added.is_ok(), "{added:?}");
            sleep(Duration::from_millis(40)).await;
        }
        assert!(!cluster.leads_any(full));
        // The two other nodes balance the three groups. One more step would give the third a group.
        sleep(Duration::from_secs(12)).await;
        let terms = cluster.terms(full);
        for free in [FULL, SHORT] {
            cluster.leave_free(full, free);
            sleep(Duration::from_secs(12)).await;
        }
        assert_eq!(cluster.terms(full), terms, "a leadership has moved");
        cluster.leave_free(full, u64::MAX);
        cluster.until("leading again", Duration::from_secs(15), |it| it.leads_any(full)).await;
    });
}

#[test]
fn each_disk_is_judged_by_the_limit_of_its_own_node() {
    scenario_with(with_minimum, async |cluster| {
        let strict = NodeId(3);
        cluster.all().into_iter().for_each(|node| cluster.leave_free(node, 2 * FREE_MIN));
        cluster.crash(strict);
        cluster.options.disk_free_min = 3 * FREE_MIN;
        cluster.start(strict).await.unwrap();
        cluster.ready().await;
        sleep(Duration::from_secs(3)).await;
        for node in cluster.all() {
            assert_eq!(cluster.problems(node), ["disk_full 3"], "says node {node}");
            append(&cluster.node(node), "s".into(), "v").await;
        }
    });
}

/// Each of the two reasons alone would hand the leadership to the other node.
#[test]
fn leadership_does_not_go_back_and_forth_between_a_full_disk_and_a_wrong_clock() {
    scenario_with(one_shard_with_minimum, async |cluster| {
        let full = cluster.leader(SHARD);
        let [off, drained] = cluster.all_but(full)[..] else { panic!("three nodes") };
        cluster.change(shard_api::MemberChange::Drain(drained)).await;
        cluster.machines[&off].clock.jump(60_000);
        cluster.leave_free(full, FULL);
        sleep(Duration::from_secs(7)).await;
        let terms = cluster.terms(full);
        sleep(Duration::from_secs(5)).await;
        assert_eq!(cluster.terms(full), terms);
        assert!(!cluster.leads_any(full));
    });
}

/// The full node would be needed for each commit, and the cluster would stop with it.
#[test]
fn appends_are_refused_while_the_only_majority_has_a_full_node() {
    scenario_with(one_shard_with_minimum, async |cluster| {
        let leader = cluster.leader(SHARD);
        let [full, down] = cluster.all_but(leader)[..] else { panic!("three nodes") };
        cluster.leave_free(full, FULL);
        cluster.crash(down);
        sleep(Duration::from_secs(10)).await;
        let refused = cluster.node(leader).write(SHARD, add("s".into(), "v")).await;
        assert_eq!(refused, Err(ProposeError::DiskFull(full)));
        assert_eq!(
            cluster.problems(leader),
            [
                format!("unreachable {down}"),
                format!("disk_full {full}"),
                "appends_refused".to_owned()
            ]
        );
        cluster.start(down).await.unwrap();
        cluster.ready().await;
        append(&cluster.node(leader), "s".into(), "v").await;
    });
}

#[test]
fn a_full_or_short_disk_is_backed_up_unless_it_fills_further() {
    for free in [FULL, SHORT] {
        scenario_with(one_shard_with_minimum, async |cluster| {
            let one = NodeId(1);
            append(&cluster.node(one), "s".into(), "kept").await;
            cluster.all().into_iter().for_each(|node| cluster.leave_free(node, free));
            sleep(Duration::from_secs(1)).await;
            let backup = cluster.call(one, async |node| node.back_up(SHARD, BTreeSet::new()).await);
            let mut backup = backup.await.unwrap();
            let mut keys = BTreeSet::new();
            while let Some(pieces) = backup.check().and_then(|()| backup.read()).unwrap() {
                keys.extend(pieces.into_iter().map(|piece| piece.key));
            }
            assert_eq!(Vec::from_iter(keys), ["s"]);
            cluster.leave_free(one, free - (1 << 20));
            assert_eq!(
                backup.check().unwrap_err().to_string(),
                "disk space is running short on node 1"
            );
        });
    }
}
