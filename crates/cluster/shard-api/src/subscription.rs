//! Wake-ups for blocked clients that wait for new data, whichever node leads the shard.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};

use streams::command::{Command, DeliveryCommand, ReadGroup};
use streams::delivery::Fetch;
use streams::query::Query;
use streams::reply::Reply;
use tokio::sync::{mpsc, oneshot};

use crate::answer::{Outcome, ProposeError};

/// What a blocked client waits for.
#[derive(Clone, Debug)]
pub struct Wait {
    /// A [`Query::Read`] whose places are ids, a [`Query::WouldDeliver`], or a query for jobs by id.
    pub query: Query,
    /// The standing read: the read that the client would send when it is woken, and that the leader
    /// may propose on its behalf instead. `None` if the client only wants a hint.
    pub standing: Option<Box<Command>>,
    /// Whether a read without a group is also woken when one of its streams is removed.
    pub wakes_at_removal: bool,
}

impl Wait {
    /// Waits for a [`Wake::Hint`] that the query is worth running.
    pub fn for_hint(query: Query) -> Self {
        Self { query, standing: None, wakes_at_removal: false }
    }

    /// Like [`Wait::for_hint`], but also ends when the stream is removed, so that the caller can tell its client.
    /// XREAD must not use this: it would read again, and fail if the key had another type by then.
    pub fn for_hint_or_removal(query: Query) -> Self {
        Self { wakes_at_removal: true, ..Self::for_hint(query) }
    }

    /// Waits with a standing read, which must be [withdrawn](Subscription::poll_withdrawn) before
    /// its client is told that there is nothing.
    pub fn with_group_read(read: ReadGroup) -> Self {
        let query = Query::WouldDeliver(read.clone());
        let standing = Some(Command::Delivery(DeliveryCommand::Read(read)).into());
        Self { standing, ..Self::for_hint(query) }
    }

    /// As [`Wait::with_group_read`], with a `Fetch` as the standing read.
    pub fn with_fetch(fetch: Fetch) -> Self {
        let query = Query::WouldDeliver(fetch.as_read());
        let standing = Some(Command::Delivery(DeliveryCommand::Fetch(fetch)).into());
        Self { standing, ..Self::for_hint(query) }
    }
}

/// How a wait ends. [`Subscription::resume`] waits again.
#[derive(Debug, PartialEq, Eq)]
pub enum Wake {
    /// The read is worth repeating, but another client may be faster. A wait with a standing read may
    /// also end with a hint; the standing read has then taken no entries. A wait for jobs gets a hint
    /// as soon as this node lacks a replica that keeps up, and must then poll.
    Hint,
    /// This node's replica has entries for a read without a group, or has removed a stream and the wait has
    /// [`Wait::wakes_at_removal`], or an awaited job has probably ended. The replica can [continue](crate::Shards::continue_read) the read.
    Applied,
    /// The outcome of the standing read. Any wait ends with an error here if the node sheds its shard, and a
    /// wait for a delivery if the cluster is fenced.
    Read(Outcome),
}

/// A change to a node's subscriptions, for the task that sends wake-ups.
#[derive(Debug)]
pub enum SubscriptionChange {
    /// A new subscription.
    Add { id: u64, wait: Wait, woken: oneshot::Sender<Wake> },
    /// The client was woken, found nothing, and waits again.
    Resume { id: u64, woken: oneshot::Sender<Wake> },
    /// The client wants the outcome of its standing read now.
    Withdraw { id: u64 },
    /// The subscription was dropped.
    Remove { id: u64 },
}

/// Creates subscriptions and passes them to the task that sends wake-ups.
#[derive(Clone, Debug)]
pub struct Subscriber {
    changes: mpsc::UnboundedSender<SubscriptionChange>,
    next: Arc<AtomicU64>,
}

impl Subscriber {
    /// A subscriber, and the receiver of its subscriptions' changes.
    pub fn new() -> (Self, mpsc::UnboundedReceiver<SubscriptionChange>) {
        let (changes, receiver) = mpsc::unbounded_channel();
        (Self { changes, next: Arc::default() }, receiver)
    }

    /// Adds a subscription behind all earlier ones.
    pub fn subscribe(&self, wait: Wait) -> Subscription {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let is_standing = wait.standing.is_some();
        let (woken, wake) = oneshot::channel();
        drop(self.changes.send(SubscriptionChange::Add { id, wait, woken }));
        let changes = self.changes.clone();
        let registration = Registration { id, changes, wake, is_standing, is_withdrawn: false };
        Subscription { registration: Some(registration), observer: None }
    }
}

/// A pending wake-up from the shard's leader. Dropping it ends the subscription. A standing read may
/// still deliver entries until the leader knows that.
#[derive(Debug)]
pub struct Subscription {
    /// `None` for a subscription that is never woken.
    registration: Option<Registration>,
    observer: Option<fn(&Outcome)>,
}

#[derive(Debug)]
struct Registration {
    id: u64,
    changes: mpsc::UnboundedSender<SubscriptionChange>,
    wake: oneshot::Receiver<Wake>,
    is_standing: bool,
    is_withdrawn: bool,
}

impl Subscription {
    /// A subscription that is never woken.
    pub fn never() -> Self {
        Self { registration: None, observer: None }
    }

    /// Calls `observer` with each outcome of the standing read.
    #[must_use]
    pub fn observed(self, observer: fn(&Outcome)) -> Self {
        Self { observer: Some(observer), ..self }
    }

    /// Polls for the wake-up that ends the current wait. Returns `Ready` once for each wait.
    pub fn poll_woken(&mut self, context: &mut Context<'_>) -> Poll<Wake> {
        let wake = ready!(self.poll_registration(context));
        if let (Wake::Read(outcome), Some(observer)) = (&wake, self.observer) {
            observer(outcome);
        }
        Poll::Ready(wake)
    }

    fn poll_registration(&mut self, context: &mut Context<'_>) -> Poll<Wake> {
        let Some(registration) = &mut self.registration else { return Poll::Pending };
        // The sender is dropped only when the node stops. Clients learn of that elsewhere.
        match ready!(Pin::new(&mut registration.wake).poll(context)) {
            Ok(wake) => Poll::Ready(wake),
            Err(_) if registration.is_standing => {
                Poll::Ready(Wake::Read(Err(ProposeError::Unknown)))
            }
            Err(_) => {
                self.registration = None;
                Poll::Pending
            }
        }
    }

    /// Ends a wait that was not woken. The outcome is [`Reply::Nil`], unless the leader had already
    /// proposed the standing read, or nobody can tell within the request timeout.
    pub fn poll_withdrawn(&mut self, context: &mut Context<'_>) -> Poll<Outcome> {
        let standing = self.registration.as_mut().filter(|it| it.is_standing);
        let Some(registration) = standing else { return Poll::Ready(Ok(Reply::Nil)) };
        if !std::mem::replace(&mut registration.is_withdrawn, true) {
            drop(registration.changes.send(SubscriptionChange::Withdraw { id: registration.id }));
        }
        self.poll_woken(context).map(|wake| match wake {
            Wake::Hint | Wake::Applied => Ok(Reply::Nil),
            Wake::Read(outcome) => outcome,
        })
    }

    /// Waits for another wake-up. The subscription keeps its position among the waiting clients,
    /// unless it was withdrawn. Only for group reads: other reads have no position, and subscribe anew.
    pub fn resume(&mut self) {
        let Some(registration) = &mut self.registration else { return };
        let (woken, wake) = oneshot::channel();
        registration.wake = wake;
        registration.is_withdrawn = false;
        let change = SubscriptionChange::Resume { id: registration.id, woken };
        drop(registration.changes.send(change));
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        drop(self.changes.send(SubscriptionChange::Remove { id: self.id }));
    }
}
