//! Stands in for the shards in tests of the ports. It never changes, and never waits.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use base::{EntryId, Format, NodeId, ShardId};
use parking_lot::Mutex;
use shard_api::defaults::{DefaultsChange, PendingDefaults};
use shard_api::problem::Diagnosis;
use shard_api::{
    Bus, ClusterView, NodeStatus, Pending, Pipeline, ReplicaCount, ShardStatus, Shards,
    Subscription, Wait,
};
use streams::command::{Add, AddId, Command, GroupStart, ReadFrom, ReadGroup, ReadLimits, Stamp};
use streams::defaults::PrefixDefaults;
use streams::query::Query;
use streams::{Dialect, NoBlocks, State, Texts};
use tokio::time::Instant;
use topology::ShardMap;

/// The time of every command.
pub const NOW: Stamp = Stamp { now_ms: 1_700_000_000_000 };

/// One shard with a few entries and groups. It checks the encoding of each request, and applies
/// commands to a copy of its state.
pub struct SmallShard {
    state: Mutex<State>,
    dialect: Option<&'static dyn Dialect>,
    reads_count: AtomicU64,
    leader: AtomicU64,
}

impl SmallShard {
    pub fn reads_count(&self) -> u64 {
        self.reads_count.load(Ordering::SeqCst)
    }

    /// Sets the leader that the status shows.
    pub fn set_leader(&self, leader: NodeId) {
        self.leader.store(leader.0, Ordering::SeqCst);
    }

    /// A shard that runs no scripts.
    pub fn new() -> Arc<Self> {
        Self::with_dialect(None)
    }

    pub fn with_dialect(dialect: Option<&'static dyn Dialect>) -> Arc<Self> {
        let mut state = State::new();
        for command in contents() {
            state.apply(&NoBlocks, NOW, &command).expect("no fault");
        }
        let state = Mutex::new(state);
        Arc::new(Self { state, dialect, reads_count: AtomicU64::new(0), leader: AtomicU64::new(1) })
    }
}

/// The stream `s` has a deleted entry, a group with pending entries and one without. The stream `t`
/// has the last possible id.
fn contents() -> Vec<Command> {
    let id = |ms| EntryId::new(ms, 1);
    let add = |key: &'static str, id, fields: &[&str]| {
        let fields = Texts::of(fields);
        Command::Add(Add { key: key.into(), id: AddId::Exact(id), fields, ..Add::default() })
    };
    let create = |group: &'static str| Command::GroupCreate {
        key: "s".into(),
        group: group.into(),
        start: GroupStart::After(EntryId::MIN),
        make_stream: false,
        entries_read: None,
    };
    let read = ReadGroup {
        group: "g".into(),
        consumer: "c".into(),
        count: 2,
        limits: ReadLimits::default(),
        no_ack: false,
        claim_idle_ms: None,
        defers_last: false,
        streams: vec![("s".into(), ReadFrom::New)],
    };
    vec![
        add("s", id(1), &["f", "1"]),
        add("s", id(2), &["f", "2", "g", "3"]),
        add("s", id(3), &["f", "4"]),
        create("g"),
        Command::ReadGroup(read),
        create("h"),
        Command::DeleteEntries { key: "s".into(), ids: vec![id(1)] },
        add("t", EntryId::MAX, &["f", "v"]),
    ]
}

/// Panics unless a command survives its encoding.
pub fn check_encoding(command: &Command) {
    let read = Command::decode(&command.encode());
    assert_eq!(read.as_ref(), Ok(command), "decoding must restore what was encoded");
}

impl ClusterView for SmallShard {
    fn shard_of(&self, _: &[u8]) -> ShardId {
        ShardId(0)
    }

    fn shards(&self) -> Vec<ShardId> {
        vec![ShardId(0)]
    }

    fn map(&self) -> ShardMap {
        ShardMap::new(1).expect("one shard is allowed")
    }

    fn leader(&self, _: ShardId) -> Option<NodeId> {
        None
    }

    fn settings(&self) -> shard_api::settings::Settings {
        shard_api::settings::Settings::default()
    }

    fn format(&self) -> Format {
        Format::FIRST
    }

    fn status(&self) -> NodeStatus {
        let leader = Some(NodeId(self.leader.load(Ordering::SeqCst)));
        let shards = vec![ShardStatus { shard: ShardId(0), leader, ..ShardStatus::default() }];
        NodeStatus { node: NodeId(1), ready: true, shards, ..NodeStatus::default() }
    }

    fn outline(&self) -> NodeStatus {
        self.status()
    }

    fn diagnosis(&self) -> Diagnosis {
        Diagnosis::default()
    }

    fn missing(&self) -> Option<String> {
        self.status().waits_for()
    }
}

impl Shards for SmallShard {
    fn write(&self, _: ShardId, command: Command) -> Pending {
        check_encoding(&command);
        let mut state = self.state.lock().clone();
        let applied = state.apply_with(self.dialect, &NoBlocks, NOW, &command).expect("no fault");
        Pending::ready(Ok(state.resolve(&NoBlocks, applied.reply).expect("no fault")))
    }

    fn write_next(&self, _: &Pipeline, shard: ShardId, command: Command) -> Pending {
        self.write(shard, command)
    }

    fn read(&self, _: ShardId, query: Query) -> Pending {
        let read = Query::decode(&query.encode());
        assert_eq!(read.as_ref(), Ok(&query), "decoding must restore what was encoded");
        self.reads_count.fetch_add(1, Ordering::SeqCst);
        let state = self.state.lock();
        let reply = state.answer(&NoBlocks, NOW, &query).expect("no fault");
        Pending::ready(Ok(state.resolve(&NoBlocks, reply).expect("no fault")))
    }

    fn read_here(&self, shard: ShardId, query: Query) -> Pending {
        self.read(shard, query)
    }

    fn notify_when(&self, _: ShardId, _: Wait) -> Subscription {
        Subscription::never()
    }

    fn replicas_synced(&self, _: ShardId, _: usize, _: Option<Instant>) -> ReplicaCount {
        Box::pin(std::future::ready(0))
    }

    fn configure(&self, _: BTreeMap<String, u64>) -> Pending {
        Pending::ready(Err(shard_api::ProposeError::Stopped))
    }

    fn defaults(&self) -> PendingDefaults<Vec<PrefixDefaults>> {
        Box::pin(std::future::ready(Ok(Vec::new())))
    }

    fn change_defaults(&self, _: DefaultsChange) -> PendingDefaults<bool> {
        Box::pin(std::future::ready(Err(shard_api::ProposeError::Stopped.into())))
    }

    fn bus(&self) -> Option<&Bus> {
        None
    }
}
