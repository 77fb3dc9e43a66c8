//! A queue of numbers that a checkpoint saves in chunks, so that a change at either end costs one chunk.

use std::ops::RangeInclusive;

use super::checksum::{HashSum, Summand, hash_of};
use super::chunks::ChunkMap;

/// The most items in one chunk of a [`NumberQueue`]. A checkpoint writes each changed chunk as a whole.
const CHUNK_ITEMS: usize = 128;

/// A FIFO queue of numbers. The key of each number is its *place*, and places ascend in the order of arrival.
pub(crate) type NumberQueue = ChunkMap<u64, u64, CHUNK_ITEMS, HashSum>;

impl NumberQueue {
    /// Appends a number to the queue, and returns its place: the key under which it is stored.
    pub(in crate::data) fn push_back(&mut self, number: u64) -> u64 {
        self.push_back_within(&(0..=u64::MAX), number)
    }

    /// As [`NumberQueue::push_back`], for a part of the queue that has a range of places to itself.
    pub(in crate::data) fn push_back_within(
        &mut self,
        places: &RangeInclusive<u64>,
        number: u64,
    ) -> u64 {
        let behind_last = self.at_or_before(places.end()).map_or(0, |(last, _)| last + 1);
        let place = behind_last.max(*places.start());
        self.insert(place, number);
        place
    }

    pub(in crate::data) fn pop_front(&mut self) -> Option<u64> {
        let place = *self.first()?.0;
        self.remove(&place)
    }

    pub(in crate::data) fn numbers(&self) -> impl Iterator<Item = u64> {
        self.iter().map(|(_, number)| *number)
    }

    /// Keeps at most the last `count` numbers.
    pub(in crate::data) fn keep_last(&mut self, count: u64) {
        while self.len() as u64 > count {
            self.pop_front();
        }
    }
}

/// The hash ignores the place, because replicas may have the same numbers in different places. A FAIRBY key can
/// join the line and leave it again during a trim that goes block by block, but not during one that removes a
/// folded page.
impl Summand<u64> for u64 {
    fn hash_with(&self, _place: &u64) -> u64 {
        hash_of([*self])
    }
}
