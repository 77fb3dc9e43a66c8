//! What ties a stream to its dead-letter streams, and a dead-letter stream to the streams whose letters it has.
//! `docs/internals/design/identity.md` has the design.

pub(crate) mod copies;
pub(crate) mod index;
pub(crate) mod list;
mod streams;

use std::collections::{BTreeMap, BTreeSet};

use base::EntryId;
use bytes::Bytes;

use super::heap::{HeapBytes, SHARING_BYTES};
use super::timetable::outcome::ListNumber;
use crate::api::letters::{Renaming, Renamings};

/// The part of a stream that only dead letters need.
#[derive(Clone, Debug, Default)]
pub(crate) struct Links {
    /// The dead-letter streams that the stream's groups have used and may no longer name, each with its last id at that time.
    pub(crate) former_streams: BTreeMap<Bytes, EntryId>,
    pub(crate) copies: Option<Copies>,
    /// Of a dead-letter stream.
    pub(crate) index: Option<LetterIndex>,
    /// Of a dead-letter stream.
    pub(crate) renamings: Renamings,
}

/// See [`index`].
#[derive(Clone, Debug)]
pub(crate) struct LetterIndex {
    pub(crate) list: ReferenceList,
    /// Each letter up to this id has a reference.
    pub(crate) indexed_up_to: EntryId,
    /// The number of references that were ever added.
    pub(crate) added_count: u64,
    /// How many entries the stream had lost when the last sweep began.
    pub(crate) swept_removals: u64,
    /// The present names of the streams whose letters were indexed since the stream was last empty.
    pub(crate) origins: BTreeSet<Bytes>,
    /// Whether `origins` lacks a name for want of room.
    pub(crate) has_more_origins: bool,
}

/// See [`copies`].
#[derive(Clone, Debug)]
pub(crate) struct Copies {
    pub(crate) list: ReferenceList,
    /// When the list was made, or its last sweep has ended.
    pub(crate) swept_ms: u64,
}

/// See [`list`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReferenceList {
    pub(crate) number: ListNumber,
    /// The key at which the sweep that is under way goes on.
    pub(crate) sweep_from: Option<EntryId>,
}

impl Links {
    /// The lists in the stream's timetable that belong to these links.
    pub(crate) fn lists(&self) -> impl Iterator<Item = ListNumber> {
        let of_copies = self.copies.iter().map(|it| it.list.number);
        of_copies.chain(self.index.iter().map(|it| it.list.number))
    }

    /// Lets ids above `last_id` stand for new entries, after XSETID has lowered the stream's last id.
    pub(crate) fn rewind(&mut self, last_id: EntryId) {
        self.renamings.0.iter_mut().for_each(|it| it.up_to = it.up_to.min(last_id));
        self.index.iter_mut().for_each(|it| it.indexed_up_to = it.indexed_up_to.min(last_id));
    }
}

impl HeapBytes for Links {
    fn heap_bytes(&self) -> usize {
        let origins = self.index.iter().flat_map(|it| &it.origins);
        let names = self.former_streams.keys().chain(origins);
        names.map(|name| name.len() + SHARING_BYTES + size_of::<Bytes>()).sum::<usize>()
            + self.renamings.0.len() * size_of::<Renaming>()
            + self.renamings.names_bytes()
    }
}
