//! gRPC errors: the status code, reason and metadata of every refusal and failure. `types.proto`
//! describes them for clients.
//!
//! The matches on [`Refusal`] have no catch-all arm, so a new refusal must get a code here.

use std::collections::{BTreeMap, HashMap};
use std::sync::OnceLock;
use std::time::Duration;

use base::{NodeId, ShardId};
use raft::{NodeStatus, ProposeError, Shards};
use rpc::v1;
use streams::error::Refusal;
use tonic::Code::{
    AlreadyExists, DeadlineExceeded, FailedPrecondition, InvalidArgument, NotFound,
    ResourceExhausted, Unavailable,
};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

use super::deadline::Deadline;
use super::limits::RETRY_AFTER;

const DOMAIN: &str = "weir";

/// The error of a call, or of one append in an `AppendMany`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Failure {
    code: Code,
    reason: &'static str,
    message: String,
    metadata: BTreeMap<&'static str, String>,
    retry_after: Option<Duration>,
}

/// Whether a call can change data. A failed write may have an unknown outcome, a failed read has
/// none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Write,
    Read,
}

impl Failure {
    pub(super) fn new(code: Code, reason: &'static str, message: impl Into<String>) -> Self {
        let (message, metadata) = (message.into(), BTreeMap::new());
        Self { code, reason, message, metadata, retry_after: None }
    }

    /// The request is invalid.
    pub(super) fn invalid(reason: &'static str, message: impl Into<String>) -> Self {
        Self::new(InvalidArgument, reason, message)
    }

    /// The node is stopping and did not begin the call.
    pub(super) fn stopping() -> Self {
        Self::new(Unavailable, "STOPPING", "the node is stopping; retry at another one")
            .with("outcome", "NONE")
    }

    /// The reply has the wrong type for `request`, which is a bug in Weir.
    pub(super) fn unexpected_reply(request: &'static str) -> Self {
        let message = format!("{request} got a reply of the wrong type; please report this bug");
        Self::new(Code::Internal, "UNEXPECTED_REPLY", message)
    }

    pub(super) fn with(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.metadata.insert(name, value.into());
        self
    }

    /// The approximate encoded size of message and metadata, in bytes.
    pub(super) fn details_bytes(&self) -> usize {
        const TAGS_BYTES: usize = 8;
        let metadata = self.metadata.iter().map(|(name, value)| name.len() + value.len());
        metadata.map(|bytes| bytes + TAGS_BYTES).sum::<usize>() + self.message.len() + TAGS_BYTES
    }

    /// Keeps only the code, the reason and the outcome.
    pub(super) fn without_details(mut self) -> Self {
        self.message.clear();
        self.metadata.retain(|name, _| *name == "outcome");
        self
    }

    /// Reports a missing leader as `DEADLINE_EXCEEDED` if the caller's deadline ended the wait, and
    /// not the node's own timeout.
    pub(super) fn at_deadline(mut self, deadline: Option<Deadline>) -> Self {
        if self.reason == "NO_LEADER" && deadline.is_some_and(|deadline| deadline.is_near()) {
            self.code = DeadlineExceeded;
        }
        self
    }

    fn retry_after(mut self, wait: Duration) -> Self {
        self.retry_after = Some(wait);
        self
    }
}

impl From<Failure> for Status {
    fn from(failure: Failure) -> Self {
        let metadata: HashMap<String, String> =
            failure.metadata.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        let mut details = ErrorDetails::with_error_info(failure.reason, DOMAIN, metadata);
        if failure.retry_after.is_some() {
            details.set_retry_info(failure.retry_after);
        }
        Status::with_error_details(failure.code, failure.message, details)
    }
}

impl From<Failure> for v1::Failure {
    fn from(failure: Failure) -> Self {
        let metadata = failure.metadata.into_iter();
        v1::Failure {
            code: failure.code as i32,
            message: failure.message,
            reason: failure.reason.to_owned(),
            metadata: metadata.map(|(name, value)| (name.to_owned(), value)).collect(),
        }
    }
}

/// The error for a refusal by the state machine.
pub(super) fn refusal_failure(refusal: &Refusal) -> Failure {
    let (code, reason, message) = describe(refusal);
    let failure = Failure::new(code, reason, message);
    match refusal {
        Refusal::Stale => failure.with("outcome", "UNKNOWN"),
        Refusal::TooManyKept => failure.with("outcome", "NONE").retry_after(RETRY_AFTER),
        Refusal::Misplaced | Refusal::ShardSplit => failure.with("outcome", "NONE"),
        Refusal::LastIdDiffers(last_id) => failure.with("last_id", last_id.to_string()),
        _ => failure,
    }
}

/// The code, the reason and the message of a refusal.
fn describe(refusal: &Refusal) -> (Code, &'static str, &'static str) {
    match refusal {
        Refusal::IdNotAbove => {
            (FailedPrecondition, "ID_NOT_ABOVE", "the id must be greater than the stream's last id")
        }
        Refusal::IdsExhausted => {
            (FailedPrecondition, "IDS_EXHAUSTED", "the last id is the greatest possible one")
        }
        Refusal::NoKey | Refusal::GroupNeedsKey => {
            (NotFound, "STREAM_NOT_FOUND", "the stream does not exist")
        }
        Refusal::NoGroupForRead { .. }
        | Refusal::NoGroup { .. }
        | Refusal::NoGroupForKey { .. } => {
            (NotFound, "GROUP_NOT_FOUND", "the stream or group does not exist")
        }
        Refusal::GroupExists => {
            (AlreadyExists, "GROUP_EXISTS", "the group exists with another policy")
        }
        Refusal::SetIdBelowLast => {
            (FailedPrecondition, "ID_BELOW_LAST", "the id is smaller than the stream's last entry")
        }
        Refusal::SetIdBelowDeleted | Refusal::SetIdBelowGivenDeleted => {
            (FailedPrecondition, "ID_BELOW_DELETED", "the id is below the greatest deleted one")
        }
        Refusal::SetIdAddedBelowLength => {
            (FailedPrecondition, "ADDED_BELOW_LENGTH", "the count is smaller than the length")
        }
        Refusal::NotRestorable => (InvalidArgument, "NOT_RESTORABLE", "the pieces do not fit"),
        Refusal::TooBigToCopy => {
            (FailedPrecondition, "TOO_BIG_TO_COPY", "the stream is too large to copy")
        }
        Refusal::TransactionReadsTooMuch => {
            (FailedPrecondition, "READS_TOO_MUCH", "the transaction exceeds the limit for reads")
        }
        Refusal::NameTooLong => (InvalidArgument, "NAME_TOO_LONG", "a name may have at most 1 MiB"),
        Refusal::AnswerTooLarge => {
            (ResourceExhausted, "ANSWER_TOO_LARGE", "the reply would be too large; request less")
        }
        Refusal::NoFrequency => {
            (FailedPrecondition, "NOT_COUNTED", "the server does not count key accesses")
        }
        Refusal::LastIdDiffers(_) => {
            (FailedPrecondition, "LAST_ID_DIFFERS", "the stream has a different last id")
        }
        Refusal::DeadLetterIsSource | Refusal::DeadLetterElsewhere => (
            InvalidArgument,
            "DEAD_LETTER_ELSEWHERE",
            "the dead-letter stream must be another one in the same slot, like {orders}:dead for orders",
        ),
        Refusal::NoPolicy => (FailedPrecondition, "NO_POLICY", "the group has no policy"),
        Refusal::IdsAreNoTimes => (
            FailedPrecondition,
            "IDS_ARE_NO_TIMES",
            "an age needs ids that are times in milliseconds",
        ),
        Refusal::WrongType | Refusal::String(_) => {
            (FailedPrecondition, "WRONG_TYPE", "the key is a string, not a stream")
        }
        Refusal::Stale => {
            (DeadlineExceeded, "STALE", "the write may have happened; its reply is lost")
        }
        Refusal::TooManyKept => {
            (ResourceExhausted, "OVERLOADED", "too many unanswered writes; retry later")
        }
        Refusal::Misplaced | Refusal::ShardSplit => {
            (Unavailable, "MISPLACED", "the shard does not own the stream's slot; retry")
        }
    }
}

/// The node's status, computed when the first error needs it and then reused. Computing it visits
/// every shard, and all appends of a message may fail.
pub(super) struct LazyStatus<'a> {
    shards: &'a dyn Shards,
    status: OnceLock<NodeStatus>,
}

impl<'a> LazyStatus<'a> {
    pub(super) fn of(shards: &'a dyn Shards) -> Self {
        Self { shards, status: OnceLock::new() }
    }

    fn get(&self) -> &NodeStatus {
        self.status.get_or_init(|| self.shards.outline())
    }
}

/// The error for a call that got no reply from its shard.
pub(super) fn propose_failure(
    error: &ProposeError,
    effect: Effect,
    status: &LazyStatus<'_>,
    shard: ShardId,
) -> Failure {
    let (reason, may_have_happened) = match error {
        ProposeError::NotLeader { .. } => ("NOT_LEADER", false),
        ProposeError::Overloaded(_) => ("OVERLOADED", false),
        ProposeError::DiskFull(_) => ("DISK_FULL", false),
        ProposeError::NeedsFormat { .. } => ("FORMAT_TOO_OLD", false),
        ProposeError::Unknown => ("UNKNOWN", true),
        ProposeError::Expired => ("NO_LEADER", false),
        // A stopping node also drops replies to writes that were already proposed.
        ProposeError::Stopped => ("STOPPING", true),
    };
    let is_unknown = may_have_happened && effect == Effect::Write;
    let code = match error {
        ProposeError::Overloaded(_) | ProposeError::DiskFull(_) => ResourceExhausted,
        ProposeError::NeedsFormat { .. } => FailedPrecondition,
        // Not `UNAVAILABLE`: proxies retry that automatically.
        _ if is_unknown => DeadlineExceeded,
        ProposeError::NotLeader { .. }
        | ProposeError::Unknown
        | ProposeError::Expired
        | ProposeError::Stopped => Unavailable,
    };
    let outcome = if is_unknown { "UNKNOWN" } else { "NONE" };
    let message = match error {
        ProposeError::NeedsFormat { .. } => {
            format!("{error}: upgrade all nodes, then run `weir upgrade finish`")
        }
        _ => error.explained(error, || status.get().waits_for()),
    };
    let failure = Failure::new(code, reason, message)
        .with("outcome", outcome)
        .with("shard", shard.to_string());
    match error {
        ProposeError::Overloaded(_) => failure.retry_after(RETRY_AFTER),
        ProposeError::NeedsFormat { .. } => failure,
        ProposeError::DiskFull(node) => failure.with("node", node.to_string()),
        ProposeError::NotLeader { leader: Some(leader), .. } => {
            with_leader(failure, status.get(), *leader)
        }
        ProposeError::NotLeader { leader: None, .. }
        | ProposeError::Unknown
        | ProposeError::Expired
        | ProposeError::Stopped => with_known_leader(failure, status.get(), shard),
    }
}

/// Adds the shard's leader to the metadata if the node knows one.
fn with_known_leader(failure: Failure, status: &NodeStatus, shard: ShardId) -> Failure {
    match status.all_shards().iter().find(|of| of.shard == shard).and_then(|of| of.leader) {
        Some(leader) => with_leader(failure, status, leader),
        None => failure,
    }
}

fn with_leader(failure: Failure, status: &NodeStatus, leader: NodeId) -> Failure {
    let failure = failure.with("leader", leader.to_string());
    match status.peers.iter().find(|peer| peer.node == leader) {
        Some(peer) => failure.with("leader_address", peer.grpc.as_str()),
        None => failure,
    }
}
