//! The families of commands. Each has a file in `table` with a row for each of its commands.

use base::{EntryId, NodeId};
use bytes::Bytes;

use crate::api::collection::{Change, StoreRange};
use crate::api::command::{AutoClaim, Claim, GroupStart, Nack, References, Trim};
use crate::api::controls::Pause;
use crate::api::defaults::Defaults;
use crate::api::delivery::{Action, Fetch, Token};
use crate::api::erasure::Erasure;
use crate::api::id::StreamNumber;
use crate::api::jobs::{CancelMany, JobName, JobResult};
use crate::api::key::{ExpireCondition, ExpireTime};
use crate::api::list::MoveItem;
use crate::api::lost::LostBlocks;
use crate::api::policy::{Policy, PolicyPatch, RedriveOptions, RedriveRange, Retention};
use crate::api::read::ReadGroup;
use crate::api::restore::Piece;
use crate::api::schedule::{CronTime, Schedule};
use crate::api::settings::ShardSettings;
use crate::api::split::SplitStep;

/// The commands on scheduled entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScheduleCommand {
    /// XSCHEDULE.
    Add(Schedule),
    /// XUNSCHEDULE. The reply is 1, or 0 if no entry is scheduled under the name.
    Remove { key: Bytes, name: Bytes },
    /// Proposed by the leader to append the first scheduled entries of a stream that are due. The reply
    /// is their number, or [`Reply::Crons`](crate::api::reply::Reply::Crons) if the command stopped at an
    /// entry with CRON whose next time is not in `times`.
    Due { key: Bytes, times: Vec<CronTime> },
}

/// The commands that configure a stream, or remove from it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamCommand {
    /// XCFGSET: changes the stream's retention, in which 0 removes a limit, or how long and how many request ids the
    /// stream remembers. At least one is given.
    Configure {
        key: Bytes,
        retention: Option<Retention>,
        duration_ms: Option<u64>,
        ids_max: Option<u64>,
    },
    /// XTRIM.
    Trim { key: Bytes, trim: Trim },
    /// XDEL, or with `references` XDELEX, whose reply has a result for each id.
    DeleteEntries { key: Bytes, ids: Vec<EntryId>, references: Option<References> },
    /// XSETID.
    SetId {
        key: Bytes,
        last_id: EntryId,
        entries_added: Option<u64>,
        max_deleted_id: Option<EntryId>,
    },
    /// Proposed by the leader to enforce a stream's retention: removes the entries below `from` that
    /// `retention` allows to remove. Does nothing if the stream's retention has changed meanwhile.
    Retain { key: Bytes, retention: Retention, from: EntryId },
    /// The leader's proposal for a stream with IDLE-MS: deletes it, if it is still idle.
    DeleteIdle { key: Bytes },
    /// Forgets expired request ids of a stream. The leader proposes it.
    ExpireIds { key: Bytes },
    /// Removes outcomes of jobs that have expired, or whose groups no longer keep any. The leader proposes it.
    ExpireOutcomes { key: Bytes },
    /// The leader's tick for a dead-letter stream whose index has work, or for a stream whose references to copies are due for a sweep.
    TidyLinks { key: Bytes },
    /// One step of an erasure.
    Erase(Erasure),
}

/// The commands that manage groups, their consumers and their policies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupCommand {
    /// XGROUP CREATE.
    Create {
        key: Bytes,
        group: Bytes,
        start: GroupStart,
        make_stream: bool,
        entries_read: Option<u64>,
    },
    /// Creates a group with a policy, and its stream if that is missing. Returns 1, or 0 if the group
    /// exists with this policy. Refused if it exists with another one.
    Ensure { key: Bytes, group: Bytes, start: GroupStart, policy: Box<Policy> },
    /// XGROUP SETID.
    SetId { key: Bytes, group: Bytes, start: GroupStart, entries_read: Option<u64> },
    /// XGROUP DESTROY.
    Destroy { key: Bytes, group: Bytes },
    /// XGROUP CREATECONSUMER.
    CreateConsumer { key: Bytes, group: Bytes, consumer: Bytes },
    /// XGROUP DELCONSUMER.
    DeleteConsumer { key: Bytes, group: Bytes, consumer: Bytes },
    /// XGROUP SETPOLICY; `None` removes the policy.
    SetPolicy { key: Bytes, group: Bytes, policy: Option<Box<Policy>> },
    /// Changes the named options of a group's policy, and keeps the others.
    UpdatePolicy { key: Bytes, group: Bytes, patch: Box<PolicyPatch> },
    /// XGROUP PAUSE and XGROUP RESUME.
    Pause { key: Bytes, group: Bytes, pause: Pause },
    /// The leader's tick for a group with a policy. `ids` are entries that may be due.
    Due { key: Bytes, group: Bytes, ids: Vec<EntryId> },
}

/// The commands that deliver entries to a consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeliveryCommand {
    /// XREADGROUP.
    Read(ReadGroup),
    /// Delivers entries to a consumer, each with a token by which the consumer settles the delivery.
    Fetch(Fetch),
    /// XCLAIM.
    Claim(Claim),
    /// XAUTOCLAIM.
    AutoClaim(AutoClaim),
}

/// The commands that end, extend or undo the delivery of entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SettlementCommand {
    /// XACK.
    Ack { key: Bytes, group: Bytes, ids: Vec<EntryId> },
    /// XACKDEL.
    AckDelete { key: Bytes, group: Bytes, ids: Vec<EntryId>, references: References },
    /// XGROUP COMPLETE: acknowledges one entry. A group with KEEPOUTCOMES keeps the result.
    Complete { key: Bytes, group: Bytes, id: EntryId, result: JobResult },
    /// XGROUP COMPLETE with a consumer: it changes nothing unless that consumer owns the job.
    CompleteOwn { key: Bytes, group: Bytes, consumer: Bytes, id: EntryId, result: JobResult },
    /// XGROUP CANCEL: ends a job that is open or dead. The reply has the state in which it was before.
    Cancel { key: Bytes, group: Bytes, job: JobName, reason: Bytes },
    /// The reply says for each job whether it was cancelled. It lacks the last jobs if their letters don't fit one command.
    CancelMany(CancelMany),
    /// Removes the scheduled entries at these positions, and replies with their number. It is refused if that would take a job
    /// from another group, or end an entry that repeats.
    CancelScheduled { key: Bytes, group: Bytes, positions: Vec<EntryId> },
    /// XGROUP SAVE: as XEXTEND for one job, which also gets a new saved value. The reply has one
    /// [`Settled`](crate::delivery::Settled).
    Save { key: Bytes, group: Bytes, consumer: Bytes, id: EntryId, value: Bytes },
    /// Frees the keys that cancelled jobs still keep, if their workers have been silent for `min_idle_ms`. With a
    /// `consumer`, only those of its jobs. The reply is their number.
    FreeKeys { key: Bytes, group: Bytes, consumer: Option<Bytes>, min_idle_ms: u64 },
    /// XNACK.
    Nack(Nack),
    /// XEXTEND: ACKWAIT starts anew for those of the entries that the consumer still owns. The reply
    /// has their ids.
    Extend { key: Bytes, group: Bytes, consumer: Bytes, ids: Vec<EntryId> },
    /// Settles deliveries by their tokens, one after the other.
    Settle { key: Bytes, group: Bytes, settlements: Vec<(Token, Action)> },
    /// XGROUP REDRIVE: the dead letters with these ids become pending again in the groups that gave
    /// them up.
    Redrive { key: Bytes, ids: Vec<EntryId>, options: RedriveOptions },
    /// Redrives the dead letters in a range of ids: they become pending again in the groups that gave them up.
    RedriveRange(RedriveRange),
}

/// The commands on hashes, sets, sorted sets and lists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CollectionCommand {
    /// A change of a hash, a set, a sorted set or a list.
    Change { key: Bytes, change: Change },
    /// LMOVE and RPOPLPUSH. Both keys belong to this shard.
    MoveItem(MoveItem),
    /// ZRANGESTORE. Both keys belong to this shard.
    StoreRange(Box<StoreRange>),
}

/// The commands on keys of any type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyCommand {
    /// DEL and UNLINK. All keys belong to this shard.
    Delete { keys: Vec<Bytes> },
    /// EXPIRE, PEXPIRE, EXPIREAT, PEXPIREAT.
    Expire { key: Bytes, time: ExpireTime, condition: ExpireCondition },
    /// PERSIST.
    Persist { key: Bytes },
    /// RENAME and RENAMENX. Both keys belong to this shard.
    Rename { key: Bytes, to: Bytes, only_new: bool },
    /// COPY. Both keys belong to this shard.
    Copy { key: Bytes, to: Bytes, replace: bool },
    /// Restores one piece of a key from a backup. The key appears, complete, when its last piece is
    /// applied. The reply is 1, or 0 if the key exists. `attempt` is the same for all pieces of one
    /// restore, and distinguishes them from the pieces of another restore.
    Restore { attempt: u64, piece: Piece },
    /// WATCH: returns a number for each key. A key keeps its number until the key changes.
    Watch { keys: Vec<Bytes> },
}

/// The commands on a whole shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShardCommand {
    /// FLUSHALL and FLUSHDB, for this shard.
    Flush,
    /// The leader's tick: removes expired keys, [`EXPIRE_KEYS_MAX`](crate::api::limits::EXPIRE_KEYS_MAX)
    /// at most.
    ExpireDue,
    /// Replaces the shard's settings with the cluster's, unless the shard's are newer.
    SetSettings(ShardSettings),
    /// Replaces the shard's defaults by key prefix with the cluster's, unless the shard's are newer.
    SetDefaults(Defaults),
    /// An operator's request: removes blocks that every replica has lost, without reading them. The
    /// reply is the number of entries in those blocks.
    WriteOff(Vec<LostBlocks>),
    /// A step of a vacuum: overwrites the deleted entries in the open blocks of these streams, at most
    /// [`BLANKED_STREAMS_MAX`](crate::api::limits::BLANKED_STREAMS_MAX).
    BlankOpenBlocks(Vec<StreamNumber>),
    /// A step of a vacuum: forgets the replies that are kept for nodes which have left the cluster.
    ForgetReplies { gone: Vec<NodeId> },
    /// An operator's request: sets a shard clock that is far ahead back to the leader's time, which the
    /// command's `Stamp` holds. The reply is the difference in milliseconds, or 0.
    LowerClock,
    /// The leader's tick after [`Self::LowerClock`]: sets some stored times that lie in the future
    /// to the present. The reply is 1 if more are left.
    ClampTimes,
    /// One step of a shard split. `number` identifies the split.
    Split { number: u64, step: SplitStep },
}
