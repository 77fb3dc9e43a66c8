//! The index of a dead-letter stream: from a job to its dead letters. It is derived from the letters, whoever has appended them.
//!
//! ```text
//! key of a reference    ms of the job's id | hash of its stream, group and seq u32 | u32::MAX - count of earlier references u32
//! ```
//! So jobs that die together share pages, and the newest letter of a job comes first.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use base::EntryId;
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::LetterIndex;
use crate::api::limits::LINKED_NAMES_BYTES_MAX;
use crate::data::stream::Stream;

const COUNT_BITS: u64 = u32::MAX as u64;

/// The keys that the references to a job's letters have. `stream` is the name in the letters. Another job may share them.
pub(crate) fn keys_of(stream: &[u8], group: &[u8], id: EntryId) -> RangeInclusive<EntryId> {
    let hash = xxh3_64_with_seed(group, xxh3_64_with_seed(stream, id.seq));
    EntryId::new(id.ms, hash & !COUNT_BITS)..=EntryId::new(id.ms, hash | COUNT_BITS)
}

impl LetterIndex {
    /// The key for a new reference among these keys.
    pub(crate) fn take_key(&mut self, keys: &RangeInclusive<EntryId>) -> EntryId {
        self.added_count += 1;
        EntryId::new(keys.end().ms, keys.end().seq - (self.added_count & COUNT_BITS))
    }

    pub(crate) fn add_origin(&mut self, name: &[u8]) {
        if self.origins.contains(name) || self.has_more_origins {
            return;
        }
        let held_bytes: usize = self.origins.iter().map(|it| it.len() + size_of::<Bytes>()).sum();
        if held_bytes + name.len() <= LINKED_NAMES_BYTES_MAX {
            self.origins.insert(Bytes::copy_from_slice(name));
        } else {
            self.has_more_origins = true;
        }
    }

    /// Whether a sweep is under way, or half of the references may be stale. So sweeps cost a constant time for each removed letter.
    pub(crate) fn needs_sweep(&self, stream: &Stream) -> bool {
        let removals = stream.removals_count().abs_diff(self.swept_removals);
        self.list.sweep_from.is_some()
            || (1..=removals.saturating_mul(2)).contains(&self.list.count(stream))
    }
}

impl Stream {
    pub(crate) fn letter_index(&self) -> Option<&LetterIndex> {
        self.links()?.index.as_ref()
    }

    /// The stream's index, which begins without references if it is new.
    pub(crate) fn letter_index_mut(&mut self) -> &mut LetterIndex {
        let list =
            self.letter_index().map(|it| it.list).unwrap_or_else(|| self.new_reference_list());
        let swept_removals = self.removals_count();
        self.links_mut().index.get_or_insert_with(|| LetterIndex {
            list,
            indexed_up_to: EntryId::MIN,
            added_count: 0,
            swept_removals,
            origins: BTreeSet::new(),
            has_more_origins: false,
        })
    }

    /// The id from which on entries may lack a reference; `None` if all have one.
    pub(crate) fn first_unindexed(&self) -> Option<EntryId> {
        let indexed_up_to = self.letter_index().map_or(EntryId::MIN, |it| it.indexed_up_to);
        indexed_up_to.next().filter(|first| *first <= self.last_live_id())
    }

    pub(crate) fn removals_count(&self) -> u64 {
        self.meta.entries_added.saturating_sub(self.meta.length)
    }

    /// Whether this dead-letter stream may have a letter of the stream with this present name.
    pub(crate) fn may_have_letters_of(&self, name: &[u8]) -> bool {
        let is_excluded = |it: &LetterIndex| {
            self.first_unindexed().is_none() && !it.has_more_origins && !it.origins.contains(name)
        };
        self.meta.length > 0 && !self.letter_index().is_some_and(is_excluded)
    }
}
