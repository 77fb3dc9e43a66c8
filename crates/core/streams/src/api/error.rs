//! Two kinds of error: a `Refusal` is a reply to the client, and a `Fault` ends the process.

use base::{EntryId, NodeId};
use bytes::Bytes;

use super::collection::CollectionRefusal;
use super::id::{BlockKey, PageKey, StreamNumber};
use super::policy::PolicyOption;
use super::scripting::ScriptRefusal;

/// Why a command or query was refused. A refusal is deterministic: every replica gives the same
/// one, and the command has changed nothing, unless it is [`Refusal::Interrupted`]. The RESP server
/// words the error message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// XADD with an id that isn't above the stream's last one.
    IdNotAbove,
    /// XADD to a stream whose last id is the greatest possible one.
    IdsExhausted,
    /// The key doesn't exist, and the command requires it: XINFO, XSETID, RENAME.
    NoKey,
    /// XGROUP on a missing key; XGROUP CREATE without MKSTREAM.
    GroupNeedsKey,
    /// XREADGROUP: the key or its group doesn't exist.
    NoGroupForRead { key: Bytes, group: Bytes },
    /// XPENDING, XCLAIM, XAUTOCLAIM, XNACK: the key or its group doesn't exist.
    NoGroup { key: Bytes, group: Bytes },
    /// XGROUP and XINFO CONSUMERS: the group doesn't exist.
    NoGroupForKey { key: Bytes, group: Bytes },
    /// XGROUP CREATE of a group that exists.
    GroupExists,
    /// XSETID below the id of the last entry.
    SetIdBelowLast,
    /// XSETID below the stream's greatest deleted id.
    SetIdBelowDeleted,
    /// XSETID below the given MAXDELETEDID.
    SetIdBelowGivenDeleted,
    /// XSETID with ENTRIESADDED below the stream's length.
    SetIdAddedBelowLength,
    /// The command was applied and its reply is no longer kept, an older incarnation of the gateway
    /// sent it, or a command before it is missing.
    Stale,
    /// Too many replies are kept for the gateway.
    TooManyKept,
    /// COPY of a stream that is too large to be copied in one step.
    TooBigToCopy,
    /// A step of a transaction whose earlier steps have read as much as a transaction may.
    TransactionReadsTooMuch,
    /// The reply would exceed the limits of one read, and it has no way to tell the client that more
    /// follows.
    ReadTooLarge,
    /// An exact trim with ACKED or DELREF would have to read more blocks than one read may.
    TrimReadsTooMuch,
    /// The shard clock is far ahead, and an absolute expiry lies between it and the leader's clock.
    ClockAhead,
    /// This group of the stream has reached its MAXBACKLOG.
    BacklogFull { key: Bytes, group: Bytes },
    /// The command would add to the state, for which this node has too little memory.
    OutOfMemory(NodeId),
    /// Request ids fill the memory of this node, and the append would add one to a stream that has many.
    TooManyIds(NodeId),
    /// The reply would take about this many bytes, for which the client's node has no memory. For a query, that node
    /// reserves them and asks again, so only a command gets this refusal.
    ReplyNeedsMemory(u64),
    /// The producer of a numbered append has already added an entry with a higher number.
    Overtaken,
    /// The earlier append that a numbered one follows is not stored.
    OutOfTurn,
    /// The shard's strings would exceed `bytes_max`, a configured limit. For the default limit, the refusal is
    /// [`StringRefusal::Full`].
    StringsFull { bytes_max: u64 },
    /// The shard's collections would exceed `bytes_max`, a configured limit. For the default limit, the refusal
    /// is [`CollectionRefusal::Full`].
    CollectionsFull { bytes_max: u64 },
    /// A policy would have both ORDERBY and FAIRBY.
    FairBesideOrder,
    /// A policy has both PRIORITYBY and ORDERBY.
    PriorityBesideOrder,
    /// A policy has both PROTECT and NOPROTECT.
    ProtectBesideNoProtect,
    /// A policy has both STARTWITHIN and NEWESTWINS. The only job that is left of a key could then expire.
    DeadlineBesideNewest,
    /// The job that is to be cancelled is still scheduled under this name.
    StillScheduled { name: Bytes },
    /// The command needs all dead letters of a stream, and the leader has yet to index some. It may be repeated.
    LettersUnindexed,
    /// A stream or a dead-letter stream can remember no further name, so the command would strand dead letters.
    TooManyLinks,
    /// An append has the request id of a scheduled entry, or a scheduled entry that of an append.
    RequestIdOfOtherKind,
    /// An entry with a request id is to be replaced by one that repeats, or that has a longest wait.
    RequestRepeats,
    /// The stream remembers the request id of an append from a request with other entries. That request has added
    /// `entries_count` entries, from `first_id` on.
    RequestIdReused { first_id: EntryId, entries_count: u64 },
    /// XSCHEDULE without REPLACE: an entry with other fields, another time or another rule waits under the name.
    ScheduledDiffers,
    /// A group remembers as many cancelled jobs as it may.
    TooManyCancelled,
    /// A redrive would append more than [`LETTERS_BYTES_MAX`](super::limits::LETTERS_BYTES_MAX) anew.
    RedriveTooLarge,
    /// A command would delete entries in more than [`DELETION_PAGES_MAX`](super::limits::DELETION_PAGES_MAX) pages of indexes.
    DeletionTooWide,
    /// A transaction or script would walk through large groups too often, or rewrite too many pages.
    TooMuchWork,
    /// A policy patch would leave this option set without another option that it requires.
    PolicyIncomplete(PolicyOption),
    /// The leader knows no time at which a cron expression matches.
    CronWithoutTime,
    /// Matching a pattern against a name takes too many steps.
    PatternTooSlow,
    /// A transaction or script has met this limit after a change that could not be undone. Its earlier
    /// changes stay, and no later step has run.
    Interrupted(Box<Refusal>),
    /// The command would create a key, a group or a consumer whose name is longer than
    /// [`NAME_BYTES_MAX`](crate::limits::NAME_BYTES_MAX).
    NameTooLong,
    /// The reply to a query is larger than a message between nodes may be.
    AnswerTooLarge,
    /// A request needs entries that the answering node has lost, and that no peer has supplied.
    ArchiveDamaged,
    /// A piece of a backup is out of order, or the pieces of its key do not fit together.
    NotRestorable,
    /// OBJECT FREQ: access frequencies are not recorded.
    NoFrequency,
    /// XADD with IFLAST: the stream has this last id instead.
    LastIdDiffers(EntryId),
    /// XADDMULTI: the first stream whose condition fails, with its last id.
    LastIdDiffersIn { key: Bytes, last_id: EntryId },
    /// XADDMULTI: some of the streams remember the request id, and others don't.
    PartlyRepeated,
    /// XGROUP SETPOLICY: the group's own stream is to be its dead-letter stream.
    DeadLetterIsSource,
    /// XGROUP SETPOLICY and RENAME: a stream and its dead-letter stream would have different slots.
    DeadLetterElsewhere,
    /// XNACK with DELAY in a group without a policy.
    NoPolicy,
    /// XGROUP REDRIVE of a dead letter whose group has no policy, and so would never deliver it.
    RedriveNeedsPolicy { key: Bytes, group: Bytes },
    /// XCFGSET KEEP-MS: the stream's last id is not a timestamp near the shard clock, so the ids don't
    /// tell the age of entries.
    IdsAreNoTimes,
    /// XSCHEDULE with a name that is empty, or longer than
    /// [`SCHEDULED_NAME_BYTES_MAX`](crate::limits::SCHEDULED_NAME_BYTES_MAX).
    ScheduledNameInvalid,
    /// XSCHEDULE for a time beyond [`SCHEDULED_AHEAD_MS_MAX`](crate::limits::SCHEDULED_AHEAD_MS_MAX).
    ScheduledTooFarAhead,
    /// A key has another type than the request needs.
    WrongType,
    /// A command on strings can't be applied.
    String(StringRefusal),
    /// A request on a collection can't be carried out.
    Collection(CollectionRefusal),
    /// A script, or one of its calls, can't be run.
    Script(ScriptRefusal),
    /// The shard doesn't own the keys: the node that routed the request has an outdated shard map.
    Misplaced,
    /// The shard was split, and the request's gateway doesn't know that yet. The gateway sends the
    /// request again once it does.
    ShardSplit,
}

/// Why a command on strings was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StringRefusal {
    /// The value to increment is no integer of 64 bits.
    NotInteger,
    /// The sum would be no integer of 64 bits.
    Overflow,
    /// The value would exceed [`STRING_BYTES_MAX`](crate::limits::STRING_BYTES_MAX).
    TooLong,
    /// The shard's strings would exceed [`STRINGS_BYTES_MAX`](crate::limits::STRINGS_BYTES_MAX).
    Full,
    /// DELEX with a condition names a key that is no string.
    ConditionOnStream,
}

impl ScriptRefusal {
    fn is_limit(&self) -> bool {
        match self {
            Self::OverBudget | Self::OverLimit(_) | Self::DiskFull => true,
            Self::UndeclaredKey(_)
            | Self::ReadOnly
            | Self::Undecodable
            | Self::ChannelDenied
            | Self::CommandDenied(_)
            | Self::KeyDenied => false,
        }
    }
}

impl StringRefusal {
    fn is_limit(&self) -> bool {
        match self {
            Self::TooLong | Self::Full => true,
            Self::NotInteger | Self::Overflow | Self::ConditionOnStream => false,
        }
    }
}

impl Refusal {
    /// Whether the refusal is caused by a limit that Weir has and Redis doesn't. Such a refusal ends a
    /// transaction or script.
    #[deny(clippy::wildcard_enum_match_arm)]
    pub fn is_limit(&self) -> bool {
        match self {
            Self::Script(refusal) => refusal.is_limit(),
            Self::Collection(refusal) => refusal.is_limit(),
            Self::String(refusal) => refusal.is_limit(),
            Self::TooBigToCopy
            | Self::TransactionReadsTooMuch
            | Self::ReadTooLarge
            | Self::BacklogFull { .. }
            | Self::OutOfMemory(_)
            | Self::TooManyIds(_)
            | Self::ReplyNeedsMemory(_)
            | Self::StringsFull { .. }
            | Self::CollectionsFull { .. }
            | Self::TrimReadsTooMuch
            | Self::PatternTooSlow
            | Self::NameTooLong
            | Self::AnswerTooLarge
            | Self::ScheduledNameInvalid
            | Self::ScheduledTooFarAhead
            | Self::TooManyCancelled
            | Self::TooManyLinks
            | Self::RedriveTooLarge
            | Self::DeletionTooWide
            | Self::TooMuchWork => true,
            Self::IdNotAbove
            | Self::ClockAhead
            | Self::IdsExhausted
            | Self::NoKey
            | Self::GroupNeedsKey
            | Self::NoGroupForRead { .. }
            | Self::NoGroup { .. }
            | Self::NoGroupForKey { .. }
            | Self::GroupExists
            | Self::SetIdBelowLast
            | Self::SetIdBelowDeleted
            | Self::SetIdBelowGivenDeleted
            | Self::SetIdAddedBelowLength
            | Self::Stale
            | Self::TooManyKept
            | Self::Interrupted(_)
            | Self::ArchiveDamaged
            | Self::NotRestorable
            | Self::NoFrequency
            | Self::LastIdDiffers(_)
            | Self::LastIdDiffersIn { .. }
            | Self::PartlyRepeated
            | Self::DeadLetterIsSource
            | Self::DeadLetterElsewhere
            | Self::NoPolicy
            | Self::FairBesideOrder
            | Self::PriorityBesideOrder
            | Self::ProtectBesideNoProtect
            | Self::DeadlineBesideNewest
            | Self::StillScheduled { .. }
            | Self::LettersUnindexed
            | Self::RequestIdOfOtherKind
            | Self::RequestRepeats
            | Self::RequestIdReused { .. }
            | Self::ScheduledDiffers
            | Self::PolicyIncomplete(_)
            | Self::CronWithoutTime
            | Self::RedriveNeedsPolicy { .. }
            | Self::IdsAreNoTimes
            | Self::WrongType
            | Self::Overtaken
            | Self::OutOfTurn
            | Self::Misplaced
            | Self::ShardSplit => false,
        }
    }

    /// Whether an append or a scheduled entry was refused for its IFLAST, its request id or its name.
    pub fn is_failed_condition(&self) -> bool {
        matches!(
            self,
            Self::LastIdDiffers(_)
                | Self::LastIdDiffersIn { .. }
                | Self::PartlyRepeated
                | Self::RequestIdReused { .. }
                | Self::ScheduledDiffers
                | Self::RequestIdOfOtherKind
                | Self::RequestRepeats
        )
    }

    /// The refusal of an XADDMULTI whose append to the stream `key` has got this one.
    pub(crate) fn in_stream(self, key: &Bytes) -> Self {
        match self {
            Self::LastIdDiffers(last_id) => Self::LastIdDiffersIn { key: key.clone(), last_id },
            other => other,
        }
    }

    /// Builds [`Refusal::NoGroup`] with copies of the names. A command's names are slices of a whole batch,
    /// which a long-lived reply would otherwise keep in memory.
    pub(crate) fn no_group(key: &[u8], group: &[u8]) -> Self {
        Self::NoGroup { key: Bytes::copy_from_slice(key), group: Bytes::copy_from_slice(group) }
    }

    /// [`Refusal::NoGroupForKey`] with copies of the names.
    pub(crate) fn no_group_for_key(key: &[u8], group: &[u8]) -> Self {
        let key = Bytes::copy_from_slice(key);
        let group = Bytes::copy_from_slice(group);
        Self::NoGroupForKey { key, group }
    }
}

/// This replica's data is damaged or incomplete. The process ends, and no client gets a reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The state refers to a block that can't be fetched.
    #[error("block {0:?} can't be fetched")]
    BlockMissing(BlockKey),
    /// The state refers to a page of an index that can't be fetched.
    #[error("index page {0:?} can't be fetched")]
    PageMissing(PageKey),
    /// The store lacks an evicted stream, or has it in another state.
    #[error("stream {} is missing from the store, or differs from the one evicted", .0.0)]
    StreamMissing(StreamNumber),
    /// An evicted stream was used without being loaded: a defect of the program.
    #[error("stream {} was used while it was evicted", .0.0)]
    StreamNotLoaded(StreamNumber),
    /// A script was applied without a dialect: a defect of the program.
    #[error("a script was applied without the syntax of its calls")]
    DialectMissing,
    /// The bytes don't decode.
    #[error("damaged {what}: {detail}")]
    Damaged { what: &'static str, detail: String },
}

/// Why a command stopped early: a refusal or a fault. One type for both lets `?` propagate either.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    Refused(Refusal),
    Fault(Fault),
}

impl From<Refusal> for Stop {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<StringRefusal> for Stop {
    fn from(refusal: StringRefusal) -> Self {
        Self::Refused(Refusal::String(refusal))
    }
}

impl From<CollectionRefusal> for Stop {
    fn from(refusal: CollectionRefusal) -> Self {
        Self::Refused(Refusal::Collection(refusal))
    }
}

impl From<Fault> for Stop {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

/// The explanation of [`Refusal::TooManyIds`] on every port.
pub fn too_many_ids_text(node: NodeId) -> String {
    format!(
        "node {node} is short of memory for the request ids of this stream; retry when older ids have \
         expired, or keep fewer with XCFGSET IDMP-MAXSIZE or the setting stream-idmp-maxsize"
    )
}

/// The explanation of [`Refusal::RequestIdReused`] on every port.
pub fn request_id_reused_text(first_id: EntryId, entries_count: u64) -> String {
    if first_id == EntryId::MIN {
        return "this request id has already scheduled a job, which was removed, and this request differs; give it an id of its own".into();
    }
    let entries = match entries_count {
        1 => format!("the entry {first_id}"),
        count => format!("{count} entries from {first_id} on"),
    };
    format!(
        "this request id has already appended {entries}, and this request differs; give it an id of its own"
    )
}
