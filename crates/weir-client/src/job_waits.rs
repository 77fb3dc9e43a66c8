//! The waits of a client for the ends of jobs. A node reports each end. In case it doesn't, one task for each group
//! reads the jobs' states, up to a thousand in a call.
//!
//! The older a polled wait is, the more rarely its job is read. Its interval is a power of two, and it is due at the multiples
//! of that interval, so waits that began at different times still share their calls.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};
use weir_proto::v1;

use crate::groups::about;
use crate::job_state::no_outcome;
use crate::wait_queues::{Pace, Wait};
use crate::{ConsumerGroup, Detail, EntryId, Error, JobState, limits};

struct Task {
    group: ConsumerGroup,
    arriving: mpsc::UnboundedReceiver<Wait>,
    began: Instant,
    /// The waits by the time of their next read, in milliseconds since `began`.
    by_due_ms: BTreeMap<u64, Vec<Wait>>,
}

impl ConsumerGroup {
    /// Waits until a job is done, dead or cancelled, through any outage of the cluster. All waits of a client
    /// share their calls.
    ///
    /// # Errors
    ///
    /// [`Error::WaitTimeout`] after `timeout`. [`Error::Refused`] with the reason
    /// `NO_OUTCOME` if the job is unknown, or the group keeps no outcomes.
    pub async fn wait(&self, id: EntryId, timeout: Duration) -> Result<JobState, Error> {
        self.job(id).wait(timeout).await
    }

    pub(crate) async fn outcome(
        &self,
        id: EntryId,
        began: Instant,
        timeout: Duration,
    ) -> Result<JobState, Error> {
        let read = |pace| async move {
            let (outcome, ended) = oneshot::channel();
            self.add_wait(Wait { id, began, timeout, pace, outcome });
            ended.await.map_err(|_| Error::Unavailable(Detail::new("the runtime has stopped")))?
        };
        loop {
            tokio::select! {
                ended = read(Pace::Watched) => return ended,
                job = self.reported(id, None) => if let Some(ended) = job.and_then(|it| outcome_of(id, it)) {
                    return ended;
                },
            }
            let polling = Duration::from_millis(limits::JOB_READ_AGAIN_MS);
            if let Ok(ended) = tokio::time::timeout(polling, read(Pace::Polled)).await {
                return ended;
            }
        }
    }

    fn add_wait(&self, wait: Wait) {
        let mut queues = self.client.0.wait_queues.lock();
        let names = (self.stream.clone(), self.name.clone());
        // A task also ends with its runtime.
        if queues.get(&names).is_none_or(mpsc::UnboundedSender::is_closed) {
            let (queue, arriving) = mpsc::unbounded_channel();
            let began = Instant::now();
            tokio::spawn(
                Task { group: self.clone(), arriving, began, by_due_ms: BTreeMap::new() }.run(),
            );
            queues.insert(names.clone(), queue);
        }
        drop(queues[&names].send(wait));
    }
}

impl Task {
    async fn run(mut self) {
        while let Some(due) = self.next_due().await {
            self.read(due).await;
        }
    }

    /// The waits to read next: the new ones that are polled, and those whose time has come. `None` ends the task.
    async fn next_due(&mut self) -> Option<Vec<Wait>> {
        let mut new = Vec::new();
        if let Some(ms) = self.by_due_ms.keys().next() {
            tokio::select! {
                first = self.arriving.recv() => new.extend(first),
                () = sleep_until(self.began + Duration::from_millis(*ms)) => {}
            }
        }
        let later = self.by_due_ms.split_off(&(ms_since(self.began) + 1));
        let mut due =
            Vec::from_iter(std::mem::replace(&mut self.by_due_ms, later).into_values().flatten());
        {
            // Under the lock, no wait can arrive between the last look and the task's end.
            let mut queues = self.group.client.0.wait_queues.lock();
            new.extend(std::iter::from_fn(|| self.arriving.try_recv().ok()));
            if new.is_empty() && due.is_empty() && self.by_due_ms.is_empty() {
                queues.remove(&(self.group.stream.clone(), self.group.name.clone()));
                return None;
            }
        }
        for wait in new {
            match wait.pace {
                Pace::Watched => self.read_later(wait),
                Pace::Polled => due.push(wait),
            }
        }
        Some(due)
    }

    async fn read(&mut self, mut due: Vec<Wait>) {
        due.retain(|wait| !wait.outcome.is_closed());
        while !due.is_empty() {
            let ids = due.iter().take(limits::REQUEST_ITEMS).map(|wait| wait.id.into()).collect();
            match self.group.read_jobs(about!(self.group, GetJobsRequest { ids })).await {
                Ok(jobs) => {
                    let answered = due.drain(..jobs.len().min(due.len()));
                    answered.zip(jobs).for_each(|(wait, job)| self.note(wait, job));
                }
                Err(error) if error.is_temporary() => {
                    due.drain(..).for_each(|wait| self.read_later(wait))
                }
                Err(error) => {
                    due.drain(..).for_each(|wait| drop(wait.outcome.send(Err(error.clone()))))
                }
            }
        }
    }

    fn note(&mut self, wait: Wait, job: v1::Job) {
        let outcome = match outcome_of(wait.id, job) {
            Some(outcome) => outcome,
            None if wait.began.elapsed() >= wait.timeout => Err(timed_out(wait.id, wait.timeout)),
            None => return self.read_later(wait),
        };
        drop(wait.outcome.send(outcome));
    }

    fn read_later(&mut self, wait: Wait) {
        let (least, most) = limits::JOB_READ_INTERVAL_MS.into_inner();
        let interval_ms = match wait.pace {
            // A shorter timeout is noticed only by a read, so such a wait is polled as well.
            Pace::Watched if wait.timeout >= limits::JOB_FIRST_READ_TIME => {
                limits::JOB_READ_AGAIN_MS
            }
            _ => (ms_since(wait.began) / 8).clamp(least, most).next_power_of_two(),
        };
        let due_ms = (ms_since(self.began) + 1).next_multiple_of(interval_ms);
        self.by_due_ms.entry(due_ms).or_default().push(wait);
    }
}

/// `None` if the job is worth waiting for.
pub(crate) fn outcome_of(id: impl Display, job: v1::Job) -> Option<Result<JobState, Error>> {
    let keeps_outcomes = job.keeps_outcomes;
    Some(match JobState::from(job) {
        state if state.has_ended() => Ok(state),
        _ if !keeps_outcomes => {
            Err(no_outcome("the group keeps no outcomes; set `keep_outcomes`".to_owned()))
        }
        JobState::Unknown => Err(no_outcome(format!(
            "the group doesn't have the job {id}, and has no outcome of it"
        ))),
        _ => return None,
    })
}

pub(crate) fn timed_out(id: impl Display, timeout: Duration) -> Error {
    Error::WaitTimeout(Detail::because(
        "WAIT_TIMEOUT",
        format!("the job {id} has not ended within {timeout:?}"),
    ))
}

fn ms_since(time: Instant) -> u64 {
    u64::try_from(time.elapsed().as_millis()).unwrap_or(u64::MAX)
}
