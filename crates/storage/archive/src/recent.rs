//! Keeps the values that were used last, up to a total weight.

use std::hash::Hash;

use lru::LruCache;
use parking_lot::Mutex;

/// A cache that any thread may use.
pub(crate) struct Recent<K, V> {
    weight_max: usize,
    state: Mutex<Weighed<K, V>>,
}

struct Weighed<K, V> {
    values: LruCache<K, (V, usize)>,
    weight: usize,
}

impl<K: Hash + Eq, V: Clone> Recent<K, V> {
    pub(crate) fn new(weight_max: usize) -> Self {
        Self { weight_max, state: Mutex::new(Weighed { values: LruCache::unbounded(), weight: 0 }) }
    }

    pub(crate) fn get(&self, key: &K) -> Option<V> {
        self.state.lock().values.get(key).map(|(value, _)| value.clone())
    }

    pub(crate) fn insert(&self, key: K, value: V, weight: usize) {
        if weight > self.weight_max {
            return;
        }
        let mut state = self.state.lock();
        let replaced = state.values.put(key, (value, weight));
        state.weight += weight;
        state.weight -= replaced.map_or(0, |(_, weight)| weight);
        while state.weight > self.weight_max
            && let Some((_, (_, weight))) = state.values.pop_lru()
        {
            state.weight -= weight;
        }
    }

    pub(crate) fn remove(&self, key: &K) {
        let mut state = self.state.lock();
        let removed = state.values.pop(key);
        state.weight -= removed.map_or(0, |(_, weight)| weight);
    }
}
