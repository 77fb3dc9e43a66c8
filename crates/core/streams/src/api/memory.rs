//! What a shard's account of memory reports. Replicas differ in what they have evicted and saved, so
//! their figures differ, and no reply may depend on them.

use std::iter::Sum;
use std::ops::{Add, Index, Sub};

use bytes::Bytes;

/// The size from which a key can count among the largest. An idle queue, or a stream of nothing but
/// entries, is mostly smaller.
pub const LARGE_KEY_BYTES_MIN: usize = 32 << 10;

/// What memory is used for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MemoryKind {
    /// The records of streams, the stubs of evicted ones, and the lists of all keys.
    #[default]
    Keys,
    /// The open blocks of streams, and the indexes of their sealed ones.
    Blocks,
    RequestIds,
    /// The records of groups, and the summaries of the pages with their outcomes.
    Groups,
    Consumers,
    Pending,
    /// The entries that groups hold back: mostly blocked ones with the queues of their keys, and cancelled ones.
    Blocked,
    Schedules,
    Strings,
    Collections,
    Restores,
    /// Memory that is freed automatically and has limits of its own: entries that wait for a checkpoint,
    /// replies that gateways may ask for again, and the keys that a split has given to a new shard.
    Buffers,
}

impl MemoryKind {
    /// All kinds, in the order of the numbers by which nodes report them.
    pub const ALL: [Self; 12] = [
        Self::Keys,
        Self::Blocks,
        Self::RequestIds,
        Self::Groups,
        Self::Consumers,
        Self::Pending,
        Self::Blocked,
        Self::Schedules,
        Self::Strings,
        Self::Collections,
        Self::Restores,
        Self::Buffers,
    ];

    /// The kind as a word of a metric or a field.
    pub fn name(self) -> &'static str {
        match self {
            Self::Keys => "keys",
            Self::Blocks => "blocks",
            Self::RequestIds => "request_ids",
            Self::Groups => "groups",
            Self::Consumers => "consumers",
            Self::Pending => "pending",
            Self::Blocked => "blocked",
            Self::Schedules => "schedules",
            Self::Strings => "strings",
            Self::Collections => "collections",
            Self::Restores => "restores",
            Self::Buffers => "buffers",
        }
    }

    /// The kind as a part of a sentence.
    pub fn phrase(self) -> &'static str {
        match self {
            Self::Blocks => "open blocks and indexes",
            Self::RequestIds => "request ids",
            Self::Pending => "pending entries",
            Self::Blocked => "blocked entries",
            Self::Restores => "unfinished restores",
            _ => self.name(),
        }
    }
}

/// Bytes of memory, by kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Footprint([usize; MemoryKind::ALL.len()]);

impl Footprint {
    /// Adds bytes of one kind.
    #[must_use]
    pub fn with(mut self, kind: MemoryKind, bytes: usize) -> Self {
        self.0[kind as usize] += bytes;
        self
    }

    pub fn total(&self) -> usize {
        self.0.iter().sum()
    }

    /// All bytes but those of buffers.
    pub fn lasting(&self) -> usize {
        self.total() - self[MemoryKind::Buffers]
    }

    /// The kind with the most lasting bytes.
    pub fn main_kind(&self) -> MemoryKind {
        let lasting = MemoryKind::ALL.into_iter().filter(|kind| *kind != MemoryKind::Buffers);
        lasting.max_by_key(|kind| self[*kind]).unwrap_or_default()
    }
}

impl Index<MemoryKind> for Footprint {
    type Output = usize;

    fn index(&self, kind: MemoryKind) -> &usize {
        &self.0[kind as usize]
    }
}

impl Add for Footprint {
    type Output = Self;

    fn add(mut self, other: Self) -> Self {
        self.0.iter_mut().zip(&other.0).for_each(|(sum, bytes)| *sum += bytes);
        self
    }
}

impl Sub for Footprint {
    type Output = Self;

    fn sub(mut self, other: Self) -> Self {
        self.0.iter_mut().zip(&other.0).for_each(|(rest, bytes)| *rest -= bytes);
        self
    }
}

impl Sum for Footprint {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), Add::add)
    }
}

/// One of the largest keys of a shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LargeKey {
    pub key: Bytes,
    pub bytes: usize,
    /// The kind of memory that takes most of the key's bytes.
    pub kind: MemoryKind,
}

/// How memory is spread over keys of different sizes: for each power of two, the bytes of the keys between
/// it and the next. Keys below [`LARGE_KEY_BYTES_MIN`] are left out.
#[derive(Clone, Debug)]
pub struct KeySizes([usize; usize::BITS as usize]);

impl Default for KeySizes {
    fn default() -> Self {
        Self([0; _])
    }
}

impl KeySizes {
    /// The total of the histogram bucket for a key that uses `key_bytes` bytes. There is one bucket for each
    /// power of two.
    pub(crate) fn sum_for(&mut self, key_bytes: usize) -> &mut usize {
        &mut self.0[key_bytes.ilog2() as usize]
    }

    /// Adds the keys of another shard.
    pub fn merge(&mut self, other: &Self) {
        self.0.iter_mut().zip(&other.0).for_each(|(sum, bytes)| *sum += bytes);
    }

    /// The greatest size such that the keys of at least that size hold `bytes` together.
    pub fn size_holding(&self, bytes: usize) -> usize {
        let mut held = 0;
        let power = self.0.iter().rposition(|sum| {
            held += sum;
            held > bytes
        });
        power.map_or(LARGE_KEY_BYTES_MIN, |power| 1 << power)
    }
}

/// How full a node's memory for state is. Each level includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemoryLevel {
    Ample,
    /// The status shows a warning. Only surplus request ids are refused, shortly before the next level.
    Low,
    /// The first threshold: new keys and groups are refused, and growth of the largest keys.
    Short,
    /// Half of the reserve between `Short` and `Full` is used. The other half is kept for the results of
    /// workers, so restores wait, and the largest keys deliver only a few new entries at a time.
    HalfReserve,
    /// The second threshold: all growth is refused.
    Full,
    /// Even the small additions that workers may make at `Full`, such as their consumers, are refused.
    Overdrawn,
}

impl MemoryLevel {
    /// The share of the limit at which the level begins.
    pub const fn percent(self) -> u64 {
        match self {
            Self::Ample => 0,
            Self::Low => 60,
            Self::Short => 80,
            Self::HalfReserve => 90,
            Self::Full => 100,
            Self::Overdrawn => 125,
        }
    }
}

/// The account of one node: the sum over its shards.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeMemory {
    pub held_bytes: u64,
    pub limit_bytes: u64,
    /// What takes most of the memory.
    pub main_kind: MemoryKind,
    /// The keys of at least this size together hold half of the node's memory for state, not counting
    /// buffers.
    pub large_key_bytes: u64,
}

impl NodeMemory {
    pub fn level(&self) -> MemoryLevel {
        use MemoryLevel::{Ample, Full, HalfReserve, Low, Overdrawn, Short};
        [Overdrawn, Full, HalfReserve, Short, Low]
            .into_iter()
            .find(|it| self.room_below(*it) == 0)
            .unwrap_or(Ample)
    }

    /// The bytes that are left until a level begins.
    pub fn room_below(&self, level: MemoryLevel) -> u64 {
        (self.limit_bytes / 100 * level.percent()).saturating_sub(self.held_bytes)
    }

    /// The share of the limit that is taken.
    pub fn percent(&self) -> u64 {
        self.held_bytes / (self.limit_bytes / 100).max(1)
    }

    /// The account with so many more bytes.
    #[must_use]
    pub fn plus(self, bytes: u64) -> Self {
        Self { held_bytes: self.held_bytes.saturating_add(bytes), ..self }
    }

    /// Whether a key counts as one of the largest. If the key's main kind of memory differs from the node's,
    /// the key must also use at least an eighth of the memory limit. This spares a stream to which workers may
    /// be appending their results.
    pub(crate) fn is_large(&self, key: &Footprint) -> bool {
        let bytes = key.lasting() as u64;
        bytes >= self.large_key_bytes
            && (key.main_kind() == self.main_kind || bytes >= self.limit_bytes / 8)
    }
}
