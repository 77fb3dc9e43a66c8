//! Queries: what can be read from a shard's state.

use base::EntryId;
use bytes::Bytes;

use super::collection::{CollectionType, Reading, SetOperation};
use super::delivery::Token;
use super::erasure::{Erasure, ResultsPosition};
use super::forecast::Assumption;
use super::jobs::JobName;
use super::key::KeyType;
use super::long_range::RangeRest;
use super::read::{ReadGroup, ReadLimits};
use super::string::StringAttribute;

pub(crate) mod reads;
mod table;

/// A read that changes nothing. Linearizable if it runs behind a read barrier.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Query {
    /// XLEN.
    Length { key: Bytes },
    /// XRANGE, XREVRANGE. Both ends are included; the range is empty if `start > end`.
    Range {
        key: Bytes,
        start: EntryId,
        end: EntryId,
        count: Option<u64>,
        reverse: bool,
        /// If a greater id was trimmed, the reply is instead `Reply::Ids` with the greatest trimmed id.
        trimmed_up_to: Option<EntryId>,
    },
    /// The next entries of a [long range](super::reply::Reply::LongRange); none if they are gone.
    RangeRest(RangeRest),
    /// XREAD without blocking over streams of one shard, in the caller's order.
    Read { count: u64, limits: ReadLimits, streams: Vec<(Bytes, After)> },
    /// XPENDING, the short form.
    PendingSummary { key: Bytes, group: Bytes },
    /// XPENDING with a range.
    PendingRange {
        key: Bytes,
        group: Bytes,
        min_idle_ms: u64,
        start: EntryId,
        end: EntryId,
        count: u64,
        consumer: Option<Bytes>,
    },
    /// XINFO STREAM.
    Stream { key: Bytes },
    /// XINFO STREAM FULL; a count of 0 is all.
    StreamFull { key: Bytes, count: u64 },
    /// XINFO GROUPS.
    Groups { key: Bytes },
    /// XINFO CONSUMERS.
    Consumers { key: Bytes, group: Bytes },
    /// XGROUP GETPOLICY.
    Policy { key: Bytes, group: Bytes },
    /// Up to `count` streams of this shard whose keys have a prefix, in byte order from the key `from`
    /// on.
    StreamPage { prefix: Bytes, from: Bytes, count: u64 },
    /// Up to `count` groups of a stream, in byte order from the name `from` on.
    GroupPage { key: Bytes, from: Bytes, count: u64 },
    /// Up to `count` pending entries of a group, from the id `from` on, with what happens to them.
    PendingPage { key: Bytes, group: Bytes, from: EntryId, count: u64 },
    /// Lists the keys that hold times from a shard clock that is or was far ahead. `position` is the
    /// SCAN position at which to start.
    KeysAhead { position: u64 },
    /// Finds what a blocked entry of a group waits for. The reply has the id of the pending entry with
    /// the same ORDERBY or FAIRBY value, or no id if that value is ready for delivery. The reply is nil
    /// if the entry is not blocked.
    Blocker { key: Bytes, group: Bytes, id: EntryId },
    /// XGROUP REASONS: why the pending entries from `start` to `end` were last given back.
    Reasons { key: Bytes, group: Bytes, start: EntryId, end: EntryId },
    /// XGROUP STATE: the states of jobs of a group.
    Jobs { key: Bytes, group: Bytes, ids: Vec<EntryId> },
    /// One job with its id and its version. As a wait, the query is ready once the job has ended or has another version
    /// than `seen`.
    Job { key: Bytes, group: Bytes, job: JobName, seen: Option<u64> },
    /// Whether these tokens are still valid. The reply says what their extensions would get.
    Tokens { key: Bytes, group: Bytes, tokens: Vec<Token> },
    /// What a step of an erasure would remove.
    Erasure(Erasure),
    /// The next results whose entries the stream no longer has.
    OrphanedResults { key: Bytes, from: ResultsPosition },
    /// Where the jobs of a group are, or those of all groups. `ids` name jobs of the group whose dead letters are wanted. The reply
    /// is nil until the shard has switched to the rules that link letters.
    Whereabouts { key: Bytes, group: Option<Bytes>, ids: Vec<EntryId> },
    /// What a change of limits would remove from a stream.
    Forecast { key: Bytes, assumption: Box<Assumption> },
    /// GET, STRLEN and DIGEST.
    String { key: Bytes, attribute: StringAttribute },
    /// MGET.
    Strings { keys: Vec<Bytes> },
    /// A read of a hash, a set, a sorted set or a list.
    Collection { key: Bytes, of_type: CollectionType, reading: Reading },
    /// SDIFF, SINTER and SUNION. All keys belong to this shard.
    CombinedSets { keys: Vec<Bytes>, operation: SetOperation },
    /// EXISTS: how many of these keys exist. A key that is named twice counts twice.
    Exists { keys: Vec<Bytes> },
    /// XGROUP HOLDS: what holds back a group's deliveries, with at most `keys_max` blocking keys
    /// (values of the ORDERBY or FAIRBY field). With `lists_largest`, the reply also has up to
    /// `keys_max` of a FAIRBY group's largest keys.
    Holds { key: Bytes, group: Bytes, keys_max: u64, lists_largest: bool },
    /// The id of the first entry that is pending, blocked or undelivered in a group, as a list of one id
    /// or none.
    OldestUnacknowledged { key: Bytes, group: Bytes },
    /// XSCHEDULED: at most `count` scheduled entries after the position `after`; `None` starts at the
    /// first.
    Scheduled { key: Bytes, after: Option<EntryId>, count: u64 },
    /// TYPE.
    Type { key: Bytes },
    /// DBSIZE, for this shard.
    KeysCount,
    /// The last id of each stream, 0-0 if the stream doesn't exist: the value of `$` for a blocking
    /// read.
    LastIds { keys: Vec<Bytes> },
    /// SCAN, for this shard: examines `count` keys from a position on, and all further keys at the
    /// last position, so that the next step misses none.
    Scan { position: u64, count: u64, pattern: Option<Bytes>, only: Option<KeyType> },
    /// KEYS, for this shard: all keys that match the pattern.
    Keys { pattern: Bytes },
    /// RANDOMKEY, for this shard: the first key at or after the position, continuing at the start.
    KeyAt { position: u64 },
    /// TTL, PTTL, EXPIRETIME and PEXPIRETIME: -1 if the key has no expiry, -2 if it doesn't exist.
    Lifetime { key: Bytes, absolute: bool, in_ms: bool },
    /// OBJECT and MEMORY USAGE.
    Object { key: Bytes, attribute: KeyAttribute },
    /// Whether a group read would deliver an entry or create its consumer. If it would do neither,
    /// the leader answers it without a log entry. The reply is a
    /// [`GroupReadEffect`](super::read::GroupReadEffect) as a count, or a refusal.
    WouldDeliver(ReadGroup),
}

/// What OBJECT and MEMORY USAGE report about a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyAttribute {
    Encoding,
    References,
    IdleTime,
    Frequency,
    /// The size of the key's value in bytes.
    Bytes,
}

/// The position from which XREAD reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum After {
    /// Entries after this id.
    Id(EntryId),
    /// `$`: entries after the stream's last id. Without blocking there are none.
    Last,
    /// `+`: the last entry that exists.
    Newest,
}

impl Query {
    /// The query for one job.
    pub fn for_job(key: Bytes, group: Bytes, job: JobName, seen: Option<u64>) -> Self {
        match (job, seen) {
            (JobName::Id(id), None) => Self::Jobs { key, group, ids: vec![id] },
            (job, seen) => Self::Job { key, group, job, seen },
        }
    }

    /// The version of a job that a watch has last seen.
    pub fn seen_version(&self) -> Option<u64> {
        if let Self::Job { seen, .. } = self { *seen } else { None }
    }

    /// The stream, the group and the ids of the jobs that the query names by id.
    pub fn named_jobs(&self) -> Option<(&Bytes, &Bytes, &[EntryId])> {
        match self {
            Self::Jobs { key, group, ids } => Some((key, group, ids)),
            Self::Job { key, group, job: JobName::Id(id), .. } => {
                Some((key, group, std::slice::from_ref(id)))
            }
            _ => None,
        }
    }
}
