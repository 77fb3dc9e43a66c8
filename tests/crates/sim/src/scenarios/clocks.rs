//! The time that commands get while clocks jump, and after machines were suspended.

use std::time::Duration;

use base::{NodeId, ShardId};
use shard_api::{ClusterView, Shards};
use streams::command::{
    Command, DeliveryCommand, ExpireCondition, ExpireTime, GroupCommand, GroupStart, KeyCommand,
    ReadFrom, ReadGroup, ShardCommand,
};
use streams::error::Refusal;
use streams::query::Query;
use streams::reply::{Entry, Reply};
use tokio::time::sleep;

use super::{append, scenario};
use crate::cluster::Cluster;

const HOUR_MS: u64 = 3_600_000;
const YEAR_MS: i64 = 365 * 24 * HOUR_MS.cast_signed();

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

impl Cluster {
    fn jump_clocks(&self, nodes: &[NodeId], by_ms: i64) {
        nodes.iter().for_each(|id| self.machines[id].clock.jump(by_ms));
    }

    /// Applies a command in the shard of the key `s`.
    async fn write_to_s(&self, command: Command) -> Reply<Entry> {
        let node = self.node(NodeId(1));
        node.write(node.shard_of(b"s"), command).await.unwrap()
    }
}

#[test]
fn a_majority_that_is_a_year_ahead_for_a_while_leaves_no_trace_whoever_leads() {
    scenario(async |cluster| {
        let before = now_ms(cluster).await;
        sleep(Duration::from_secs(6)).await;
        let majority = [NodeId(1), NodeId(2)];
        cluster.jump_clocks(&majority, YEAR_MS);
        cluster.lists(&cluster.all(), &["clock 3", "clock_jump"]).await;
        for leader in majority {
            cluster.hand_over(leader).await;
            sleep(Duration::from_secs(15)).await;
            assert!(now_ms(cluster).await < before + HOUR_MS);
        }
        cluster.jump_clocks(&majority, -YEAR_MS);
        cluster.lists(&cluster.all(), &[]).await;
    });
}

#[test]
fn shards_that_have_started_a_year_ahead_destroy_nothing_more_and_are_lowered() {
    scenario(async |cluster| {
        let key = || "s".into();
        let tomorrow_ms = now_ms(cluster).await + 24 * HOUR_MS;
        let time = ExpireTime::AtMs(tomorrow_ms.cast_signed());
        let expire = || {
            Command::Key(KeyCommand::Expire {
                key: key(),
                time,
                condition: ExpireCondition::Always,
            })
        };
        cluster.jump_clocks(&cluster.all(), YEAR_MS);
        cluster.crash_and_start_all().await;
        cluster.ready().await;
        append(&cluster.node(NodeId(1)), key(), "job").await;
        cluster.write_to_s(deliver_to_new_group(cluster).await).await;

        cluster.jump_clocks(&cluster.all(), -YEAR_MS);
        cluster.lists(&cluster.all(), &["shard_clock"]).await;
        sleep(Duration::from_secs(12)).await;
        assert_eq!(cluster.write_to_s(expire()).await, Reply::Refused(Refusal::ClockAhead));

        for shard in [ShardId(0), ShardId(1)] {
            cluster
                .node(NodeId(1))
                .write(shard, Command::Shard(ShardCommand::LowerClock))
                .await
                .unwrap();
        }
        cluster.crash_and_start_all().await;
        cluster.ready().await;
        cluster.lists(&cluster.all(), &[]).await;
        assert_eq!(cluster.write_to_s(expire()).await, Reply::Count(1));
        sleep(Duration::from_secs(3)).await;
        let node = cluster.node(NodeId(1));
        let query = Query::Consumers { key: key(), group: "g".into() };
        let Ok(Reply::Consumers(consumers)) = node.read(node.shard_of(b"s"), query).await else {
            panic!("the stream is gone");
        };
        assert!(consumers[0].idle_ms >= 2000, "{consumers:?}");
        cluster.agree().await;
    });
}

/// Creates the group `g` of the stream `s`, and returns a read of its entries.
async fn deliver_to_new_group(cluster: &Cluster) -> Command {
    let create = Command::Group(GroupCommand::Create {
        key: "s".into(),
        group: "g".into(),
        start: GroupStart::After(base::EntryId::MIN),
        make_stream: false,
        entries_read: None,
    });
    assert_eq!(cluster.write_to_s(create).await, Reply::Ok);
    Command::Delivery(DeliveryCommand::Read(ReadGroup {
        group: "g".into(),
        consumer: "ann".into(),
        count: 1,
        streams: vec![("s".into(), ReadFrom::New)],
        ..ReadGroup::default()
    }))
}
