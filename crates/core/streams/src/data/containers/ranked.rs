//! A sorted list that also finds an item by its rank. No result depends on how it is cut into chunks,
//! which differs between replicas.

use std::ops::Range;

use super::spare;
use crate::data::heap::HeapBytes;
use crate::data::steps;

/// A change moves up to a chunk of items, and a rank adds up the lengths of all chunks.
const CHUNK_ITEMS_MAX: usize = 512;

/// A smaller chunk is merged with a neighbour, so that there are few of them.
const CHUNK_ITEMS_MIN: usize = CHUNK_ITEMS_MAX / 4;

/// Distinct items in ascending order.
#[derive(Clone, Debug)]
pub(crate) struct Ranked<T> {
    /// None is empty.
    chunks: Vec<Vec<T>>,
}

impl<T> Ranked<T> {
    pub(crate) fn new() -> Self {
        Self { chunks: Vec::new() }
    }

    /// The bytes on the heap, if the list has `len` items.
    pub(crate) fn heap_bytes(&self, len: usize) -> usize {
        let items_bytes = match &self.chunks[..] {
            [] => 0,
            [only] => only.heap_bytes(),
            // Chunks are between half full and full.
            _ => len * size_of::<T>() * 4 / 3,
        };
        self.chunks.heap_bytes() + items_bytes
    }

    pub(crate) fn last(&self) -> Option<&T> {
        self.chunks.last()?.last()
    }

    /// The number of leading items for which `is_before` holds. It must hold for no item after those.
    pub(crate) fn rank(&self, is_before: impl Fn(&T) -> bool) -> usize {
        let (chunk, offset) = self.place(is_before);
        self.chunks[..chunk].iter().map(Vec::len).sum::<usize>() + offset
    }

    /// The first item for which `is_before` doesn't hold.
    pub(crate) fn first_from(&self, is_before: impl Fn(&T) -> bool) -> Option<&T> {
        let (chunk, offset) = self.place(is_before);
        self.chunks.get(chunk)?.get(offset)
    }

    /// All items. Unlike [`Self::range`], this reaches either end without visiting the other chunks.
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &T> + use<'_, T> {
        self.chunks.iter().flatten().inspect(|_| steps::count())
    }

    /// The items with these ranks, as far as they exist.
    pub(crate) fn range(
        &self,
        ranks: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = &T> + use<'_, T> {
        let mut slices = Vec::new();
        let mut first = 0;
        for chunk in &self.chunks {
            if first >= ranks.end {
                break;
            }
            let start = ranks.start.saturating_sub(first);
            let end = chunk.len().min(ranks.end - first);
            if start < end {
                slices.push(&chunk[start..end]);
            }
            first += chunk.len();
        }
        slices.into_iter().flatten().inspect(|_| steps::count())
    }

    /// The items with these ranks, which must exist. The lengths of the chunks are added up only once.
    pub(crate) fn at<R: Iterator<Item = usize>>(
        &self,
        ranks: R,
    ) -> impl Iterator<Item = &T> + use<'_, T, R> {
        let mut ends = Vec::with_capacity(self.chunks.len());
        for chunk in &self.chunks {
            ends.push(ends.last().unwrap_or(&0) + chunk.len());
        }
        ranks.map(move |rank| {
            steps::count();
            let at = ends.partition_point(|end| *end <= rank);
            let chunk = &self.chunks[at];
            &chunk[rank + chunk.len() - ends[at]]
        })
    }

    /// Adds an item that the list lacks. `is_less` gives the order of the list.
    pub(crate) fn insert(&mut self, item: T, is_less: impl Fn(&T, &T) -> bool) {
        let (at, offset) = self.place(|other| is_less(other, &item));
        let Some(chunk) = self.chunks.get_mut(at) else {
            self.chunks = vec![vec![item]];
            return;
        };
        spare::reserve_one(chunk);
        chunk.insert(offset, item);
        self.split_if_full(at);
    }

    /// Removes the first item for which `is_before` doesn't hold. There must be one.
    pub(crate) fn remove(&mut self, is_before: impl Fn(&T) -> bool) -> T {
        let (at, offset) = self.place(is_before);
        let removed = self.chunks[at].remove(offset);
        spare::release(&mut self.chunks[at]);
        if self.chunks[at].len() < CHUNK_ITEMS_MIN {
            self.merge(at);
        }
        removed
    }

    fn merge(&mut self, at: usize) {
        if self.chunks.len() > 1 {
            let lower = at.saturating_sub(1);
            let upper = self.chunks.remove(lower + 1);
            self.chunks[lower].reserve_exact(upper.len());
            self.chunks[lower].extend(upper);
            self.split_if_full(lower);
        } else if self.chunks[at].is_empty() {
            self.chunks.clear();
        }
    }

    /// The chunk of the first item that is not before the place, and its offset there. Behind all
    /// items, the end of the last chunk.
    fn place(&self, is_before: impl Fn(&T) -> bool) -> (usize, usize) {
        steps::count();
        let passed = self.chunks.partition_point(|chunk| chunk.last().is_some_and(&is_before));
        let at = passed.min(self.chunks.len().saturating_sub(1));
        (at, self.chunks.get(at).map_or(0, |chunk| chunk.partition_point(is_before)))
    }

    fn split_if_full(&mut self, at: usize) {
        let chunk = &mut self.chunks[at];
        if chunk.len() >= CHUNK_ITEMS_MAX {
            let upper = chunk.split_off(chunk.len() / 2);
            // Ascending items never fill it again.
            chunk.shrink_to_fit();
            self.chunks.insert(at + 1, upper);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use base::{Entropy, SeededEntropy};

    use super::*;

    #[test]
    fn ranks_are_those_of_a_sorted_set_while_it_grows_and_shrinks() {
        let entropy = SeededEntropy::new(1);
        let mut list = Ranked::new();
        let mut model = BTreeSet::new();
        for step in 0..30_000 {
            let item = entropy.below(4000);
            let is_growing = step < 10_000;
            if is_growing && model.insert(item) {
                list.insert(item, u64::lt);
            } else if !is_growing && model.remove(&item) {
                assert_eq!(list.remove(|other| *other < item), item);
            }
            if step % 50 == 0 {
                let rank = model.range(..item).count();
                assert_eq!(list.rank(|other| *other < item), rank);
                assert!(list.range(rank..rank + 600).eq(model.range(item..).take(600)));
                assert_eq!(list.last(), model.last());
                assert!(list.chunks.len() <= 1 + model.len() / CHUNK_ITEMS_MIN);
            }
        }
        model.iter().for_each(|item| assert_eq!(list.remove(|other| other < item), *item));
        assert!(list.chunks.is_empty());
    }
}
