//! `Cancelled`: what a group remembers of its cancelled jobs. [`super::cancelling`] uses it.

use std::ops::RangeInclusive;

use base::EntryId;

use super::pending::Pending;
use crate::data::containers::checksum::{HashSum, Summand, hash_of};
use crate::data::containers::chunks::ChunkMap;
use crate::data::heap::HeapBytes;

/// The most items in one chunk. A checkpoint writes each changed chunk as a whole.
const CHUNK_ITEMS: usize = 128;

/// Why a group will not deliver an entry that lies ahead of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exclusion {
    Cancelled,
    /// A redrive has appended the entry for another group. It is no job of this group, which otherwise treats it as a
    /// cancelled one.
    Foreign,
}

/// None of these jobs is pending, so no read and no claim can deliver it again.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cancelled {
    /// The cancelled entries after the group's position. The stream has them all.
    pub(crate) ahead: ChunkMap<EntryId, Exclusion, CHUNK_ITEMS, HashSum>,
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

    /// Forgets the entries ahead in a range of ids, and returns their ids.
    pub(crate) fn forget_within(&mut self, ids: &RangeInclusive<EntryId>) -> Vec<EntryId> {
        let from_start = self.ahead.from(*ids.start()).map(|(id, _)| *id);
        let forgotten = Vec::from_iter(from_start.take_while(|id| id <= ids.end()));
        // From the back, so that no chunk has to move its other items.
        for id in forgotten.iter().rev() {
            self.ahead.remove(id);
        }
        forgotten
    }

    /// A copy that no checkpoint has.
    pub(crate) fn copy(&self) -> Self {
        Self { ahead: self.ahead.copy(), runs: self.runs.copy() }
    }
}

impl Summand<EntryId> for Exclusion {
    fn hash_with(&self, id: &EntryId) -> u64 {
        match self {
            Self::Cancelled => hash_of([id.ms, id.seq]),
            Self::Foreign => hash_of([id.ms, id.seq, 1]),
        }
    }
}

impl HeapBytes for Cancelled {
    fn heap_bytes(&self) -> usize {
        self.ahead.heap_bytes() + self.runs.heap_bytes()
    }
}
