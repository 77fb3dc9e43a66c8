//! `Cancelled`: what a group remembers of its cancelled jobs. [`super::cancelling`] uses it.

use std::ops::RangeInclusive;

use base::EntryId;

use super::pending::Pending;
use crate::data::containers::checksum::{HashSum, Summand, hash_of};
use crate::data::containers::chunks::ChunkMap;
use crate::data::heap::HeapBytes;

/// The most items in one chunk. A checkpoint writes each changed chunk as a whole.
const CHUNK_ITEMS: usize = 128;

/// None of these jobs is pending, so no read and no claim can deliver it again.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cancelled {
    /// The cancelled entries after the group's position. The stream has them all.
    pub(crate) ahead: ChunkMap<EntryId, (), CHUNK_ITEMS, HashSum>,
    /// The *cancelled runs*: the last deliveries of jobs whose workers may still be busy with them, and that keep
    /// their keys meanwhile.
    pub(crate) runs: ChunkMap<EntryId, Pending, CHUNK_ITEMS, HashSum>,
}

impl Cancelled {
    pub(crate) fn len(&self) -> usize {
        self.ahead.len() + self.runs.len()
    }

    /// Forgets the entries ahead that a new position of the group has passed.
    pub(in crate::data) fn forget_up_to(&mut self, last_id: EntryId) {
        self.forget_within(&(EntryId::MIN..=last_id));
    }

    /// Forgets the entries ahead in a range of ids.
    pub(crate) fn forget_within(&mut self, ids: &RangeInclusive<EntryId>) {
        let from_start = self.ahead.from(*ids.start()).map(|(id, ())| *id);
        // From the back, so that no chunk has to move its other items.
        for id in Vec::from_iter(from_start.take_while(|id| id <= ids.end())).iter().rev() {
            self.ahead.remove(id);
        }
    }

    /// A copy that no checkpoint has.
    pub(crate) fn copy(&self) -> Self {
        Self { ahead: self.ahead.copy(), runs: self.runs.copy() }
    }
}

impl Summand<EntryId> for () {
    fn hash_with(&self, id: &EntryId) -> u64 {
        hash_of([id.ms, id.seq])
    }
}

impl HeapBytes for Cancelled {
    fn heap_bytes(&self) -> usize {
        self.ahead.heap_bytes() + self.runs.heap_bytes()
    }
}
