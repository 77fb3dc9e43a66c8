//! Requests that wait at a shard's leader, and their outcomes.

use std::sync::Arc;

use base::NodeId;
use borsh::{BorshDeserialize, BorshSerialize};
use replica::runtime::types::RunReply;
use shard_api::ReplyBounds;
use streams::command::Stamp;
use streams::query::Query;
use streams::reply::{Entry, Reply};
use streams::{CommandRun, Origin};
use tokio::sync::oneshot;

/// A run of commands from one gateway that waits to be proposed.
pub struct QueuedRun {
    pub run: CommandRun,
    pub bytes: usize,
    /// If dropped without a reply, the outcome of the run is unknown.
    pub answer: oneshot::Sender<RunOutcome>,
}

/// Asks a replica for a reply that was withheld.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CollectRequest {
    pub origin: Origin,
    pub sequence: u64,
    /// The size of the reply, which the gateway has reserved.
    pub bytes: u64,
}

/// Queries sent in one request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Queries {
    /// How often the shard had been split in the sender's map, like [`CommandRun::splits`].
    pub splits: u16,
    pub list: Vec<Query>,
    /// The bounds of each reply. Empty on the way to a leader on the same node.
    pub bounds: Vec<ReplyBounds>,
}

/// The task that has sent a query: a connection, or a call of the gRPC API. The queries of one
/// caller to one shard see states in the order in which they were sent. Those of different callers
/// may overtake each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Caller(Option<tokio::task::Id>);

impl Caller {
    /// The running task. All code outside of tasks is one caller.
    pub fn current() -> Self {
        Self(tokio::task::try_id())
    }
}

/// Queries that wait to be answered.
pub struct ReadRequest {
    pub queries: Arc<Queries>,
    pub asker: Asker,
    pub answer: oneshot::Sender<Result<ReadReply, RequestError>>,
}

/// The gateway that has sent queries to the leader.
#[derive(Clone, Copy, Debug)]
pub enum Asker {
    /// The gateway on the leader's own node.
    Leader,
    Follower(Follower),
    /// The gateway of a node which has no replica, or uses an older format.
    Other,
}

impl Asker {
    pub fn follower(self) -> Option<Follower> {
        match self {
            Self::Follower(follower) => Some(follower),
            Self::Leader | Self::Other => None,
        }
    }

    /// Whether the gateway will answer the queries from its own replica, given that they must see the
    /// log entry at `index`.
    pub(crate) fn answers_at(self, index: u64) -> bool {
        match self {
            Self::Leader => true,
            Self::Follower(follower) => follower.answers_up_to.is_some_and(|up_to| up_to >= index),
            Self::Other => false,
        }
    }
}

/// The state of a follower's replica, which the follower sends to the leader with its queries. It is
/// read after those queries arrived from the clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Follower {
    /// Not encoded: the receiver knows who has sent the read.
    #[borsh(skip)]
    pub node: NodeId,
    pub term: u64,
    /// The follower offers to answer the queries itself if they need no log entry beyond this index.
    /// `None` if it makes no offer.
    pub(crate) answers_up_to: Option<u64>,
}

impl Follower {
    /// The offer to wait for any log entry.
    pub(crate) const ANY_INDEX: u64 = u64::MAX;

    /// Whether the follower answers its queries in any case, so that the leader need not see them.
    pub(crate) fn always_answers(&self) -> bool {
        self.answers_up_to == Some(Self::ANY_INDEX)
    }
}

/// A leader's reply to queries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadReply {
    /// The replies, in the order of the queries. If they are large, only the first queries are
    /// answered, and the gateway sends the others again.
    Replies(Vec<Reply<Entry>>),
    /// The gateway must answer the queries itself, as of the time `stamp`, once its replica has applied
    /// the log entry at `index`.
    Delegated { index: u64, stamp: Stamp },
}

impl ReadReply {
    /// Extracts the replies, for a gateway that did not offer to answer the queries itself. A
    /// `Delegated` reply is then an error.
    pub(crate) fn replies(self) -> ReadOutcome {
        match self {
            Self::Replies(replies) => Ok(replies),
            Self::Delegated { .. } => Err(RequestError::OutcomeUnknown),
        }
    }
}

/// Why a request has no replies.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
#[borsh(use_discriminant = true)]
#[repr(u8)]
pub enum RequestError {
    /// This node doesn't lead the shard; the given one may. The run was certainly not proposed.
    NotLeader(Option<NodeId>) = 1,
    /// The run may be in the log.
    OutcomeUnknown = 2,
}

/// The replies to the commands of a run, or why there are none.
pub type RunOutcome = Result<Vec<RunReply>, RequestError>;

/// The replies to queries sent in one request, or why there are none.
pub(crate) type ReadOutcome = Result<Vec<Reply<Entry>>, RequestError>;
