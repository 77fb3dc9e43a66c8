//! Values that were read ahead. Each reader has a *window* of them, which stays until the reader
//! replaces it, so that a fast reader doesn't displace what a slow one needs next.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// Identifies a read-ahead window: a set of values kept in the cache for one reader. Later windows have
/// higher numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct WindowNumber(u64);

/// The read-ahead windows of all readers: values that stay cached until their window is closed.
#[derive(Debug)]
pub(super) struct Windows<K, V> {
    values: BTreeMap<K, Shared<V>>,
    keys: BTreeMap<WindowNumber, Vec<K>>,
    bytes: usize,
    number_next: u64,
}

#[derive(Debug)]
struct Shared<V> {
    value: V,
    bytes: usize,
    /// The number of windows that have the value.
    windows: usize,
}

impl<K, V> Default for Windows<K, V> {
    fn default() -> Self {
        Self { values: BTreeMap::new(), keys: BTreeMap::new(), bytes: 0, number_next: 0 }
    }
}

impl<K: Ord + Copy, V> Windows<K, V> {
    #[cfg(test)]
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn get(&self, key: &K) -> Option<(&V, usize)> {
        self.values.get(key).map(|shared| (&shared.value, shared.bytes))
    }

    pub(super) fn open(&mut self, values: impl Iterator<Item = (K, V, usize)>) -> WindowNumber {
        let mut keys = Vec::new();
        for (key, value, bytes) in values {
            keys.push(key);
            match self.values.entry(key) {
                Entry::Occupied(mut known) => known.get_mut().windows += 1,
                Entry::Vacant(place) => {
                    place.insert(Shared { value, bytes, windows: 1 });
                    self.bytes += bytes;
                }
            }
        }
        let number = WindowNumber(self.number_next);
        self.number_next += 1;
        self.keys.insert(number, keys);
        number
    }

    /// Closes a read-ahead window, and drops those of its values that no other window contains. Does
    /// nothing if the window is already closed.
    pub(super) fn close(&mut self, number: WindowNumber) {
        for key in self.keys.remove(&number).unwrap_or_default() {
            let Entry::Occupied(mut shared) = self.values.entry(key) else { continue };
            shared.get_mut().windows -= 1;
            if shared.get().windows == 0 {
                self.bytes -= shared.remove().bytes;
            }
        }
    }

    /// Closes the oldest windows until the others are within `bytes_max`.
    pub(super) fn shrink(&mut self, bytes_max: usize) {
        while self.bytes > bytes_max
            && let Some(oldest) = self.keys.keys().next().copied()
        {
            self.close(oldest);
        }
    }

    /// Closes every read-ahead window that contains a key for which `keep` returns false.
    pub(super) fn retain(&mut self, keep: impl Fn(&K) -> bool) {
        let unwanted = self.keys.iter().filter(|(_, keys)| !keys.iter().all(&keep));
        let unwanted: Vec<WindowNumber> = unwanted.map(|(number, _)| *number).collect();
        unwanted.into_iter().for_each(|number| self.close(number));
    }
}
