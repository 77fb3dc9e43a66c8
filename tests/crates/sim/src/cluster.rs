//! The simulated machines and the network between them, with functions that start, stop and inspect
//! them.

pub(crate) mod network;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use base::{Clock, Entropy, NodeId, SeededEntropy};
use shard_api::{ClusterView, Member, NodeError, NodeState, NodeStatus, ShardStatus};
use shards::{ArchiveOptions, ShardService};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use crate::machine::{Machine, Process};
use crate::options::{Options, SMALL_STATE_BYTES};
use crate::trace::Trace;
use network::SimNet;

pub(crate) const DATA_DIR: &str = "/data";

/// Wall-clock time at the start, in milliseconds.
const START_MS: u64 = 1_700_000_000_000;

/// More than clocks ever jump together, and less than a jump that nodes wait to follow.
const AHEAD_MS: i64 = 12 * 3_600_000;

/// So slow that faults meet shards while they are copied.
pub(crate) const MOVE_BYTES_PER_SECOND: u64 = 1 << 20;

/// A node whose process ended by itself: its id, the process's generation, and the reason.
pub(crate) type Ended = (NodeId, u64, NodeError);

/// The cluster.
pub(crate) struct Cluster {
    pub(crate) options: Options,
    pub(crate) entropy: Arc<SeededEntropy>,
    pub(crate) net: SimNet,
    pub(crate) machines: BTreeMap<NodeId, Machine>,
    pub(crate) trace: Trace,
    /// Machines of replaced nodes.
    replaced: BTreeMap<NodeId, Machine>,
    /// All nodes that were ever members, including replaced ones.
    members: BTreeMap<NodeId, Member>,
    ended: mpsc::UnboundedSender<Ended>,
    endings: mpsc::UnboundedReceiver<Ended>,
}

impl Cluster {
    /// Creates the machines. Nothing runs on them yet.
    pub(crate) fn new(options: Options, entropy: Arc<SeededEntropy>, trace: Trace) -> Self {
        let net = SimNet::new(entropy.clone(), options.delay);
        let (ended, endings) = mpsc::unbounded_channel();
        let machines = BTreeMap::new();
        let replaced = BTreeMap::new();
        let members = BTreeMap::new();
        let nodes = options.nodes;
        let mut cluster =
            Self { options, entropy, net, machines, trace, replaced, members, ended, endings };
        (1..=nodes).for_each(|id| cluster.add(NodeId(id)));
        cluster
    }

    /// Adds a machine for a new node.
    pub(crate) fn add(&mut self, id: NodeId) {
        self.machines.insert(id, Machine::new(id, START_MS, self.entropy.next_u64()));
        self.set_pace(id, self.options.disk);
        self.members.insert(id, member(id));
    }

    /// Removes the machine of a node that was replaced for good.
    pub(crate) fn remove(&mut self, id: NodeId) {
        if let Some(machine) = self.machines.remove(&id) {
            self.replaced.insert(id, machine);
        }
    }

    /// Starts the machine of a replaced node again, as an operator might by mistake.
    pub(crate) async fn start_replaced(&mut self, id: NodeId) -> Result<(), NodeError> {
        let options = self.options_of(id);
        let machine = self.replaced.get_mut(&id).expect("a machine that was replaced");
        machine.start(options, &self.net).await?;
        report_end(machine, &self.ended);
        Ok(())
    }

    /// Running processes of replaced nodes.
    pub(crate) fn replaced_processes(&self) -> impl Iterator<Item = &Process> {
        self.replaced.values().filter_map(|machine| machine.process.as_ref())
    }

    fn options_of(&self, id: NodeId) -> shards::Options {
        let defaults = shards::Options::default();
        let factor = if id.0 <= self.options.patient_nodes { 3 } else { 1 };
        shards::Options {
            node: id,
            zone: self.options.zone_of(id),
            data_dir: DATA_DIR.into(),
            members: self.members.clone(),
            shards: self.options.shards,
            replicas: self.options.replicas,
            move_bytes_per_second: MOVE_BYTES_PER_SECOND,
            disk_free_min: self.options.disk_free_min,
            segment_bytes: 64 << 10,
            ballast_bytes: self.options.ballast_bytes,
            kept_bytes: self.options.kept_bytes,
            memory_bytes: self.options.memory_bytes,
            state_bytes: match self.options.small_node {
                Some(small) if small == id => SMALL_STATE_BYTES,
                // Nodes report their memory in percents of their own limits.
                Some(_) => 16 * SMALL_STATE_BYTES,
                None => defaults.state_bytes,
            },
            evictable_bytes: if self.evicts_streams(id) { 0 } else { u64::MAX },
            checkpoint_dirty_bytes: self.options.checkpoint_bytes,
            archive: self.archive_of(id),
            reads: self.options.reads,
            election: (factor * defaults.election.0, factor * defaults.election.1),
            ..defaults
        }
    }

    /// Frames differ from node to node, so that nothing can rely on equal files.
    fn archive_of(&self, id: NodeId) -> ArchiveOptions {
        let Some(budget) = self.options.archive_budget else { return ArchiveOptions::default() };
        let frame_bytes = (1 + id.0 % 3 * 4) << 10;
        ArchiveOptions { frame_bytes, stripe_bytes: 12 << 10, ..ArchiveOptions::tiny(budget) }
    }

    /// Starts a node's process.
    pub(crate) async fn start(&mut self, id: NodeId) -> Result<(), NodeError> {
        let options = self.options_of(id);
        let machine = self.machines.get_mut(&id).expect("a machine of the cluster");
        let started = machine.start(options, &self.net).await;
        match &started {
            Ok(()) => {
                self.trace.note(format!("node {id} starts"));
                report_end(machine, &self.ended);
            }
            Err(failure) => self.trace.note(format!("node {id} can't start: {failure}")),
        }
        started
    }

    /// Starts all nodes. None of them may fail.
    pub(crate) async fn start_all(&mut self) {
        for id in self.all() {
            self.start(id).await.expect("a node with undamaged data starts");
        }
    }

    /// Replaces the disk of a machine without a process by an empty one.
    pub(crate) fn empty(&mut self, id: NodeId) {
        let seed = self.entropy.next_u64();
        self.machines.get_mut(&id).expect("a machine of the cluster").empty(seed);
    }

    /// Cuts the power of a machine.
    pub(crate) fn crash(&mut self, id: NodeId) {
        if let Some(machine) = self.machines.get_mut(&id) {
            machine.crash(&self.net);
        }
    }

    /// Every other node evicts all streams that it can, so that replicas differ in that.
    pub(crate) fn evicts_streams(&self, id: NodeId) -> bool {
        (self.options.seed ^ id.0) & 1 == 0
    }

    /// Kills a node's process. Its machine keeps running.
    pub(crate) fn kill(&mut self, id: NodeId) {
        if let Some(machine) = self.machines.get_mut(&id) {
            machine.kill(&self.net);
        }
    }

    /// Nodes whose current process has ended by itself.
    pub(crate) fn take_ended(&mut self) -> Vec<Ended> {
        let mut all = Vec::new();
        while let Ok(ended) = self.endings.try_recv() {
            if let Some(replaced) = self.replaced.get_mut(&ended.0) {
                self.trace.note(format!("replaced node {} ends: {}", replaced.id, ended.2));
                replaced.kill(&self.net);
                continue;
            }
            let machine = self.machines.get(&ended.0);
            if machine.is_some_and(|it| it.generation == ended.1 && it.process.is_some()) {
                all.push(ended);
            }
        }
        all
    }

    /// Sets all clocks to the same time, later than that of any command so far. If a majority of
    /// them was wrong, the time of commands may stand still until then.
    pub(crate) fn set_clocks(&self) {
        let clocks = || self.machines.values().map(|machine| &machine.clock);
        let latest_ms = clocks().map(|clock| clock.wall_ms()).max().unwrap_or_default();
        for clock in clocks() {
            clock.drift(0);
            let behind_ms = latest_ms.saturating_sub(clock.wall_ms());
            clock.jump(i64::try_from(behind_ms).unwrap_or(i64::MAX).saturating_add(AHEAD_MS));
        }
    }

    /// Sets the longest time that a sync takes on a node's disk.
    pub(crate) fn set_pace(&self, id: NodeId, most: Duration) {
        if let Some(machine) = self.machines.get(&id) {
            *machine.sync_time.lock() = (Duration::ZERO, most);
        }
    }

    /// Lets a node's process stand still for most of the time, so that it counts as slow.
    pub(crate) fn slow_down(&self, id: NodeId) {
        self.stop_and_go(id, Duration::from_millis(200), Duration::from_millis(30));
    }

    /// Lets a node's process stand still, and run, for these times in turn until the simulation ends.
    pub(crate) fn stop_and_go(&self, id: NodeId, stopped: Duration, running: Duration) {
        let gate = self.process(id).gate;
        tokio::spawn(async move {
            loop {
                gate.close();
                sleep(stopped).await;
                gate.open();
                sleep(running).await;
            }
        });
    }

    /// All nodes that have a machine.
    pub(crate) fn all(&self) -> Vec<NodeId> {
        self.machines.keys().copied().collect()
    }

    /// The nodes in the zone of one, with itself. A node without a zone is alone.
    pub(crate) fn zone_with(&self, one: NodeId) -> Vec<NodeId> {
        let Some(zone) = self.options.zone_of(one) else { return vec![one] };
        self.all()
            .into_iter()
            .filter(|id| self.options.zone_of(*id).as_ref() == Some(&zone))
            .collect()
    }

    /// All nodes whose process runs.
    pub(crate) fn up(&self) -> Vec<NodeId> {
        self.processes().map(|process| process.id).collect()
    }

    pub(crate) fn processes(&self) -> impl Iterator<Item = &Process> {
        self.machines.values().filter_map(|machine| machine.process.as_ref())
    }

    pub(crate) fn node(&self, id: NodeId) -> Arc<ShardService> {
        self.process(id).node
    }

    pub(crate) fn process(&self, id: NodeId) -> Process {
        self.machines[&id].process.clone().expect("its process runs")
    }

    /// The status of every running node.
    pub(crate) fn statuses(&self) -> Vec<NodeStatus> {
        self.processes().map(|process| process.node.status()).collect()
    }

    /// One of `some`, chosen at random.
    pub(crate) fn one_of<T: Copy>(&self, some: &[T]) -> Option<T> {
        some.get(self.entropy.below(some.len() as u64) as usize).copied()
    }

    /// A random time below `most_ms` milliseconds.
    pub(crate) fn below(&self, most_ms: u64) -> Duration {
        Duration::from_millis(self.entropy.below(most_ms))
    }

    pub(crate) async fn until(
        &self,
        what: &str,
        within: Duration,
        mut holds: impl FnMut(&Self) -> bool,
    ) {
        let deadline = Instant::now() + within;
        while !holds(self) {
            self.wait_longer(what, deadline).await;
        }
    }

    /// Waits a moment longer for the cluster to become `what`. Panics after the deadline.
    pub(crate) async fn wait_longer(&self, what: &str, deadline: Instant) {
        let seed = self.options.seed;
        let late = Instant::now() >= deadline;
        assert!(!late, "seed {seed}: not {what} in time: {:#?}", self.statuses());
        sleep(Duration::from_millis(20)).await;
    }

    /// The most data shards that any running node knows of.
    pub(crate) fn shards_count(&self) -> u16 {
        let counts = self.processes().map(|process| process.node.map().len());
        counts.fold(self.options.shards, u16::max)
    }

    /// Whether all running replicas have applied the same entries and have the same state.
    pub(crate) fn has_equal_replicas(&self) -> bool {
        let state = |shard: &ShardStatus| (shard.shard, shard.applied_index, shard.state_hash);
        let seen: BTreeSet<_> =
            self.statuses().iter().flat_map(|it| &it.shards).map(state).collect();
        seen.len() == usize::from(self.shards_count()) + 1
    }

    /// Whether no group counts on the lost node any more, and its successor runs.
    pub(crate) fn has_replaced(&self, lost: NodeId, new: NodeId) -> bool {
        self.up().contains(&new)
            && self.processes().all(|process| is_gone(&process.node.outline(), lost))
    }

    /// Whether there is or was a machine with this id.
    pub(crate) fn has_had(&self, id: NodeId) -> bool {
        self.members.contains_key(&id)
    }

    /// Whether no running node knows of a node that joins or leaves, or of a shard that moves or
    /// is being split.
    pub(crate) fn is_settled(&self) -> bool {
        self.processes().map(|process| process.node.outline()).all(|status| {
            status.split.is_none()
                && status.peers.iter().all(|peer| peer.state.stays())
                && status.placements.iter().all(|it| it.moving_to.is_none())
        })
    }

    /// Whether every node is ready and sees exactly the current members.
    pub(crate) fn is_ready(&self) -> bool {
        let here: BTreeSet<NodeId> = self.machines.keys().copied().collect();
        self.up().len() == here.len()
            && self.processes().all(|process| {
                let status = process.node.outline();
                let shards = usize::from(self.shards_count()) + 1;
                status.ready
                    && status.placements.len() == shards
                    && status
                        .shards
                        .iter()
                        .all(|shard| shard.voters.iter().all(|it| here.contains(it)))
            })
    }
}

/// Reports when a machine's process ends by itself.
fn report_end(machine: &Machine, ended: &mpsc::UnboundedSender<Ended>) {
    let process = machine.process.as_ref().expect("it has started");
    let id = machine.id;
    let generation = machine.generation;
    let node = process.node.clone();
    let ended = ended.clone();
    tokio::spawn(async move { drop(ended.send((id, generation, node.failed().await))) });
}

pub(crate) fn member(id: NodeId) -> Member {
    Member { peer: format!("n{id}"), ..Member::default() }
}

/// The new member for a lost one: the same in each request, as an operator without a reply would
/// repeat it.
pub(crate) fn replacement_of(lost: NodeId) -> Member {
    Member { peer: format!("in place of {lost}"), ..Member::default() }
}

/// Whether a node knows that another has left the cluster.
pub(crate) fn is_gone(status: &NodeStatus, node: NodeId) -> bool {
    node.0 < status.node_id_next && status.peers.iter().all(|peer| peer.node != node)
}

/// A running node's state, as it knows it itself.
pub(crate) fn own_state(cluster: &Cluster, one: NodeId) -> Option<NodeState> {
    let status = cluster.node(one).outline();
    status
        .peers
        .iter()
        .find(|peer| peer.node == one && status.node_id_next > 0)
        .map(|peer| peer.state)
}
