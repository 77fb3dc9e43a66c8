//! Tests three nodes in one process over real sockets and files: they form a cluster, answer for
//! any key on any node, survive the loss of a leader, and keep their data through a restart.

#![expect(clippy::unwrap_used, reason = "a test says so by failing")]

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use base::{
    Disk, EntryId, NodeId, OsEntropy, RealDisk, ShardId, SimDisk, SystemClock, TimeoutScale,
};
use bytes::Bytes;
use shard_api::{ClusterView, Management, Member, Outcome, ProposeError, Shards};
use shards::{Driver, Environment, Options, ShardService};
use store::Memory;
use streams::Texts;
use streams::command::{
    Add, Command, ExpireCondition, ExpireTime, KeyCommand, ScheduleCommand, Step, StreamCommand,
    Transaction,
};
use streams::error::Refusal;
use streams::query::Query;
use streams::reply::Reply;
use streams::schedule::{Naming, Schedule, When};
use tokio::runtime::Handle;
use transport::GrpcLink;

const SHARDS: u16 = 3;

const DISK_FREE_MIN: u64 = 16 << 20;

const SCALE: TimeoutScale = TimeoutScale::ONE;

/// Whatever takes longer has hung, however slow the machine is.
const HANG_LIMIT: Duration = Duration::from_secs(300);

struct Cluster {
    dir: tempfile::TempDir,
    disk: Arc<dyn Disk>,
    members: BTreeMap<NodeId, Member>,
    stores: BTreeMap<NodeId, Memory>,
    nodes: BTreeMap<NodeId, Arc<ShardService>>,
}

impl Cluster {
    async fn new() -> Self {
        Self::on(Arc::new(RealDisk)).await
    }

    /// A cluster whose nodes share a disk.
    async fn on(disk: Arc<dyn Disk>) -> Self {
        let mut members = BTreeMap::new();
        let mut links = BTreeMap::new();
        for id in 1..=3 {
            let link = bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
            let peer = link.address().to_string();
            members.insert(NodeId(id), Member { peer, ..Member::default() });
            links.insert(NodeId(id), link);
        }
        let stores = members.keys().map(|id| (*id, Memory::new())).collect();
        let dir = tempfile::tempdir().unwrap();
        let mut cluster = Self { dir, disk, members, stores, nodes: BTreeMap::new() };
        for (id, link) in links {
            cluster.start_with(id, link).await;
        }
        cluster
    }

    async fn start(&mut self, id: NodeId) {
        let listen = self.members[&id].peer.parse().unwrap();
        // The port is free once the task of the node's previous run has ended.
        for _ in 0..500 {
            if let Ok(link) = bind(listen).await {
                return self.start_with(id, link).await;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        panic!("the port of node {id} stays taken");
    }

    async fn start_with(&mut self, id: NodeId, link: GrpcLink) {
        let store = self.stores[&id].clone();
        let options = Options {
            node: id,
            data_dir: self.dir.path().join(id.to_string()),
            members: self.members.clone(),
            shards: SHARDS,
            disk_free_min: DISK_FREE_MIN,
            segment_bytes: 1 << 20,
            ballast_bytes: 0,
            // A slow machine causes few elections, and those are only a delay.
            heartbeat: Duration::from_millis(250),
            election: (Duration::from_millis(1_500), Duration::from_secs(3)),
            request_timeout: HANG_LIMIT / 5,
            ..Options::default()
        };
        let world = Environment {
            dialect: None,
            threads: Vec::new(),
            disk: self.disk.clone(),
            clock: Arc::new(SystemClock),
            entropy: Arc::new(OsEntropy),
            link: Arc::new(link),
            stores: Arc::new(store),
            driver: Driver::Thread,
        };
        let node = ShardService::start(options, world).await.unwrap();
        self.nodes.insert(id, node);
    }

    async fn ready(&self) {
        let all = async {
            while !self.nodes.values().all(|node| node.status().ready) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let ready = tokio::time::timeout(HANG_LIMIT, all).await;
        ready.unwrap_or_else(|_| panic!("not ready: {:#?}", self.statuses()));
    }

    fn statuses(&self) -> Vec<shard_api::NodeStatus> {
        self.nodes.values().map(|node| node.status()).collect()
    }

    async fn stop(&mut self, id: NodeId) {
        let node = self.nodes.remove(&id).unwrap();
        node.stop().await;
    }

    /// Waits until all replicas have applied the same entries and have the same state.
    async fn agree(&self) {
        let all = async {
            loop {
                let statuses = self.statuses();
                let same = (0..statuses[0].shards.len()).all(|at| {
                    let of = |status: &shard_api::NodeStatus| {
                        (status.shards[at].applied_index, status.shards[at].state_hash)
                    };
                    statuses.iter().all(|status| of(status) == of(&statuses[0]))
                });
                if same {
                    return;
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::time::timeout(HANG_LIMIT, all).await.unwrap_or_else(|_| {
            panic!("replicas differ: {:#?}", self.statuses());
        });
    }
}

fn key(number: u64) -> Bytes {
    Bytes::from(format!("key-{number}"))
}

fn add(key: Bytes, value: u64) -> Command {
    let fields = Texts::of([Bytes::from_static(b"n"), Bytes::from(value.to_string())]);
    Command::Add(Add { key, fields, ..Add::default() })
}

fn write(node: &ShardService, number: u64, value: u64) -> shard_api::Pending {
    let key = key(number);
    node.write(node.shard_of(&key), add(key, value))
}

async fn length(node: &ShardService, number: u64) -> Outcome {
    let key = key(number);
    node.read(node.shard_of(&key), Query::Length { key }).await
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn any_node_answers_and_a_lost_leader_causes_only_latency() {
    let mut cluster = Cluster::new().await;
    cluster.ready().await;
    let ids: Vec<NodeId> = cluster.nodes.keys().copied().collect();
    for id in &ids {
        let node = &cluster.nodes[id];
        let pending: Vec<_> = (0..60).map(|at| write(node, at % 6, at)).collect();
        for one in pending {
            assert!(matches!(one.await, Ok(Reply::Added(_))));
        }
    }
    for id in &ids {
        for number in 0..6 {
            assert_eq!(length(&cluster.nodes[id], number).await, Ok(Reply::Count(30)));
        }
    }
    cluster.agree().await;

    let leader = cluster.nodes[&ids[0]].status().shards[0].leader.unwrap();
    let hurt = cluster.nodes.remove(&leader).unwrap();
    let other = ids.iter().copied().find(|id| *id != leader).unwrap();
    let node = cluster.nodes[&other].clone();
    let pending: Vec<_> = (0..60).map(|at| write(&node, at % 6, at)).collect();
    hurt.stop().await;
    for one in pending {
        assert!(matches!(one.await, Ok(Reply::Added(_))));
    }
    for number in 0..6 {
        assert_eq!(length(&node, number).await, Ok(Reply::Count(40)));
    }
    drop(hurt);
    cluster.start(leader).await;
    cluster.ready().await;
    cluster.agree().await;
    for id in &ids {
        cluster.stop(*id).await;
    }
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_call_for_a_slot_of_another_shard_is_refused_and_changes_nothing() {
    let mut cluster = Cluster::new().await;
    cluster.ready().await;
    let misplaced = Ok(Reply::Refused(Refusal::Misplaced));
    let ids: Vec<NodeId> = cluster.nodes.keys().copied().collect();
    for (turn, id) in (1..).zip(&ids) {
        let node = &cluster.nodes[id];
        let right = node.shard_of(&key(0));
        let other = (1..).find(|other| node.shard_of(&key(*other)) != right).unwrap();
        // Sent between two valid writes, so that the numbers of all three are consecutive.
        let before = node.write(right, add(key(0), turn));
        let stale = node.write(right, add(key(other), turn));
        let after = node.write(right, add(key(0), turn));
        assert!(matches!(before.await, Ok(Reply::Added(_))));
        assert_eq!(stale.await, misplaced);
        assert!(matches!(after.await, Ok(Reply::Added(_))));
        assert_eq!(node.read(right, Query::Length { key: key(other) }).await, misplaced);
        assert_eq!(node.read(right, Query::KeysCount).await, Ok(Reply::Count(1)));
        assert_eq!(length(node, 0).await, Ok(Reply::Count(2 * turn)));
        assert_eq!(length(node, other).await, Ok(Reply::Count(0)));
    }
    cluster.agree().await;
    for id in &ids {
        cluster.stop(*id).await;
    }
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_restarted_cluster_keeps_its_identity_and_data() {
    let mut cluster = Cluster::new().await;
    cluster.ready().await;
    let ids: Vec<NodeId> = cluster.nodes.keys().copied().collect();
    for at in 0..30 {
        assert!(matches!(write(&cluster.nodes[&ids[0]], at % 6, at).await, Ok(Reply::Added(_))));
    }
    let formed = cluster.nodes[&ids[0]].status().cluster;
    for id in &ids {
        cluster.nodes[id].hand_over().await;
        cluster.stop(*id).await;
    }
    for id in &ids {
        cluster.start(*id).await;
    }
    cluster.ready().await;
    let status = cluster.nodes[&ids[2]].status();
    assert_eq!(status.cluster, formed);
    assert_eq!(status.shards.len(), usize::from(SHARDS) + 1);
    assert_eq!(status.shards.last().unwrap().shard, ShardId::META);
    for number in 0..6 {
        assert_eq!(length(&cluster.nodes[&ids[2]], number).await, Ok(Reply::Count(5)));
    }
    cluster.agree().await;
    for id in &ids {
        cluster.stop(*id).await;
    }
}

#[tokio::test]
async fn expired_keys_are_removed_without_being_read() {
    let mut cluster = Cluster::new().await;
    cluster.ready().await;
    let ids: Vec<NodeId> = cluster.nodes.keys().copied().collect();
    let node = cluster.nodes[&ids[0]].clone();
    let shard = node.shard_of(&key(0));
    for number in 0..6 {
        assert!(matches!(write(&node, number, 1).await, Ok(Reply::Added(_))));
    }
    let expire = |ms| {
        Command::Key(KeyCommand::Expire {
            key: key(0),
            time: ExpireTime::InMs(ms),
            condition: ExpireCondition::Always,
        })
    };
    assert_eq!(node.write(shard, expire(3_600_000)).await, Ok(Reply::Count(1)));
    let status = |node: &ShardService| {
        node.outline().shards.into_iter().find(|it| it.shard == shard).unwrap()
    };
    let applied = |node: &ShardService| status(node).applied_index;
    // A distant expiry time causes no proposals, except perhaps by a new leader.
    cluster.agree().await;
    let before = applied(&node);
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert!(applied(&node) < before + 5);

    assert_eq!(node.write(shard, expire(500)).await, Ok(Reply::Count(1)));
    cluster.agree().await;
    let set = applied(&node);
    let gone = async {
        while status(&node).expired_keys == 0 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(HANG_LIMIT, gone).await.expect("a tick in time");
    assert_eq!(length(&node, 0).await, Ok(Reply::Count(0)));
    cluster.agree().await;
    // One tick is proposed, and none after it.
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert!(applied(&node) < set + 5);
    for id in &ids {
        cluster.stop(*id).await;
    }
}

/// Makes the reads of blocks on every node wait until it is opened.
#[derive(Default)]
struct BlockGate {
    is_open: std::sync::Mutex<bool>,
    opened: std::sync::Condvar,
    waiting: tokio::sync::watch::Sender<usize>,
}

impl BlockGate {
    fn pass(&self, key: &[u8]) {
        // The key of a bundle begins with that of a block.
        if (0..=key.len()).any(|end| streams::is_block_part(&key[..end])) {
            self.waiting.send_modify(|count| *count += 1);
            // A read on the test's own thread must fail the test, not hang it.
            let is_open = self.is_open.lock().unwrap();
            let (_is_open, waited) =
                self.opened.wait_timeout_while(is_open, HANG_LIMIT, |it| !*it).unwrap();
            assert!(!waited.timed_out(), "the gate was never opened");
        }
    }

    fn open(&self) {
        *self.is_open.lock().unwrap() = true;
        self.opened.notify_all();
    }
}

/// Fills the first stream, and restarts every node once its checkpoint has the entries.
async fn fill_and_restart(cluster: &mut Cluster, entries: u64) {
    let node = cluster.nodes[&NodeId(1)].clone();
    let pending: Vec<_> = (0..entries).map(|at| write(&node, 0, at)).collect();
    futures::future::join_all(pending).await.into_iter().for_each(|added| drop(added.unwrap()));
    let shard = node.shard_of(&key(0));
    drop(node);
    for node in cluster.nodes.values() {
        // A backup begins with a checkpoint.
        drop(node.back_up(shard, Default::default()).await.unwrap());
    }
    for id in (1..=3).map(NodeId) {
        cluster.stop(id).await;
    }
    for id in (1..=3).map(NodeId) {
        cluster.start(id).await;
    }
    cluster.ready().await;
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_read_that_waits_for_the_disk_delays_only_the_later_reads_of_its_caller() {
    let mut cluster = Cluster::new().await;
    cluster.ready().await;
    fill_and_restart(&mut cluster, 1000).await;
    cluster.agree().await;
    let gate = Arc::new(BlockGate::default());
    for store in cluster.stores.values() {
        let gate = gate.clone();
        store.observe_gets(move |key| gate.pass(key));
    }

    // One node leads. The others have applied everything, so they answer from their own replicas.
    let mut callers = Vec::new();
    for (count, node) in (1..).zip(cluster.nodes.values().cloned()) {
        callers.push(tokio::spawn(async move {
            let start = EntryId::MIN;
            let end = EntryId::MAX;
            let range = Query::Range {
                key: key(0),
                start,
                end,
                count: Some(1),
                reverse: false,
                trimmed_up_to: None,
            };
            let cold = node.read(node.shard_of(&key(0)), range);
            tokio::join!(cold, length(&node, 0))
        }));
        let mut waiting = gate.waiting.subscribe();
        let is_waiting = waiting.wait_for(|waiting| *waiting >= count);
        let waited = tokio::time::timeout(HANG_LIMIT, is_waiting).await;
        assert!(waited.is_ok(), "read {count} has not reached the store");
    }
    for node in cluster.nodes.values() {
        assert!(matches!(write(node, 0, 0).await, Ok(Reply::Added(_))));
    }
    for node in cluster.nodes.values() {
        assert_eq!(length(node, 0).await, Ok(Reply::Count(1003)));
    }
    // The leader answers for a follower that lags. The cold read gets what that follower has applied.
    cluster.agree().await;

    gate.open();
    for caller in callers {
        let (cold, later) = caller.await.unwrap();
        assert!(matches!(cold, Ok(Reply::Entries(entries)) if entries.len() == 1));
        assert_eq!(
            later,
            Ok(Reply::Count(1003)),
            "it saw an earlier state than the read before it"
        );
    }
    for id in (1..=3).map(NodeId) {
        cluster.stop(id).await;
    }
}

/// Schedules an entry for the first stream. Its value is its name.
fn schedule(when: When, number: u64) -> Command {
    let name = Bytes::from(number.to_string());
    let fields = Texts::of([&b"n"[..], &name]);
    Command::Schedule(ScheduleCommand::Add(Schedule {
        key: key(0),
        when,
        naming: Naming::Replacing(name),
        no_overlap: false,
        fields,
    }))
}

fn send(node: &ShardService, command: Command) -> shard_api::Pending {
    node.write(node.shard_of(&key(0)), command)
}

async fn until(what: &str, mut is_reached: impl AsyncFnMut() -> bool) {
    let reached = async {
        while !is_reached().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    assert!(tokio::time::timeout(HANG_LIMIT, reached).await.is_ok(), "never: {what}");
}

/// The entries of the first stream, once it has `count` of them: the time and the value of each.
async fn appended(node: &ShardService, count: u64) -> Vec<(u64, u64)> {
    let has_all = async || matches!(length(node, 0).await, Ok(Reply::Count(it)) if it >= count);
    until("all entries are appended", has_all).await;
    let start = EntryId::MIN;
    let range = Query::Range {
        key: key(0),
        start,
        end: EntryId::MAX,
        count: None,
        reverse: false,
        trimmed_up_to: None,
    };
    let Ok(Reply::Entries(entries)) = node.read(node.shard_of(&key(0)), range).await else {
        panic!("no entries");
    };
    let value = |fields: Texts| str::from_utf8(fields.iter().last()?).ok()?.parse().ok();
    entries.into_iter().map(|it| (it.id.ms, it.fields.and_then(value).unwrap())).collect()
}

#[tokio::test]
async fn a_scheduled_entry_is_never_early_and_does_not_wait_for_one_that_is_due_later() {
    const ROUNDS: u64 = 10;
    const DELAY_MS: u64 = 30;
    let cluster = Cluster::new().await;
    cluster.ready().await;
    let node = &cluster.nodes[&NodeId(1)];
    send(node, schedule(When::InMs(3_600_000), ROUNDS)).await.unwrap();
    let mut late_ms = Vec::new();
    for round in 0..ROUNDS {
        // The id of the first entry tells the time from which the delay counts.
        let steps = [add(key(0), round), schedule(When::InMs(DELAY_MS), round)];
        let steps = steps.map(Step::Command).into();
        send(node, Command::Transaction(Transaction { watched: Vec::new(), steps })).await.unwrap();
        let entries = appended(node, 2 * (round + 1)).await;
        let [.., (scheduled_ms, _), (appended_ms, _)] = entries[..] else { panic!() };
        late_ms.push(appended_ms.checked_sub(scheduled_ms + DELAY_MS).expect("it is not early"));
    }
    println!("late by {late_ms:?} ms");
    // On a busy machine, most may be late.
    assert!(late_ms.iter().any(|ms| *ms <= 100), "late by {late_ms:?} ms");
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn scheduled_entries_are_appended_once_and_in_order_through_a_restart_and_a_lost_leader() {
    const COUNT: u64 = 1000;
    let mut cluster = Cluster::new().await;
    cluster.ready().await;
    let node = cluster.nodes[&NodeId(1)].clone();
    let shard = node.shard_of(&key(0));
    let sent = (0..COUNT).map(|at| send(&node, schedule(When::InMs(1500 + 3 * at), at)));
    futures::future::try_join_all(sent).await.unwrap();
    drop(node);
    fill_and_restart(&mut cluster, 0).await;

    let leader_of = |cluster: &Cluster| {
        let mut replicas = cluster.statuses().into_iter().flat_map(|it| it.shards);
        replicas.find_map(|it| it.elected.filter(|_| it.shard == shard))
    };
    cluster.stop(leader_of(&cluster).unwrap_or(NodeId(1))).await;
    let node = cluster.nodes.values().next().unwrap();
    let values = appended(node, COUNT).await.into_iter().map(|(_, value)| value);
    assert_eq!(Vec::from_iter(values), Vec::from_iter(0..COUNT));
    cluster.agree().await;
    assert!(node.status().shards.iter().all(|it| it.scheduled_count == 0));
}

#[tokio::test]
async fn a_scheduled_entry_waits_for_ids_and_for_disk_space_and_costs_no_log_entries() {
    let disk = Arc::new(SimDisk::new(1));
    let cluster = Cluster::on(disk.clone()).await;
    cluster.ready().await;
    let node = &cluster.nodes[&NodeId(1)];
    let replica = || node.status().shards.into_iter().find(|it| it.shard == node.shard_of(&key(0)));
    let set_id = |last_id| {
        Command::Stream(StreamCommand::SetId {
            key: key(0),
            last_id,
            entries_added: None,
            max_deleted_id: None,
        })
    };
    let stays_scheduled = async || {
        cluster.agree().await;
        until("it is overdue", async || replica().unwrap().scheduled_overdue_ms > 0).await;
        let before = replica().unwrap();
        let later_ms = before.scheduled_overdue_ms + 500;
        until("it stays overdue", async || replica().unwrap().scheduled_overdue_ms > later_ms)
            .await;
        let after = replica().unwrap();
        assert_eq!(after.scheduled_count, 1);
        assert!(after.applied_index < before.applied_index + 10, "{before:?}\n{after:?}");
    };

    let steps = [schedule(When::InMs(0), 7), set_id(EntryId::MAX)].map(Step::Command).into();
    send(node, Command::Transaction(Transaction { watched: Vec::new(), steps })).await.unwrap();
    stays_scheduled().await;

    disk.set_capacity(disk.used() + DISK_FREE_MIN / 2);
    for node in cluster.nodes.values() {
        let refuses = async || {
            matches!(send(node, schedule(When::InMs(0), 8)).await, Err(ProposeError::DiskFull(_)))
        };
        until("the disk is full", refuses).await;
    }
    assert_eq!(send(node, set_id(EntryId::MIN)).await, Ok(Reply::Ok));
    stays_scheduled().await;

    disk.set_capacity(u64::MAX);
    assert!(matches!(appended(node, 1).await[..], [(_, 7)]));
}

/// A link whose sockets are on another thread, which all links of this process share.
async fn bind(listen: std::net::SocketAddr) -> std::io::Result<GrpcLink> {
    static THREAD: LazyLock<Handle> = LazyLock::new(|| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let handle = runtime.handle().clone();
        std::thread::spawn(move || runtime.block_on(std::future::pending::<()>()));
        handle
    });
    GrpcLink::bind(listen, tls::Policy::Plain, SCALE, std::slice::from_ref(&THREAD)).await
}
