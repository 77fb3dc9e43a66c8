//! Replies to commands and queries, pending or complete, and the errors in their place.

use std::fmt::{Debug, Display};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use base::{Format, NodeId, ShardId};
use streams::reply::{Entry, Reply};
use tokio::sync::oneshot;
use tokio::time::Instant;
use topology::lineage::Successor;

use crate::reply_room::ReplyRoom;
use crate::send_state::SendState;

/// The reply to a command or query, or the reason there is none.
pub type Outcome = Result<Reply<Entry>, ProposeError>;

/// A reply that has not arrived yet. Dropping it does not withdraw the command.
#[derive(Debug)]
pub struct Pending {
    answer: oneshot::Receiver<Outcome>,
    send_state: Option<SendState>,
    observer: Option<(Instant, u64, Observer)>,
    /// Keeps the reply counted until it is written.
    room: ReplyRoom,
    is_deferred: bool,
}

/// Called once, with the time that the reply took, the number of requests that it answers, and its outcome.
pub type Observer = fn(Duration, u64, &Outcome);

impl Pending {
    /// A pending reply and the sender that completes it.
    pub fn new() -> (oneshot::Sender<Outcome>, Self) {
        let (sender, receiver) = oneshot::channel();
        (
            sender,
            Self {
                answer: receiver,
                send_state: None,
                observer: None,
                room: ReplyRoom::default(),
                is_deferred: false,
            },
        )
    }

    /// A reply that is already complete.
    pub fn ready(outcome: Outcome) -> Self {
        let (sender, pending) = Self::new();
        drop(sender.send(outcome));
        pending
    }

    pub(crate) fn holding(self, room: ReplyRoom) -> Self {
        Self { room, ..self }
    }

    /// The memory of the reply, for a caller that keeps the reply after it has arrived.
    pub fn room(&self) -> ReplyRoom {
        self.room.clone()
    }

    /// Marks a command that is proposed only once there is memory for its reply.
    #[must_use]
    pub fn deferred(self) -> Self {
        Self { is_deferred: true, ..self }
    }

    /// Whether later commands may overtake this one. A caller that needs their order must await the reply first.
    pub fn is_deferred(&self) -> bool {
        self.is_deferred
    }

    /// Lets the caller withdraw the command until it is sent.
    pub fn withdrawable(self, send_state: SendState) -> Self {
        Self { send_state: Some(send_state), ..self }
    }

    /// Withdraws the command if it was certainly never proposed. It never will be then, and the
    /// reply is [`ProposeError::Expired`] at once. Otherwise returns `false`, and the reply is
    /// still pending.
    pub fn withdraw(&mut self) -> bool {
        let is_withdrawn = self.send_state.as_ref().is_some_and(SendState::withdraw);
        if is_withdrawn {
            self.answer = Self::ready(Err(ProposeError::Expired)).answer;
        }
        is_withdrawn
    }

    /// Stops waiting: whether the command takes effect is unknown.
    pub fn give_up(mut self) -> Outcome {
        let outcome = Err(ProposeError::Unknown);
        self.observe(&outcome);
        outcome
    }

    fn observe(&mut self, outcome: &Outcome) {
        if let Some((started, count, observer)) = self.observer.take() {
            observer(started.elapsed(), count, outcome);
        }
    }

    /// Calls `observer` when the reply arrives, with the time since this call.
    #[must_use]
    pub fn observed(mut self, requests_count: u64, observer: Observer) -> Self {
        self.observer = Some((Instant::now(), requests_count, observer));
        self
    }
}

impl Future for Pending {
    type Output = Outcome;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Outcome> {
        let got = std::task::ready!(Pin::new(&mut self.answer).poll(context));
        let outcome = got.unwrap_or(Err(ProposeError::Stopped));
        self.observe(&outcome);
        Poll::Ready(outcome)
    }
}

/// Why a change of the cluster's nodes, shards or format failed, in one line for operators.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AdminError {
    /// Nothing was changed.
    #[error("{0}")]
    Refused(String),
    /// The change was proposed. It may be recorded, now or later.
    #[error("{0}")]
    Unknown(String),
}

impl AdminError {
    /// Builds the error for a change that was refused for the reason `why`. Nothing was changed.
    pub fn refused(why: impl Display) -> Self {
        Self::Refused(why.to_string())
    }

    pub fn unknown(why: impl Display) -> Self {
        Self::Unknown(why.to_string())
    }
}

/// Why there is no reply. The variants differ in who must act.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// This node does not lead the shard; `leader` may. [`Shards`](crate::Shards) forwards requests
    /// and never returns this, except on the port for cluster-aware clients.
    #[error("not the leader of shard {shard}")]
    NotLeader { shard: ShardId, leader: Option<NodeId> },
    /// A limit on bytes or on stored replies is reached: retry later.
    #[error("overloaded: {0}")]
    Overloaded(&'static str),
    /// Disk space is low on a node that the majority needs: only commands that free space are
    /// accepted.
    #[error("disk space is low on node {0}")]
    DiskFull(NodeId),
    /// The cluster's format doesn't allow the request yet: an older program couldn't apply it.
    #[error("the cluster's format is {used}, and this needs {needed}")]
    NeedsFormat { needed: Format, used: Format },
    /// The operator has declared this cluster replaced. Nothing happened: the client must go to the
    /// successor.
    #[error("this cluster is fenced and accepts no writes: it was replaced by {0}")]
    Fenced(Arc<Successor>),
    /// The deadline passed; the write may have happened, or may still happen.
    #[error("the write may have happened")]
    Unknown,
    /// The deadline passed; certainly nothing happened.
    #[error("no leader within the time allowed")]
    Expired,
    /// The node is stopping.
    #[error("the node is stopping")]
    Stopped,
}

impl ProposeError {
    /// Appends to `text`, which describes this error, the nodes that are `missing` if the request
    /// found no leader.
    pub fn explained(
        &self,
        text: impl Display,
        missing: impl FnOnce() -> Option<String>,
    ) -> String {
        let missing = if *self == Self::Expired { missing() } else { None };
        match missing {
            Some(missing) => format!("{text}: this node waits for {missing}"),
            None => text.to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    /// A call that gRPC itself ends at the caller's deadline must be observed too.
    #[test]
    fn an_observer_sees_a_write_that_was_given_up() {
        static CALLS: AtomicUsize = AtomicUsize::new(0);
        let (_sender, pending) = Pending::new();
        let pending = pending.observed(1, |_, _, outcome| {
            assert_eq!(*outcome, Err(ProposeError::Unknown));
            CALLS.fetch_add(1, Ordering::Relaxed);
        });
        assert_eq!(pending.give_up(), Err(ProposeError::Unknown));
        assert_eq!(CALLS.load(Ordering::Relaxed), 1);
    }
}
