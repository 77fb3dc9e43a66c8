//! The time that commands get while clocks jump, and after machines were suspended.

use std::time::Duration;

use base::NodeId;
use shards::ClusterView;
use tokio::time::sleep;

use super::scenario;
use crate::cluster::Cluster;

const HOUR_MS: u64 = 3_600_000;

/// The time in the id of an entry that is added now, in milliseconds.
async fn now_ms(cluster: &Cluster) -> u64 {
    let writes = cluster.load(&[NodeId(1)], 1).end().await;
    writes.without_errors(cluster);
    writes.added.values().map(|id| id.ms).max().expect("something was added")
}

/// The monotonic clock stands still while a machine is suspended. Without a correction all ids and
/// expiry times would be late by that time until the processes restart.
#[test]
fn commands_get_the_time_of_day_after_machines_were_suspended() {
    scenario(async |cluster| {
        let before = now_ms(cluster).await;
        let machines = cluster.machines.values();
        machines.for_each(|machine| machine.clock.jump(8 * HOUR_MS.cast_signed()));
        sleep(Duration::from_secs(10)).await;
        let after = now_ms(cluster).await;
        assert!(after >= before + 8 * HOUR_MS, "{} ms later", after - before);
    });
}

#[test]
fn one_clock_that_jumps_does_not_change_the_time_of_commands() {
    scenario(async |cluster| {
        let before = now_ms(cluster).await;
        for (id, by_hours) in [(1, 5), (2, -3)] {
            let by_ms = by_hours * HOUR_MS.cast_signed();
            cluster.machines[&NodeId(id)].clock.jump(by_ms);
            sleep(Duration::from_secs(10)).await;
            let after = now_ms(cluster).await;
            assert!((before..before + 60_000).contains(&after), "{after} after {before}");
            cluster.machines[&NodeId(id)].clock.jump(-by_ms);
            sleep(Duration::from_secs(5)).await;
        }
    });
}

/// A node whose clock is off may lead no shard, and hands leadership back. If balancing moved
/// leadership to it, this would never end.
#[test]
fn balancing_moves_no_leadership_to_a_node_whose_clock_is_off() {
    scenario(async |cluster| {
        let off = NodeId(3);
        cluster.machines[&off].clock.jump(5_000);
        sleep(Duration::from_secs(15)).await;
        for _ in 0..1_000 {
            let shards = cluster.node(off).outline().shards;
            assert!(shards.iter().all(|shard| shard.leader != Some(off)), "it leads a shard");
            sleep(Duration::from_millis(40)).await;
        }
    });
}
