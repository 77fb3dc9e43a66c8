//! Group reads are commands like any other, except for those that find nothing: they add no entry
//! to the log. Commands that their gateway sends after them are applied all the same.

use std::time::Duration;

use base::{EntryId, NodeId, ShardId};
use bytes::Bytes;
use shard_api::{ClusterView, Shards};
use streams::command::{Command, DeliveryCommand, GroupCommand, GroupStart, ReadFrom, ReadGroup};
use streams::query::Query;
use streams::reply::{Entry, Reply};
use tokio::time::{Instant, sleep, timeout};

use super::{add, scenario};
use crate::cluster::Cluster;

const STREAM: Bytes = Bytes::from_static(b"jobs");
const GROUP: Bytes = Bytes::from_static(b"workers");

fn add_number(value: u64) -> Command {
    add(STREAM, value.to_string())
}

fn read(consumer: &'static str) -> Command {
    Command::Delivery(DeliveryCommand::Read(ReadGroup {
        group: GROUP,
        consumer: Bytes::from_static(consumer.as_bytes()),
        count: 1,
        streams: vec![(STREAM, ReadFrom::New)],
        ..ReadGroup::default()
    }))
}

/// Creates a group with a consumer for each node, and waits until all nodes use a format in which
/// command numbers may be skipped.
async fn with_group(cluster: &Cluster) -> ShardId {
    let node = cluster.node(NodeId(1));
    let shard = node.shard_of(&STREAM);
    let start = GroupStart::Last;
    let entries_read = None;
    let create = Command::Group(GroupCommand::Create {
        key: STREAM,
        group: GROUP,
        start,
        make_stream: true,
        entries_read,
    });
    assert_eq!(node.write(shard, create).await, Ok(Reply::Ok));
    for consumer in ["1", "2", "3"] {
        assert_eq!(node.write(shard, read(consumer)).await, Ok(Reply::Nil));
    }
    // Otherwise the leader would add the cluster's settings to the log in its own time.
    cluster.call(NodeId(1), async |node| node.configure(Default::default()).await).await.unwrap();
    shard
}

/// The value that a read delivered, if any.
fn delivered(reply: Reply<Entry>) -> Option<u64> {
    let Reply::Streams(streams) = reply else {
        assert_eq!(reply, Reply::Nil);
        return None;
    };
    let [(_, entries)] = &streams[..] else { panic!("{streams:?}") };
    let value = entries[0].fields.as_ref().unwrap().iter().nth(1).unwrap();
    Some(std::str::from_utf8(value).unwrap().parse().unwrap())
}

#[test]
fn a_group_read_that_finds_nothing_writes_nothing_to_the_log() {
    scenario(async |cluster| {
        let shard = with_group(cluster).await;
        let last = |cluster: &Cluster| {
            let last = |id: NodeId| cluster.replica(id, shard).last_index;
            cluster.up().into_iter().map(last).max()
        };
        cluster.agree().await;
        let before = last(cluster);
        for (id, consumer) in [(1, "1"), (2, "2"), (3, "3")] {
            let node = cluster.node(NodeId(id));
            // First many concurrent reads, as over one connection, then one after another.
            let polls: Vec<_> = (0..300).map(|_| node.write(shard, read(consumer))).collect();
            for poll in polls {
                assert_eq!(poll.await, Ok(Reply::Nil));
            }
            for _ in 0..5 {
                assert_eq!(node.write(shard, read(consumer)).await, Ok(Reply::Nil));
            }
        }
        // A read of the history of a consumer with nothing pending, and a read for an unknown
        // group.
        let node = cluster.node(NodeId(2));
        let Command::Delivery(DeliveryCommand::Read(of_new)) = read("2") else { unreachable!() };
        let history = vec![(STREAM, ReadFrom::History(EntryId::default()))];
        let history = ReadGroup { streams: history, ..of_new.clone() };
        let named = Reply::Streams(vec![(STREAM, Vec::new())]);
        assert_eq!(
            node.write(shard, Command::Delivery(DeliveryCommand::Read(history))).await,
            Ok(named)
        );
        let unknown = ReadGroup { group: Bytes::from_static(b"nobody"), ..of_new };
        let refused = node.write(shard, Command::Delivery(DeliveryCommand::Read(unknown))).await;
        assert!(matches!(refused, Ok(Reply::Refused(_))), "{refused:?}");
        assert_eq!(last(cluster), before, "seed {}", cluster.seed());
        // A command after such a read is applied, and the next read sees it, in whatever order the
        // replies are awaited.
        for id in 1..=3 {
            let node = cluster.node(NodeId(id));
            let poll = node.write(shard, read("1"));
            let added = node.write(shard, add_number(id));
            let found = node.write(shard, read("1"));
            assert_eq!(delivered(found.await.unwrap()), Some(id));
            assert_eq!(poll.await, Ok(Reply::Nil));
            assert!(matches!(added.await, Ok(Reply::Added(_))));
        }
        cluster.agree().await;
    });
}

#[test]
fn a_polling_consumer_gets_each_entry_once_whoever_leads() {
    scenario(async |cluster| {
        let shard = with_group(cluster).await;
        let leader = cluster.leader(shard);
        let others = cluster.all_but(leader);
        let producer = cluster.node(others[0]);
        let worker = cluster.node(others[1]);
        let end = Instant::now() + Duration::from_secs(12);
        let producing = tokio::spawn(async move {
            let mut value = 0;
            while Instant::now() < end {
                value += 1;
                let added = producer.write(shard, add_number(value)).await;
                assert!(matches!(added, Ok(Reply::Added(_))), "{added:?}");
                sleep(Duration::from_millis(97)).await;
            }
            value
        });
        let working = tokio::spawn(async move {
            let mut received = Vec::new();
            while Instant::now() < end + Duration::from_secs(2) {
                // Two reads at a time: the second is sent before the first is answered.
                let polls = [worker.write(shard, read("2")), worker.write(shard, read("2"))];
                for poll in polls {
                    received.extend(delivered(poll.await.unwrap()));
                }
                sleep(Duration::from_millis(7)).await;
            }
            received
        });
        for _ in 0..3 {
            sleep(Duration::from_secs(3)).await;
            let lost = cluster.leader(shard);
            // The two nodes with clients keep running; leadership moves between all three.
            if lost == leader {
                cluster.crash(lost);
                sleep(Duration::from_millis(500)).await;
                cluster.start(lost).await.unwrap();
            } else {
                cluster.step_down(lost, shard).await;
            }
        }
        let count = producing.await.unwrap();
        let received = working.await.unwrap();
        assert_eq!(received, (1..=count).collect::<Vec<_>>(), "seed {}", cluster.seed());
        cluster.ready().await;
        cluster.agree().await;
    });
}

/// The old leader's reply that there is nothing may arrive after the next leader has delivered an
/// entry under the same number.
#[test]
fn a_late_reply_of_an_old_leader_loses_no_entry() {
    scenario(async |cluster| {
        let shard = with_group(cluster).await;
        let mut values = 0..;
        for _ in 0..12 {
            let leader = cluster.leader(shard);
            let others = cluster.all_but(leader);
            let producer = cluster.node(others[0]);
            let worker = cluster.node(others[1]);
            cluster.net.slow_down(leader, Duration::from_millis(150));
            // The next leader's replies are delayed too, though less.
            cluster.net.slow_down(others[0], Duration::from_millis(80));
            let mut pending = Vec::new();
            let mut added = Vec::new();
            for turn in 0..250 {
                pending.push(worker.write(shard, read("2")));
                if turn == 60 {
                    cluster.step_down(leader, shard).await;
                }
                if turn > 60 && turn % 3 == 0 {
                    added.extend(values.next());
                    pending.push(producer.write(shard, add_number(*added.last().unwrap())));
                }
                sleep(Duration::from_millis(5)).await;
            }
            for node in [leader, others[0]] {
                cluster.net.slow_down(node, Duration::ZERO);
            }
            let mut received = Vec::new();
            for reply in pending {
                match reply.await.unwrap() {
                    Reply::Added(_) => {}
                    reply => received.extend(delivered(reply)),
                }
            }
            while let Some(value) = delivered(worker.write(shard, read("2")).await.unwrap()) {
                received.push(value);
            }
            assert_eq!(received, added, "seed {}", cluster.seed());
        }
    });
}

#[test]
fn a_group_read_that_finds_entries_is_proposed_without_confirming_the_leader() {
    scenario(async |cluster| {
        let shard = with_group(cluster).await;
        let leader = cluster.leader(shard);
        let node = cluster.node(leader);
        assert!(matches!(node.write(shard, add_number(1)).await, Ok(Reply::Added(_))));
        let Command::Delivery(DeliveryCommand::Read(group_read)) = read("1") else {
            unreachable!()
        };
        // The followers stay connected, since a leader without a connected majority gets no request at all.
        cluster.all_but(leader).into_iter().for_each(|id| cluster.process(id).gate.close());
        let ask = |query| timeout(Duration::from_millis(100), node.read(shard, query));
        assert_eq!(ask(Query::WouldDeliver(group_read)).await, Ok(Ok(Reply::Count(1))));
        assert!(ask(Query::Length { key: STREAM }).await.is_err());
        cluster.processes().for_each(|process| process.gate.open());
    });
}
