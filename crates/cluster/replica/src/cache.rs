//! An in-memory cache for the blocks of all shards of a node, under one budget in bytes. Dirty data
//! counts against the budget, so the cache shrinks as dirty data grows. The cache never holds the
//! only copy of anything.
//!
//! ```text
//! written ─────> unread ─┐ first use              later use
//! read ahead ──> window ─┼──────────> probation ──────────> young <──> old
//! fetched ───────────────┘
//! ```
//! Most values are used once or never, so they must neither displace those in use nor make a node
//! take all of its memory. Each of the first three parts therefore has a small share of the budget.
//!
//! The rest is for two generations. A value that is used moves to the young one. When the young one
//! reaches half of the allowed size, the old one is dropped and the young one becomes old. This
//! approximates least recently used without a list.

use std::collections::BTreeMap;
use std::time::Duration;

use base::ShardId;
use parking_lot::Mutex;
use tokio::time::Instant;

mod queue;
mod reservation;
mod windows;

use queue::Queue;
pub(crate) use reservation::Reservation;
use reservation::Reservations;
pub(crate) use windows::WindowNumber;
use windows::Windows;

/// Most dirty bytes, however much memory there is. Writes stop until the checkpoint with all dirty data is
/// written, and clients wait only for a limited time. The store writes some 40 MB/s.
const DIRTY_BYTES_MAX: usize = 128 << 20;

/// The divisors of the budget for values that were never read, that were read ahead, and that are
/// on probation.
const UNREAD_PART: usize = 8;
const WINDOWS_PART: usize = 8;
const PROBATION_PART: usize = 8;

/// The budget divided by this is the memory that readers may hold outside the cache while their queries are
/// answered.
const RESERVED_PART: usize = 4;

/// A use of a value ends its probation only if it comes at least this long after the first use, because a
/// replay uses each block several times in a row. A replay that stays with a block for longer promotes at
/// most one block per interval.
const LATER: Duration = Duration::from_secs(1);

/// The minimum size charged for a value in the `dismissed` queue. It keeps the memory for that queue's keys
/// below a thirtieth of the budget.
const DISMISSED_BYTES_MIN: usize = 4096;

/// A cache of values `V` by shard and key `K`, shared by all shards of a node.
#[derive(Debug)]
pub struct Cache<K, V> {
    budget_bytes: usize,
    state: Mutex<CacheState<K, V>>,
    reservations: Reservations,
}

#[derive(Debug)]
struct CacheState<K, V> {
    young: Generation<K, V>,
    old: Generation<K, V>,
    unread: Queue<(ShardId, K), V>,
    windows: Windows<(ShardId, K), V>,
    probation: Queue<(ShardId, K), OnProbation<V>>,
    /// The time of first use of each value that was evicted from probation, for as many values as the cache
    /// could hold. A replay evicts values from probation in less than [`LATER`], before they can be promoted.
    dismissed: Queue<(ShardId, K), Instant>,
    /// Dirty bytes of each shard.
    dirty: BTreeMap<ShardId, usize>,
    dirty_bytes: usize,
}

#[derive(Debug)]
struct OnProbation<V> {
    value: V,
    first_used: Instant,
}

#[derive(Debug)]
struct Generation<K, V> {
    values: BTreeMap<(ShardId, K), (V, usize)>,
    bytes: usize,
}

impl<K, V> Default for Generation<K, V> {
    fn default() -> Self {
        Self { values: BTreeMap::new(), bytes: 0 }
    }
}

impl<K: Ord + Copy, V: Clone> Cache<K, V> {
    /// A cache that may use `budget_bytes` together with the dirty data.
    pub fn new(budget_bytes: usize) -> Self {
        let state = CacheState {
            young: Generation::default(),
            old: Generation::default(),
            unread: Queue::default(),
            windows: Windows::default(),
            probation: Queue::default(),
            dismissed: Queue::default(),
            dirty: BTreeMap::new(),
            dirty_bytes: 0,
        };
        let reservations = Reservations::new(budget_bytes / RESERVED_PART);
        Self { budget_bytes, state: Mutex::new(state), reservations }
    }

    /// Returns the cached value of a shard's key, if any, and counts the lookup as a use of the value.
    pub(crate) fn get(&self, shard: ShardId, key: K) -> Option<V> {
        let key = (shard, key);
        let mut state = self.state.lock();
        if let Some((value, _)) = state.young.values.get(&key) {
            return Some(value.clone());
        }
        if let Some(tried) = state.probation.get(&key)
            && tried.first_used.elapsed() < LATER
        {
            return Some(tried.value.clone());
        }
        let value = state.promote(key).or_else(|| state.begin_use(key))?;
        state.shrink(self.budget_bytes);
        Some(value)
    }

    /// Returns the cached value of a shard's key, if any, without counting the lookup as a use of the
    /// value.
    pub(crate) fn peek(&self, shard: ShardId, key: K) -> Option<V> {
        let key = (shard, key);
        let state = self.state.lock();
        let promoted = state.young.values.get(&key).or_else(|| state.old.values.get(&key));
        let value = promoted.map(|(value, _)| value);
        let value = value.or_else(|| state.probation.get(&key).map(|tried| &tried.value));
        let value = value.or_else(|| state.unread.get(&key));
        value.or_else(|| state.windows.get(&key).map(|(value, _)| value)).cloned()
    }

    /// Caches a value that was fetched and used, and occupies `bytes`.
    pub(crate) fn insert(&self, shard: ShardId, key: K, value: V, bytes: usize) {
        let mut state = self.state.lock();
        state.remove(&(shard, key));
        state.admit((shard, key), value, bytes);
        state.shrink(self.budget_bytes);
    }

    /// Caches a value of size `bytes` that was just written and that no reader has used yet.
    pub(crate) fn insert_unread(&self, shard: ShardId, key: K, value: V, bytes: usize) {
        let mut state = self.state.lock();
        state.remove(&(shard, key));
        state.unread.push((shard, key), value, bytes);
        state.shrink(self.budget_bytes);
    }

    /// Keeps values that were read ahead, each with its bytes, until their window is closed. If all
    /// windows together are too large, the oldest are closed. A key must always have the same value.
    pub(crate) fn open_window(
        &self,
        shard: ShardId,
        values: Vec<(K, V, usize)>,
        replaced: Option<WindowNumber>,
    ) -> WindowNumber {
        let values = values.into_iter().map(|(key, value, bytes)| ((shard, key), value, bytes));
        let mut state = self.state.lock();
        let number = state.windows.open(values);
        if let Some(replaced) = replaced {
            state.windows.close(replaced);
        }
        state.shrink(self.budget_bytes);
        number
    }

    pub(crate) fn close_window(&self, number: WindowNumber) {
        self.state.lock().windows.close(number);
    }

    /// The most bytes that all read-ahead windows together may occupy while the node has no dirty data.
    pub(crate) fn windows_bytes_max(&self) -> usize {
        self.budget_bytes / WINDOWS_PART
    }

    /// An empty memory reservation, for a reader that will fetch values and hold them outside the
    /// cache.
    pub(crate) fn reservation(&self) -> Reservation {
        self.reservations.begin()
    }

    /// Drops a shard's values, because its state was replaced.
    pub fn forget(&self, shard: ShardId) {
        let mut state = self.state.lock();
        state.young.retain(|at| at != shard);
        state.old.retain(|at| at != shard);
        state.unread.retain(|(at, _)| *at != shard);
        state.windows.retain(|(at, _)| *at != shard);
        state.probation.retain(|(at, _)| *at != shard);
    }

    /// Sets a shard's dirty bytes.
    pub fn set_dirty(&self, shard: ShardId, bytes: usize) {
        let mut state = self.state.lock();
        let before = state.dirty.insert(shard, bytes).unwrap_or(0);
        state.dirty_bytes = state.dirty_bytes - before + bytes;
        state.shrink(self.budget_bytes);
    }

    /// Dirty bytes of all shards. Back-pressure depends on them.
    pub fn dirty_bytes(&self) -> usize {
        self.state.lock().dirty_bytes
    }

    /// Whether dirty data exceeds half of the budget, or `DIRTY_BYTES_MAX`. It then grows faster
    /// than checkpoints are written, so writes must stop until checkpoints have caught up.
    pub fn is_pressed(&self) -> bool {
        self.dirty_bytes() > self.pressing_bytes()
    }

    /// Whether dirty data exceeds half of the limit of [`Cache::is_pressed`]: checkpoints are then
    /// created before commands have to wait for them.
    pub(crate) fn is_filling(&self) -> bool {
        self.dirty_bytes() > self.pressing_bytes() / 2
    }

    fn pressing_bytes(&self) -> usize {
        (self.budget_bytes / 2).min(DIRTY_BYTES_MAX)
    }

    /// Bytes of all cached values.
    #[cfg(test)]
    pub(crate) fn bytes(&self) -> usize {
        let state = self.state.lock();
        let unpromoted = state.unread.bytes() + state.windows.bytes() + state.probation.bytes();
        state.young.bytes + state.old.bytes + unpromoted
    }
}

impl<K: Ord + Copy, V: Clone> CacheState<K, V> {
    /// Moves a value from the old generation or from probation to the young generation.
    fn promote(&mut self, key: (ShardId, K)) -> Option<V> {
        let tried = || self.probation.take(&key).map(|(tried, bytes)| (tried.value, bytes));
        let (value, bytes) = self.old.take(&key).or_else(tried)?;
        self.young.insert(key, value.clone(), bytes);
        Some(value)
    }

    /// Looks for a value among the unread and read-ahead values. If it is there, records its use with `admit`
    /// and returns it.
    fn begin_use(&mut self, key: (ShardId, K)) -> Option<V> {
        let ahead = || self.windows.get(&key).map(|(value, bytes)| (value.clone(), bytes));
        let (value, bytes) = self.unread.take(&key).or_else(ahead)?;
        self.admit(key, value.clone(), bytes);
        Some(value)
    }

    /// Puts a value that is being used on probation, or promotes it if it was used long enough ago.
    fn admit(&mut self, key: (ShardId, K), value: V, bytes: usize) {
        let now = Instant::now();
        let first_used = self.dismissed.take(&key).map_or(now, |(first_used, _)| first_used);
        if now - first_used >= LATER {
            self.young.insert(key, value, bytes)
        } else {
            self.probation.push(key, OnProbation { value, first_used }, bytes)
        }
    }

    fn remove(&mut self, key: &(ShardId, K)) {
        self.young.take(key);
        self.old.take(key);
        self.unread.take(key);
        self.probation.take(key);
    }

    fn shrink(&mut self, budget_bytes: usize) {
        let free = budget_bytes.saturating_sub(self.dirty_bytes);
        self.unread.shrink(free / UNREAD_PART);
        self.windows.shrink(free / WINDOWS_PART);
        while let Some((key, tried, bytes)) = self.probation.pop_beyond(free / PROBATION_PART) {
            self.dismissed.push(key, tried.first_used, bytes.max(DISMISSED_BYTES_MIN));
        }
        self.dismissed.shrink(budget_bytes);

        // The shares that a replay fills count in full, so that filling them displaces nothing.
        let allowed = free - self.unread.bytes() - free / WINDOWS_PART - free / PROBATION_PART;
        if self.young.bytes > allowed / 2 {
            self.old = std::mem::take(&mut self.young);
        }
        if self.young.bytes + self.old.bytes > allowed {
            self.old = Generation::default();
        }
    }
}

impl<K: Ord + Copy, V> Generation<K, V> {
    /// Adds a value whose key is new.
    fn insert(&mut self, key: (ShardId, K), value: V, bytes: usize) {
        self.values.insert(key, (value, bytes));
        self.bytes += bytes;
    }

    fn take(&mut self, key: &(ShardId, K)) -> Option<(V, usize)> {
        let (value, bytes) = self.values.remove(key)?;
        self.bytes -= bytes;
        Some((value, bytes))
    }

    fn retain(&mut self, keep: impl Fn(ShardId) -> bool) {
        self.values.retain(|(shard, _), _| keep(*shard));
        self.bytes = self.values.values().map(|(_, bytes)| bytes).sum();
    }
}

#[cfg(test)]
mod tests;
