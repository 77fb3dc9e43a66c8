//! `Consumer`: the deliveries of a group as a stream, limited by credit.

mod held;
mod outbox;
mod settling;
mod task;

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures::Stream;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use crate::{ConsumerGroup, Delivery, Detail, Error};
pub(crate) use held::Lease;
pub(crate) use outbox::Outbox;

/// The name of a [`Consumer`], and its credit: how much it may hold in unsettled deliveries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerOptions {
    name: String,
    entries: u32,
    bytes: u64,
}

impl Default for ConsumerOptions {
    fn default() -> Self {
        Self { name: String::new(), entries: 100, bytes: 16 << 20 }
    }
}

impl ConsumerOptions {
    /// Sets the consumer's name, shown in lists and dead letters; `grpc` by default. It need not be
    /// unique.
    #[must_use]
    pub fn name(self, name: impl Into<String>) -> Self {
        Self { name: name.into(), ..self }
    }

    /// Sets the most unsettled deliveries, 100 by default. Their ack wait already runs while
    /// they wait in the consumer.
    #[must_use]
    pub fn credit(self, entries: u32) -> Self {
        Self { entries: entries.max(1), ..self }
    }

    /// Sets the most bytes of unsettled deliveries, 16 MiB by default. One entry may exceed them.
    #[must_use]
    pub fn credit_bytes(self, bytes: u64) -> Self {
        Self { bytes: bytes.max(1), ..self }
    }
}

/// A stream of deliveries. If a node fails, the consumer continues at another one, and its deliveries
/// stay valid. The stream ends after its first error.
///
/// Dropping the consumer stops it as [`Consumer::close`] does.
#[derive(Debug)]
pub struct Consumer {
    /// The deliveries that the application has yet to take. The consumer's credit bounds this queue.
    deliveries: mpsc::UnboundedReceiver<Result<Delivery, Error>>,
    task: JoinHandle<Result<(), Error>>,
}

/// What a consumer does if no node answers for the client's timeout.
pub(crate) enum InOutage {
    Fail,
    /// It keeps trying while the worker holds this channel's sender. Once that is dropped, it tries for one more timeout.
    WaitWhileHeld(oneshot::Receiver<()>),
}

impl ConsumerGroup {
    /// Starts to receive deliveries.
    ///
    /// # Panics
    ///
    /// Outside a tokio runtime.
    pub fn consume(&self, options: ConsumerOptions) -> Consumer {
        self.consume_with(options, InOutage::Fail)
    }

    pub(crate) fn consume_with(&self, options: ConsumerOptions, in_outage: InOutage) -> Consumer {
        let (sender, deliveries) = mpsc::unbounded_channel();
        let task = tokio::spawn(task::run(self.clone(), options, in_outage, sender));
        Consumer { deliveries, task }
    }
}

impl Consumer {
    /// Stops cleanly: takes back the consumer's credit, and releases the deliveries that it has not
    /// returned yet, so that they don't count. Those that it has returned can still be settled and
    /// extended. The future is ready once they are all settled or dropped, and a node has confirmed
    /// that and will deliver nothing more.
    ///
    /// # Errors
    ///
    /// The consumer has failed. Entries whose settlements were lost fall due again.
    pub fn close(self) -> impl Future<Output = Result<(), Error>> + Send {
        let task = self.task;
        async { task.await.map_err(|error| Error::Unknown(Detail::new(error.to_string())))? }
    }
}

impl Stream for Consumer {
    type Item = Result<Delivery, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        // `poll_recv` alone yields after 128 operations of a task. That would split a response, and each
        // part would be settled by a request of its own.
        let mut next = match self.deliveries.try_recv() {
            Ok(next) => Some(next),
            Err(_) => ready!(self.deliveries.poll_recv(context)),
        };
        if let Some(Ok(delivery)) = &mut next {
            delivery.receipt.is_seen = true;
        }
        Poll::Ready(next)
    }
}
