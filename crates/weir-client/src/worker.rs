//! `Worker`: runs a handler for each entry of a group.

mod batches;
mod handling;
mod runs;

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use futures::future::{Either, ready};
use futures::{FutureExt, StreamExt};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::consumer::InOutage;
use crate::warning::warn;
use crate::{ConsumerGroup, ConsumerOptions, Entry, Error, Lost, Verdict, limits};
use handling::{Handling, failure};
use runs::Runs;

/// Runs a handler for each entry of a group, from [`ConsumerGroup::worker`]. The handler gets a `J`.
#[derive(Clone, Debug)]
#[must_use]
pub struct Worker<J = Entry> {
    conversion: Conversion<J>,
    group: ConsumerGroup,
    name: String,
    concurrency: u32,
    timeout: Option<Duration>,
    drain_timeout: Duration,
}

/// How an entry becomes what a handler gets.
#[derive(Clone, Debug)]
pub(crate) struct Conversion<J> {
    pub(crate) job_of: fn(Entry) -> Result<J, Error>,
    pub(crate) entry_of: fn(&J) -> &Entry,
}

impl ConsumerGroup {
    /// Returns a worker that handles one entry at a time.
    pub fn worker(&self) -> Worker {
        self.worker_with(Conversion { job_of: Ok, entry_of: |entry| entry })
    }

    pub(crate) fn worker_with<J>(&self, conversion: Conversion<J>) -> Worker<J> {
        Worker {
            conversion,
            group: self.clone(),
            name: gethostname::gethostname().to_string_lossy().into_owned(),
            concurrency: 1,
            timeout: None,
            drain_timeout: limits::DRAIN_TIMEOUT,
        }
    }
}

impl<J> Worker<J> {
    /// Sets the worker's name, shown in lists and dead letters; by default that of the host. It need not be unique.
    pub fn name(self, name: impl Into<String>) -> Self {
        Self { name: name.into(), ..self }
    }

    /// Sets how many handlers run at once. The worker takes no more entries than that.
    pub fn concurrency(self, handlers: u32) -> Self {
        Self { concurrency: handlers.max(1), ..self }
    }

    /// Sets how long a handler may take. Then it is cancelled, and has failed. By default, and with zero, there is no limit.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout: Some(timeout).filter(|it| !it.is_zero()), ..self }
    }

    /// Sets how long running handlers may take at shutdown, [`limits::DRAIN_TIMEOUT`] by default. Then
    /// they are cancelled, and their entries are released. In a group that delivers an entry only once,
    /// they become dead letters.
    pub fn drain_timeout(self, drain_timeout: Duration) -> Self {
        Self { drain_timeout, ..self }
    }

    /// Calls `handler` with each entry and its delivery count until `shutdown` is ready. Then it takes
    /// no more entries, releases those that no handler has begun, and waits for the running handlers.
    ///
    /// Each handler is a task of its own, and must not block the thread. Its delivery is extended for
    /// as long as it runs. A panic is a retry. The worker waits out any outage of the cluster. [`Lost::of`] tells a
    /// handler to stop. Dropping the future ends the worker as the drain timeout does.
    ///
    /// Failed handlers and outages are logged through `tracing`, or without a subscriber to the standard error.
    ///
    /// # Errors
    ///
    /// If waiting can't help, as with a missing group or a wrong password, or if the last settlements
    /// could not be confirmed.
    pub async fn run<F>(
        self,
        mut handler: impl FnMut(J, u64) -> F,
        shutdown: impl Future,
    ) -> Result<(), Error>
    where
        F: Future<Output = Verdict> + Send + 'static,
    {
        let handler = |job, deliveries| handler(job, deliveries).map(Ok::<_, Infallible>);
        self.try_run(handler, shutdown).await
    }

    /// As [`Worker::run`], for a handler that returns a `Result`. `Ok` has a [`Verdict`], or `()` for an acknowledgement. An
    /// error is a retry, and its text is the reason.
    ///
    /// # Errors
    ///
    /// Those of [`Worker::run`].
    pub async fn try_run<F, T, E>(
        self,
        mut handler: impl FnMut(J, u64) -> F,
        shutdown: impl Future,
    ) -> Result<(), Error>
    where
        F: Future<Output = Result<T, E>> + Send + 'static,
        T: Into<Verdict> + 'static,
        E: Into<Box<dyn std::error::Error>> + 'static,
    {
        let group = self.group.clone();
        let entry_of = self.conversion.entry_of;
        let limit = self.timeout;
        let traced = |job, deliveries, lost| {
            let jobs = [(entry_of(&job).id, lost)].into();
            let span = group.client.tracing().processing(
                &group.stream,
                &group.name,
                entry_of(&job),
                deliveries,
            );
            span.around(Handling::begin(jobs, || handler(job, deliveries)).verdict(limit))
        };
        self.consume(traced, shutdown).await
    }

    async fn consume<F>(
        self,
        mut handler: impl FnMut(J, u64, Lost) -> F,
        shutdown: impl Future,
    ) -> Result<(), Error>
    where
        F: Future<Output = Verdict> + Send + 'static,
    {
        let mut handler = |entry, deliveries, lost| match (self.conversion.job_of)(entry) {
            Ok(job) => Either::Left(handler(job, deliveries, lost)),
            Err(error) => {
                warn(format_args!("{error}"));
                Either::Right(ready(failure(error.to_string())))
            }
        };
        let options = ConsumerOptions::default()
            .name(self.name)
            .credit(self.concurrency)
            .credit_bytes(u64::MAX);
        let (at_work, held) = oneshot::channel();
        let mut consumer = self.group.consume_with(options, InOutage::WaitWhileHeld(held));
        let mut runs = Runs::default();
        let mut shutdown = pin!(shutdown);
        loop {
            let has_room = runs.count() < self.concurrency as usize;
            let next = tokio::select! {
                biased;
                _ = &mut shutdown => break,
                () = runs.advance() => continue,
                next = consumer.next(), if has_room => next,
            };
            match next {
                Some(Ok(delivery)) => runs.take(delivery, &mut handler),
                // Closing the consumer returns the error.
                Some(Err(_)) | None => break,
            }
        }
        let closed = consumer.close();
        timeout(self.drain_timeout, runs.finish()).await.ok();
        runs.cancel().await;
        drop(at_work);
        closed.await
    }
}
