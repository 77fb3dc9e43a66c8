//! A sorted map whose clones share most of their items, so that a savepoint copies only what a command changes.
//!
//! ```text
//! shared   bound ── leaf      bound > every key of the leaf
//!          bound ── leaf      and <= every key of the next leaf
//! own               last leaf
//! ```
//! A small map is only its last leaf, and costs what a [`BTreeMap`] does. No result depends on how a map is cut into leaves.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::ops::RangeBounds;
use std::sync::Arc;

use crate::data::heap::{HeapBytes, tree_bytes};

/// A clone copies one leaf, and its first change a pointer to each. This size balances the two at a million items.
const LEAF_ITEMS_MAX: usize = if cfg!(test) { 8 } else { 512 };

/// A shared leaf with fewer items joins the next one.
const LEAF_ITEMS_MIN: usize = LEAF_ITEMS_MAX.div_ceil(64) + 1;

#[derive(Clone, Debug)]
pub(crate) struct SharedMap<K, V> {
    /// `None` if it would have no leaf.
    earlier: Option<Arc<Leaves<K, V>>>,
    last: BTreeMap<K, V>,
}

#[derive(Clone, Debug)]
struct Leaves<K, V> {
    /// No leaf is empty.
    by_bound: BTreeMap<K, Arc<BTreeMap<K, V>>>,
    len: usize,
}

impl<K, V> Default for SharedMap<K, V> {
    fn default() -> Self {
        Self { earlier: None, last: BTreeMap::new() }
    }
}

impl<K, V> SharedMap<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.earlier.as_ref().map_or(0, |it| it.len) + self.last.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        let earlier = self.earlier.iter().flat_map(|it| it.by_bound.values());
        earlier.flat_map(|leaf| leaf.iter()).chain(&self.last)
    }

    pub(crate) fn values(&self) -> impl DoubleEndedIterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }
}

impl<K: Ord, V> SharedMap<K, V> {
    /// The shared leaf to which a key belongs, with its bound; `None` if that is the last leaf.
    fn earlier_leaf<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &BTreeMap<K, V>)>
    where
        K: Borrow<Q>,
    {
        let mut later = self.earlier.as_ref()?.by_bound.range::<Q, _>((Excluded(key), Unbounded));
        later.next().map(|(bound, leaf)| (bound, &**leaf))
    }

    fn leaf(&self, key: &K) -> &BTreeMap<K, V> {
        self.earlier_leaf(key).map_or(&self.last, |(_, leaf)| leaf)
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.leaf(key).get(key)
    }

    pub(crate) fn contains_key(&self, key: &K) -> bool {
        self.get(key).is_some()
    }

    pub(crate) fn first_key_value(&self) -> Option<(&K, &V)> {
        let first = self.earlier.as_ref().and_then(|it| it.by_bound.first_key_value());
        first.map_or(&self.last, |(_, leaf)| leaf).first_key_value()
    }

    /// The last item with a key up to `key`.
    pub(crate) fn at_or_before(&self, key: &K) -> Option<(&K, &V)> {
        let in_leaf_before =
            || self.earlier.as_ref()?.by_bound.range(..=key).next_back()?.1.last_key_value();
        self.leaf(key).range(..=key).next_back().or_else(in_leaf_before)
    }

    /// As [`BTreeMap::range`].
    pub(crate) fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(
        &self,
        keys: R,
    ) -> impl DoubleEndedIterator<Item = (&K, &V)> + use<'_, K, V, Q, R>
    where
        K: Borrow<Q>,
    {
        let in_last = self.last.range::<Q, _>((keys.start_bound(), keys.end_bound()));
        let start = key_of(keys.start_bound()).map_or(Unbounded, Excluded);
        let end = key_of(keys.end_bound()).and_then(|key| self.earlier_leaf(key));
        let bounds = (start, end.map_or(Unbounded, |(bound, _)| Included(bound.borrow())));
        let leaves =
            self.earlier.as_ref().map(|it| it.by_bound.range::<Q, _>(bounds)).unwrap_or_default();
        leaves
            .flat_map(move |(_, leaf)| leaf.range::<Q, _>((keys.start_bound(), keys.end_bound())))
            .chain(in_last)
    }
}

fn key_of<Q: ?Sized>(bound: Bound<&Q>) -> Option<&Q> {
    match bound {
        Included(key) | Excluded(key) => Some(key),
        Unbounded => None,
    }
}

impl<K: Ord + Clone, V: Clone> SharedMap<K, V> {
    /// The leaf to which a key belongs, which no clone shares afterwards. With a shared leaf comes the count of all items in such leaves.
    fn leaf_mut(&mut self, key: &K) -> (&mut BTreeMap<K, V>, Option<&mut usize>) {
        let has_key = |it: &&mut Arc<Leaves<K, V>>| {
            it.by_bound.last_key_value().is_some_and(|(bound, _)| key < bound)
        };
        let Some(leaves) = self.earlier.as_mut().filter(has_key).map(Arc::make_mut) else {
            return (&mut self.last, None);
        };
        let (_, leaf) = leaves
            .by_bound
            .range_mut((Excluded(key), Unbounded))
            .next()
            .expect("the last bound is greater");
        (Arc::make_mut(leaf), Some(&mut leaves.len))
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.leaf_mut(key).0.get_mut(key)
    }

    /// As [`SharedMap::at_or_before`].
    pub(crate) fn at_or_before_mut(&mut self, key: &K) -> Option<(&K, &mut V)> {
        let found = if self.earlier.is_some() { self.at_or_before(key)?.0 } else { key }.clone();
        self.leaf_mut(&found).0.range_mut(..=key).next_back()
    }

    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        let (leaf, mut shared_len) = self.leaf_mut(&key);
        let before = leaf.insert(key, value);
        shared_len.iter_mut().for_each(|len| **len += usize::from(before.is_none()));
        if leaf.len() > LEAF_ITEMS_MAX {
            let bound = leaf.keys().nth(LEAF_ITEMS_MAX / 2).expect("the leaf is full").clone();
            let upper = leaf.split_off(&bound);
            let lower = std::mem::replace(leaf, upper);
            shared_len.iter_mut().for_each(|len| **len -= lower.len());
            self.add_leaf(bound, lower);
        }
        before
    }

    fn add_leaf(&mut self, bound: K, leaf: BTreeMap<K, V>) {
        let none = || Arc::new(Leaves { by_bound: BTreeMap::new(), len: 0 });
        let leaves = Arc::make_mut(self.earlier.get_or_insert_with(none));
        leaves.len += leaf.len();
        leaves.by_bound.insert(bound, Arc::new(leaf));
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        let (leaf, shared_len) = self.leaf_mut(key);
        let value = leaf.remove(key)?;
        if let Some(len) = shared_len {
            *len -= 1;
            if leaf.len() < LEAF_ITEMS_MIN {
                self.dissolve_leaf(key);
            }
        }
        Some(value)
    }

    /// Moves the items of the shared leaf to which a key belongs into the next leaf.
    fn dissolve_leaf(&mut self, key: &K) {
        let Some(bound) = self.earlier_leaf(key).map(|(bound, _)| bound.clone()) else { return };
        let Some(leaves) = self.earlier.as_mut().map(Arc::make_mut) else { return };
        let leaf = leaves.by_bound.remove(&bound).map(Arc::unwrap_or_clone).unwrap_or_default();
        leaves.len -= leaf.len();
        self.earlier.take_if(|it| it.by_bound.is_empty());
        self.extend(leaf);
    }
}

impl<K: Ord + Clone, V: Clone> Extend<(K, V)> for SharedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, items: I) {
        items.into_iter().for_each(|(key, value)| drop(self.insert(key, value)));
    }
}

/// Sorts the items at once, which is faster than inserting each.
impl<K: Ord + Clone, V: Clone> FromIterator<(K, V)> for SharedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(items: I) -> Self {
        let mut sorted = BTreeMap::from_iter(items).into_iter().peekable();
        let mut map = Self::default();
        loop {
            let leaf = BTreeMap::from_iter(sorted.by_ref().take(LEAF_ITEMS_MAX));
            match sorted.peek() {
                Some((bound, _)) => map.add_leaf(bound.clone(), leaf),
                None => return Self { last: leaf, ..map },
            }
        }
    }
}

impl<K, V> HeapBytes for SharedMap<K, V> {
    fn heap_bytes(&self) -> usize {
        tree_bytes::<(K, V)>(self.len())
            + self.earlier.as_ref().map_or(0, |it| it.by_bound.heap_bytes())
    }
}

#[cfg(test)]
mod tests {
    use base::{Entropy, SeededEntropy};

    use super::*;

    #[test]
    fn a_map_and_its_clone_each_behave_like_a_plain_map() {
        for seed in 0..40 {
            let entropy = SeededEntropy::new(seed);
            let model = BTreeMap::from_iter((0..seed).map(|it| (3 * it, it)));
            let mut both = [(); 2].map(|()| (SharedMap::from_iter(model.clone()), model.clone()));
            for step in 0..600 {
                let key = entropy.below(120);
                let (map, model) = &mut both[entropy.below(2) as usize];
                // Maps grow and drain in turn.
                if entropy.below(10) < [8, 1][step / 200 % 2] {
                    assert_eq!(map.insert(key, seed), model.insert(key, seed));
                } else {
                    assert_eq!(map.remove(&key), model.remove(&key));
                }
                let probe = entropy.below(120);
                map.at_or_before_mut(&probe).into_iter().for_each(|(_, value)| *value += 1);
                model.range_mut(..=probe).rev().take(1).for_each(|(_, value)| *value += 1);
                for (map, model) in &both {
                    let keys = (Excluded(key.min(probe)), Included(key.max(probe)));
                    assert!(map.iter().eq(model) && map.len() == model.len());
                    assert!(map.range(keys).rev().eq(model.range(keys).rev()));
                    assert!(map.range(key..).eq(model.range(key..)));
                    assert_eq!(
                        (map.get(&probe), map.first_key_value()),
                        (model.get(&probe), model.first_key_value())
                    );
                }
                if step % 50 == 0 {
                    both[1] = both[0].clone();
                }
            }
        }
    }
}
