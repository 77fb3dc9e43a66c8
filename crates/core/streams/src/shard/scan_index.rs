//! The order in which SCAN visits keys: by a hash of the key, so that a position stays valid when
//! keys are added or removed. Derived from the keys, never stored.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use xxhash_rust::xxh3::xxh3_64;

use crate::api::id::StreamNumber;
use crate::data::heap::HeapBytes;

/// The size of a position in bits. Together with the number of a shard, which has 14 bits, it fits
/// the 53 bits of a floating-point number: some clients have no 64-bit integers.
pub const SCAN_POSITION_BITS: u32 = 39;

fn position_of(key: &[u8]) -> u64 {
    xxh3_64(key) >> (u64::BITS - SCAN_POSITION_BITS)
}

/// How many low bits of a stream's number are packed into one `u64` with its SCAN position.
const LOW_BITS: u32 = u64::BITS - SCAN_POSITION_BITS;

/// The streams of a shard, ordered by the SCAN positions of their keys. Each stream is one `u64` in a set, and
/// the high bits of its number select the set. A shard needs one more set for every 33 million streams it
/// creates.
#[derive(Clone, Debug, Default)]
pub(crate) struct ScanIndex {
    /// No set is empty.
    sets: BTreeMap<u64, BTreeSet<u64>>,
}

/// Returns the high bits of `number`, which select the set, and a word that packs `position` with the low bits.
fn pack(position: u64, number: StreamNumber) -> (u64, u64) {
    (number.0 >> LOW_BITS, position << LOW_BITS | low_bits(number.0))
}

fn unpack(high: u64, word: u64) -> (u64, StreamNumber) {
    (word >> LOW_BITS, StreamNumber(high << LOW_BITS | low_bits(word)))
}

fn low_bits(word: u64) -> u64 {
    word % (1 << LOW_BITS)
}

impl ScanIndex {
    /// Builds the index from all `keys` at once, which is faster than inserting each.
    pub(crate) fn of<'a>(keys: impl Iterator<Item = (&'a [u8], StreamNumber)>) -> Self {
        let mut lists: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
        for (high, word) in keys.map(|(key, number)| pack(position_of(key), number)) {
            lists.entry(high).or_default().push(word);
        }
        let mut index = Self::default();
        lists.into_iter().for_each(|(high, words)| index.add_set(high, words));
        index
    }

    /// The streams that meet a condition, and the others.
    pub(crate) fn partition(self, meets: impl Fn(&StreamNumber) -> bool) -> (Self, Self) {
        let mut met = Self::default();
        let mut others = Self::default();
        for (high, set) in self.sets {
            let (yes, no) = set.into_iter().partition(|word| meets(&unpack(high, *word).1));
            met.add_set(high, yes);
            others.add_set(high, no);
        }
        (met, others)
    }

    fn add_set(&mut self, high: u64, words: Vec<u64>) {
        if !words.is_empty() {
            self.sets.insert(high, BTreeSet::from_iter(words));
        }
    }

    pub(crate) fn insert(&mut self, key: &[u8], number: StreamNumber) {
        let (high, word) = pack(position_of(key), number);
        self.sets.entry(high).or_default().insert(word);
    }

    pub(crate) fn remove(&mut self, key: &[u8], number: StreamNumber) {
        let (high, word) = pack(position_of(key), number);
        if self.sets.get_mut(&high).is_some_and(|set| set.remove(&word) && set.is_empty()) {
            self.sets.remove(&high);
        }
    }

    /// The positions and streams from `position` on, in order.
    pub(crate) fn from(&self, position: u64) -> impl Iterator<Item = (u64, StreamNumber)> {
        // A client's cursor may be beyond all positions.
        let sets = self.sets.iter().filter(|_| position >> SCAN_POSITION_BITS == 0);
        let mut rests: Vec<_> = sets
            .map(|(high, set)| set.range(position << LOW_BITS..).map(|word| unpack(*high, *word)))
            .collect();
        let firsts = rests.iter_mut().enumerate();
        let mut heads: BinaryHeap<_> =
            firsts.filter_map(|(at, rest)| Some(Reverse((rest.next()?, at)))).collect();
        std::iter::from_fn(move || {
            let Reverse((least, at)) = heads.pop()?;
            heads.extend(rests[at].next().map(|next| Reverse((next, at))));
            Some(least)
        })
    }
}

impl HeapBytes for ScanIndex {
    fn heap_bytes(&self) -> usize {
        self.sets.heap_bytes() + self.sets.values().map(BTreeSet::heap_bytes).sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use base::{Entropy, SeededEntropy};

    use super::*;

    type Streams = BTreeMap<StreamNumber, [u8; 1]>;

    fn assert_lists(index: &ScanIndex, streams: &Streams) {
        let all: BTreeSet<_> = streams.iter().map(|(it, key)| (position_of(key), *it)).collect();
        let starts = all.iter().flat_map(|(position, _)| [*position, position + 1]);
        for start in starts.chain([0, 1 << SCAN_POSITION_BITS, u64::MAX]) {
            let expected = all.range((start, StreamNumber(0))..).copied();
            assert!(index.from(start).eq(expected), "from {start}");
        }
        assert!(!index.sets.values().any(BTreeSet::is_empty));
    }

    /// The keys are few, so streams of different sets share positions.
    #[test]
    fn streams_are_in_order_of_position_and_number_however_great_their_numbers() {
        let by = SeededEntropy::new(1);
        let mut index = ScanIndex::default();
        let mut streams = Streams::new();
        for _ in 0..500 {
            let base = [0, (1 << LOW_BITS) - 2, 7 << LOW_BITS, u64::MAX - 3][by.below(4) as usize];
            let number = StreamNumber(base + by.below(4));
            let key = [by.below(8) as u8];
            if let Some(key) = streams.remove(&number) {
                index.remove(&key, number);
            } else {
                index.insert(&key, number);
                streams.insert(number, key);
            }
            assert_lists(&index, &streams);
            let at_once = ScanIndex::of(streams.iter().map(|(it, key)| (&key[..], *it)));
            let (upper, lower) = at_once.partition(|it| *it >= number);
            let mut below = streams.clone();
            assert_lists(&upper, &below.split_off(&number));
            assert_lists(&lower, &below);
        }
    }
}
