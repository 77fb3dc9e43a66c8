//! Ids as types of their own, so that one kind can't be mistaken for another.

use std::fmt;

use crate::Entropy;
use borsh::{BorshDeserialize, BorshSerialize};

/// A node of the cluster. The id of a removed node is never reused.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    BorshSerialize,
    BorshDeserialize,
)]
pub struct NodeId(pub u64);

/// A Raft group. Each shard owns a range of slots, except [`ShardId::META`], which records the
/// cluster itself.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    BorshSerialize,
    BorshDeserialize,
)]
pub struct ShardId(pub u16);

/// The ids of inboxes: far above those of data shards, and below the meta group's.
const INBOXES: std::ops::Range<u16> = 0x8000..0xc000;

impl ShardId {
    /// The meta group: the nodes, the shard map and the settings.
    pub const META: ShardId = ShardId(u16::MAX);

    /// Whether this is the meta group.
    pub fn is_meta(self) -> bool {
        self == Self::META
    }

    /// The id of this shard's inbox: the place where a node's store keeps the blocks that it receives
    /// for the shard, until a transfer is complete. No Raft group has such an id.
    pub fn inbox(self) -> Self {
        Self(INBOXES.start + self.0 % (INBOXES.end - INBOXES.start))
    }

    /// Whether this is the id of an [inbox](ShardId::inbox).
    pub fn is_inbox(self) -> bool {
        INBOXES.contains(&self.0)
    }

    /// If this is the id of an inbox (a store's place for blocks in transfer), returns the data shard
    /// that the inbox belongs to. Any other id is returned unchanged.
    pub fn owner(self) -> Self {
        if self.is_inbox() { Self(self.0 - INBOXES.start) } else { self }
    }
}

/// A cluster, identified by random bits chosen when it was formed.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    BorshSerialize,
    BorshDeserialize,
)]
pub struct ClusterId(pub u128);

impl ClusterId {
    /// Draws a random id for a new cluster. It is never 0, because 0 means "no cluster".
    pub fn draw(entropy: &dyn Entropy) -> Self {
        let high = u128::from(entropy.next_u64());
        let low = u128::from(entropy.next_u64());
        Self(((high << u64::BITS) | low).max(1))
    }
}

/// One run of a node's process, from start to end. Incarnations are ordered by `count`. The random
/// bits distinguish two incarnations with the same count, which occur if an old copy of the counter
/// is restored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Incarnation {
    pub count: u64,
    pub random: u64,
}

/// The id of a stream's entry: milliseconds and a sequence number, ordered as a pair.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EntryId {
    pub ms: u64,
    pub seq: u64,
}

impl EntryId {
    pub const MIN: EntryId = EntryId { ms: 0, seq: 0 };
    pub const MAX: EntryId = EntryId { ms: u64::MAX, seq: u64::MAX };

    /// An id from its two halves.
    pub const fn new(ms: u64, seq: u64) -> Self {
        Self { ms, seq }
    }

    /// The id right after this one: a sequence number that overflows carries into the milliseconds.
    pub fn next(self) -> Option<Self> {
        match (self.seq.checked_add(1), self.ms.checked_add(1)) {
            (Some(seq), _) => Some(Self { ms: self.ms, seq }),
            (None, Some(ms)) => Some(Self { ms, seq: 0 }),
            (None, None) => None,
        }
    }

    /// The id right before this one.
    pub fn previous(self) -> Option<Self> {
        match (self.seq.checked_sub(1), self.ms.checked_sub(1)) {
            (Some(seq), _) => Some(Self { ms: self.ms, seq }),
            (None, Some(ms)) => Some(Self { ms, seq: u64::MAX }),
            (None, None) => None,
        }
    }

    /// The id right before this one, or `0-0` for itself. No entry has the id `0-0`, so the entries after the
    /// result are always those from this id on.
    pub fn saturating_previous(self) -> Self {
        self.previous().unwrap_or(Self::MIN)
    }
}

impl fmt::Display for EntryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.ms, self.seq)
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_meta() { f.write_str("meta") } else { write!(f, "{}", self.0) }
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// The fewest of `nodes_count` nodes that are a majority.
pub const fn majority_of(nodes_count: usize) -> usize {
    nodes_count / 2 + 1
}
