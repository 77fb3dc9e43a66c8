//! The sum of the memory of the keys that a shard has in memory, and which of them are the largest. Each
//! key remembers what was counted for it, and takes exactly that out again, so the sum can't drift.

use std::collections::BTreeSet;

use crate::api::id::StreamNumber;
use crate::api::memory::{Footprint, KeySizes, LARGE_KEY_BYTES_MIN};
use crate::data::key::Key;

/// Large keys are sorted by this many leading bits of their size. Most changes don't affect these bits.
const RANK_BITS: u32 = 5;

#[derive(Clone, Debug, Default)]
pub(crate) struct Account {
    pub(super) total: Footprint,
    pub(super) sizes: KeySizes,
    /// The large keys, by their [`rank`].
    pub(super) by_rank: BTreeSet<(usize, StreamNumber)>,
    /// The keys that have changed since they were counted. May name one that no longer exists.
    pub(super) uncounted: Vec<StreamNumber>,
}

impl Account {
    /// Adds a key's last measured memory usage to the totals, without measuring it again.
    pub(crate) fn add(&mut self, key: &Key) {
        self.replace(key.number, Footprint::default(), key.footprint());
    }

    pub(crate) fn remove(&mut self, key: &Key) {
        self.replace(key.number, key.footprint(), Footprint::default());
    }

    /// Notes that a key is about to change.
    pub(crate) fn note_change(&mut self, key: &mut Key) {
        if !std::mem::replace(&mut key.is_uncounted, true) {
            self.uncounted.push(key.number);
        }
    }

    pub(crate) fn recount(&mut self, key: &mut Key) {
        let before = key.footprint();
        key.recount();
        self.replace(key.number, before, key.footprint());
    }

    fn replace(&mut self, number: StreamNumber, before: Footprint, after: Footprint) {
        if before == after {
            return;
        }
        self.total = self.total + after - before;
        let [before, after] = [before, after]
            .map(|it| Some(it.lasting()).filter(|bytes| *bytes >= LARGE_KEY_BYTES_MIN));
        let changes_rank = before.map(rank) != after.map(rank);
        if let Some(bytes) = before {
            *self.sizes.sum_for(bytes) -= bytes;
            if changes_rank {
                self.by_rank.remove(&(rank(bytes), number));
            }
        }
        if let Some(bytes) = after {
            *self.sizes.sum_for(bytes) += bytes;
            if changes_rank {
                self.by_rank.insert((rank(bytes), number));
            }
        }
    }
}

/// The size of a large key, rounded down to its leading bits.
fn rank(bytes: usize) -> usize {
    bytes & (usize::MAX << (bytes.ilog2() + 1 - RANK_BITS))
}
