//! Counts the memory of one key. A count takes constant time for each group that has changed since the
//! last one, so a shard can repeat it after every command.

use base::EntryId;
use bytes::Bytes;

use super::blocks::index_entry::BlockMeta;
use super::groups::group::{Group, GroupBytes};
use super::heap::{HeapBytes, SHARING_BYTES, forest_bytes, free_if_empty};
use super::key::{Key, KeyValue};
use super::stream::{Counted, Stream};
use crate::api::limits::PAGE_BLOCKS;
use crate::api::memory::{Footprint, MemoryKind};
use crate::api::request_size::policy_bytes;

/// The memory of a full page of the index.
const PAGE_BYTES: usize = PAGE_BLOCKS as usize * size_of::<(EntryId, BlockMeta)>();

/// The size of the key of a checkpoint's part.
const PART_KEY_BYTES: usize = 32;

impl Key {
    /// The key's memory usage when it was last measured.
    pub(crate) fn footprint(&self) -> Footprint {
        let (of_stream, kind) = match self.value() {
            KeyValue::Stream(stream) => (stream.counted.whole, MemoryKind::Keys),
            KeyValue::String(_) => (Footprint::default(), MemoryKind::Strings),
            KeyValue::Collection(_) => (Footprint::default(), MemoryKind::Collections),
        };
        of_stream.with(kind, self.counted_bytes)
    }

    /// Measures from scratch the memory usage of a key that was loaded, copied or restored, including all its
    /// groups.
    pub(crate) fn count_anew(&mut self) {
        if let Some(stream) = self.stream_mut() {
            stream.groups.values_mut().for_each(|group| group.counted = None);
            let changed_groups = stream.groups.keys().cloned().collect();
            stream.counted = Counted { changed_groups, ..Counted::default() };
        }
        self.recount();
    }

    /// Brings [`Key::footprint`] up to date.
    pub(crate) fn recount(&mut self) {
        let value_bytes = match self.value() {
            KeyValue::Stream(_) => 0,
            KeyValue::String(value) => SHARING_BYTES + value.len(),
            KeyValue::Collection(it) => size_of_val(&**it) + it.heap_bytes(),
        };
        self.counted_bytes = size_of::<Self>() + SHARING_BYTES + self.name().len() + value_bytes;
        self.is_uncounted = false;
        if let Some(stream) = self.stream_mut() {
            stream.recount();
        }
    }
}

impl Stream {
    fn recount(&mut self) {
        self.index_groups();
        for name in std::mem::take(&mut self.counted.changed_groups) {
            if let Some(group) = self.groups.get_mut(&name).filter(|it| it.counted.is_none()) {
                self.counted.groups = self.counted.groups + group.count(&name).into();
            }
        }
        free_if_empty(&mut *self.groups);
        free_if_empty(&mut self.index.deletions);
        self.counted.whole = self.counted.groups + self.own_footprint();
    }

    /// The stream's memory usage, excluding the memory that its groups own.
    pub(crate) fn own_footprint(&self) -> Footprint {
        let open_bytes = self.tail.as_ref().map_or(0, |tail| tail.open.memory_bytes());
        Footprint::default()
            .with(MemoryKind::Keys, size_of::<Self>())
            .with(MemoryKind::Blocks, open_bytes + self.index.heap_bytes())
            .with(MemoryKind::RequestIds, self.idempotence.heap_bytes())
            .with(
                MemoryKind::Groups,
                self.groups.heap_bytes()
                    + self.bounds.heap_bytes()
                    + self.group_index.heap_bytes()
                    + self.meta.links.heap_bytes()
                    + self.timetable.as_ref().map_or(0, |it| it.outcomes.heap_bytes()),
            )
            .with(MemoryKind::Schedules, self.timetable.heap_bytes())
            .with(MemoryKind::Buffers, self.unsaved_bytes())
    }

    fn unsaved_bytes(&self) -> usize {
        let obsolete_count = self.unsaved.removed.len() + self.unsaved.dropped_prefixes.len();
        self.resident.heap_bytes()
            + self.index.resident.len() * PAGE_BYTES
            + self.timetable.as_ref().map_or(0, |it| it.parts.heap_bytes())
            + self.unsaved.groups.heap_bytes()
            + self.unsaved.sealed.heap_bytes()
            + part_keys_bytes(obsolete_count)
    }
}

/// The memory of a list with the keys of `count` parts.
pub(crate) fn part_keys_bytes(count: usize) -> usize {
    count * (size_of::<Bytes>() + PART_KEY_BYTES)
}

impl Group {
    fn count(&mut self, name: &[u8]) -> GroupBytes {
        free_if_empty(&mut self.owners);
        self.order.iter_mut().for_each(|order| order.free_empty_trees());
        let policy = self.meta.policy.as_deref().map_or(0, |it| size_of_val(it) + policy_bytes(it));
        let own = SHARING_BYTES + name.len() + policy + self.delivery_times.heap_bytes();
        let consumers = self.consumers.heap_bytes()
            + self.names.heap_bytes()
            + self.consumers.len() * SHARING_BYTES
            + self.names_bytes;
        let pending = self.pending.heap_bytes()
            + self.claim_order.heap_bytes()
            + self.removed_order.heap_bytes()
            + self.owners.heap_bytes()
            + forest_bytes::<EntryId>(self.owners.len(), self.counts.owned as usize)
            + self.meta.calls.heap_bytes()
            + self.reasons.heap_bytes()
            + self.marks.heap_bytes();
        *self.counted.insert(GroupBytes {
            own,
            consumers,
            pending,
            blocked: self.order.heap_bytes() + self.cancelled.heap_bytes(),
        })
    }
}
