//! The simulation of one queue, with `--queue`. Workers of all kinds handle good and bad jobs, while an
//! operator changes the policy, trims, redrives, restarts nodes and causes outages. Then
//! [`checker::justice`] judges by what each handler really did.

mod links;
mod operator;
mod worker;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base::{Entropy, SeededEntropy};
use checker::justice::{self, History, Job};
use parking_lot::Mutex;
use resp::Value;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::machine::Process;
use crate::options::Options;
use crate::pipe::{self, Delay};
use crate::simulation::Report;
use crate::trace::Trace;
use operator::Operator;
use worker::Behaviour;

const STREAM: &str = "jobs";
const GROUP: &str = "workers";

/// The values of ACKWAIT. The first is too short for the extensions of a worker that was told the second.
const ACK_WAITS_MS: [u64; 2] = [1500, 6000];

/// The key of all jobs that aren't good, and of some that are.
const BAD_KEY: u64 = 0;

/// What the producer, the workers and the operator share.
struct World {
    entropy: Arc<SeededEntropy>,
    trace: Trace,
    delay: Delay,
    /// The processes that clients know of. Some may have ended.
    processes: Mutex<Vec<Process>>,
    history: Mutex<History>,
    /// By the number of the job.
    behaviours: Mutex<Vec<Behaviour>>,
    /// Set when jobs are no longer added, and workers no longer freeze.
    is_ending: AtomicBool,
    /// Asks the producer for a burst.
    burst: Notify,
}

impl World {
    fn now_ms(&self) -> u64 {
        self.trace.now().as_millis() as u64
    }

    fn is_ending(&self) -> bool {
        self.is_ending.load(Ordering::Relaxed)
    }

    fn one_of<T: Clone>(&self, choices: &[T]) -> T {
        choices[self.entropy.below(choices.len() as u64) as usize].clone()
    }

    async fn sleep_below(&self, most_ms: u64) {
        sleep(Duration::from_millis(1 + self.entropy.below(most_ms))).await;
    }

    /// Returns at some moment of a burst of jobs, so that a fault finds deliveries under way.
    async fn keep_workers_busy(&self) {
        self.burst.notify_one();
        self.sleep_below(60).await;
    }

    fn any_process(&self) -> Process {
        self.one_of(&self.processes.lock())
    }

    /// Sends requests, whose words are separated by spaces, to any node. Returns the reply to the last.
    async fn ask(&self, lines: &[&str]) -> Option<Value> {
        let requests = Vec::from_iter(lines.iter().map(|it| Vec::from_iter(it.split_whitespace())));
        let mut replies = Connection::open(&self.any_process(), &self.delay).send(&requests).await;
        (replies.len() == lines.len()).then(|| replies.pop())?
    }

    /// Adds jobs, in bursts and one by one, until the end.
    async fn produce(self: Arc<Self>) {
        let bad_behaviours = [(); 2].map(|()| self.one_of(&Behaviour::BAD));
        let bad_percent = self.one_of(&[5, 20, 50]);
        while !self.is_ending() {
            let count = tokio::select! {
                biased;
                () = self.burst.notified() => 12,
                () = self.sleep_below(500) => self.one_of(&[1, 1, 2, 12]),
            };
            for _ in 0..count {
                let (key, behaviour) = if self.entropy.below(100) < bad_percent {
                    (BAD_KEY, self.one_of(&bad_behaviours))
                } else {
                    (self.entropy.below(40), self.one_of(&Behaviour::GOOD))
                };
                self.add_job(key, behaviour).await;
            }
        }
    }

    async fn add_job(&self, key: u64, behaviour: Behaviour) {
        let number = self.behaviours.lock().len();
        self.behaviours.lock().push(behaviour);
        self.history.lock().jobs.push(Job {
            key,
            is_good: Behaviour::GOOD.contains(&behaviour),
            sent_ms: self.now_ms(),
            added_ms: None,
            settled_by_id_ms: None,
            finished_ms: None,
            deliveries: Vec::new(),
        });
        let reply = self.ask(&[&format!("XADD {STREAM} * job {number} key {key}")]).await;
        if reply.is_some_and(|reply| reply.as_error().is_none()) {
            self.trace.note(format_args!("job {number} is added: key {key}, {behaviour:?}"));
            self.history.lock().jobs[number].added_ms = Some(self.now_ms());
        }
    }
}

/// Panics if a rule is broken.
pub(crate) async fn run(drawn: Options, entropy: Arc<SeededEntropy>, trace: Trace) -> Report {
    let options = Options { nodes: 3, replicas: 3, zones: 0, shards: 1, ..drawn };
    let end = Instant::now() + options.faults_for;
    let world = Arc::new(World {
        delay: pipe::delay_between(entropy.clone(), options.delay.0, options.delay.1),
        entropy: entropy.clone(),
        trace: trace.clone(),
        processes: Mutex::default(),
        history: Mutex::default(),
        behaviours: Mutex::default(),
        is_ending: AtomicBool::new(false),
        burst: Notify::new(),
    });
    let mut operator = Operator::start(Cluster::new(options, entropy, trace.clone()), &world).await;
    let producer = tokio::spawn(world.clone().produce());
    for _ in 0..world.one_of(&[1, 2, 4, 6]) {
        tokio::spawn(worker::run(world.clone()));
    }
    while Instant::now() < end {
        operator.act().await;
    }
    world.is_ending.store(true, Ordering::Relaxed);
    producer.await.expect("the producer doesn't panic");
    operator.finish().await;

    let history = world.history.lock();
    let violations = justice::check(&history);
    assert!(violations.is_empty(), "{}", violations[..violations.len().min(5)].join("\n"));
    let (trace_sum, trace_lines) = trace.sum();
    Report {
        simulated: trace.now(),
        faults: trace.faults(),
        operations: history.deliveries.len() as u64,
        trace_sum,
        trace_lines,
        ..Report::default()
    }
}
