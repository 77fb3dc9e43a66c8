//! Calls a handler with lists of entries, one list at a time. Each entry is an ordinary job of the worker,
//! and awaits the verdict of its batch.
//!
//! A redelivered entry gets a batch of its own, so that it cannot make other entries fail. After a failure the handler
//! gets single entries, ever more rarely, until one succeeds. So an outage of its database uses up few deliveries.
//!
//! Bad entries must not look like an outage, so these single entries, the probes, are spread over the waiting ones. After a
//! success, as many redelivered entries as a batch has may fail without a pause. An outage then uses up no more deliveries than one
//! failed batch does.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::time::Duration;

use futures::FutureExt;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::Worker;
use super::handling::{Handling, failure};
use crate::{Error, Lost, Verdict};

/// The pause after the second failure in a row. It doubles with each further one.
const PAUSE_FIRST: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// The thousandths of the waiting entries that lie between two probes. With the golden ratio, each probe is far from all
/// earlier ones.
const PROBE_STRIDE: usize = 618;

/// Dropping it releases its entry.
struct Waiting<J> {
    job: J,
    lost: Lost,
    deliveries: u64,
    arrived_at: Instant,
    verdict: oneshot::Sender<Verdict>,
}

struct Batches<J> {
    size: usize,
    wait_max: Duration,
    new: VecDeque<Waiting<J>>,
    redelivered: VecDeque<Waiting<J>>,
    /// While the handler keeps failing: when it last did, and the pause after that.
    failed: Option<(Instant, Duration)>,
    /// Where the last probe was among the waiting entries, in thousandths.
    probe_place: usize,
    tolerated_failures: usize,
    is_stopping: bool,
}

impl<J> Worker<J> {
    /// As [`Worker::run`], with a list of entries once there are `size` of them or the first has waited
    /// `wait_max`. One batch runs at a time, whatever the worker's concurrency is.
    ///
    /// The verdict, with any result, counts for all entries of the batch, but [`Verdict::DeadLetter`] is a retry if there
    /// are several. After a retry each entry comes again alone, so a bad one fails only itself. While the handler
    /// keeps failing, it gets single entries, with pauses of up to 5 s.
    ///
    /// # Errors
    ///
    /// Those of [`Worker::run`].
    pub async fn run_batches<F>(
        self,
        size: u32,
        wait_max: Duration,
        mut handler: impl FnMut(Vec<J>) -> F,
        shutdown: impl Future,
    ) -> Result<(), Error>
    where
        F: Future<Output = Verdict> + Send + 'static,
    {
        let handler = |jobs| handler(jobs).map(Ok::<_, Infallible>);
        self.try_run_batches(size, wait_max, handler, shutdown).await
    }

    /// As [`Worker::run_batches`], for a handler that returns a `Result`, as that of [`Worker::try_run`] does.
    ///
    /// # Errors
    ///
    /// Those of [`Worker::run`].
    pub async fn try_run_batches<F, T, E>(
        self,
        size: u32,
        wait_max: Duration,
        mut handler: impl FnMut(Vec<J>) -> F,
        shutdown: impl Future,
    ) -> Result<(), Error>
    where
        F: Future<Output = Result<T, E>> + Send + 'static,
        T: Into<Verdict> + 'static,
        E: Into<Box<dyn std::error::Error>> + 'static,
    {
        let limit = self.timeout;
        let shutdown = shutdown.map(drop).shared();
        let (sender, mut arriving) = mpsc::unbounded_channel();
        let submit = |job, deliveries, lost| {
            let (verdict, judged) = oneshot::channel();
            drop(sender.send(Waiting {
                job,
                lost,
                deliveries,
                arrived_at: Instant::now(),
                verdict,
            }));
            judged.map(|it| it.unwrap_or(Verdict::Release))
        };
        let group = self.group.clone();
        let entry_of = self.conversion.entry_of;
        let mut traced = |jobs: Vec<J>, signals: Vec<Lost>| {
            let signals = jobs.iter().map(|job| entry_of(job).id).zip(signals).collect();
            let span = group.client.tracing().processing_batch(
                &group.stream,
                &group.name,
                jobs.iter().map(entry_of),
            );
            span.around(Handling::begin(signals, || handler(jobs)).verdict(limit))
        };
        let handle_all = async {
            let mut batches = Batches::new(size.max(1) as usize, wait_max);
            loop {
                let wait = batches.time_until_due();
                tokio::select! {
                    biased;
                    Some(waiting) = arriving.recv() => batches.add(waiting),
                    () = shutdown.clone(), if !batches.is_stopping => batches.is_stopping = true,
                    () = async {}, if wait.is_zero() => batches.handle_next(&mut traced).await,
                    () = sleep(wait) => {}
                }
            }
        };
        tokio::select! {
            ended = self.concurrency(size).consume(submit, shutdown.clone()) => ended,
            never = handle_all => never,
        }
    }
}

impl<J> Batches<J> {
    fn new(size: usize, wait_max: Duration) -> Self {
        Self {
            size,
            wait_max,
            new: VecDeque::new(),
            redelivered: VecDeque::new(),
            failed: None,
            probe_place: 0,
            tolerated_failures: 0,
            is_stopping: false,
        }
    }

    fn add(&mut self, waiting: Waiting<J>) {
        let queue = if waiting.deliveries == 1 { &mut self.new } else { &mut self.redelivered };
        queue.push_back(waiting);
    }

    fn time_until_due(&self) -> Duration {
        match self.failed {
            _ if self.new.is_empty() && self.redelivered.is_empty() => Duration::MAX,
            Some((at, pause)) if !self.is_stopping => pause.saturating_sub(at.elapsed()),
            _ if self.redelivered.is_empty() => self.time_to_gather(),
            _ => Duration::ZERO,
        }
    }

    fn time_to_gather(&self) -> Duration {
        match self.new.front() {
            None => Duration::MAX,
            Some(_) if self.is_stopping || self.new.len() >= self.size => Duration::ZERO,
            Some(first) => self.wait_max.saturating_sub(first.arrived_at.elapsed()),
        }
    }

    fn take_next(&mut self) -> Vec<Waiting<J>> {
        if self.failed.is_some() {
            // A worker that stops releases the probe instead.
            Vec::from_iter(self.take_probe().filter(|_| !self.is_stopping))
        } else if self.time_to_gather().is_zero() {
            self.new.drain(..self.size.min(self.new.len())).collect()
        } else {
            Vec::from_iter(self.redelivered.pop_front())
        }
    }

    /// One of the entries that have the most deliveries left.
    fn take_probe(&mut self) -> Option<Waiting<J>> {
        if let Some(new) = self.new.pop_front() {
            return Some(new);
        }
        let fewest = self.redelivered.iter().map(|it| it.deliveries).min()?;
        let has_fewest = |at: &usize| self.redelivered[*at].deliveries == fewest;
        let candidates = Vec::from_iter((0..self.redelivered.len()).filter(has_fewest));
        self.probe_place = (self.probe_place + PROBE_STRIDE) % 1000;
        self.redelivered.remove(candidates[self.probe_place * candidates.len() / 1000])
    }

    fn note_outcome(&mut self, has_failed: bool, was_redelivered: bool) {
        if has_failed && was_redelivered && self.tolerated_failures > 0 {
            self.tolerated_failures -= 1;
            return;
        }
        self.tolerated_failures = if has_failed { 0 } else { self.size };
        let pause = self
            .failed
            .map_or(Duration::ZERO, |(_, last)| (2 * last).clamp(PAUSE_FIRST, PAUSE_MAX));
        self.failed = has_failed.then(|| (Instant::now(), pause));
    }

    async fn handle_next<F>(&mut self, handler: impl FnOnce(Vec<J>, Vec<Lost>) -> F)
    where
        F: Future<Output = Verdict> + Send + 'static,
    {
        let taken = self.take_next();
        let was_redelivered = taken.iter().any(|it| it.deliveries > 1);
        let awaited = taken.into_iter().filter(|it| !it.verdict.is_closed() && !it.lost.is_set());
        let (jobs, signals, waiters): (Vec<_>, Vec<_>, Vec<_>) =
            awaited.map(|it| (it.job, it.lost, it.verdict)).collect();
        if jobs.is_empty() {
            return;
        }
        // The set cancels the handler when the worker ends.
        let mut task = JoinSet::from_iter([handler(jobs, signals)]);
        let verdict = match task.join_next().await {
            Some(Ok(Verdict::DeadLetter(reason))) if waiters.len() > 1 => failure(reason),
            Some(Ok(verdict)) => verdict,
            // The runtime is ending, or a destructor of the handler has panicked. The worker gives the entries up.
            Some(Err(_)) | None => failure("the handler's task has ended"),
        };
        let has_failed = matches!(
            verdict,
            Verdict::Retry | Verdict::RetryAfter(_) | Verdict::RetryBecause { .. }
        );
        self.note_outcome(has_failed, was_redelivered);
        waiters.into_iter().for_each(|waiter| drop(waiter.send(verdict.clone())));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Batches with entries of these delivery counts, and the receivers that keep the entries waiting.
    fn waiting(
        size: usize,
        counts: impl Iterator<Item = u64>,
    ) -> (Batches<u32>, Vec<oneshot::Receiver<Verdict>>) {
        let mut batches = Batches::new(size, Duration::MAX);
        let add = |(job, deliveries)| {
            let (verdict, judged) = oneshot::channel();
            batches.add(Waiting {
                job,
                lost: Lost::default(),
                deliveries,
                arrived_at: Instant::now(),
                verdict,
            });
            judged
        };
        let verdicts = (0..).zip(counts).map(add).collect();
        (batches, verdicts)
    }

    #[tokio::test(start_paused = true)]
    async fn bad_entries_delay_the_good_ones_of_their_batch_by_less_than_a_second() {
        for bad in [0..40, 30..70, 60..100] {
            let (mut batches, _verdicts) = waiting(100, [2; 100].into_iter());
            batches.note_outcome(true, false);
            let mut paused = Duration::ZERO;
            for _ in 0..100 {
                paused += batches.time_until_due();
                let verdict = |job| if bad.contains(&job) { Verdict::Retry } else { Verdict::Ack };
                batches.handle_next(|jobs, _| std::future::ready(verdict(jobs[0]))).await;
            }
            assert!(paused < Duration::from_secs(1), "{bad:?}: {paused:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_outage_is_probed_with_single_new_entries_ever_more_rarely() {
        let (mut batches, _verdicts) = waiting(10, std::iter::once(2).chain([1; 24]));
        let mut calls = Vec::new();
        for call in 0..7 {
            let pause_ms = batches.time_until_due().as_millis();
            let handler = |jobs: Vec<u32>, _| {
                calls.push((pause_ms, jobs[0], jobs.len()));
                std::future::ready(if call < 4 { Verdict::Retry } else { Verdict::Ack })
            };
            batches.handle_next(handler).await;
        }
        assert_eq!(
            calls,
            [
                (0, 1, 10),
                (0, 11, 1),
                (100, 12, 1),
                (200, 13, 1),
                (400, 14, 1),
                (0, 15, 10),
                (0, 0, 1)
            ]
        );
    }
}
