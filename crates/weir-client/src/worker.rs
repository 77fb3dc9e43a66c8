//! `Worker`: runs a handler for each entry of a group.

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use futures::StreamExt;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::delivery::Receipt;
use crate::{ConsumerGroup, ConsumerOptions, Delivery, Entry, Error, Settled, Verdict, limits};

/// Runs a handler for each entry of a group, from [`ConsumerGroup::worker`].
#[derive(Clone, Debug)]
#[must_use]
pub struct Worker {
    group: ConsumerGroup,
    name: String,
    concurrency: u32,
    drain_timeout: Duration,
}

impl ConsumerGroup {
    /// Returns a worker that handles one entry at a time.
    pub fn worker(&self) -> Worker {
        let drain_timeout = limits::DRAIN_TIMEOUT;
        Worker { group: self.clone(), name: String::new(), concurrency: 1, drain_timeout }
    }
}

impl Worker {
    /// Sets the name in lists and dead letters, `grpc` by default. Workers may share one.
    pub fn name(self, name: impl Into<String>) -> Self {
        Self { name: name.into(), ..self }
    }

    /// Sets how many handlers run at once. The worker takes no more entries than that.
    pub fn concurrency(self, handlers: u32) -> Self {
        Self { concurrency: handlers.max(1), ..self }
    }

    /// Sets how long running handlers may take at shutdown, [`limits::DRAIN_TIMEOUT`] by default. Then
    /// they are cancelled, and their entries are retried.
    pub fn drain_timeout(self, drain_timeout: Duration) -> Self {
        Self { drain_timeout, ..self }
    }

    /// Calls `handler` with each entry and its delivery count until `shutdown` is ready. Then it takes
    /// no more entries, releases those that no handler has begun, and waits for the running handlers.
    ///
    /// Each handler is a task of its own. Its delivery is extended for as long as it runs, so it needs
    /// its own timeout and must not block the thread. A panic is a retry. The worker waits out any
    /// outage of the cluster.
    ///
    /// # Errors
    ///
    /// If waiting can't help, as with a missing group or a wrong password, or if the last settlements
    /// could not be confirmed.
    pub async fn run<F>(
        self,
        mut handler: impl FnMut(Entry, u64) -> F,
        shutdown: impl Future,
    ) -> Result<(), Error>
    where
        F: Future<Output = Verdict> + Send + 'static,
    {
        let options = ConsumerOptions::default()
            .name(self.name)
            .credit(self.concurrency)
            .credit_bytes(u64::MAX);
        let mut consumer = self.group.consume(options.clone());
        let mut running = JoinSet::new();
        let mut shutdown = pin!(shutdown);
        loop {
            let next = tokio::select! {
                biased;
                _ = &mut shutdown => break,
                Some(_) = running.join_next() => continue,
                next = consumer.next(), if running.len() < self.concurrency as usize => next,
            };
            match next {
                Some(Ok(Delivery { entry, deliveries, receipt })) => {
                    running.spawn(handle(handler(entry, deliveries), receipt));
                }
                Some(Err(Error::Unavailable(_) | Error::Unknown(_) | Error::Exhausted(_))) => {
                    sleep(limits::PAUSE_FIRST).await;
                    consumer = self.group.consume(options.clone());
                }
                // Closing the consumer returns the error.
                Some(Err(_)) | None => break,
            }
        }
        let closed = consumer.close();
        let drained = async { while running.join_next().await.is_some() {} };
        if timeout(self.drain_timeout, drained).await.is_err() {
            running.shutdown().await;
        }
        closed.await
    }
}

async fn handle(handler: impl Future<Output = Verdict>, mut receipt: Receipt) {
    let verdict = tokio::select! {
        biased;
        verdict = handler => verdict,
        never = keep_extending(&receipt) => match never {},
    };
    receipt.settle(verdict);
}

/// Extends after each third of the time allowed, which leaves two thirds for a failover.
async fn keep_extending(receipt: &Receipt) -> Infallible {
    while let Some(ack_wait) = receipt.ack_wait {
        sleep(ack_wait / 3).await;
        if receipt.extend().await != Ok(Settled::Done) {
            break;
        }
    }
    std::future::pending().await
}
