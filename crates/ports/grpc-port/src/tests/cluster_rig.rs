//! The cluster behind the server of these tests: node 1 of three. All keys are in one shard, which node 2 leads.

use std::sync::Arc;

use base::{EntryId, Format, ManualClock, NodeId, ShardId};
use bytes::Bytes;
use fake_shards::{FakeShards, Request};
use futures::FutureExt;
use shard_api::{NodeStatus, PeerStatus, ShardStatus, Shards};
use streams::command::{Add, AddId, Command};
use streams::query::Query;
use streams::reply::{Entry, Reply};

pub(super) const SHARD: ShardId = ShardId(3);

pub(super) fn shards() -> Arc<FakeShards> {
    let peer = |id: u64| PeerStatus {
        node: NodeId(id),
        grpc: format!("10.0.0.{id}:6381"),
        connected: true,
        ..PeerStatus::default()
    };
    let shard = ShardStatus {
        shard: SHARD,
        leader: Some(NodeId(2)),
        voters: vec![NodeId(1), NodeId(2), NodeId(3)],
        lag: vec![(NodeId(3), 9)],
        state_hash: 77,
        ..ShardStatus::default()
    };
    let status = NodeStatus {
        node: NodeId(1),
        ready: true,
        peers: (1..=3).map(peer).collect(),
        shards: vec![shard],
        node_id_next: 4,
        format: Format::OLDEST,
        ..NodeStatus::default()
    };
    let shards = FakeShards::new(4, Arc::new(ManualClock::at(1))).with_placement(|_| SHARD);
    shards.update_status(|old| *old = status);
    shards.record();
    Arc::new(shards)
}

/// Appends the entries that a stream lacks. The others are refused.
pub(super) fn fill(shards: &FakeShards, stream: &'static str, entries: Vec<Entry>) {
    for Entry { id, fields } in entries {
        let fields = fields.expect("it has fields");
        let add = Add { key: stream.into(), id: AddId::Exact(id), fields, ..Add::default() };
        shards.apply(&Command::Add(add)).unwrap();
    }
}

pub(super) fn entries(shards: &FakeShards, stream: &'static str) -> Vec<Entry> {
    let key = Bytes::from(stream);
    let all = Query::Range {
        key,
        start: EntryId::MIN,
        end: EntryId::MAX,
        count: None,
        reverse: false,
        trimmed_up_to: None,
    };
    match shards.read(SHARD, all).now_or_never() {
        Some(Ok(Reply::Entries(entries))) => entries,
        other => panic!("{other:?}"),
    }
}

pub(super) fn last_command(shards: &FakeShards) -> Command {
    let command = |request| match request {
        Request::Write(command) => Some(command),
        Request::Read(_) => None,
    };
    shards.recorded().into_iter().rev().find_map(command).expect("there was a write")
}
