//! An ordered map in chunks, of which a checkpoint writes only those that changed. Block indexes,
//! pending entries, consumers and producers' ids are such maps.
//!
//! ```text
//! bound ── chunk { number, items sorted by key }      bound <= every key of the chunk
//! bound ── chunk                                      and > every key of the chunk before
//! ```

use std::ops::{Bound, Range, RangeBounds, RangeInclusive};

use super::checksum::Checksum;
use super::shared_map::SharedMap;
use super::shared_vec::{OVERHEAD_BYTES, SharedVec};
use super::spare;
use crate::data::heap::{HeapBytes, free_if_empty};
use crate::data::steps;

/// A map from `K` to `V` in chunks of at most `MAX` items, with the [`Checksum`] `C`.
#[derive(Clone, Debug)]
pub(crate) struct ChunkMap<K, V, const MAX: usize, C = ()> {
    checksum: C,
    chunks: SharedMap<K, Chunk<K, V>>,
    len: usize,
    /// The total capacity of all chunks, in items.
    capacity: usize,
    number_next: u64,
    /// The bounds of changed chunks. May name a chunk twice, or one that no longer exists.
    changed: Vec<K>,
    /// The numbers of chunks that a checkpoint contains and that no longer exist.
    removed: Vec<u64>,
}

#[derive(Clone, Debug)]
struct Chunk<K, V> {
    number: u64,
    changed: bool,
    /// Whether a checkpoint contains the chunk, perhaps in an older version.
    stored: bool,
    items: SharedVec<(K, V)>,
}

impl<K: Ord + Clone, V: Clone> Chunk<K, V> {
    fn note_change(&mut self, bound: K, changed: &mut Vec<K>) {
        if !std::mem::replace(&mut self.changed, true) {
            changed.push(bound);
        }
    }

    fn positions_of(&self, keys: &RangeInclusive<K>) -> Range<usize> {
        self.items.partition_point(|(key, _)| key < keys.start())
            ..self.items.partition_point(|(key, _)| key <= keys.end())
    }

    /// Changes the items, and keeps the `capacity` of their map up to date.
    fn change<T>(&mut self, capacity: &mut usize, change: impl FnOnce(&mut Vec<(K, V)>) -> T) -> T {
        let len_before = self.items.len();
        *capacity -= self.items.capacity();
        let result = change(&mut self.items);
        if self.items.len() < len_before {
            spare::release(&mut self.items);
        }
        *capacity += self.items.capacity();
        result
    }
}

/// The changes since the last checkpoint.
pub(crate) struct Changes<'a, K, V> {
    /// The changed chunks: the number and all items of each.
    pub(crate) put: Vec<(u64, &'a [(K, V)])>,
    /// The numbers of chunks that no longer exist.
    pub(crate) removed: Vec<u64>,
}

impl<K: Ord + Copy, V, const MAX: usize, C: Default> Default for ChunkMap<K, V, MAX, C> {
    fn default() -> Self {
        Self {
            checksum: C::default(),
            chunks: SharedMap::default(),
            len: 0,
            capacity: 0,
            number_next: 0,
            changed: Vec::new(),
            removed: Vec::new(),
        }
    }
}

impl<K: Ord + Copy, V: Clone, const MAX: usize, C: Checksum<K, V>> ChunkMap<K, V, MAX, C> {
    /// A copy that no checkpoint contains yet.
    pub(crate) fn copy(&self) -> Self {
        let mut copy = Self::default();
        for (key, value) in self.iter() {
            copy.insert(*key, value.clone());
        }
        copy
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        steps::count();
        let (_, chunk) = self.chunks.at_or_before(key)?;
        let at = chunk.items.binary_search_by(|(mine, _)| mine.cmp(key)).ok()?;
        Some(&chunk.items[at].1)
    }

    /// Changes the value of a key, if it has one.
    pub(crate) fn change<T>(&mut self, key: &K, change: impl FnOnce(&mut V) -> T) -> Option<T> {
        let (bound, chunk, at) = find(&mut self.chunks, key)?;
        chunk.note_change(bound, &mut self.changed);
        let value = &mut chunk.items[at].1;
        self.checksum.subtract(key, value);
        let result = change(value);
        self.checksum.add(key, value);
        Some(result)
    }

    /// Replaces the value of each key in a range, without a search for each.
    pub(crate) fn change_within(
        &mut self,
        keys: &RangeInclusive<K>,
        mut change: impl FnMut(K, V) -> V,
    ) where
        V: Copy + PartialEq,
    {
        for bound in &self.bounds_within(self.bound_of(*keys.start())..=*keys.end()) {
            let chunk = self.chunks.get_mut(bound).expect("it was just found");
            for at in chunk.positions_of(keys) {
                steps::count();
                let (key, before) = chunk.items[at];
                let after = change(key, before);
                if after != before {
                    self.checksum.subtract(&key, &before);
                    self.checksum.add(&key, &after);
                    chunk.items[at].1 = after;
                    chunk.note_change(*bound, &mut self.changed);
                }
            }
        }
    }

    /// Removes the items that `keeps` refuses, in one pass over the whole map.
    pub(crate) fn retain(&mut self, mut keeps: impl FnMut(&K, &V) -> bool) {
        let mut emptied = Vec::new();
        for bound in &self.bounds_within(..) {
            let chunk = self.chunks.get_mut(bound).expect("it was just found");
            let len_before = self.len;
            chunk.change(&mut self.capacity, |items| {
                for (key, value) in items.extract_if(.., |(key, value)| !keeps(key, value)) {
                    self.checksum.subtract(&key, &value);
                    self.len -= 1;
                }
            });
            steps::count();
            if chunk.items.is_empty() {
                emptied.push(*bound);
            } else if self.len < len_before {
                chunk.note_change(*bound, &mut self.changed);
            }
        }
        emptied.iter().for_each(|bound| drop(self.drop_chunk(bound)));
    }

    fn bounds_within(&self, keys: impl RangeBounds<K>) -> Vec<K> {
        self.chunks.range(keys).map(|(bound, _)| *bound).collect()
    }

    /// The number of keys in a range. It takes one step for each chunk.
    pub(crate) fn count_within(&self, keys: &RangeInclusive<K>) -> usize {
        let mut chunks =
            self.chunks.range(self.bound_of(*keys.start())..=*keys.end()).map(|(_, it)| it);
        let ends = [chunks.next(), chunks.next_back()].into_iter().flatten();
        let between = chunks.inspect(|_| steps::count()).map(|chunk| chunk.items.len());
        ends.map(|chunk| chunk.positions_of(keys).len()).chain(between).sum()
    }

    /// The bound of the chunk to which a key belongs, or the key itself if it lies below all chunks.
    fn bound_of(&self, key: K) -> K {
        self.chunks.at_or_before(&key).map_or(key, |(bound, _)| *bound)
    }

    pub(crate) fn checksum(&self) -> C {
        self.checksum
    }

    /// The value of a key, to change only what checkpoints and the checksum leave out: its chunk
    /// doesn't count as changed.
    pub(crate) fn get_unstored_mut(&mut self, key: &K) -> Option<&mut V> {
        let (_, chunk, at) = find(&mut self.chunks, key)?;
        Some(&mut chunk.items[at].1)
    }

    /// The last item with a key up to `key`.
    pub(crate) fn at_or_before(&self, key: &K) -> Option<(&K, &V)> {
        self.back_from(*key).next()
    }

    pub(crate) fn first(&self) -> Option<(&K, &V)> {
        self.iter().next()
    }

    pub(crate) fn last(&self) -> Option<(&K, &V)> {
        self.chunks.values().next_back()?.items.last().map(|(key, value)| (key, value))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.chunks.values().flat_map(|chunk| chunk.items.iter()).map(|(key, value)| {
            steps::count();
            (key, value)
        })
    }

    /// The items from `from` on, in ascending order.
    pub(crate) fn from(&self, from: K) -> impl Iterator<Item = (&K, &V)> {
        self.chunks
            .range(self.bound_of(from)..)
            .flat_map(move |(_, chunk)| {
                &chunk.items[chunk.items.partition_point(|(key, _)| *key < from)..]
            })
            .map(|(key, value)| {
                steps::count();
                (key, value)
            })
    }

    /// The items up to `to`, in descending order.
    pub(crate) fn back_from(&self, to: K) -> impl Iterator<Item = (&K, &V)> {
        self.chunks
            .range(..=to)
            .rev()
            .flat_map(move |(_, chunk)| {
                chunk.items[..chunk.items.partition_point(|(key, _)| *key <= to)].iter().rev()
            })
            .map(|(key, value)| (key, value))
    }

    /// Sets the value of a key, and returns the one it replaces.
    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        steps::count();
        self.checksum.add(&key, &value);
        if self.chunks.first_key_value().is_none_or(|(bound, _)| key < *bound) {
            self.first_bound_at(key);
        }
        let (&bound, chunk) =
            self.chunks.at_or_before_mut(&key).expect("the first bound is low enough");
        chunk.note_change(bound, &mut self.changed);
        // Most keys arrive in order, and need no search.
        let is_greatest = chunk.items.last().is_none_or(|(greatest, _)| *greatest < key);
        let place = if is_greatest {
            Err(chunk.items.len())
        } else {
            chunk.items.binary_search_by(|(mine, _)| mine.cmp(&key))
        };
        match place {
            Ok(at) => {
                self.checksum.subtract(&key, &chunk.items[at].1);
                return Some(std::mem::replace(&mut chunk.items[at].1, value));
            }
            Err(at) if chunk.items.len() < MAX => {
                chunk.change(&mut self.capacity, |items| items.insert(at, (key, value)));
            }
            Err(at) => self.insert_split(bound, at, (key, value)),
        }
        self.len += 1;
        None
    }

    /// Lowers the bound of the first chunk to `key`, which is below every bound; creates a chunk if
    /// there is none.
    fn first_bound_at(&mut self, key: K) {
        let first = self.chunks.first_key_value().map(|(bound, _)| *bound);
        match first.and_then(|bound| self.chunks.remove(&bound)) {
            Some(mut chunk) => {
                chunk.changed = true;
                self.changed.push(key);
                self.chunks.insert(key, chunk);
            }
            None => self.add_chunk(key, Vec::new()),
        }
    }

    fn add_chunk(&mut self, bound: K, items: Vec<(K, V)>) {
        self.capacity += items.capacity();
        let chunk =
            Chunk { number: self.number_next, changed: true, stored: false, items: items.into() };
        self.number_next += 1;
        self.changed.push(bound);
        self.chunks.insert(bound, chunk);
    }

    /// Splits a full chunk to insert an item: in the middle, or behind its last item if the new key
    /// is greater.
    fn insert_split(&mut self, bound: K, at: usize, item: (K, V)) {
        let chunk = self.chunks.get_mut(&bound).expect("the caller found it");
        if at == chunk.items.len() {
            return self.add_chunk(item.0, vec![item]);
        }
        let mut upper = chunk.items.split_off(MAX / 2);
        if at < MAX / 2 {
            chunk.items.insert(at, item);
        } else {
            upper.insert(at - MAX / 2, item);
        }
        self.add_chunk(upper[0].0, upper);
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        steps::count();
        let (bound, chunk) = self.chunks.at_or_before_mut(key)?;
        let bound = *bound;
        let at = chunk.items.binary_search_by(|(mine, _)| mine.cmp(key)).ok()?;
        let (_, value) = chunk.change(&mut self.capacity, |items| items.remove(at));
        self.len -= 1;
        self.checksum.subtract(key, &value);
        chunk.note_change(bound, &mut self.changed);
        let left = chunk.items.len();
        if left == 0 {
            self.drop_chunk(&bound);
        } else if left <= MAX / 8 {
            self.merge(bound);
        }
        Some(value)
    }

    fn drop_chunk(&mut self, bound: &K) -> Vec<(K, V)> {
        let chunk = self.chunks.remove(bound).expect("the caller found it");
        self.capacity -= chunk.items.capacity();
        free_if_empty(&mut self.chunks);
        if chunk.stored {
            self.removed.push(chunk.number);
        }
        chunk.items.into_vec()
    }

    /// Merges the next chunk into the small chunk at `bound`, if the next chunk is at most half full.
    fn merge(&mut self, bound: K) {
        let after = (Bound::Excluded(bound), Bound::Unbounded);
        let Some((next, chunk)) = self.chunks.range(after).next() else { return };
        if chunk.items.len() > MAX / 2 {
            return;
        }
        let next = *next;
        let items = self.drop_chunk(&next);
        let chunk = self.chunks.get_mut(&bound).expect("the caller found it");
        chunk.change(&mut self.capacity, |own| own.extend(items));
    }

    /// Adds a chunk of a checkpoint. Returns `false` unless its items are sorted and don't overlap
    /// with another chunk.
    pub(crate) fn load(&mut self, number: u64, items: Vec<(K, V)>) -> bool {
        let sorted = items.windows(2).all(|pair| pair[0].0 < pair[1].0);
        let (Some((first, _)), Some((last, _))) = (items.first(), items.last()) else {
            return false;
        };
        let first = *first;
        let last = *last;
        let before = self.chunks.at_or_before(&last);
        let apart =
            before.is_none_or(|(_, chunk)| chunk.items.last().is_some_and(|(key, _)| *key < first));
        if !sorted || !apart || items.len() > MAX {
            return false;
        }
        self.len += items.len();
        items.iter().for_each(|(key, value)| self.checksum.add(key, value));
        self.capacity += items.capacity();
        self.number_next = self.number_next.max(number.saturating_add(1));
        self.chunks
            .insert(first, Chunk { number, changed: false, stored: true, items: items.into() });
        true
    }

    /// The changes since the last call, which then count as stored. The cost is proportional to the
    /// changes.
    pub(crate) fn take_changes(&mut self) -> Changes<'_, K, V> {
        let mut bounds = std::mem::take(&mut self.changed);
        bounds.retain(|bound| match self.chunks.get_mut(bound) {
            Some(chunk) if chunk.changed => {
                chunk.changed = false;
                chunk.stored = true;
                true
            }
            _ => false,
        });
        let put = bounds
            .iter()
            .filter_map(|bound| self.chunks.get(bound))
            .map(|chunk| (chunk.number, &chunk.items[..]))
            .collect();
        Changes { put, removed: std::mem::take(&mut self.removed) }
    }
}

/// The chunk that contains a key, its bound, and the position of the key in it.
fn find<'a, K: Ord + Copy, V: Clone>(
    chunks: &'a mut SharedMap<K, Chunk<K, V>>,
    key: &K,
) -> Option<(K, &'a mut Chunk<K, V>, usize)> {
    steps::count();
    let (bound, chunk) = chunks.at_or_before_mut(key)?;
    let at = chunk.items.binary_search_by(|(mine, _)| mine.cmp(key)).ok()?;
    Some((*bound, chunk, at))
}

impl<K, V, const MAX: usize, C> HeapBytes for ChunkMap<K, V, MAX, C> {
    fn heap_bytes(&self) -> usize {
        self.capacity * size_of::<(K, V)>()
            + self.chunks.heap_bytes()
            + self.chunks.len() * OVERHEAD_BYTES
            + self.changed.heap_bytes()
            + self.removed.heap_bytes()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use base::{Entropy, SeededEntropy};

    use super::*;
    use crate::data::containers::checksum::HashSum;

    type Small = ChunkMap<u64, u64, 8, HashSum>;

    fn agree(map: &Small, model: &BTreeMap<u64, u64>) {
        assert!(map.iter().eq(model.iter()));
        assert_eq!(map.len(), model.len());
        for probe in [0, 50, 100, 199] {
            assert!(map.from(probe).eq(model.range(probe..)));
            assert_eq!(
                map.count_within(&(probe..=probe + 30)),
                model.range(probe..=probe + 30).count()
            );
            assert!(map.back_from(probe).eq(model.range(..=probe).rev()));
        }
        assert_eq!((map.first(), map.last()), (model.first_key_value(), model.last_key_value()));
    }

    #[test]
    fn random_changes_agree_with_a_plain_map() {
        for seed in 0..50 {
            let random = SeededEntropy::new(seed);
            let mut map = Small::default();
            let mut model = BTreeMap::new();
            for step in 0..500 {
                let key = random.below(200);
                match random.below(5) {
                    0..=2 => assert_eq!(map.insert(key, step), model.insert(key, step)),
                    3 => assert_eq!(map.remove(&key), model.remove(&key)),
                    _ => assert_eq!(map.change(&key, |it| *it), model.get(&key).copied()),
                }
                assert_eq!(map.get(&key), model.get(&key));
                assert!(map.chunks.values().all(|chunk| (1..=8).contains(&chunk.items.len())));
            }
            agree(&map, &model);
        }
    }

    #[test]
    fn the_changes_suffice_to_rebuild_the_map() {
        for seed in 0..50 {
            let random = SeededEntropy::new(seed);
            let mut map = Small::default();
            let mut stored = BTreeMap::new();
            for round in 0..30 {
                for _ in 0..random.below(20) {
                    let key = random.below(200);
                    if random.below(2) == 0 {
                        map.insert(key, round);
                    } else {
                        map.remove(&key);
                    }
                }
                let first = random.below(200);
                map.change_within(&(first..=first + 20), |_, value| value | 1);
                if random.below(5) == 0 {
                    map.retain(|key, _| !(first..first + 50).contains(key));
                }
                let changes = map.take_changes();
                for (number, items) in changes.put {
                    stored.insert(number, items.to_vec());
                }
                for number in changes.removed {
                    assert!(stored.remove(&number).is_some());
                }
                let mut loaded = Small::default();
                assert!(stored.iter().all(|(number, items)| loaded.load(*number, items.clone())));
                assert!(loaded.iter().eq(map.iter()));
                assert_eq!(loaded.checksum(), map.checksum());
                if random.below(4) == 0 {
                    map = loaded;
                }
            }
        }
    }

    #[test]
    fn a_change_costs_one_chunk() {
        let mut map = Small::default();
        for key in 0..10_000 {
            assert_eq!(map.insert(key, 0), None);
        }
        assert_eq!(map.take_changes().put.len(), 1250);
        assert_eq!(map.change(&5_000, |it| *it), Some(0));
        let changes = map.take_changes();
        assert_eq!((changes.put.len(), changes.removed.len()), (1, 0));
        assert_eq!(map.get_unstored_mut(&5_000), Some(&mut 0));
        assert!(map.take_changes().put.is_empty());
    }

    #[test]
    fn overlapping_chunks_are_refused() {
        let mut map = Small::default();
        assert!(map.load(0, vec![(1, 0), (5, 0)]));
        assert!(!map.load(1, vec![(4, 0), (6, 0)]));
        assert!(!map.load(1, vec![(0, 0), (9, 0)]));
        assert!(!map.load(1, vec![(9, 0), (8, 0)]));
        assert!(!map.load(1, vec![]));
        assert!(map.load(1, vec![(6, 0)]));
    }
}
