//! Scenarios: tests of a whole cluster with a chosen fault at a chosen moment. After each fault all
//! replicas must have equal states, with no acknowledged write missing and none applied twice.
//!
//! `WEIR_TEST_SEED` and `WEIR_TEST_SEEDS` set the first seed and the number of seeds.

mod alone;
mod archive;
mod asking;
mod clocks;
mod costs;
mod counts;
mod damage;
mod defaults;
mod distance;
mod elections;
mod enrolment;
mod failover;
mod full_disks;
mod histories;
mod idempotence;
mod job_waits;
mod large_replies;
mod load;
mod lost_blocks;
mod members;
mod memory;
mod moves;
mod own_process;
mod own_replica;
mod pipelines;
mod polls;
mod pressure;
mod problems;
mod publishing;
mod reads;
mod repeated_replies;
mod replacement;
mod reservations;
mod scale;
mod scripts;
mod settings;
mod splits;
mod standbys;
mod standing_reads;
mod transfers;
mod users;
mod vacuums;
mod waits;
mod withheld_replies;
mod zones;

use std::panic::resume_unwind;
use std::time::Duration;

use base::{EntryId, Format, NodeId, ShardId};
use bytes::Bytes;
use shard_api::{AdminError, ClusterView, Members, NodeError, ShardStatus, Shards};
use shards::{Reads, ShardService};
use streams::Texts;
use streams::command::{Add, Command};
use streams::reply::Reply;
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::{Cluster, replacement_of};
use crate::options::Options;
use crate::runtime;
use crate::trace::Trace;
use own_process::ran_in_child;

/// Options of a cluster of three nodes with two shards, without random clients and faults.
fn options(seed: u64) -> Options {
    Options {
        seed,
        nodes: 3,
        replicas: 3,
        zones: 0,
        shards: 2,
        padding_max: 500,
        delay: (Duration::from_micros(100), Duration::from_millis(3)),
        disk: Duration::ZERO,
        kept_bytes: 256 << 20,
        checkpoint_bytes: 16 << 10,
        archive_budget: None,
        memory_bytes: 1 << 30,
        small_node: None,
        disk_free_min: 0,
        ballast_bytes: 0,
        reads: Reads::default(),
        patient_nodes: 0,
        clients: 0,
        streams: 0,
        think_max: Duration::ZERO,
        faults_for: Duration::ZERO,
        faults_every: Duration::ZERO,
        kinds: Vec::new(),
    }
}

/// Makes nodes keep so little of the journal that a node which was away for seconds needs a
/// snapshot.
fn little_journal(options: &mut Options) {
    options.kept_bytes = 128 << 10;
}

/// Runs a test on machines on which nothing runs yet.
fn run(options: Options, test: impl AsyncFnOnce(Cluster) + Send) {
    if !ran_in_child() {
        run_here(options, test);
    }
}

/// As [`run`], with a result. The calling test must return at its start if it [`ran_in_child`].
fn run_here<T: Send>(options: Options, test: impl AsyncFnOnce(Cluster) -> T + Send) -> T {
    let seed = options.seed;
    let test = async |entropy| test(Cluster::new(options, entropy, Trace::new(false))).await;
    runtime::run(seed, test).unwrap_or_else(|panic| resume_unwind(panic))
}

/// Runs a test on a formed cluster, once for each seed that the environment requests.
fn scenario(test: impl AsyncFn(&mut Cluster) + Sync) {
    scenario_with(|_| {}, test);
}

/// Runs a [`scenario`] whose options `change` has changed.
fn scenario_with(change: impl Fn(&mut Options), test: impl AsyncFn(&mut Cluster) + Sync) {
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse().ok());
    let first: u64 = number("WEIR_TEST_SEED").unwrap_or(1);
    for seed in first..first + number("WEIR_TEST_SEEDS").unwrap_or(1) {
        let mut options = options(seed);
        change(&mut options);
        run(options, async |mut cluster| {
            cluster.form().await;
            test(&mut cluster).await;
        });
    }
}

impl Cluster {
    async fn form(&mut self) {
        self.start_all().await;
        self.ready().await;
    }

    fn are_running_nodes_ready(&self) -> bool {
        self.processes().all(|process| process.node.outline().ready)
    }

    /// Waits until all running nodes are ready.
    async fn ready(&self) {
        self.until("ready", Duration::from_secs(30), Self::are_running_nodes_ready).await;
    }

    /// Waits until all running replicas are equal.
    async fn agree(&self) {
        self.until("in the same state", Duration::from_secs(60), Self::has_equal_replicas).await;
    }

    async fn crash_and_start_all(&mut self) {
        self.all().into_iter().for_each(|id| self.crash(id));
        self.start_all().await;
    }

    fn all_but(&self, one: NodeId) -> Vec<NodeId> {
        self.all().into_iter().filter(|id| *id != one).collect()
    }

    /// The first running node other than `one`.
    fn other(&self, one: NodeId) -> NodeId {
        self.up().into_iter().find(|id| *id != one).unwrap()
    }

    /// The running node that leads a shard by its own account.
    fn known_leader(&self, shard: ShardId) -> Option<NodeId> {
        let leads = |id: &NodeId| {
            let mut shards = self.node(*id).outline().shards.into_iter();
            shards.any(|of| of.shard == shard && of.leader == Some(*id))
        };
        self.up().into_iter().find(leads)
    }

    fn leader(&self, shard: ShardId) -> NodeId {
        self.known_leader(shard).expect("the shard has a leader")
    }

    /// The status of a node's replica of a shard.
    fn replica(&self, node: NodeId, shard: ShardId) -> ShardStatus {
        let shards = self.node(node).outline().shards;
        shards.into_iter().find(|of| of.shard == shard).unwrap()
    }

    /// Whether every shard of every running node counts a node as a voter.
    fn is_voter(&self, id: NodeId) -> bool {
        let mut shards = self.processes().flat_map(|process| process.node.outline().shards);
        shards.all(|shard| shard.voters.contains(&id))
    }

    /// Whether a node has joined the cluster: it is ready, and votes in each of its shards.
    fn has_joined(&self, id: NodeId) -> bool {
        let status = self.node(id).outline();
        status.ready && status.shards.iter().all(|shard| shard.voters.contains(&id))
    }

    /// Runs a call as a part of a node's process.
    async fn call<T>(&self, id: NodeId, call: impl AsyncFnOnce(&ShardService) -> T) -> T {
        let process = self.process(id);
        process.gate.run(call(&process.node)).await
    }

    /// Waits until every node has adopted the format of a new cluster, and has sent its report.
    async fn wait_for_reports(&self) {
        let has_it =
            |it: &Cluster| it.processes().all(|process| process.node.format() == Format::NEWEST);
        self.until("in the newest format", Duration::from_secs(5), has_it).await;
        sleep(Duration::from_secs(1)).await;
    }

    async fn hand_over(&self, id: NodeId) {
        self.call(id, async |node| node.hand_over().await).await;
    }

    async fn step_down(&self, id: NodeId, shard: ShardId) {
        self.call(id, async |node| node.step_down(shard).await).await;
    }

    /// Asks a node once to replace a lost one. Returns the id of the new node.
    async fn request_replacement(&self, on: NodeId, lost: NodeId) -> Result<NodeId, AdminError> {
        self.call(on, async |node| node.replace(lost, replacement_of(lost)).await).await
    }

    /// Has a lost node replaced by a new one, whose machine it adds but doesn't start. Retries
    /// until the node `on` has noticed the loss.
    async fn replace(&mut self, on: NodeId, lost: NodeId) -> NodeId {
        let deadline = Instant::now() + Duration::from_secs(10);
        loop {
            match self.request_replacement(on, lost).await {
                Ok(new) => {
                    self.add(new);
                    return new;
                }
                Err(why) => assert!(Instant::now() < deadline, "seed {}: {why}", self.seed()),
            }
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until a node ends by itself, and returns the reason.
    async fn failure(&self, id: NodeId, seconds: u64) -> NodeError {
        let failed = timeout(Duration::from_secs(seconds), self.node(id).failed()).await;
        failed.unwrap_or_else(|_| panic!("seed {}: node {id} continues", self.seed()))
    }

    fn seed(&self) -> u64 {
        self.options.seed
    }
}

/// The command that appends an entry with one field.
fn add(key: Bytes, value: impl Into<Bytes>) -> Command {
    let fields = Texts::of([Bytes::from_static(b"value"), value.into()]);
    Command::Add(Add { key, fields, ..Add::default() })
}

/// Appends an entry through a node, which must succeed.
async fn append(node: &ShardService, key: Bytes, value: impl Into<Bytes>) -> EntryId {
    match node.write(node.shard_of(&key), add(key, value)).await {
        Ok(Reply::Added(id)) => id,
        other => panic!("{other:?}"),
    }
}
