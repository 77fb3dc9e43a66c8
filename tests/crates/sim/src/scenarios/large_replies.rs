//! Replies that are together too large for one message between two nodes.

use std::sync::Arc;

use base::{EntryId, NodeId, ShardId};
use bytes::Bytes;
use shard_api::{ClusterView, Shards};
use shards::ShardService;
use streams::command::{
    AutoClaim, Command, DeliveryCommand, GroupCommand, GroupStart, KeyCommand, ReadFrom, ReadGroup,
};
use streams::reply::{Claimed, Entry, Reply};

use super::{append, scenario};
use crate::cluster::Cluster;

const STREAM: Bytes = Bytes::from_static(b"large");

/// Number of groups that read an entry. Eight entries already exceed one message.
const GROUPS: u64 = 12;
const ENTRY_BYTES: usize = 6 << 20;

/// The shard of the large stream, and a node that doesn't lead it.
fn shard_and_follower(cluster: &Cluster) -> (ShardId, Arc<ShardService>) {
    let shard = cluster.node(NodeId(1)).shard_of(&STREAM);
    (shard, cluster.node(cluster.other(cluster.leader(shard))))
}

fn group(number: u64) -> Bytes {
    Bytes::from(format!("group-{number}"))
}

fn read(key: &Bytes, number: u64) -> Command {
    Command::Delivery(DeliveryCommand::Read(ReadGroup {
        group: group(number),
        consumer: Bytes::from_static(b"c"),
        streams: vec![(key.clone(), ReadFrom::New)],
        ..ReadGroup::default()
    }))
}

fn claim(number: u64) -> Command {
    Command::Delivery(DeliveryCommand::AutoClaim(AutoClaim {
        key: STREAM,
        group: group(number),
        consumer: Bytes::from_static(b"d"),
        min_idle_ms: 0,
        start: EntryId::MIN,
        count: 1,
        just_id: false,
    }))
}

async fn add_group(node: &ShardService, key: &Bytes, number: u64) {
    let create = Command::Group(GroupCommand::Create {
        key: key.clone(),
        group: group(number),
        start: GroupStart::After(EntryId::MIN),
        make_stream: false,
        entries_read: None,
    });
    assert_eq!(node.write(node.shard_of(key), create).await, Ok(Reply::Ok));
}

fn check(entries: &[Entry], id: EntryId, value: &Bytes) {
    let [entry] = entries else { panic!("{} entries", entries.len()) };
    assert_eq!((entry.id, entry.fields.as_ref().unwrap().iter().nth(1)), (id, Some(&value[..])));
}

/// The requests are sent in one message. One message with all replies would be too large and cut
/// the link, again after each retry.
#[test]
fn concurrent_reads_and_claims_are_each_answered_once_however_large() {
    scenario(async |cluster| {
        let (shard, node) = shard_and_follower(cluster);
        let value = Bytes::from(vec![b'x'; ENTRY_BYTES]);
        let id = append(&node, STREAM, value.clone()).await;
        for number in 0..GROUPS {
            add_group(&node, &STREAM, number).await;
        }
        let reads = (0..GROUPS).map(|number| node.write(shard, read(&STREAM, number)));
        for reply in futures::future::join_all(reads).await {
            let Ok(Reply::Streams(streams)) = reply else { panic!("{reply:?}") };
            check(&streams[0].1, id, &value);
        }
        let claims = (0..GROUPS).map(|number| node.write(shard, claim(number)));
        for reply in futures::future::join_all(claims).await {
            let Ok(Reply::AutoClaimed { claimed: Claimed::Entries(entries), .. }) = reply else {
                panic!("{reply:?}")
            };
            check(&entries, id, &value);
        }
        assert_eq!(node.write(shard, read(&STREAM, 0)).await, Ok(Reply::Nil), "it was given once");
        cluster.agree().await;
    });
}

/// A reply behind a large one must not be looked up later, when a later command may have removed
/// the entry. The group would have delivered the entry, and no consumer would have received it.
#[test]
fn a_reply_in_parts_shows_the_state_when_its_command_was_applied() {
    scenario(async |cluster| {
        let (shard, node) = shard_and_follower(cluster);
        let mut others = (0..).map(|number| Bytes::from(format!("small-{number}")));
        let small = others.find(|key| node.shard_of(key) == shard).unwrap();
        let value = Bytes::from(vec![b'x'; ENTRY_BYTES]);
        let word = Bytes::from_static(b"word");
        for _ in 0..8 {
            append(&node, STREAM, value.clone()).await;
        }
        let id = append(&node, small.clone(), word.clone()).await;
        add_group(&node, &STREAM, 0).await;
        add_group(&node, &small, 0).await;
        let remove = Command::Key(KeyCommand::Delete { keys: vec![small.clone()] });
        let (large, given, removed) = futures::join!(
            node.write(shard, read(&STREAM, 0)),
            node.write(shard, read(&small, 0)),
            node.write(shard, remove),
        );
        let Ok(Reply::Streams(streams)) = large else { panic!("{large:?}") };
        assert_eq!(streams[0].1.len(), 8);
        let Ok(Reply::Streams(streams)) = given else { panic!("{given:?}") };
        check(&streams[0].1, id, &word);
        assert_eq!(removed, Ok(Reply::Count(1)));
        cluster.agree().await;
    });
}
