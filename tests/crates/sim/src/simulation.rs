//! One simulation: the cluster forms, clients use it while faults are injected, the faults end, and
//! the checker judges every reply. Panics at the first broken promise.

use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::Duration;

use base::{Entropy, SeededEntropy};
use checker::history::{Final, Op};
use futures::FutureExt;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::clients::{Client, Shared, Workload};
use crate::cluster::{Cluster, is_gone};
use crate::faults::{Faults, Kind, archive};
use crate::invariants::Invariants;
use crate::liveness;
use crate::machine::Process;
use crate::old_region;
use crate::options::{Mode, Options, Overrides};
use crate::pipe;
use crate::promotion::add_standby;
use crate::queue;
use crate::runtime;
use crate::trace::Trace;

/// Time allowed for a new cluster to form.
const FORM_TIMEOUT: Duration = Duration::from_secs(30);

/// Time allowed, once all faults have ended, until every node is ready, replies and has the same
/// state.
const CALM_TIMEOUT: Duration = Duration::from_secs(10);

/// Clients that work on a queue.
const WORKERS: usize = 3;

/// Clients that use schedules, order by key and atomic appends.
const EVENT_WORKERS: usize = 2;

/// Clients that read and remove the entries of one stream.
const REMOVERS: usize = 2;

/// The stream that readers block on at the end, and the time after which all of them do.
const BLOCKED_STREAM: usize = 0;
const BLOCKED_AFTER: Duration = Duration::from_secs(1);

/// Figures of one simulation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) simulated: Duration,
    pub(crate) faults: u64,
    pub(crate) operations: u64,
    /// Operations for which the checker found one consistent order.
    pub(crate) explained: u64,
    pub(crate) left_out: u64,
    /// Appends that were retried under their id.
    pub(crate) retried: u64,
    /// States of replicas compared with one another.
    pub(crate) compared: u64,
    pub(crate) replaced: u64,
    /// Shards that splits have added.
    pub(crate) split: u64,
    /// Copies of nodes that were promoted and judged.
    pub(crate) promoted: u64,
    pub(crate) trace_sum: u64,
    pub(crate) trace_lines: u64,
}

/// Runs the simulation of a seed. The error is the payload of its panic.
pub(crate) fn run(seed: u64, chosen: &Overrides, shown: bool) -> thread::Result<Report> {
    runtime::run(seed, async |entropy| {
        let trace = Trace::new(shown);
        let options = Options::draw(seed, &*entropy, chosen);
        match chosen.mode {
            Mode::Queue | Mode::Outcomes => {
                return queue::run(options, chosen.mode, entropy, trace).await;
            }
            Mode::Liveness => return liveness::run(options, entropy, trace).await,
            Mode::Safety => {}
        }
        trace.note(&options);
        if !shown {
            // With many seeds only a failed simulation shows its options.
            drop(writeln!(std::io::stderr(), "{options}"));
        }
        Simulation::new(options, entropy, trace).run().await
    })
}

impl Report {
    /// The figures of a simulation that counts only its operations.
    pub(crate) fn of(trace: &Trace, operations: u64) -> Self {
        let (trace_sum, trace_lines) = trace.sum();
        Self {
            simulated: trace.now(),
            faults: trace.faults(),
            operations,
            trace_sum,
            trace_lines,
            ..Self::default()
        }
    }
}

struct Simulation {
    cluster: Cluster,
    shared: Arc<Shared>,
    faults: Faults,
    invariants: Invariants,
    ops: Vec<Op>,
}

impl Simulation {
    fn new(options: Options, entropy: Arc<SeededEntropy>, trace: Trace) -> Self {
        let (least, most) = options.delay;
        let delay = pipe::delay_between(entropy.clone(), least, most);
        let shared = Shared::new(&options, trace.clone(), delay);
        let cluster = Cluster::new(options, entropy, trace);
        let faults = Faults::default();
        let invariants = Invariants::default();
        Self { cluster, shared, faults, invariants, ops: Vec::new() }
    }

    async fn run(mut self) -> Report {
        self.form().await;
        let clients = self.spawn_clients();
        self.faults.inject_all(&mut self.cluster, &mut self.invariants, &self.shared).await;
        self.shared.slow_down();
        let calm_since = self.faults.end_all(&mut self.cluster, &mut self.invariants).await;
        self.shared.publish(self.cluster.processes().cloned().collect());
        self.check_calm(calm_since).await;
        let deadline = Instant::now() + CALM_TIMEOUT;
        for client in clients {
            let done =
                timeout_at(deadline, client).await.expect("a client hangs after all faults ended");
            self.ops.extend(done.expect("a client panics"));
        }
        self.check_replicas().await;
        if self.cluster.options.kinds.contains(&Kind::Vacuum) {
            self.cluster.check_vacuum().await;
        }
        self.check_history().await
    }

    async fn form(&mut self) {
        self.cluster.start_all().await;
        self.until("formed", FORM_TIMEOUT, Cluster::is_ready).await;
        if self.cluster.options.has_standby() {
            add_standby(&mut self.cluster).await;
        }
        self.shared.publish(self.cluster.processes().cloned().collect());
        let first = self.cluster.processes().next().expect("there are nodes").clone();
        Client::at(usize::MAX, &first, &self.shared).make_groups().await;
        self.cluster.trace.note("formed");
    }

    fn spawn_clients(&self) -> Vec<tokio::task::JoinHandle<Vec<Op>>> {
        let options = &self.cluster.options;
        let client =
            |index| Client::new(index, self.cluster.entropy.next_u64(), self.shared.clone());
        let mut tasks = Vec::new();
        for index in 0..options.clients {
            tasks.push(tokio::spawn(client(index).work()));
        }
        for index in 0..WORKERS {
            let worker = client(options.clients + 200 + index);
            tasks.push(tokio::spawn(async move {
                worker.work_on_jobs().await;
                Vec::new()
            }));
        }
        for index in 0..EVENT_WORKERS {
            let worker = client(options.clients + 300 + index);
            tasks.push(tokio::spawn(async move {
                worker.work_on_events().await;
                Vec::new()
            }));
        }
        let pipelines = client(options.clients + 500).send_pipelines();
        tasks.push(tokio::spawn(pipelines.map(|()| Vec::new())));
        for index in 0..REMOVERS {
            let remover = client(options.clients + 600 + index).read_and_remove();
            tasks.push(tokio::spawn(remover.map(|()| Vec::new())));
        }
        if options.has_standby() {
            let steps = client(options.clients + 400).take_steps();
            tasks.push(tokio::spawn(steps.map(|()| Vec::new())));
        }
        for (index, stream) in self.followed().flat_map(|stream| [stream; 3]).enumerate() {
            tasks.push(tokio::spawn(client(options.clients + index).follow(stream)));
        }
        tasks
    }

    fn followed(&self) -> impl Iterator<Item = usize> + use<> {
        (0..self.cluster.options.streams)
            .filter(|stream| Workload::of(*stream) == Workload::Followed)
    }

    async fn until(&mut self, what: &str, within: Duration, holds: impl Fn(&Cluster) -> bool) {
        let deadline = Instant::now() + within;
        while !holds(&self.cluster) {
            self.faults.check(&self.cluster, self.invariants.check_all(&self.cluster));
            if let Some((id, _, failure)) = self.cluster.take_ended().first() {
                panic!("node {id} ends although there are no faults: {failure}");
            }
            self.cluster.wait_longer(what, deadline).await;
        }
    }

    /// Checks that every node replies in time once all faults have ended.
    async fn check_calm(&mut self, calm_since: Instant) {
        self.cluster.trace.note("all faults have ended");
        self.shared.stop_writing();
        for status in self.cluster.statuses() {
            let led = status.shards.iter().filter(|shard| shard.leader == Some(status.node));
            let removed =
                led.flat_map(|shard| &shard.voters).find(|voter| is_gone(&status, **voter));
            assert_eq!(removed, None, "a removed node votes in a shard that {} leads", status.node);
        }
        self.until("ready", CALM_TIMEOUT, Cluster::is_ready).await;
        let processes: Vec<_> = self.cluster.processes().cloned().collect();
        for process in &processes {
            for stream in 0..self.cluster.options.streams {
                self.append(process, stream).await;
            }
        }
        let took = calm_since.elapsed();
        assert!(took < CALM_TIMEOUT, "the nodes reply only after {took:?}");
        self.check_wake_ups().await;
        self.shared.stop_reading();
        // Readers that block without a timeout need one more entry to end.
        for stream in self.followed() {
            self.append(&processes[0], stream).await;
        }
    }

    /// Appends through one node and expects success.
    async fn append(&mut self, process: &Process, stream: usize) {
        let client = Client::at(usize::MAX, process, &self.shared);
        let (answered, ops) = client.append_once(stream).await;
        assert!(answered, "an append through {} fails although there are no faults", process.id);
        self.ops.extend(ops);
    }

    /// Checks that blocked readers on every node receive an entry appended through one.
    async fn check_wake_ups(&mut self) {
        let processes: Vec<_> = self.cluster.processes().cloned().collect();
        let wait = |process| {
            let client = Client::at(usize::MAX, process, &self.shared);
            tokio::spawn(client.wait_for_next(BLOCKED_STREAM))
        };
        let waiting: Vec<_> = processes.iter().map(wait).collect();
        sleep(BLOCKED_AFTER).await;
        self.append(&processes[0], BLOCKED_STREAM).await;
        for (process, waiting) in processes.iter().zip(waiting) {
            let woken = timeout(CALM_TIMEOUT, waiting).await;
            let woken = woken.is_ok_and(|woken| woken.expect("a client panics"));
            assert!(woken, "a blocked reader on {} is not woken", process.id);
        }
    }

    /// Waits until all replicas have applied the same entries, and compares their states.
    async fn check_replicas(&mut self) {
        self.until("in the same state", CALM_TIMEOUT, Cluster::has_equal_replicas).await;
        self.until("repaired", CALM_TIMEOUT, archive::is_repaired).await;
        self.cluster.trace.note("all replicas are equal");
    }

    async fn check_history(mut self) -> Report {
        let processes: Vec<_> = self.cluster.processes().cloned().collect();
        let client = |index| Client::at(index, &processes[0], &self.shared);
        self.ops.extend(client(self.cluster.options.clients + 100).drain().await);
        self.cluster.set_clocks();
        client(self.cluster.options.clients + 101).finish_jobs().await;
        client(self.cluster.options.clients + 102).check_counters().await;
        client(self.cluster.options.clients + 103).finish_events().await;
        let mut end = Final::default();
        for process in &processes {
            let seen = Client::at(usize::MAX, process, &self.shared).read_all().await;
            let (entries, pending, groups) = seen;
            end.entries.push(entries);
            end.groups.push(groups);
            let same = end.pending.is_empty() || end.pending == pending;
            assert!(
                same,
                "{} has pending entries {pending:?}, others have {:?}",
                process.id, end.pending
            );
            end.pending = pending;
        }
        self.ops.sort_by_key(|op| op.call);
        let verdict = checker::check(&self.ops, &end);
        assert!(verdict.violations.is_empty(), "violations: {:#?}", verdict.violations);
        let split = u64::from(self.cluster.shards_count() - self.cluster.options.shards);
        let promoted = self.check_promotions().await;
        let (trace_sum, trace_lines) = self.cluster.trace.sum();
        Report {
            simulated: self.cluster.trace.now(),
            faults: self.cluster.trace.faults(),
            operations: self.ops.len() as u64,
            explained: verdict.windows.ops_explained as u64,
            left_out: verdict.windows.ops_left_out as u64,
            retried: self.shared.retried.load(Ordering::SeqCst),
            compared: self.invariants.compared,
            replaced: self.faults.replaced,
            split,
            promoted,
            trace_sum,
            trace_lines,
        }
    }

    /// Ends the cluster, lets it return beside its promoted standby, and promotes the copies of its nodes.
    /// Returns how many of those were not refused.
    async fn check_promotions(&mut self) -> u64 {
        let standby = old_region::standby_of(&self.cluster);
        if let Some(standby) = standby.filter(|id| self.faults.is_intact(*id)) {
            let fences = self.cluster.entropy.below(3) > 0;
            old_region::judge_return(&mut self.cluster, standby, fences).await;
        }
        self.cluster.up().into_iter().for_each(|id| self.cluster.kill(id));
        let mut promoted = 0;
        for survivor in std::mem::take(&mut self.faults.survivors) {
            promoted += u64::from(survivor.judge(&self.cluster, &self.shared).await);
        }
        promoted
    }
}
