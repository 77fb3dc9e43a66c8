//! The code, reason and metadata of every refusal and failure. `types.proto` describes them for
//! clients.
//!
//! No [`CallFailure`] can be made without its [`Outcome`]. The match on [`Refusal`] has no catch-all arm,
//! so a new refusal must get a code and an outcome here.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::sync::OnceLock;
use std::time::Duration;

use Code::{
    AlreadyExists, DeadlineExceeded, FailedPrecondition, InvalidArgument, NotFound,
    ResourceExhausted, Unavailable,
};
use base::{NodeId, ShardId};
use shard_api::lineage::Successor;
use shard_api::{AdminError, NodeStatus, ProposeError};
use streams::collection::CollectionRefusal;
use streams::error::{Refusal, StringRefusal, request_id_reused_text, too_many_ids_text};
use streams::schedule::DueTimeInSeconds;

use super::deadline::Deadline;
use super::limits::RETRY_AFTER;
use crate::shards::PortShards;

/// The reason of a write that was refused because a node is short of memory.
pub const OUT_OF_MEMORY: &str = "OUT_OF_MEMORY";

/// The reason of a call that a fenced cluster refuses. Its code is `UNAVAILABLE`, so that clients try
/// their other addresses, among which the successor may be.
pub const FENCED: &str = "FENCED";

/// The reason of an append whose request id a stream remembers from other entries.
pub const REQUEST_ID_REUSED: &str = "REQUEST_ID_REUSED";

/// In the metadata of [`REQUEST_ID_REUSED`]: one of the two requests is an append, and the other a schedule.
pub const OF_OTHER_KIND: &str = "of_other_kind";

/// The reason of a scheduled entry under whose name a different one waits.
pub const SCHEDULED_DIFFERS: &str = "SCHEDULED_DIFFERS";

/// The kinds of failures, named as in gRPC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    InvalidArgument,
    DeadlineExceeded,
    NotFound,
    AlreadyExists,
    PermissionDenied,
    ResourceExhausted,
    FailedPrecondition,
    Unimplemented,
    Internal,
    Unavailable,
    DataLoss,
    Unauthenticated,
}

/// The error of a call, or of one append in an `AppendMany`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallFailure {
    code: Code,
    reason: &'static str,
    message: String,
    outcome: Outcome,
    metadata: BTreeMap<&'static str, String>,
    retry_after: Option<Duration>,
}

/// What a failed request has done: the metadata `outcome`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Nothing was changed.
    None,
    /// Something may have been changed, or may still be.
    Unknown,
}

/// Whether a call can change data. A failed write may have an unknown outcome, a failed read has
/// none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    Write,
    Read,
}

impl Effect {
    /// The outcome of a request that got no reply.
    pub fn unanswered(self) -> Outcome {
        match self {
            Self::Write => Outcome::Unknown,
            Self::Read => Outcome::None,
        }
    }
}

impl CallFailure {
    pub fn new(
        outcome: Outcome,
        code: Code,
        reason: &'static str,
        message: impl Into<String>,
    ) -> Self {
        let message = message.into();
        Self { code, reason, message, outcome, metadata: BTreeMap::new(), retry_after: None }
    }

    /// The request has changed nothing, and never will.
    pub fn refused(code: Code, reason: &'static str, message: impl Into<String>) -> Self {
        Self::new(Outcome::None, code, reason, message)
    }

    /// The request may have changed something, and the node does not learn whether it has.
    pub fn unknown(reason: &'static str, message: impl Into<String>) -> Self {
        Self::new(Outcome::Unknown, DeadlineExceeded, reason, message)
    }

    /// The request is invalid.
    pub fn invalid(reason: &'static str, message: impl Into<String>) -> Self {
        Self::refused(InvalidArgument, reason, message)
    }

    /// A read needs entries that the node's archive has lost.
    fn damaged() -> Self {
        let message = "a file with these entries is damaged, and no other node has supplied them";
        Self::refused(Code::DataLoss, "DAMAGED", message)
    }

    /// It has the reason after which clients retry at the same node.
    pub fn out_of_turn() -> Self {
        let message = "an earlier append of this producer is not stored yet; retry later";
        Self::refused(ResourceExhausted, "OVERLOADED", message).retry_after(RETRY_AFTER)
    }

    pub fn no_request_memory() -> Self {
        let message = "this node is receiving too many large requests; retry later";
        Self::refused(ResourceExhausted, "OVERLOADED", message).retry_after(RETRY_AFTER)
    }

    pub fn bad_page_token() -> Self {
        Self::invalid("BAD_PAGE_TOKEN", "the page token is not from a previous response")
    }

    /// The node is stopping and did not begin the call.
    pub fn stopping() -> Self {
        Self::refused(Unavailable, "STOPPING", "the node is stopping; retry at another one")
    }

    /// The node cannot tell whether the caller's rights are still the same.
    pub fn users_not_current() -> Self {
        let message = "this node cannot confirm the cluster's users; try another node";
        Self::refused(Unavailable, "NO_LEADER", message)
    }

    /// The reply has the wrong type for `request`, which is a bug in Weir.
    pub fn unexpected_reply(request: &'static str) -> Self {
        let message = format!("{request} got a reply of the wrong type; please report this bug");
        Self::new(Outcome::Unknown, Code::Internal, "UNEXPECTED_REPLY", message)
    }

    pub fn code(&self) -> Code {
        self.code
    }

    /// A word for programs, such as `NO_LEADER`.
    pub fn reason(&self) -> &'static str {
        self.reason
    }

    pub fn message(&self) -> &str {
        &self.message
    }

    /// How long to wait before a retry, if the node is overloaded.
    pub fn retry_delay(&self) -> Option<Duration> {
        self.retry_after
    }

    pub fn outcome(&self) -> Outcome {
        self.outcome
    }

    /// Marks the outcome as unknown, for the failure of one step of a request whose other steps may have
    /// changed something.
    pub fn after_changes(self) -> Self {
        Self { outcome: Outcome::Unknown, ..self }
    }

    /// Appends a colon and `more` to the message.
    pub(crate) fn explained(self, more: &str) -> Self {
        Self { message: format!("{}: {more}", self.message), ..self }
    }

    pub fn with(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.metadata.insert(name, value.into());
        self
    }

    /// Names the cluster that has replaced this one.
    pub fn with_successor(self, successor: &Successor) -> Self {
        self.with("successor", successor.cluster.to_string())
            .with("successor_address", successor.grpc.as_str())
    }

    /// The approximate encoded size of message and metadata, in bytes.
    pub fn details_bytes(&self) -> usize {
        const TAGS_BYTES: usize = 8;
        let metadata = self.metadata.iter().map(|(name, value)| name.len() + value.len());
        metadata.map(|bytes| bytes + TAGS_BYTES).sum::<usize>() + self.message.len() + TAGS_BYTES
    }

    /// Keeps only the code, the reason and the outcome.
    pub fn without_details(mut self) -> Self {
        self.message.clear();
        self.metadata.clear();
        self
    }

    /// Reports a missing leader as `DEADLINE_EXCEEDED` if the caller's deadline ended the wait, and
    /// not the node's own timeout.
    pub fn at_deadline(mut self, deadline: Option<Deadline>) -> Self {
        if self.reason == "NO_LEADER" && deadline.is_some_and(|deadline| deadline.is_near()) {
            self.code = DeadlineExceeded;
        }
        self
    }

    pub fn retry_after(mut self, wait: Duration) -> Self {
        self.retry_after = Some(wait);
        self
    }

    /// The metadata as clients get it.
    pub fn metadata(&self) -> HashMap<String, String> {
        let outcome = match self.outcome {
            Outcome::None => "NONE",
            Outcome::Unknown => "UNKNOWN",
        };
        let others = self.metadata.iter().map(|(name, value)| (*name, value.as_str()));
        let all = others.chain([("outcome", outcome)]);
        all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }
}

impl From<DueTimeInSeconds> for CallFailure {
    fn from(slip: DueTimeInSeconds) -> Self {
        Self::invalid("DUE_TIME_IN_SECONDS", slip.to_string())
    }
}

/// Both variants get the same code and reason, which programs know. Only the outcome tells them apart.
impl From<AdminError> for CallFailure {
    fn from(error: AdminError) -> Self {
        let (outcome, why) = match error {
            AdminError::Refused(why) => (Outcome::None, why),
            AdminError::Unknown(why) => (Outcome::Unknown, why),
        };
        Self::new(outcome, FailedPrecondition, "REFUSED", why)
    }
}

/// Turns the failure for a missing stream or group into `None`.
pub fn if_found<T>(outcome: Result<T, CallFailure>) -> Result<Option<T>, CallFailure> {
    match outcome {
        Err(failure) if failure.code() == NotFound => Ok(None),
        outcome => outcome.map(Some),
    }
}

/// The beginning of a name, short enough for an error message. gRPC sends the message in a header, whose
/// size clients limit.
pub(crate) fn name_shown(name: &[u8]) -> Cow<'_, str> {
    const BYTES_MAX: usize = 128;
    String::from_utf8_lossy(&name[..name.len().min(BYTES_MAX)])
}

/// The error for a refusal by the state machine.
#[deny(clippy::wildcard_enum_match_arm)]
#[expect(clippy::too_many_lines, reason = "a table with one arm for each refusal")]
pub fn refusal_failure(refusal: &Refusal) -> CallFailure {
    match refusal {
        Refusal::IdNotAbove => {
            failed("ID_NOT_ABOVE", "the id must be greater than the stream's last id")
        }
        Refusal::IdsExhausted => {
            failed("IDS_EXHAUSTED", "the last id is the greatest possible one")
        }
        Refusal::NoKey | Refusal::GroupNeedsKey => {
            missing("STREAM_NOT_FOUND", "the stream does not exist")
        }
        Refusal::NoGroupForRead { .. }
        | Refusal::NoGroup { .. }
        | Refusal::NoGroupForKey { .. } => {
            missing("GROUP_NOT_FOUND", "the stream or group does not exist")
        }
        Refusal::GroupExists => CallFailure::refused(
            AlreadyExists,
            "GROUP_EXISTS",
            "the group exists with another policy",
        ),
        Refusal::SetIdBelowLast => {
            failed("ID_BELOW_LAST", "the id is smaller than the stream's last entry")
        }
        Refusal::SetIdBelowDeleted | Refusal::SetIdBelowGivenDeleted => {
            failed("ID_BELOW_DELETED", "the id is below the greatest deleted one")
        }
        Refusal::SetIdAddedBelowLength => {
            failed("ADDED_BELOW_LENGTH", "the count is smaller than the length")
        }
        Refusal::NotRestorable => CallFailure::invalid("NOT_RESTORABLE", "the pieces do not fit"),
        Refusal::OutOfTurn => CallFailure::out_of_turn(),
        Refusal::Overtaken => {
            failed("OVERTAKEN", "a later append of this producer is stored already")
        }
        Refusal::TooBigToCopy => failed("TOO_BIG_TO_COPY", "the stream is too large to copy"),
        Refusal::TransactionReadsTooMuch => {
            failed("READS_TOO_MUCH", "the transaction exceeds the limit for reads")
        }
        Refusal::TrimReadsTooMuch => {
            failed("READS_TOO_MUCH", "the trim exceeds the limit for reads; trim less at a time")
        }
        Refusal::BacklogFull { group, .. } => {
            let group = name_shown(group);
            let message =
                format!("the backlog of the group {group:?} is full; retry when it has caught up");
            CallFailure::refused(ResourceExhausted, "BACKLOG_FULL", message)
        }
        Refusal::TooManyIds(node) => {
            CallFailure::refused(ResourceExhausted, OUT_OF_MEMORY, too_many_ids_text(*node))
                .with("node", node.to_string())
        }
        Refusal::OutOfMemory(node) => {
            let message = format!(
                "node {node} is short of memory; `weir status` says what fills it, and what to do"
            );
            CallFailure::refused(ResourceExhausted, OUT_OF_MEMORY, message)
                .with("node", node.to_string())
        }
        Refusal::StringsFull { .. } | Refusal::String(StringRefusal::Full) => {
            exhausted("SHARD_FULL", "the strings of the shard would exceed shard-strings-max-bytes")
        }
        Refusal::CollectionsFull { .. } | Refusal::Collection(CollectionRefusal::Full) => {
            exhausted(
                "SHARD_FULL",
                "the collections of the shard would exceed shard-collections-max-bytes",
            )
        }
        Refusal::FairBesideOrder => failed(
            "FAIR_BESIDE_ORDER",
            "a policy can't have both `fair_by` and `order_by`; `per_key` 1 keeps the order",
        ),
        Refusal::PriorityBesideOrder => {
            failed("PRIORITY_BESIDE_ORDER", "a policy can't have both `priority_by` and `order_by`")
        }
        Refusal::ProtectBesideNoProtect => CallFailure::invalid(
            "PROTECT_BESIDE_NO_PROTECT",
            "a policy can't have both `protect` and `no_protect`",
        ),
        Refusal::DeadlineBesideNewest => CallFailure::invalid(
            "DEADLINE_BESIDE_NEWEST",
            "a policy can't have both `start_within_ms` and `newest_wins`",
        ),
        Refusal::StillScheduled { name } => {
            let name = name_shown(name);
            let message = format!(
                "the job is still scheduled; remove it with `unschedule` and the name {name}"
            );
            CallFailure::refused(FailedPrecondition, "STILL_SCHEDULED", message).with("name", name)
        }
        Refusal::LettersUnindexed => CallFailure::refused(
            Unavailable,
            "LETTERS_UNINDEXED",
            "the dead letters are still being indexed; try again in a moment",
        ),
        Refusal::TooManyLinks => failed(
            "TOO_MANY_LINKS",
            "this would strand dead letters, since no further stream can be tied to them; redrive or delete them first",
        ),
        Refusal::RequestIdOfOtherKind => failed(
            REQUEST_ID_REUSED,
            "one request id can't both append and schedule; give each request an id of its own",
        )
        .with(OF_OTHER_KIND, "true"),
        Refusal::RequestRepeats => CallFailure::invalid(
            "BAD_REPEAT",
            "this name is that of a request id, whose entry can neither repeat nor have a longest wait",
        ),
        Refusal::ScheduledDiffers => failed(
            SCHEDULED_DIFFERS,
            "a different entry is scheduled under this name or request id; set `replace` to replace a named one",
        ),
        Refusal::RequestIdReused { first_id, entries_count } => {
            let text = request_id_reused_text(*first_id, *entries_count);
            let message =
                format!("{text}. If only the fields of a repeat may vary, set `first_wins`");
            CallFailure::refused(FailedPrecondition, REQUEST_ID_REUSED, message)
                .with("first_id", first_id.to_string())
                .with("entries_count", entries_count.to_string())
        }
        Refusal::DeletionTooWide => failed(
            "DELETION_TOO_WIDE",
            "the deleted entries are spread too widely over a long stream; delete at most 1,000 at a time",
        ),
        Refusal::TooMuchWork => {
            failed("TOO_MUCH_WORK", "the request would hold up its shard for too long; split it")
        }
        Refusal::RedriveTooLarge => failed(
            "REDRIVE_TOO_LARGE",
            "a redrive that adds missing entries can take at most 32 MiB of dead letters; name fewer ids at a time",
        ),
        Refusal::TooManyCancelled => failed(
            "TOO_MANY_CANCELLED",
            "the group remembers too many cancelled jobs; retry after its workers have read past them or settled them",
        ),
        Refusal::PolicyIncomplete(option) => crate::policy::incomplete(*option),
        Refusal::CronWithoutTime => failed(
            "CRON_WITHOUT_TIME",
            "the shard's leader knows no next time for `cron` and `zone`",
        ),
        Refusal::ClockAhead => failed(
            "CLOCK_AHEAD",
            "the shard's clock is ahead, so the key would expire at once; see `weir status`",
        ),
        Refusal::NameTooLong => {
            CallFailure::invalid("NAME_TOO_LONG", "a name may have at most 1 MiB")
        }
        Refusal::AnswerTooLarge | Refusal::ReadTooLarge | Refusal::PatternTooSlow => {
            exhausted("ANSWER_TOO_LARGE", "the reply would be too large; request less")
        }
        Refusal::ArchiveDamaged => CallFailure::damaged(),
        Refusal::NoFrequency => failed("NOT_COUNTED", "the server does not count key accesses"),
        Refusal::LastIdDiffersIn { key, last_id } => {
            let stream = format!("{:.1000}", String::from_utf8_lossy(key));
            let message = format!("the stream {stream:.100} has a different last id");
            CallFailure::refused(FailedPrecondition, "LAST_ID_DIFFERS", message)
                .with("last_id", last_id.to_string())
                .with("stream", stream)
        }
        Refusal::PartlyRepeated => {
            failed("PARTLY_REPEATED", "only some of these streams remember this request id")
        }
        Refusal::LastIdDiffers(last_id) => {
            failed("LAST_ID_DIFFERS", "the stream has a different last id")
                .with("last_id", last_id.to_string())
        }
        Refusal::DeadLetterIsSource | Refusal::DeadLetterElsewhere => CallFailure::invalid(
            "DEAD_LETTER_ELSEWHERE",
            "the dead-letter stream must be another one in the same slot, like {orders}:dead for orders",
        ),
        Refusal::NoPolicy => failed("NO_POLICY", "the group has no policy"),
        Refusal::RedriveNeedsPolicy { .. } => {
            failed("NO_POLICY", "the group has no policy, so it would not deliver its dead letters")
        }
        Refusal::ScheduledNameInvalid => {
            CallFailure::invalid("NAME_INVALID", "the name of a scheduled entry has 1 to 256 bytes")
        }
        Refusal::ScheduledTooFarAhead => CallFailure::invalid(
            "TOO_FAR_AHEAD",
            "an entry may be scheduled at most 10 years ahead; times and delays are milliseconds",
        ),
        Refusal::IdsAreNoTimes => {
            failed("IDS_ARE_NO_TIMES", "an age needs ids that are times in milliseconds")
        }
        Refusal::WrongType | Refusal::String(_) | Refusal::Collection(_) => {
            failed("WRONG_TYPE", "the key has another type: it is not a stream")
        }
        Refusal::Script(_) | Refusal::Interrupted(_) => failed("SCRIPT", "the script was refused"),
        Refusal::Stale => {
            CallFailure::unknown("STALE", "the write may have happened; its reply is lost")
        }
        Refusal::ReplyNeedsMemory(_) => exhausted(
            "OVERLOADED",
            "memory for large replies is exhausted on this node; retry later",
        )
        .retry_after(RETRY_AFTER),
        Refusal::TooManyKept => exhausted("OVERLOADED", "too many unanswered writes; retry later")
            .retry_after(RETRY_AFTER),
        Refusal::Misplaced | Refusal::ShardSplit => {
            let message = "the shard does not own the stream's slot; retry";
            CallFailure::refused(Unavailable, "MISPLACED", message)
        }
    }
}

fn failed(reason: &'static str, message: &str) -> CallFailure {
    CallFailure::refused(FailedPrecondition, reason, message)
}

fn missing(reason: &'static str, message: &str) -> CallFailure {
    CallFailure::refused(NotFound, reason, message)
}

fn exhausted(reason: &'static str, message: &str) -> CallFailure {
    CallFailure::refused(ResourceExhausted, reason, message)
}

/// The node's status, computed when the first error needs it and then reused. Computing it visits
/// every shard, and all appends of a message may fail.
pub struct LazyStatus<'a> {
    shards: &'a PortShards,
    status: OnceLock<NodeStatus>,
}

impl<'a> LazyStatus<'a> {
    pub fn of(shards: &'a PortShards) -> Self {
        Self { shards, status: OnceLock::new() }
    }

    fn get(&self) -> &NodeStatus {
        self.status.get_or_init(|| self.shards.outline())
    }
}

/// The error for a call that got no reply from its shard.
pub fn propose_failure(
    error: &ProposeError,
    effect: Effect,
    status: &LazyStatus<'_>,
    shard: ShardId,
) -> CallFailure {
    let (reason, may_have_happened) = match error {
        ProposeError::NotLeader { .. } => ("NOT_LEADER", false),
        ProposeError::Overloaded(_) => ("OVERLOADED", false),
        ProposeError::DiskFull(_) => ("DISK_FULL", false),
        ProposeError::NeedsFormat { .. } => ("FORMAT_TOO_OLD", false),
        ProposeError::Fenced(_) => (FENCED, false),
        ProposeError::Unknown => ("UNKNOWN", true),
        ProposeError::Expired => ("NO_LEADER", false),
        // A stopping node also drops replies to writes that were already proposed.
        ProposeError::Stopped => ("STOPPING", true),
    };
    let outcome = if may_have_happened { effect.unanswered() } else { Outcome::None };
    let code = match error {
        ProposeError::Overloaded(_) | ProposeError::DiskFull(_) => ResourceExhausted,
        ProposeError::NeedsFormat { .. } => FailedPrecondition,
        // Not `UNAVAILABLE`: proxies retry that automatically.
        _ if outcome == Outcome::Unknown => DeadlineExceeded,
        ProposeError::NotLeader { .. }
        | ProposeError::Fenced(_)
        | ProposeError::Unknown
        | ProposeError::Expired
        | ProposeError::Stopped => Unavailable,
    };
    let message = match error {
        ProposeError::NeedsFormat { .. } => {
            format!("{error}: upgrade all nodes, then run `weir upgrade finish`")
        }
        _ => error.explained(error, || status.get().waits_for()),
    };
    let failure = CallFailure::new(outcome, code, reason, message).with("shard", shard.to_string());
    match error {
        ProposeError::Overloaded(_) => failure.retry_after(RETRY_AFTER),
        ProposeError::NeedsFormat { .. } => failure,
        ProposeError::Fenced(successor) => failure.with_successor(successor),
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
fn with_known_leader(failure: CallFailure, status: &NodeStatus, shard: ShardId) -> CallFailure {
    match status.all_shards().iter().find(|of| of.shard == shard).and_then(|of| of.leader) {
        Some(leader) => with_leader(failure, status, leader),
        None => failure,
    }
}

fn with_leader(failure: CallFailure, status: &NodeStatus, leader: NodeId) -> CallFailure {
    let failure = failure.with("leader", leader.to_string());
    match status.peers.iter().find(|peer| peer.node == leader) {
        Some(peer) => failure.with("leader_address", peer.grpc.as_str()),
        None => failure,
    }
}
