//! A sorted list that also finds an item by its rank. No result depends on how it is cut into chunks,
//! which differs between replicas.

use std::ops::Range;

use super::shared_vec::{OVERHEAD_BYTES, SharedVec};
use super::spare;
use crate::data::heap::HeapBytes;
use crate::data::steps;

/// Limits the cost of an insertion or removal, which may move all items of a chunk.
const CHUNK_ITEMS_MAX: usize = 512;

/// A chunk with fewer items is merged with a neighbour, to keep the number of chunks low.
const CHUNK_ITEMS_MIN: usize = CHUNK_ITEMS_MAX / 4;

/// Distinct items in ascending order.
#[derive(Clone, Debug)]
pub(crate) struct Ranked<T> {
    /// No chunk is empty.
    chunks: Vec<Chunk<T>>,
}

#[derive(Clone, Debug)]
struct Chunk<T> {
    items: SharedVec<T>,
    /// A node of a Fenwick tree: for the chunk at `i`, the number of items in the chunks from `i & (i + 1)`
    /// up to `i`.
    partial_sum: usize,
}

impl<T> Chunk<T> {
    fn of(items: Vec<T>) -> Self {
        Self { partial_sum: items.len(), items: items.into() }
    }
}

impl<T: Clone> Ranked<T> {
    pub(crate) fn new() -> Self {
        Self { chunks: Vec::new() }
    }

    pub(crate) fn of_sorted(items: &[T]) -> Self {
        let chunks = items.chunks(CHUNK_ITEMS_MAX / 2).map(|items| Chunk::of(items.to_vec()));
        let mut list = Self { chunks: chunks.collect() };
        list.sum_from(0);
        list
    }

    /// The bytes on the heap, if the list has `len` items.
    pub(crate) fn heap_bytes(&self, len: usize) -> usize {
        let items_bytes = match &self.chunks[..] {
            [] => 0,
            [only] => only.items.heap_bytes(),
            // Chunks are between half full and full.
            _ => len * size_of::<T>() * 4 / 3,
        };
        self.chunks.heap_bytes() + self.chunks.len() * OVERHEAD_BYTES + items_bytes
    }

    pub(crate) fn last(&self) -> Option<&T> {
        self.chunks.last()?.items.last()
    }

    /// The number of leading items for which `is_before` holds. It must hold for no item after those.
    pub(crate) fn rank(&self, is_before: impl Fn(&T) -> bool) -> usize {
        let (chunk, offset) = self.place(is_before);
        self.count_before(chunk) + offset
    }

    /// The first item for which `is_before` doesn't hold.
    pub(crate) fn first_from(&self, is_before: impl Fn(&T) -> bool) -> Option<&T> {
        let (chunk, offset) = self.place(is_before);
        self.chunks.get(chunk)?.items.get(offset)
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &T> + use<'_, T> {
        self.chunks.iter().flat_map(|chunk| chunk.items.iter()).inspect(|_| steps::count())
    }

    /// The items from the first one for which `is_before` doesn't hold.
    pub(crate) fn from<F: Fn(&T) -> bool>(
        &self,
        is_before: F,
    ) -> impl Iterator<Item = &T> + use<'_, T, F> {
        let (chunk, mut offset) = self.place(is_before);
        let items = self.chunks[chunk..]
            .iter()
            .flat_map(move |it| &it.items[std::mem::take(&mut offset)..]);
        items.inspect(|_| steps::count())
    }

    /// The items with these ranks, as far as they exist.
    pub(crate) fn range(
        &self,
        ranks: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = &T> + use<'_, T> {
        let mut slices = Vec::new();
        let (start_chunk, start_offset) = self.place_of_rank(ranks.start);
        let mut first = ranks.start - start_offset;
        for Chunk { items: chunk, .. } in &self.chunks[start_chunk..] {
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

    /// The items with these ranks, which must exist.
    pub(crate) fn at<R: Iterator<Item = usize>>(
        &self,
        ranks: R,
    ) -> impl Iterator<Item = &T> + use<'_, T, R> {
        ranks.map(|rank| {
            let (chunk, offset) = self.place_of_rank(rank);
            &self.chunks[chunk].items[offset]
        })
    }

    /// Adds an item that the list lacks. `is_less` gives the order of the list.
    pub(crate) fn insert(&mut self, item: T, is_less: impl Fn(&T, &T) -> bool) {
        let (at, offset) = match self.chunks.last() {
            // Most items arrive in order.
            Some(last) if last.items.last().is_some_and(|it| is_less(it, &item)) => {
                (self.chunks.len() - 1, last.items.len())
            }
            Some(_) | None => self.place(|other| is_less(other, &item)),
        };
        let Some(Chunk { items: chunk, .. }) = self.chunks.get_mut(at) else {
            self.chunks = vec![Chunk::of(vec![item])];
            return;
        };
        let chunk = &mut **chunk;
        spare::reserve_one(chunk);
        chunk.insert(offset, item);
        self.add_to_sums(at, 1);
        self.split_if_full(at);
    }

    /// Removes the first item for which `is_before` doesn't hold. There must be one.
    pub(crate) fn remove(&mut self, is_before: impl Fn(&T) -> bool) -> T {
        let (at, offset) = self.place(is_before);
        let removed = self.chunks[at].items.remove(offset);
        self.add_to_sums(at, -1);
        spare::release(&mut self.chunks[at].items);
        if self.chunks[at].items.len() < CHUNK_ITEMS_MIN {
            self.merge(at);
        }
        removed
    }

    fn merge(&mut self, at: usize) {
        if self.chunks.len() > 1 {
            let lower = at.saturating_sub(1);
            let upper = self.chunks.remove(lower + 1).items.into_vec();
            self.chunks[lower].items.reserve_exact(upper.len());
            self.chunks[lower].items.extend(upper);
            self.sum_from(lower);
            self.split_if_full(lower);
        } else if self.chunks[at].items.is_empty() {
            self.chunks.clear();
        }
    }

    /// The chunk index and offset of the first item for which `is_before` is false. If there is no such item,
    /// returns the end of the last chunk.
    fn place(&self, is_before: impl Fn(&T) -> bool) -> (usize, usize) {
        steps::count();
        let passed =
            self.chunks.partition_point(|chunk| chunk.items.last().is_some_and(&is_before));
        let at = passed.min(self.chunks.len().saturating_sub(1));
        (at, self.chunks.get(at).map_or(0, |chunk| chunk.items.partition_point(is_before)))
    }

    /// The chunk index and offset of the item with this rank. If the rank is past the last item, the index is
    /// the number of chunks.
    fn place_of_rank(&self, mut rank: usize) -> (usize, usize) {
        steps::count();
        let mut passed = 0;
        for bit in (0..=self.chunks.len().max(1).ilog2()).rev() {
            let further = passed + (1 << bit);
            if let Some(rest) =
                self.chunks.get(further - 1).and_then(|it| rank.checked_sub(it.partial_sum))
            {
                passed = further;
                rank = rest;
            }
        }
        (passed, rank)
    }

    /// The number of items in the chunks before this one.
    fn count_before(&self, mut chunk: usize) -> usize {
        let mut count = 0;
        while chunk > 0 {
            count += self.chunks[chunk - 1].partial_sum;
            chunk &= chunk - 1;
        }
        count
    }

    fn add_to_sums(&mut self, mut at: usize, difference: isize) {
        while let Some(chunk) = self.chunks.get_mut(at) {
            chunk.partial_sum = chunk.partial_sum.wrapping_add_signed(difference);
            at |= at + 1;
        }
    }

    /// Works out the partial sums anew, after the chunks from `first` on have moved.
    fn sum_from(&mut self, first: usize) {
        for at in first..self.chunks.len() {
            let children =
                (0..at.trailing_ones()).map(|bit| self.chunks[at - (1 << bit)].partial_sum);
            self.chunks[at].partial_sum = self.chunks[at].items.len() + children.sum::<usize>();
        }
    }

    fn split_if_full(&mut self, at: usize) {
        if self.chunks[at].items.len() >= CHUNK_ITEMS_MAX {
            let chunk = &mut *self.chunks[at].items;
            let upper = chunk.split_off(chunk.len() / 2);
            // Ascending items never fill it again.
            chunk.shrink_to_fit();
            self.chunks.insert(at + 1, Chunk::of(upper));
            self.sum_from(at);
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
                assert!(list.from(|other| *other < item).eq(model.range(item..)));
                assert_eq!(list.last(), model.last());
                assert!(list.chunks.len() <= 1 + model.len() / CHUNK_ITEMS_MIN);
            }
        }
        model.iter().for_each(|item| assert_eq!(list.remove(|other| other < item), *item));
        assert!(list.chunks.is_empty());
    }
}
