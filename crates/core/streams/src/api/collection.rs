//! Commands and queries on collections: the hashes, sets, sorted sets and lists that frameworks keep
//! beside their streams. A collection has elements: a hash's fields, a set's members, a list's items.
#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use std::cmp::Ordering;

use bytes::Bytes;

use super::decimal::Decimal;
use super::list::ListChange;

/// The type of a collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CollectionType {
    Hash,
    Set,
    SortedSet,
    List,
}

/// The score of a member. It is never NaN or a negative zero, so scores have one order.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Score(f64);

impl Score {
    /// Makes a score of a number; `None` for NaN.
    pub fn new(number: f64) -> Option<Self> {
        // The sum of both zeros is the positive one.
        (!number.is_nan()).then_some(Self(number + 0.0))
    }

    pub fn get(self) -> f64 {
        self.0
    }
}

impl Eq for Score {}

impl Ord for Score {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.total_cmp(&other.0)
    }
}

impl PartialOrd for Score {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// A change of a collection. A missing key counts as an empty collection, and a collection is removed
/// with its last element. No change replaces a key of another type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// HSET, HMSET and HSETNX.
    SetFields { fields: Vec<(Bytes, Bytes)>, mode: FieldMode },
    /// HINCRBY.
    IncrementField { field: Bytes, by: i64 },
    /// HINCRBYFLOAT.
    IncrementDecimal { field: Bytes, by: Decimal },
    /// SADD.
    AddMembers { members: Vec<Bytes> },
    /// ZADD. It counts the new members, and with `counts_changed` those with a new score, too.
    SetScores { members: Vec<(Bytes, Score)>, condition: ScoreCondition, counts_changed: bool },
    /// ZINCRBY, and ZADD with INCR.
    IncrementScore { member: Bytes, by: Score, condition: ScoreCondition },
    /// HDEL, SREM and ZREM.
    Remove { of_type: CollectionType, names: Vec<Bytes> },
    /// ZREMRANGEBYRANK, ZREMRANGEBYSCORE and ZREMRANGEBYLEX.
    RemoveRange(MemberRange),
    /// ZPOPMIN and ZPOPMAX.
    Pop { end: End, count: Option<u64> },
    /// SPOP.
    PopAny { count: Option<u64> },
    /// The commands on one list.
    List(ListChange),
}

impl Change {
    /// The type that the key must have.
    pub(crate) fn of_type(&self) -> CollectionType {
        match self {
            Self::SetFields { .. }
            | Self::IncrementField { .. }
            | Self::IncrementDecimal { .. } => CollectionType::Hash,
            Self::AddMembers { .. } | Self::PopAny { .. } => CollectionType::Set,
            Self::SetScores { .. }
            | Self::IncrementScore { .. }
            | Self::RemoveRange(_)
            | Self::Pop { .. } => CollectionType::SortedSet,
            Self::Remove { of_type, .. } => *of_type,
            Self::List(_) => CollectionType::List,
        }
    }

    /// Whether the change may add an element, and so create the key.
    pub(crate) fn adds(&self) -> bool {
        match self {
            Self::SetFields { .. }
            | Self::IncrementField { .. }
            | Self::IncrementDecimal { .. }
            | Self::AddMembers { .. }
            | Self::SetScores { .. }
            | Self::IncrementScore { .. } => true,
            Self::Remove { .. } | Self::RemoveRange(_) | Self::Pop { .. } | Self::PopAny { .. } => {
                false
            }
            Self::List(change) => change.adds(),
        }
    }

    /// Whether the change returns elements, or searches through them.
    pub(crate) fn reads_elements(&self) -> bool {
        matches!(self, Self::Pop { .. } | Self::PopAny { .. })
            || matches!(self, Self::List(change) if change.reads_items())
    }

    /// Every name and value among the arguments of the change.
    pub(crate) fn texts(&self) -> Vec<&Bytes> {
        match self {
            Self::SetFields { fields, .. } => {
                fields.iter().flat_map(|(field, value)| [field, value]).collect()
            }
            Self::IncrementField { field: name, .. }
            | Self::IncrementDecimal { field: name, .. }
            | Self::IncrementScore { member: name, .. } => vec![name],
            Self::AddMembers { members: names } | Self::Remove { names, .. } => {
                names.iter().collect()
            }
            Self::SetScores { members, .. } => members.iter().map(|(member, _)| member).collect(),
            Self::RemoveRange(range) => range.texts(),
            Self::Pop { .. } | Self::PopAny { .. } => Vec::new(),
            Self::List(change) => change.texts(),
        }
    }
}

/// ZRANGESTORE: replaces one sorted set by a range of another, which is chosen as in [`Reading::Range`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreRange {
    pub source: Bytes,
    pub target: Bytes,
    pub range: MemberRange,
    pub from: End,
    pub skipped: u64,
    pub count: u64,
}

/// SDIFF, SINTER and SUNION.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetOperation {
    Difference,
    Intersection,
    Union,
}

/// Which fields [`Change::SetFields`] sets, and what it returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FieldMode {
    /// HSET: sets all fields, and returns the number of new fields.
    Counted,
    /// HMSET: sets all fields, and returns OK.
    Confirmed,
    /// HSETNX: sets only new fields, and returns their number.
    OnlyNew,
}

/// Which members ZADD gives their score.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScoreCondition {
    /// Whether a missing member is added; `false` with XX.
    pub adds: bool,
    pub updates: Updates,
}

impl ScoreCondition {
    pub const ALWAYS: Self = Self { adds: true, updates: Updates::Always };

    /// Whether a member gets the `new` score; `old` is `None` for a missing one.
    pub(crate) fn is_met_by(self, old: Option<Score>, new: Score) -> bool {
        old.map_or(self.adds, |old| match self.updates {
            Updates::Always => true,
            Updates::Never => false,
            Updates::IfGreater => new > old,
            Updates::IfLess => new < old,
        })
    }
}

/// When ZADD changes the score of an existing member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Updates {
    Always,
    /// NX.
    Never,
    /// GT.
    IfGreater,
    /// LT.
    IfLess,
}

/// An end of a sorted set or of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    Lowest,
    Highest,
}

/// Consecutive members of a sorted set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberRange {
    /// The members between two ranks, both included. A negative rank counts from the other end.
    Ranks {
        first: i64,
        last: i64,
    },
    Scores {
        min: Edge<Score>,
        max: Edge<Score>,
    },
    /// The members between two names, in a sorted set whose members all have the same score.
    Names {
        min: Edge<Bytes>,
        max: Edge<Bytes>,
    },
}

impl MemberRange {
    pub(crate) fn texts(&self) -> Vec<&Bytes> {
        match self {
            Self::Ranks { .. } | Self::Scores { .. } => Vec::new(),
            Self::Names { min, max } => min.value().into_iter().chain(max.value()).collect(),
        }
    }
}

/// Where a range begins or ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Edge<T> {
    /// Before or behind all members.
    Beyond(End),
    Included(T),
    Excluded(T),
}

impl<T> Edge<T> {
    fn value(&self) -> Option<&T> {
        match self {
            Self::Beyond(_) => None,
            Self::Included(value) | Self::Excluded(value) => Some(value),
        }
    }
}

/// What to read of a collection. A missing key counts as an empty one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reading {
    /// HLEN, SCARD, ZCARD and LLEN.
    Length,
    /// HGET, HEXISTS, HSTRLEN, SISMEMBER and ZSCORE.
    One { name: Bytes, attribute: ElementAttribute },
    /// HMGET, SMISMEMBER and ZMSCORE.
    Many { names: Vec<Bytes>, attribute: ElementAttribute },
    /// HKEYS, HVALS, HGETALL and SMEMBERS, in the order in which the elements were added.
    All { shown: Shown },
    /// ZRANGE and its relatives. Ranks count from `from`.
    Range { range: MemberRange, from: End, skipped: u64, count: u64, shown: Shown },
    /// ZCOUNT and ZLEXCOUNT.
    Count(MemberRange),
    /// ZRANK and ZREVRANK.
    Rank { member: Bytes, from: End, with_score: bool },
    /// HSCAN, SSCAN and ZSCAN.
    Scan { position: u64, count: u64, pattern: Option<Bytes>, shown: Shown },
    /// HRANDFIELD, SRANDMEMBER and ZRANDMEMBER. With a negative count, elements may repeat.
    Sample { seed: u64, count: Option<i64>, shown: Shown },
    /// LINDEX. A negative index counts from the right.
    Item { index: i64 },
    /// LRANGE: the items between two indexes, both included.
    Items { first: i64, last: i64 },
}

impl Reading {
    /// Every name and pattern among the arguments of the read.
    pub(crate) fn texts(&self) -> Vec<&Bytes> {
        match self {
            Self::Length
            | Self::All { .. }
            | Self::Sample { .. }
            | Self::Item { .. }
            | Self::Items { .. } => Vec::new(),
            Self::One { name, .. } | Self::Rank { member: name, .. } => vec![name],
            Self::Many { names, .. } => names.iter().collect(),
            Self::Range { range, .. } | Self::Count(range) => range.texts(),
            Self::Scan { pattern, .. } => pattern.iter().collect(),
        }
    }
}

/// What to read of an element.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElementAttribute {
    /// A field's value or a member's score; nil if the element is missing.
    Content,
    /// 1 if the element exists, otherwise 0.
    Exists,
    /// The bytes of a field's value.
    Length,
}

/// What a reply shows of each element.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shown {
    Names,
    Contents,
    Both,
}

/// A reply about the elements of a collection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing {
    pub shape: Shape,
    pub values: Vec<Value>,
}

/// How the values of a [`Listing`] belong together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// Exactly one value.
    One,
    List,
    Set,
    /// Each name is followed by its content.
    Map,
    /// Each name is followed by its content. Unlike in `Map`, the order matters and names may repeat.
    Pairs,
    /// One page of a scan. `next` is the cursor for the next page, or 0 at the end.
    Step {
        next: u64,
    },
}

/// A value of a [`Listing`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    Nil,
    Count(u64),
    Text(Bytes),
    Score(Score),
}

impl Value {
    /// The length of the value's text; 0 if it has none.
    pub(crate) fn text_bytes(&self) -> usize {
        match self {
            Self::Text(text) => text.len(),
            Self::Nil | Self::Count(_) | Self::Score(_) => 0,
        }
    }
}

/// What a command has done to a collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CollectionEvent {
    /// Hash fields, sorted-set scores or a list item were set, or members were added.
    Put(CollectionType),
    FieldIncremented,
    DecimalIncremented,
    ScoreIncremented,
    Removed(CollectionType),
    RemovedByRank,
    RemovedByScore,
    RemovedByName,
    Popped(End),
    PoppedAny,
    ItemsPushed(End),
    ItemsPopped(End),
    ListTrimmed,
    RangeStored,
}

/// Why a request on a collection was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CollectionRefusal {
    /// The field to increment is no integer of 64 bits.
    NotInteger,
    /// The sum would be no integer of 64 bits.
    Overflow,
    /// The sum of the scores would be NaN.
    NotANumber,
    /// An element would exceed [`ELEMENT_BYTES_MAX`](crate::limits::ELEMENT_BYTES_MAX).
    TooLong,
    /// The shard would exceed [`COLLECTIONS_BYTES_MAX`](crate::limits::COLLECTIONS_BYTES_MAX).
    Full,
    /// The reply would exceed [`LISTING_BYTES_MAX`](crate::limits::LISTING_BYTES_MAX).
    ReplyTooLarge,
    /// The list has no item with this index.
    IndexOutOfRange,
    /// The field to increment is no number.
    NotDecimal,
    /// The field to increment, or the sum, is beyond the range of a [`Decimal`].
    DecimalTooLarge,
}

impl CollectionRefusal {
    /// Whether Redis has no such limit.
    pub(crate) fn is_limit(&self) -> bool {
        match self {
            Self::TooLong | Self::Full | Self::ReplyTooLarge => true,
            Self::NotInteger
            | Self::Overflow
            | Self::NotANumber
            | Self::IndexOutOfRange
            | Self::NotDecimal
            | Self::DecimalTooLarge => false,
        }
    }
}
