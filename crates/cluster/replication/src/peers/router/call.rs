//! Calls from node to node: their methods, their replies, and why a reply may be missing. Retries
//! are up to the caller.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId};
use bytes::Bytes;
use shard_api::Unavailable;
use tokio::time::Instant;
use transport::{Lane, Link, Message, SendError};

use crate::peers::router::kind;

/// A larger reply uses the bulk lane, regardless of its call's lane.
pub(super) const LARGE_BYTES: usize = 512 << 10;

/// How long a large reply may wait for room in its lane: as long as its caller waits. Such replies
/// don't accumulate, since a caller has few pending calls.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);

/// The method of a call, in the `session` field of its message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    Vote,
    PreVote,
    Transfer,
    SnapshotBegin,
    SnapshotChunk,
    SnapshotEnd,
    /// A batch of commands, for the leader.
    Run,
    /// Queries, for the leader.
    Read,
    /// The sender's progress with forming or joining a cluster, and its request.
    Form,
    /// Requests a shard's checkpoint for a node whose store is damaged.
    Refill,
    /// A change to the cluster, for the meta group's leader.
    Meta,
    /// Subscriptions of blocked readers, for the leader.
    Waits,
    /// Asks the leader how many followers have synced the acknowledged writes.
    ReplicaAcks,
    /// Asks the meta group's leader for the users and a lease on them.
    UsersLease,
    /// Changed users, from the meta group's leader.
    UsersChanged,
    /// Asks for the meta group's state, to learn the addresses of all nodes.
    Members,
    /// Asks a voter for its term, to confirm a leader's reads.
    Term,
    /// Queries for the leader, with the state of the sender's replica.
    FollowerRead,
    /// Asks a voter how far it is with the new shard of a split.
    Fork,
    /// Asks a node to try the addresses of others, before a new node joins.
    Probe,
    /// Asks for archived parts that the sender has lost. Only a node with an archive sends it.
    Parts,
    /// Asks a node for its figures, for the console.
    Figures,
    /// Asks a voter whether it has lost its leader, too.
    Loss,
    /// Asks how far a replica gets in its log, before lost blocks are written off.
    Position,
    /// Asks a leader for the last terms of its log.
    History,
    /// The sender's lineage, for the receiver to merge into its own.
    Lineage,
    /// Asks for the subscribers of channels at a node.
    Subscribers,
    /// Asks a replica for a reply that was withheld.
    Collect,
    /// Asks a node how far it is with a vacuum, or gives it its turn.
    Vacuum,
}

const METHODS: [Method; 29] = [
    Method::Vote,
    Method::PreVote,
    Method::Transfer,
    Method::SnapshotBegin,
    Method::SnapshotChunk,
    Method::SnapshotEnd,
    Method::Run,
    Method::Read,
    Method::Form,
    Method::Refill,
    Method::Meta,
    Method::Waits,
    Method::ReplicaAcks,
    Method::UsersLease,
    Method::UsersChanged,
    Method::Members,
    Method::Term,
    Method::FollowerRead,
    Method::Fork,
    Method::Probe,
    Method::Parts,
    Method::Figures,
    Method::Loss,
    Method::Position,
    Method::History,
    Method::Lineage,
    Method::Subscribers,
    Method::Collect,
    Method::Vacuum,
];

impl Method {
    pub(super) fn number(self) -> u64 {
        let place = METHODS.iter().position(|method| *method == self).expect("all are listed");
        place as u64 + 1
    }

    pub(super) fn of(number: u64) -> Option<Self> {
        let place = usize::try_from(number).ok()?.checked_sub(1)?;
        METHODS.get(place).copied()
    }

    pub(super) fn lane(self) -> Lane {
        match self {
            Method::Run => Lane::Log,
            Method::SnapshotChunk | Method::Refill | Method::Parts | Method::Figures => Lane::Bulk,
            Method::Vote
            | Method::PreVote
            | Method::Transfer
            | Method::SnapshotBegin
            | Method::SnapshotEnd
            | Method::Read
            | Method::Form
            | Method::Meta
            | Method::Waits
            | Method::ReplicaAcks
            | Method::UsersLease
            | Method::UsersChanged
            | Method::Members
            | Method::Term
            | Method::FollowerRead
            | Method::Fork
            | Method::Loss
            | Method::Position
            | Method::Subscribers
            | Method::Collect
            | Method::Vacuum
            | Method::History
            | Method::Lineage
            | Method::Probe => Lane::Urgent,
        }
    }
}

/// The contents of a call or reply.
#[derive(Clone, Debug, Default)]
pub struct Content {
    pub head: Bytes,
    pub body: Vec<Bytes>,
}

impl From<Bytes> for Content {
    fn from(head: Bytes) -> Self {
        Self { head, body: Vec::new() }
    }
}

/// Why a call has no reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The call was not sent: certainly nothing happened.
    #[error("not sent: {0}")]
    NotSent(SendError),
    /// The connection closed meanwhile: the peer may have received the call.
    #[error("the connection went down")]
    Down,
    /// No reply before the deadline.
    #[error("no reply in time")]
    TimedOut,
    /// The peer refused the call: certainly nothing happened.
    #[error("refused: {0}")]
    Refused(String),
}

impl From<CallError> for Unavailable {
    fn from(error: CallError) -> Self {
        Self::Call(Box::new(error))
    }
}

/// An incoming call.
pub struct IncomingCall {
    pub from: NodeId,
    pub shard: ShardId,
    pub method: Method,
    pub content: Content,
    pub responder: Responder,
}

/// Interval between attempts to send on a full lane.
pub(super) const FULL_LANE_RETRY: Duration = Duration::from_millis(10);

/// Sends a message. If the bulk lane is full of notices from clients, retries until it has room: a
/// snapshot that failed here would start again and meet the same full lane.
pub(super) async fn send_with_retries(
    link: &dyn Link,
    to: NodeId,
    lane: Lane,
    message: Message,
    within: Duration,
) -> Result<(), SendError> {
    let until = Instant::now() + within;
    loop {
        let sent = link.send(to, lane, message.clone());
        if sent != Err(SendError::Full) || lane != Lane::Bulk || Instant::now() >= until {
            return sent;
        }
        tokio::time::sleep(FULL_LANE_RETRY).await;
    }
}

/// Sends the reply to a call, once at most. Dropping it sends none.
pub struct Responder {
    pub(super) link: Arc<dyn Link>,
    pub(super) to: NodeId,
    pub(super) shard: ShardId,
    pub(super) number: u64,
    pub(super) lane: Lane,
}

impl Responder {
    pub fn send(self, content: impl Into<Content>) {
        self.reply(kind::ANSWER, content.into());
    }

    pub fn refuse(self, why: &str) {
        self.reply(kind::REFUSAL, Bytes::copy_from_slice(why.as_bytes()).into());
    }

    /// Sends the reply to a call, or the reason why it is refused.
    pub fn send_result(self, result: Result<impl Into<Content>, impl Display>) {
        match result {
            Ok(content) => self.send(content),
            Err(why) => self.refuse(&why.to_string()),
        }
    }

    fn reply(self, kind: u8, content: Content) {
        let Content { head, body } = content;
        let message =
            Message { shard: self.shard, kind, session: 0, number: self.number, head, body };
        let Self { link, to, lane, .. } = self;
        // Heartbeats and log entries must not wait behind a reply of a hundred megabytes.
        let lane = if message.bytes() > LARGE_BYTES { Lane::Bulk } else { lane };
        // A peer that is disconnected or far behind repeats its call.
        let sent = link.send(to, lane, message.clone());
        if sent == Err(SendError::Full) && lane == Lane::Bulk {
            shard_api::tasks::spawn(async move {
                drop(send_with_retries(&*link, to, lane, message, REPLY_TIMEOUT).await);
            });
        }
    }
}
