//! A Raft group in one process, with direct calls instead of a link. Killed and restarted at any
//! moment it loses no acknowledged write, and a follower that was away too long installs the
//! leader's checkpoint.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use base::{Clock, Entropy, NodeId, SeededEntropy, SimDisk};
use journal::Witness;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::error::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::v2::RaftNetworkV2;
use openraft::network::{RPCOption, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::{Config, Raft, SnapshotPolicy};
use store::Memory;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::*;
use crate::checkpoint::{Checkpointer, Options, Step};
use crate::log::LogStore;
use crate::machine::cells::Cells;
use crate::runtime::offload::Offload;
use crate::runtime::types::{Membership, Proposal, TypeConfig, Vote, log_id};
use crate::snapshot::{Snapshot, SnapshotData};
use crate::state_machine::{StateMachine, follow};

const SHARD: ShardId = ShardId(0);
type Group = Raft<TypeConfig, StateMachine>;

/// The groups that can be called. A node that is missing here is down or disconnected.
type Reachable = Arc<Mutex<BTreeMap<u64, Group>>>;

#[derive(Clone)]
struct DirectNetwork {
    reachable: Reachable,
    from: u64,
    to: u64,
}

impl DirectNetwork {
    fn target(&self) -> Result<Group, Unreachable<TypeConfig>> {
        let reachable = self.reachable.lock();
        let target = reachable.get(&self.to).filter(|_| reachable.contains_key(&self.from));
        target.cloned().ok_or_else(|| Unreachable::from_string("it is disconnected"))
    }
}

fn lost(error: impl std::error::Error + 'static) -> Unreachable<TypeConfig> {
    Unreachable::new(&error)
}

impl RaftNetworkFactory<TypeConfig> for DirectNetwork {
    type Network = Self;

    async fn new_client(&mut self, target: u64, (): &()) -> Self {
        Self { to: target, ..self.clone() }
    }
}

impl RaftNetworkV2<TypeConfig> for DirectNetwork {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        Ok(self.target()?.append_entries(request).await.map_err(lost)?)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        Ok(self.target()?.vote(request).await.map_err(lost)?)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        _cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        Ok(self.target()?.install_full_snapshot(vote, snapshot).await.map_err(lost)?)
    }
}

/// tokio's clock, which stands still while any task can run.
struct PausedClock(Instant);

impl Clock for PausedClock {
    fn wall_ms(&self) -> u64 {
        u64::try_from(self.0.elapsed().as_millis()).unwrap()
    }

    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }
}

/// The parts of a node that outlive its process.
struct Node {
    id: u64,
    disk: SimDisk,
    store: Memory,
    reachable: Reachable,
}

struct RunningNode {
    raft: Group,
    replica: Arc<Replica<Cells>>,
    tasks: Vec<JoinHandle<()>>,
}

fn config() -> Arc<Config> {
    let config = Config {
        heartbeat_interval: 200,
        election_timeout_min: 800,
        election_timeout_max: 1600,
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        enable_leader_restore: Some(false),
        ..Config::default()
    };
    Arc::new(config.validate().unwrap())
}

impl Node {
    fn new(id: u64, seed: u64, reachable: &Reachable) -> Self {
        let disk = SimDisk::new(seed * 10 + id);
        Self { id, disk, store: Memory::new(), reachable: reachable.clone() }
    }

    async fn start(&self) -> RunningNode {
        self.start_with(Arc::new(|shard, broken| panic!("shard {shard}: {broken}"))).await
    }

    async fn start_with(&self, fatal: OnBroken) -> RunningNode {
        let options = journal::Options {
            segment_bytes: 8192,
            kept_bytes: 24 * 1024,
            ..journal::Options::default()
        };
        let disk = Arc::new(self.disk.clone());
        let dir = Path::new("/journal");
        let opened = journal::open(disk, dir, options, &Witness::default());
        let (journal, mut committer) = opened.unwrap();
        let replica = Replica::open(Setup {
            shard: SHARD,
            journal: journal.clone(),
            store: Arc::new(self.store.clone()),
            offload: Offload::inline(),
            machine: Cells::default(),
            fatal: fatal.clone(),
            dirty: Box::new(|_| {}),
        });
        let replica = replica.unwrap();
        let clock = Arc::new(PausedClock(Instant::now()));
        let when = Options { dirty_parts: 20, journal_bytes: 64 * 1024, ..Options::default() };
        let mut checkpointer = Checkpointer::new(journal.clone(), clock, when, [replica.untyped()]);
        let committing = tokio::spawn(async move {
            loop {
                while committer.step().unwrap() {}
                sleep(Duration::from_millis(1)).await;
            }
        });
        let checkpointing = tokio::spawn(async move {
            loop {
                while checkpointer.step().unwrap() == Step::Worked {
                    tokio::task::yield_now().await;
                }
                sleep(Duration::from_millis(5)).await;
            }
        });
        let calls = DirectNetwork { reachable: self.reachable.clone(), from: self.id, to: 0 };
        let log = LogStore::new(journal, NodeId(1), SHARD, fatal);
        let machine = StateMachine(replica.clone());
        let raft = Raft::new(self.id, config(), calls, log, machine).await.unwrap();
        let following = tokio::spawn(follow(raft.clone(), replica.positions()));
        self.reachable.lock().insert(self.id, raft.clone());
        RunningNode { raft, replica, tasks: vec![committing, checkpointing, following] }
    }

    /// Cuts the power: nothing is written from here on, and unsynced data may be lost.
    async fn kill(&self, running: RunningNode) {
        for task in &running.tasks {
            task.abort();
        }
        self.reachable.lock().remove(&self.id);
        drop(running.raft.shutdown().await);
        drop(running);
        self.disk.crash();
        self.store.crash();
    }
}

impl RunningNode {
    /// Writes, and retries if the leader's lease has run out.
    async fn write(&self, cell: u64, value: u64) -> bool {
        for _ in 0..100 {
            let proposal = Proposal(format!("{}={value}", cell % 50).into());
            match self.raft.client_write(proposal).await {
                Ok(_) => return true,
                Err(_) => sleep(Duration::from_millis(50)).await,
            }
        }
        false
    }

    async fn applied(&self, index: u64) {
        let wait = self.raft.wait(Some(Duration::from_secs(60)));
        wait.applied_index_at_least(Some(index), "applied").await.unwrap();
    }

    fn last(&self) -> u64 {
        self.raft.metrics().borrow_watched().last_log_index.unwrap_or(0)
    }

    fn value(&self, cell: u64) -> Option<u64> {
        let cell = Bytes::from((cell % 50).to_string());
        let value = self.replica.with(|cells| cells.cells.get(&cell).cloned());
        value.map(|value| std::str::from_utf8(&value).unwrap().parse().unwrap())
    }
}

#[tokio::test(start_paused = true)]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_group_of_one_killed_at_any_moment_keeps_every_acknowledged_write() {
    let entropy = SeededEntropy::new(3);
    crate::runtime::seed(&entropy);
    let node = Node::new(1, 3, &Reachable::default());
    let mut acknowledged: BTreeMap<u64, u64> = BTreeMap::new();
    let mut value = 0;
    for life in 0..30 {
        let running = node.start().await;
        if life == 0 {
            running.raft.initialize(BTreeMap::from([(1, ())])).await.unwrap();
        }
        let wait = running.raft.wait(Some(Duration::from_secs(60)));
        wait.current_leader(1, "it leads again").await.unwrap();
        running.applied(running.last()).await;
        for (cell, value) in &acknowledged {
            assert!(running.value(*cell) >= Some(*value), "cell {cell} in life {life}");
        }
        let until = Instant::now() + Duration::from_millis(entropy.below(300));
        while Instant::now() < until {
            value += 1;
            assert!(running.write(value, value).await);
            acknowledged.insert(value % 50, value);
        }
        // One more write is pending when the power fails.
        value += 1;
        let raft = running.raft.clone();
        let lost = format!("{}={value}", value % 50);
        let writing = tokio::spawn(async move { raft.client_write(Proposal(lost.into())).await });
        tokio::task::yield_now().await;
        node.kill(running).await;
        drop(writing.await);
    }
    let running = node.start().await;
    assert!(running.replica.checkpoint().unwrap().number.0 > 5, "checkpoints were made");
    node.kill(running).await;
}

#[tokio::test(start_paused = true)]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_follower_that_was_away_too_long_takes_the_leaders_checkpoint() {
    crate::runtime::seed(&SeededEntropy::new(5));
    let reachable = Reachable::default();
    let nodes: Vec<Node> = (1..=3).map(|id| Node::new(id, 5, &reachable)).collect();
    let mut running = Vec::new();
    for node in &nodes {
        running.push(node.start().await);
    }
    running[0].raft.initialize(BTreeMap::from([(1, ()), (2, ()), (3, ())])).await.unwrap();
    let wait = running[0].raft.wait(Some(Duration::from_secs(60)));
    let leads = |metrics: &openraft::RaftMetrics<TypeConfig>| metrics.current_leader.is_some();
    let leader = wait.metrics(leads, "a leader").await.unwrap().current_leader.unwrap();
    let leader = usize::try_from(leader).unwrap() - 1;
    let away = (leader + 1) % 3;
    let cut_off = reachable.lock().remove(&nodes[away].id).unwrap();
    for value in 0..1_500 {
        assert!(running[leader].write(value, value).await);
    }
    let behind = running[away].last();
    let begins = running[leader].replica.journal.log_state(SHARD).first_index.unwrap();
    assert!(begins > behind + 1, "the log that it misses is purged: {begins}, {behind}");
    reachable.lock().insert(nodes[away].id, cut_off);
    let last = running[leader].last();
    running[away].applied(last).await;
    for other in 0..3 {
        running[other].applied(last).await;
        assert_eq!(running[other].replica.hash(), running[leader].replica.hash());
    }
    let state = running[away].replica.journal.log_state(SHARD);
    assert!(state.purged.unwrap().index > behind, "it received a snapshot");

    // After a restart the follower recovers from its own disk.
    let follower = running.remove(away);
    nodes[away].kill(follower).await;
    let follower = nodes[away].start().await;
    follower.applied(last).await;
    assert!(follower.value(1_499) == Some(1_499));
    nodes[away].kill(follower).await;
}

#[tokio::test(start_paused = true)]
async fn a_fault_while_applying_calls_the_hook_once_and_answers_nobody() {
    crate::runtime::seed(&SeededEntropy::new(9));
    let node = Node::new(1, 9, &Reachable::default());
    let broken = Arc::new(Mutex::new(Vec::new()));
    let notes = broken.clone();
    let fatal: OnBroken = Arc::new(move |shard, _| notes.lock().push(shard));
    let running = node.start_with(fatal).await;
    running.raft.initialize(BTreeMap::from([(1, ())])).await.unwrap();
    assert!(running.write(1, 1).await);
    let before = running.replica.hash();
    let bad = Proposal(Bytes::from_static(b"it has no equals sign"));
    running.raft.client_write(bad).await.unwrap_err();
    assert!(running.raft.client_write(Proposal("1=2".into())).await.is_err(), "it is over");
    assert_eq!(*broken.lock(), [SHARD]);
    assert_eq!(running.replica.hash(), before);
    node.kill(running).await;
}

#[tokio::test(start_paused = true)]
async fn no_log_entries_are_kept_for_a_peer_that_has_left_the_shard_or_from_an_earlier_term() {
    let running = Node::new(1, 3, &Reachable::default()).start().await;
    let apply = |index, payload| {
        running.replica.apply(Entry { log_id: log_id(1, index), payload }, false).unwrap();
    };
    let voters =
        |ids: &[u64]| Membership::new_with_defaults(vec![ids.iter().copied().collect()], []);
    let catching_up = |peer| {
        let hold = running.replica.holds.hold(1);
        hold.until_started_and_caught_up(NodeId(peer));
        hold
    };
    apply(1, EntryPayload::Membership(voters(&[1, 2, 3])));
    let [staying, leaving, joining] = [2, 3, 4].map(catching_up);
    let transfer = running.replica.holds.hold(1);
    let are_kept = || [&staying, &leaving, &joining, &transfer].map(|hold| hold.index().is_some());

    apply(2, EntryPayload::Membership(voters(&[1, 2])));
    assert_eq!(are_kept(), [true, false, true, true]);
    apply(3, EntryPayload::Blank);
    assert_eq!(are_kept(), [false, false, false, true]);
}
