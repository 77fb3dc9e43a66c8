//! A first-in, first-out queue of cached values: using a value does not delay its eviction.

use std::collections::{BTreeMap, VecDeque};

/// Values by key, each charged with a number of bytes.
#[derive(Debug)]
pub(super) struct Queue<K, T> {
    values: BTreeMap<K, (T, usize)>,
    bytes: usize,
    /// The keys that were added, oldest first, with their bytes. A key that was taken since keeps
    /// its place, so that taking needs no search.
    order: VecDeque<(K, usize)>,
    order_bytes: usize,
}

impl<K, T> Default for Queue<K, T> {
    fn default() -> Self {
        Self { values: BTreeMap::new(), bytes: 0, order: VecDeque::new(), order_bytes: 0 }
    }
}

impl<K: Ord + Copy, T> Queue<K, T> {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn get(&self, key: &K) -> Option<&T> {
        self.values.get(key).map(|(value, _)| value)
    }

    /// Adds a value at the end of the queue, and removes any earlier value with the same key.
    pub(super) fn push(&mut self, key: K, value: T, bytes: usize) {
        self.take(&key);
        self.values.insert(key, (value, bytes));
        self.bytes += bytes;
        self.order.push_back((key, bytes));
        self.order_bytes += bytes;
    }

    pub(super) fn take(&mut self, key: &K) -> Option<(T, usize)> {
        let (value, bytes) = self.values.remove(key)?;
        self.bytes -= bytes;
        Some((value, bytes))
    }

    /// Removes and returns the oldest value if the queue exceeds `bytes_max`; otherwise returns `None`.
    pub(super) fn pop_beyond(&mut self, bytes_max: usize) -> Option<(K, T, usize)> {
        while self.order_bytes > bytes_max {
            let (key, charged) = self.order.pop_front()?;
            self.order_bytes -= charged;
            if let Some((value, bytes)) = self.take(&key) {
                return Some((key, value, bytes));
            }
        }
        None
    }

    /// Drops the oldest values until the queue is within `bytes_max`.
    pub(super) fn shrink(&mut self, bytes_max: usize) {
        while self.pop_beyond(bytes_max).is_some() {}
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&K) -> bool) {
        self.values.retain(|key, _| keep(key));
        self.bytes = self.values.values().map(|(_, bytes)| bytes).sum();
    }
}
