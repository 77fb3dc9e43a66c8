//! One node has far less memory than the others: as a voter, as a standby, and as the target of a move.

use std::time::Duration;

use base::{NodeId, ShardId};
use bytes::Bytes;
use shard_api::Shards;
use streams::command::{Command, GroupCommand, GroupStart, ShardCommand};
use streams::controls::Pause;
use streams::error::Refusal;
use streams::reply::{Entry, Reply};
use tokio::time::sleep;

use super::scenario_with;
use crate::cluster::Cluster;
use crate::options::Options;

const SHARD: ShardId = ShardId(0);

/// So many queues take more memory than the small node has.
const QUEUES: u64 = 200;

fn with_small(node: NodeId) -> impl Fn(&mut Options) {
    move |options| {
        options.shards = 1;
        options.small_node = Some(node);
    }
}

impl Cluster {
    async fn write_at_first_node(&self, command: Command) -> Reply<Entry> {
        self.node(NodeId(1)).write(SHARD, command).await.unwrap()
    }

    /// Creates queues until one is refused. They are paused, so they stay in memory.
    async fn create_queues(&self) -> Option<Refusal> {
        for number in 0..QUEUES {
            let key = Bytes::from(number.to_string());
            let pause = Command::Group(GroupCommand::Pause {
                key: key.clone(),
                group: "g".into(),
                pause: Pause::UntilResumed,
            });
            let create = Command::Group(GroupCommand::Ensure {
                key,
                group: "g".into(),
                start: GroupStart::Last,
                policy: Box::default(),
            });
            if let Reply::Refused(refusal) = self.write_at_first_node(create).await {
                return Some(refusal);
            }
            self.write_at_first_node(pause).await;
            sleep(Duration::from_millis(20)).await;
        }
        None
    }
}

#[test]
fn a_full_voter_stops_growth_for_as_long_as_it_is_connected() {
    let small = NodeId(3);
    scenario_with(with_small(small), async |cluster| {
        assert_eq!(cluster.create_queues().await, Some(Refusal::OutOfMemory(small)));
        cluster.lists(&[small], &["memory_full 3"]).await;
        cluster.crash(small);
        cluster.lists(&cluster.up(), &["unreachable 3"]).await;
        assert_eq!(cluster.create_queues().await, None);
    });
}

#[test]
fn a_full_standby_is_named_and_stops_nothing() {
    scenario_with(with_small(NodeId(4)), async |cluster| {
        let standby = cluster.far_standby().await;
        cluster.set_clocks();
        assert_eq!(cluster.create_queues().await, None);
        cluster.lists(&[standby], &["memory_full 4"]).await;
    });
}

#[test]
fn a_move_waits_until_its_target_has_room() {
    scenario_with(with_small(NodeId(4)), async |cluster| {
        assert_eq!(cluster.create_queues().await, None);
        let new = cluster.grow(Some(NodeId(3))).await;
        cluster.set_clocks();
        let votes = |it: &Cluster| it.replica(NodeId(1), SHARD).voters.contains(&new);
        let is_named = |it: &Cluster| it.problems(new).contains(&format!("move_stuck {new}"));
        cluster.until("named", Duration::from_secs(90), is_named).await;
        assert!(!votes(cluster));
        cluster.write_at_first_node(Command::Shard(ShardCommand::Flush)).await;
        cluster.until("moved", Duration::from_secs(60), votes).await;
    });
}
