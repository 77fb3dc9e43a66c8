//! What the parts of the queue's simulation share, and the producer of its jobs.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base::{Entropy, SeededEntropy};
use checker::justice::saves::{Attempt, Sighting};
use checker::justice::{History, Job};
use parking_lot::Mutex;
use resp::Value;
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::connection::Connection;
use crate::machine::Process;
use crate::options::Mode;
use crate::pipe::Delay;
use crate::trace::Trace;

pub(super) const STREAM: &str = "jobs";
pub(super) const GROUP: &str = "workers";

/// The values of ACKWAIT. The first is too short for the extensions of a worker that was told the second.
pub(super) const ACK_WAITS_MS: [u64; 2] = [1500, 6000];

/// The key of all jobs that aren't good, and of some that are.
const BAD_KEY: u64 = 0;

/// What the handler of a job does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Behaviour {
    Quick,
    /// It may take longer than ACKWAIT, and extends its time.
    Slow,
    FailsOnce,
    Fails,
    Rejects,
    /// It polls for something many times, and snoozes in between.
    Snoozes,
    /// It neither ends nor extends its time, until its worker gives up on it.
    Hangs,
    KillsWorker,
}

impl Behaviour {
    /// As often as they occur.
    pub(super) const GOOD: [Self; 5] =
        [Self::Quick, Self::Quick, Self::Quick, Self::Quick, Self::Slow];
    pub(super) const BAD: [Self; 9] = [
        Self::FailsOnce,
        Self::Fails,
        Self::Fails,
        Self::Rejects,
        Self::Snoozes,
        Self::Snoozes,
        Self::Hangs,
        Self::KillsWorker,
        Self::KillsWorker,
    ];
}

/// What the producer, the workers and the operator share.
pub(super) struct World {
    mode: Mode,
    pub(super) entropy: Arc<SeededEntropy>,
    pub(super) trace: Trace,
    pub(super) delay: Delay,
    /// The processes that clients know of. Some may have ended.
    pub(super) processes: Mutex<Vec<Process>>,
    pub(super) history: Mutex<History>,
    /// By the number of the job.
    pub(super) behaviours: Mutex<Vec<Behaviour>>,
    /// The number and the id of each job whose append was acknowledged.
    pub(super) ids: Mutex<Vec<(usize, String)>>,
    /// Set when jobs are no longer added, and workers no longer freeze.
    pub(super) is_ending: AtomicBool,
    /// Asks the producer for a burst.
    burst: Notify,
}

impl World {
    pub(super) fn new(mode: Mode, entropy: Arc<SeededEntropy>, trace: Trace, delay: Delay) -> Self {
        Self {
            mode,
            ids: Mutex::default(),
            entropy,
            trace,
            delay,
            processes: Mutex::default(),
            history: Mutex::default(),
            behaviours: Mutex::default(),
            is_ending: AtomicBool::new(false),
            burst: Notify::new(),
        }
    }

    pub(super) fn has_outcomes(&self) -> bool {
        self.mode == Mode::Outcomes
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.trace.now().as_millis() as u64
    }

    pub(super) fn is_ending(&self) -> bool {
        self.is_ending.load(Ordering::Relaxed)
    }

    pub(super) fn one_of<T: Clone>(&self, choices: &[T]) -> T {
        choices[self.entropy.below(choices.len() as u64) as usize].clone()
    }

    pub(super) async fn sleep_below(&self, most_ms: u64) {
        sleep(Duration::from_millis(1 + self.entropy.below(most_ms))).await;
    }

    /// Returns at some moment of a burst of jobs, so that a fault finds deliveries under way.
    pub(super) async fn keep_workers_busy(&self) {
        self.burst.notify_one();
        self.sleep_below(60).await;
    }

    /// Returns the value that this attempt saves.
    pub(super) fn begin_save(&self, job: usize) -> usize {
        let attempts = &mut self.history.lock().saves.attempts;
        attempts.push(Attempt { job, reply: None });
        attempts.len() - 1
    }

    pub(super) fn note_value(&self, job: usize, value: Option<usize>) {
        self.history.lock().saves.sightings.push(Sighting { job, at_ms: self.now_ms(), value });
    }

    pub(super) fn any_process(&self) -> Process {
        self.one_of(&self.processes.lock())
    }

    /// Sends requests, whose words are separated by spaces, to any node. Returns the reply to the last.
    pub(super) async fn ask(&self, lines: &[&str]) -> Option<Value> {
        let requests = Vec::from_iter(lines.iter().map(|it| Vec::from_iter(it.split_whitespace())));
        let mut replies = Connection::open(&self.any_process(), &self.delay).send(&requests).await;
        (replies.len() == lines.len()).then(|| replies.pop())?
    }

    /// Adds jobs, in bursts and one by one, until the end.
    pub(super) async fn produce(self: Arc<Self>) {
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
        if let Some(Value::Bulk(id)) = reply {
            self.ids.lock().push((number, String::from_utf8_lossy(&id).into_owned()));
            self.trace.note(format_args!("job {number} is added: key {key}, {behaviour:?}"));
            self.history.lock().jobs[number].added_ms = Some(self.now_ms());
        }
    }
}
