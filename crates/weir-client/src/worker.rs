//! `Worker`: runs a handler for each entry of a group.

mod batches;
mod runs;

use std::pin::pin;
use std::time::Duration;

use futures::StreamExt;
use futures::future::{Either, ready};
use tokio::time::{sleep, timeout};

use crate::{ConsumerGroup, ConsumerOptions, Entry, Error, Lost, Verdict, limits, lost};
use runs::{Runs, failure};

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
            name: String::new(),
            concurrency: 1,
            timeout: None,
            drain_timeout: limits::DRAIN_TIMEOUT,
        }
    }
}

impl<J> Worker<J> {
    /// Sets the worker's name, shown in lists and dead letters; `grpc` by default. It need not be
    /// unique.
    pub fn name(self, name: impl Into<String>) -> Self {
        Self { name: name.into(), ..self }
    }

    /// Sets how many handlers run at once. The worker takes no more entries than that.
    pub fn concurrency(self, handlers: u32) -> Self {
        Self { concurrency: handlers.max(1), ..self }
    }

    /// Sets how long a handler may take. Then it is cancelled, and has failed. By default there is no limit.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout: Some(timeout), ..self }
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
    /// as long as it runs. A panic is a retry. In a group without a backoff, a retry gets a delay that
    /// doubles from [`limits::RETRY_DELAY_FIRST`] on. The worker waits out any outage of the cluster.
    /// [`Lost::of`] tells a handler that its job was cancelled.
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
        let group = self.group.clone();
        let entry_of = self.conversion.entry_of;
        let traced = |job, deliveries, lost| {
            let signals = vec![(entry_of(&job).id, lost)];
            let span = group.client.tracing().processing(
                &group.stream,
                &group.name,
                entry_of(&job),
                deliveries,
            );
            span.around(lost::known_to(signals, handler(job, deliveries)))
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
                tracing::warn!(%error, "an entry does not fit the stream's type");
                Either::Right(ready(failure(error.to_string())))
            }
        };
        let options = ConsumerOptions::default()
            .name(self.name)
            .credit(self.concurrency)
            .credit_bytes(u64::MAX);
        let mut consumer = self.group.consume(options.clone());
        let mut runs = Runs::new(self.timeout);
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
                Some(Err(Error::Unavailable(_) | Error::Unknown(_) | Error::Exhausted(_))) => {
                    sleep(limits::PAUSE_FIRST).await;
                    consumer = self.group.consume(options.clone());
                }
                // Closing the consumer returns the error.
                Some(Err(_)) | None => break,
            }
        }
        let closed = consumer.close();
        if timeout(self.drain_timeout, runs.finish()).await.is_err() {
            runs.cancel();
            runs.finish().await;
        }
        closed.await
    }
}
