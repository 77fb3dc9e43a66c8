//! Replies to commands and queries, as data: the RESP and gRPC servers write them in their
//! protocols.
//!
//! `apply` and `answer` return a `Reply<EntryRef>`, which names entries without their fields unless
//! it is [`Reply::Resolved`]. Only a replica with a client to answer resolves it to a `Reply<Entry>`.

use base::EntryId;
use bytes::Bytes;

use super::clock::AheadPage;
use super::collection::Listing;
use super::controls::Holds;
use super::delivery::{Fetched, Settled};
use super::erasure::Erased;
use super::error::Refusal;
use super::forecast::Forecast;
use super::id::StreamNumber;
use super::jobs::{Job, JobStates};
use super::key::KeyType;
use super::letters::Whereabouts;
use super::long_range::RangeRest;
use super::policy::{Due, Policy, Redriven, Retention};
use super::read::{ReadFrom, ReadGroup};
use super::schedule::{Cron, ScheduledPage};
use super::scripting::{Item, Message};
use super::texts::Texts;

/// An entry, named by its stream and id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryRef {
    pub stream: StreamNumber,
    pub id: EntryId,
}

/// An entry with its fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub id: EntryId,
    /// Name, value, name, value; `None` if the entry was deleted or trimmed.
    pub fields: Option<Texts>,
}

/// The reply to a command or query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply<E> {
    /// Success without a result.
    Ok,
    /// NOMKSTREAM on a missing stream, a read that found nothing, XRANGE COUNT 0.
    Nil,
    /// XLEN, XDEL, XTRIM, XACK, DEL, EXISTS and others: a number.
    Count(u64),
    /// XADD: the id of the entry.
    Added(EntryId),
    /// XRANGE, XREVRANGE, XCLAIM.
    Entries(Vec<E>),
    /// XRANGE, XREVRANGE: the first entries of a range that exceeds the limits of one read. Never the
    /// reply to a step of a transaction or script.
    LongRange { entries: Vec<E>, rest: Box<RangeRest> },
    /// XDELEX, XACKDEL: the outcome for each id.
    Deleted(Vec<Deleted>),
    /// XCLAIM JUSTID.
    Ids(Vec<EntryId>),
    /// XREAD, XREADGROUP: streams in the caller's order. A stream without entries is left out,
    /// unless it was read from a consumer's history.
    Streams(Vec<(Bytes, Vec<E>)>),
    /// XREADGROUP with CLAIM: the entries by stream, as in `Streams`, each with details of its previous
    /// delivery.
    Deliveries(Vec<(Bytes, Vec<Delivery<E>>)>),
    /// XAUTOCLAIM.
    AutoClaimed { next: EntryId, claimed: Claimed<E>, deleted: Vec<EntryId> },
    /// XPENDING, the short form.
    PendingSummary(PendingSummary),
    /// XPENDING with a range.
    Pending(Vec<PendingEntry>),
    /// XINFO STREAM.
    Stream(Box<StreamInfo<E>>),
    /// XINFO STREAM FULL.
    StreamFull(Box<StreamFullInfo<E>>),
    /// XINFO GROUPS.
    Groups(Vec<GroupInfo>),
    /// XINFO CONSUMERS.
    Consumers(Vec<ConsumerInfo>),
    /// XGROUP GETPOLICY.
    Policy(Option<Box<Policy>>),
    /// The deliveries of a fetch, with their tokens, and the group's ACKWAIT. With `is_last`, the reply
    /// has a single entry, and this redelivery is that entry's last.
    Fetched { entries: Vec<Fetched<E>>, ack_wait_ms: Option<u64>, is_last: bool },
    /// The result of each settlement.
    Settled(Vec<Settled>),
    /// The result of one step of redriving a range of dead letters.
    Redriven(Redriven),
    /// A part of the list of streams.
    StreamPage(Page<StreamStatus>),
    /// A part of the list of a stream's groups.
    GroupPage(Page<GroupStatus>),
    /// A part of the list of a group's pending entries.
    PendingPage(Vec<PendingStatus>),
    /// XGROUP HOLDS: what holds back a group's deliveries.
    Holds(Holds),
    /// A part of the list of keys with times from a clock that was ahead.
    KeysAhead(AheadPage),
    /// XSCHEDULED.
    Scheduled(ScheduledPage),
    /// The cron expressions of due scheduled entries that can't be appended until the leader has
    /// supplied their next time.
    Crons(Vec<Cron>),
    /// XGROUP REASONS, by ascending ids.
    Reasons(Vec<(EntryId, Bytes)>),
    /// XGROUP STATE and XGROUP CANCEL.
    Jobs(JobStates),
    /// One job that was named by its request id, or is watched.
    Job(Box<Job>),
    /// The result of a step of an erasure, or of a query for one.
    Erased(Box<Erased>),
    /// Where the jobs of a group are.
    Whereabouts(Box<Whereabouts>),
    /// What a change of limits would remove.
    Forecast(Box<Forecast>),
    /// TYPE; `None` if the key doesn't exist.
    Type(Option<KeyType>),
    /// MGET: the value of each key that is a string.
    Strings(Vec<Option<Bytes>>),
    /// Elements of a collection, or their contents.
    Listing(Listing),
    /// GET, OBJECT, MEMORY USAGE, RANDOMKEY: there is no such key.
    NoKey,
    /// INCR, TTL, PTTL, EXPIRETIME, PEXPIRETIME: a number that may be negative.
    Signed(i64),
    /// WATCH: the number of each key; `None` if the key doesn't exist.
    Watched(Vec<Option<u64>>),
    /// EXEC: the reply to each step.
    Transaction(Vec<Reply<E>>),
    /// EVAL: the items of the one value that the script returned, or of the error that ended it.
    Script(Vec<Item>),
    /// The result of a script that has published messages. `items` is the script's value, as in `Script`. The
    /// client's node publishes any `messages` that the replica has not removed to publish them itself.
    Publishing { items: Vec<Item>, messages: Vec<Message> },
    /// A reply that already contains the fields of its entries. Range reads produce this form directly.
    /// Other replies are resolved early if a shard split, or a later step of their transaction, may
    /// remove the entries.
    Resolved(Box<Reply<Entry>>),
    /// GET, RANDOMKEY, OBJECT ENCODING: a text.
    Text(Bytes),
    /// KEYS.
    Keys(Vec<Bytes>),
    /// SCAN: the position of the next step, 0 at the end, and the keys that match.
    Scanned { next: u64, keys: Vec<Bytes> },
    /// The command or query was refused.
    Refused(Refusal),
}

impl Reply<Entry> {
    /// The reply to a group read that delivers nothing. It names the streams that are read from the
    /// consumer's history.
    pub fn empty_group_read(read: &ReadGroup) -> Self {
        let history = read.streams.iter().filter(|(_, from)| *from != ReadFrom::New);
        let keys: Vec<Bytes> = history.map(|(key, _)| key.clone()).collect();
        match read.claim_idle_ms {
            _ if keys.is_empty() => Self::Nil,
            Some(_) => Self::Deliveries(keys.into_iter().map(|key| (key, Vec::new())).collect()),
            None => Self::Streams(keys.into_iter().map(|key| (key, Vec::new())).collect()),
        }
    }

    /// Whether this is the reply to a read that delivered entries.
    pub fn has_entries(&self) -> bool {
        match self {
            Self::Streams(streams) => streams.iter().any(|(_, entries)| !entries.is_empty()),
            Self::Deliveries(streams) => streams.iter().any(|(_, entries)| !entries.is_empty()),
            _ => false,
        }
    }
}

/// The outcome for an id that was to be deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deleted {
    /// There is no such entry; for XACKDEL, it isn't pending.
    Missing,
    Done,
    /// The entry stays, since a group still refers to it.
    Kept,
}

/// An entry that XREADGROUP with CLAIM delivers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery<E> {
    pub entry: E,
    /// The entry's previous delivery. `None` for a read of a consumer's history, which claims nothing.
    pub previous: Option<PreviousDelivery>,
}

/// The previous delivery of an entry; both numbers are 0 if there was none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PreviousDelivery {
    pub idle_ms: u64,
    pub deliveries: u64,
}

/// The entries that XAUTOCLAIM claimed; with JUSTID only their ids.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Claimed<E> {
    Entries(Vec<E>),
    Ids(Vec<EntryId>),
}

/// XPENDING, the short form. If `total` is 0, there is no range and no consumer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PendingSummary {
    pub total: u64,
    pub range: Option<(EntryId, EntryId)>,
    /// The consumers with pending entries, ordered by name, and how many each has.
    pub consumers: Vec<(Bytes, u64)>,
}

/// One line of XPENDING with a range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingEntry {
    pub id: EntryId,
    /// Empty if XNACK released the entry.
    pub consumer: Bytes,
    /// `None` if XNACK released the entry.
    pub idle_ms: Option<u64>,
    pub deliveries: u64,
}

/// A pending entry, and what its group's policy will do with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingStatus {
    pub id: EntryId,
    /// The consumer that the entry was last delivered to; empty if that isn't known.
    pub consumer: Bytes,
    /// The time since the entry's last delivery; `None` if the consumer has given the entry back.
    pub idle_ms: Option<u64>,
    pub deliveries: u64,
    /// When the entry falls due, and what happens then. `None` if nothing happens automatically.
    pub due: Option<Due>,
}

/// What both forms of XINFO STREAM report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamSummary {
    pub length: u64,
    /// `radix-tree-keys`: the number of blocks, the open one included.
    pub blocks_count: u64,
    /// `radix-tree-nodes`: the number of nodes that Redis's radix tree would have.
    pub tree_nodes_count: u64,
    pub last_id: EntryId,
    pub max_deleted_id: EntryId,
    pub entries_added: u64,
    pub first_id: EntryId,
    /// The producers' ids that the stream remembers. `None` from a node whose version doesn't report
    /// them.
    pub idempotence: Option<IdempotenceInfo>,
}

/// The producers' ids that a stream remembers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdempotenceInfo {
    pub duration_ms: u64,
    /// The most ids remembered of each producer.
    pub ids_max: u64,
    pub producers_count: u64,
    pub ids_count: u64,
    /// Entries ever added with a producer's id.
    pub added: u64,
    /// Additions that were recognised as duplicates.
    pub duplicates: u64,
    /// Ids that were forgotten early, to make room.
    pub dropped: u64,
}

/// XINFO STREAM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamInfo<E> {
    pub summary: StreamSummary,
    pub groups_count: u64,
    pub first: Option<E>,
    pub last: Option<E>,
}

/// XINFO STREAM FULL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamFullInfo<E> {
    pub summary: StreamSummary,
    pub entries: Vec<E>,
    pub groups: Vec<GroupFullInfo>,
}

/// A group in XINFO STREAM FULL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupFullInfo {
    pub info: GroupInfo,
    pub pending: Vec<PendingDetail>,
    pub consumers: Vec<ConsumerFullInfo>,
}

/// A pending entry in XINFO STREAM FULL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingDetail {
    pub id: EntryId,
    pub consumer: Bytes,
    pub delivered_ms: u64,
    pub deliveries: u64,
}

/// A consumer in XINFO STREAM FULL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerFullInfo {
    pub name: Bytes,
    pub seen_ms: u64,
    /// When an entry was last delivered to the consumer, if ever.
    pub active_ms: Option<u64>,
    pub pending_count: u64,
    pub pending: Vec<PendingDetail>,
}

/// XINFO GROUPS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupInfo {
    pub name: Bytes,
    pub consumers_count: u64,
    pub pending_count: u64,
    pub last_delivered_id: EntryId,
    pub entries_read: Option<u64>,
    /// The lag as Redis calculates it; `None` where Redis can't tell.
    pub lag: Option<u64>,
    /// The number of entries that the group has yet to read, counted if `lag` is `None`.
    pub unread: Option<u64>,
    /// Pending entries that XNACK released; `None` in the reply of a node whose version doesn't
    /// report it.
    pub nacked_count: Option<u64>,
}

/// XINFO CONSUMERS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerInfo {
    pub name: Bytes,
    pub pending_count: u64,
    pub idle_ms: u64,
    /// The time since an entry was last delivered to the consumer; `None` if none ever was.
    pub inactive_ms: Option<u64>,
}

/// A part of a list that is ordered by name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T> {
    pub items: Vec<T>,
    /// The name at which the next page begins; `None` at the end.
    pub next: Option<Bytes>,
}

/// A stream in a list of streams.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamStatus {
    pub key: Bytes,
    pub length: u64,
    /// The size of the stream's blocks, which KEEP-BYTES limits.
    pub bytes: u64,
    pub last_id: EntryId,
    pub groups_count: u64,
    pub retention: Retention,
}

/// A group in a list of groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupStatus {
    pub info: GroupInfo,
    pub policy: Option<Policy>,
    /// The length of the dead-letter stream, and of those that the stream has used earlier.
    pub dead_letters_count: u64,
    /// Whether the dead-letter key has another type or is being restored, so that the group can't give
    /// entries up.
    pub is_dead_letter_blocked: bool,
    /// Entries that were trimmed or deleted before the group had handled them, while it had a policy.
    pub lost_count: u64,
}

impl<E: Clone> Reply<E> {
    /// Extracts the reply to the append at index `place` from the reply to an
    /// [`AddEach`](super::command::Command::AddEach). The command's reply has all ids, or one reply for
    /// each append if any was refused, or a single refusal for all appends.
    #[must_use]
    pub fn of_append(&self, place: usize) -> Self {
        let own = match self {
            Self::Ids(ids) => ids.get(place).copied().map(Self::Added),
            Self::Transaction(replies) => replies.get(place).cloned(),
            _ => None,
        };
        own.unwrap_or_else(|| self.clone())
    }
}
