//! Calls a handler with lists of entries, one list at a time. Each entry is an ordinary job of the worker,
//! and awaits the verdict of its batch.

use std::pin::pin;
use std::time::Duration;

use futures::stream::Peekable;
use futures::{FutureExt, StreamExt};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_stream::wrappers::UnboundedReceiverStream;

use super::Worker;
use super::runs::{failure, within};
use crate::{Entry, Error, Verdict};

struct Job {
    entry: Entry,
    /// A redelivered entry gets a batch of its own, so that it cannot make other entries fail.
    is_alone: bool,
    verdict: oneshot::Sender<Verdict>,
}

type Jobs = Peekable<UnboundedReceiverStream<Job>>;

impl Worker {
    /// As [`Worker::run`], with a list of entries once there are `size` of them or the first has waited
    /// `wait_max`. One batch runs at a time, whatever the worker's concurrency is.
    ///
    /// The verdict counts for all entries of the batch, but [`Verdict::DeadLetter`] is a retry if there
    /// are several. After a retry each entry comes again alone, so a bad one fails only itself.
    ///
    /// # Errors
    ///
    /// Those of [`Worker::run`].
    pub async fn run_batches<F>(
        mut self,
        size: u32,
        wait_max: Duration,
        mut handler: impl FnMut(Vec<Entry>) -> F,
        shutdown: impl Future,
    ) -> Result<(), Error>
    where
        F: Future<Output = Verdict> + Send + 'static,
    {
        let timeout = self.timeout.take();
        let shutdown = shutdown.map(drop).shared();
        let (sender, jobs) = mpsc::unbounded_channel();
        let submit = |entry, deliveries| {
            let (verdict, judged) = oneshot::channel();
            drop(sender.send(Job { entry, is_alone: deliveries > 1, verdict }));
            judged.map(|it| it.unwrap_or(Verdict::Release))
        };
        let handle_all = async {
            let mut jobs = UnboundedReceiverStream::new(jobs).peekable();
            while let Some(first) = jobs.next().await {
                let time_is_up = pin!(sleep(wait_max));
                let end = futures::future::select(time_is_up, shutdown.clone());
                let batch = gather(first, &mut jobs, size as usize, end).await;
                handle(batch, |entries| within(timeout, handler(entries))).await;
            }
        };
        tokio::select! {
            ended = self.concurrency(size).run(submit, shutdown.clone()) => ended,
            () = handle_all => unreachable!("the sender of the jobs outlives this future"),
        }
    }
}

async fn gather(
    first: Job,
    jobs: &mut Jobs,
    size: usize,
    mut end: impl Future + Unpin,
) -> Vec<Job> {
    let size = if first.is_alone { 1 } else { size };
    let mut batch = vec![first];
    while batch.len() < size {
        let next = tokio::select! {
            biased;
            next = std::pin::Pin::new(&mut *jobs).next_if(|it| !it.is_alone) => next,
            _ = &mut end => None,
        };
        let Some(job) = next else { break };
        batch.push(job);
    }
    batch
}

async fn handle<F>(batch: Vec<Job>, handler: impl FnOnce(Vec<Entry>) -> F)
where
    F: Future<Output = Verdict> + Send + 'static,
{
    let awaited = batch.into_iter().filter(|job| !job.verdict.is_closed());
    let (entries, waiters): (Vec<_>, Vec<_>) = awaited.map(|job| (job.entry, job.verdict)).unzip();
    if entries.is_empty() {
        return;
    }
    // The set cancels the handler when the worker ends.
    let mut task = JoinSet::from_iter([handler(entries)]);
    let verdict = match task.join_next().await {
        Some(Ok(Verdict::DeadLetter(reason))) if waiters.len() > 1 => failure(reason),
        Some(Ok(verdict)) => verdict,
        Some(Err(_)) | None => failure("the handler has panicked"),
    };
    waiters.into_iter().for_each(|waiter| drop(waiter.send(verdict.clone())));
}
