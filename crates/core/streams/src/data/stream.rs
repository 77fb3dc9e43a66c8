//! One stream: its counters, the index of its sealed blocks, the open block at its end, and its
//! groups.
//!
//! ```text
//! head                                                    tail
//! [sealed 3][sealed 4: two deleted][sealed 7]...[sealed 9][open 10]
//!  index: base id -> number, last id, live, entries, bytes, checksum, deletions
//! ```
//! Each block has a live entry: it is removed with its last one. Base ids ascend from block to
//! block, and so do live ids. Redis differs in two cases, visible only in XINFO and in `~`
//! trimming. When all entries of the open block are deleted, the block before it stays sealed here,
//! however small it is; and a block that an exact MINID empties is removed at once.

use std::sync::Arc;

use base::EntryId;
use bytes::Bytes;

use super::groups::group::GroupMeta;
use super::tracked::{Tracked, TrackedNumber};
use crate::api::error::Fault;
use crate::api::id::{BlockKey, BlockNumber, StreamNumber};
use crate::api::memory::Footprint;
use crate::api::policy::Retention;
use crate::api::reply::EntryRef;
use crate::api::rules::{Behaviour, Rules};
use crate::api::settings::ShardSettings;
use crate::api::texts::Texts;

use super::blocks::block::{Block, Blocks, RawEntry};
use super::blocks::deletions::Deletions;
use super::blocks::index::Index;
use super::blocks::index_entry::IndexEntry;
use super::blocks::residents::Residents;
use super::blocks::section::Span;
use super::blocks::tail::Tail;
use super::groups::dormant::Bounds;
use super::groups::group::{Group, GroupNumber};
use super::groups::group_index::GroupIndex;
use super::idempotence::Idempotence;
use super::links::Links;
use super::part_key;
use super::steps::CountedMap;
use super::timetable::Timetable;

/// The changes of a stream's blocks and groups that the next checkpoint has to save.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unsaved {
    /// The changed groups. May name one that no longer exists.
    pub(crate) groups: Vec<Bytes>,
    /// The blocks sealed since the last checkpoint.
    pub(crate) sealed: Vec<BlockNumber>,
    /// The keys of parts of earlier checkpoints that are obsolete.
    pub(crate) removed: Vec<Bytes>,
    /// The size of the stored blocks that were removed since the last checkpoint or call of
    /// [`Stream::take_freed_bytes`].
    pub(crate) freed_bytes: u64,
    /// The number of index entries that unfolding pages has brought into memory, and whose memory the
    /// shard has not charged yet.
    pub(crate) unfolded_blocks: usize,
    /// The prefixes of keys whose parts are all obsolete.
    pub(crate) dropped_prefixes: Vec<Bytes>,
}

/// The memory of a stream, when it was last counted: see [`super::footprint`].
#[derive(Clone, Debug, Default)]
pub(crate) struct Counted {
    pub(crate) whole: Footprint,
    /// The memory of the groups that have not changed since the last count.
    pub(crate) groups: Footprint,
    /// The groups that have changed since the last count. May name one that no longer exists.
    pub(crate) changed_groups: Vec<Bytes>,
}

impl Counted {
    /// Subtracts the memory of a group that is about to change from `groups`, and lists the group to be
    /// measured again.
    pub(crate) fn note_change(&mut self, name: &Bytes, group: &mut Group) {
        if let Some(bytes) = group.counted.take() {
            self.groups = self.groups - bytes.into();
            self.changed_groups.push(name.clone());
        }
    }
}

/// What a checkpoint saves of a stream in the first part of its key.
#[derive(Clone, Debug, Default)]
pub(crate) struct StreamMeta {
    pub(crate) length: u64,
    pub(crate) last_id: EntryId,
    pub(crate) max_deleted_id: EntryId,
    /// The greatest id that trims and retention have removed under rules V15.
    pub(crate) max_trimmed_id: Option<EntryId>,
    pub(crate) entries_added: u64,
    /// Whether XSETID ever moved `last_id` back, or under rules V13 `max_deleted_id`. If it didn't,
    /// an id that was ever in the stream and lies in a block without deletions still exists.
    pub(crate) rewound: bool,
    pub(crate) block_next: u64,
    pub(crate) group_next: u64,
    pub(crate) retention: Retention,
    /// `None` unless the stream has dead letters, or is a dead-letter stream.
    pub(crate) links: Option<Box<Links>>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Stream {
    /// The number and the name of the stream's [`Key`](super::key::Key), which sets them.
    pub(crate) number: StreamNumber,
    pub(crate) key: Bytes,
    pub(crate) meta: Tracked<StreamMeta>,
    pub(crate) index: Index,
    pub(crate) resident: Residents,
    pub(crate) tail: Tracked<Option<Tail>>,
    /// Whether a checkpoint contains an open block.
    pub(crate) has_stored_tail: bool,
    pub(crate) groups: CountedMap<Bytes, Group>,
    /// `None` while the stream has few groups.
    pub(crate) group_index: Option<Box<GroupIndex>>,
    /// Tracks the groups that have MAXBACKLOG. `None` only if no group has it.
    pub(crate) bounds: Option<Box<Bounds>>,
    pub(crate) idempotence: Tracked<Idempotence>,
    /// For a stream under a key prefix with IDLE-MS: the shard clock when the stream last got an entry,
    /// a new last id or its key. `None` if the time in `last_id` already gives that time, as it mostly
    /// does.
    pub(crate) touched_ms: TrackedNumber,
    /// The scheduled entries and the outcomes of jobs; `None` until there is one.
    pub(crate) timetable: Option<Box<Timetable>>,
    pub(crate) unsaved: Unsaved,
    pub(crate) counted: Counted,
}

impl Unsaved {
    /// Adds a group to the stream's list of changed groups, which the next checkpoint examines.
    pub(super) fn list_group(&mut self, name: &Bytes, group: &mut Group) {
        if !group.listed {
            group.listed = true;
            self.groups.push(name.clone());
        }
    }
}

impl Stream {
    pub(crate) fn has_scheduled(&self) -> bool {
        self.timetable.as_ref().is_some_and(|timetable| timetable.entries.len() > 0)
    }

    /// The stream's scheduled entries and outcomes. Creates an empty timetable if the stream has none.
    pub(crate) fn timetable_mut(&mut self) -> &mut Timetable {
        let number = self.number;
        self.timetable.get_or_insert_with(|| Box::new(Timetable::new(number)))
    }

    pub(crate) fn block_key(&self, block: BlockNumber) -> BlockKey {
        BlockKey { stream: self.number, block }
    }

    pub(crate) fn entry_ref(&self, id: EntryId) -> EntryRef {
        EntryRef { stream: self.number, id }
    }

    /// The first live id; 0-0 if the stream is empty.
    pub(crate) fn first_id(&self) -> EntryId {
        self.head().map_or(EntryId::MIN, |section| section.first())
    }

    /// The last live id; 0-0 if the stream is empty.
    pub(crate) fn last_live_id(&self) -> EntryId {
        self.walk_back_from(EntryId::MAX).next().map_or(EntryId::MIN, |section| section.last())
    }

    /// The open block.
    pub(crate) fn tail_span(&self) -> Option<Span> {
        let tail = self.tail.as_ref()?;
        Some(Span {
            sealed: None,
            base: tail.open.base(),
            last_ever: tail.open.last(),
            live: tail.live,
            bytes: tail.open.bytes_count() as u64,
            deletions: tail.deletions,
        })
    }

    /// The size of all blocks, the open one included.
    pub(crate) fn blocks_bytes(&self) -> u64 {
        self.index.totals().bytes + self.tail_span().map_or(0, |tail| tail.bytes)
    }

    /// The number of blocks, the open one included.
    pub(crate) fn blocks_count(&self) -> u64 {
        self.index.totals().blocks + u64::from(self.tail_span().is_some())
    }

    /// A sealed block, from memory or fetched.
    pub(crate) fn block(
        &self,
        blocks: &dyn Blocks,
        number: BlockNumber,
    ) -> Result<Arc<Block>, Fault> {
        if let Some(block) = self.resident.get(number) {
            return Ok(Arc::clone(block));
        }
        let key = self.block_key(number);
        blocks.block(key).ok_or(Fault::BlockMissing(key))
    }

    /// Calls `visit` for the live entries of a block until it returns `false`.
    pub(crate) fn visit(
        &self,
        blocks: &dyn Blocks,
        span: &Span,
        reverse: bool,
        mut visit: impl FnMut(&RawEntry<'_>) -> bool,
    ) -> Result<(), Fault> {
        let sealed;
        let entries = match (span.sealed, &*self.tail) {
            (Some(number), _) => {
                sealed = self.block(blocks, number)?;
                sealed.entries()
            }
            (None, Some(tail)) => tail.open.entries(),
            (None, None) => return Ok(()),
        };
        let mut live = entries.filter(|entry| !span.is_deleted(entry.position));
        if reverse {
            let live: Vec<RawEntry<'_>> = live.collect();
            let _ = live.iter().rev().all(visit);
        } else {
            let _ = live.all(|entry| visit(&entry));
        }
        Ok(())
    }

    /// Finds an entry and returns the result of `read` for it; `None` if the entry doesn't exist.
    pub(crate) fn find<T>(
        &self,
        blocks: &dyn Blocks,
        id: EntryId,
        read: impl Fn(&RawEntry<'_>) -> T,
    ) -> Result<Option<T>, Fault> {
        self.locate(blocks, id)?.map_or(Ok(None), |span| self.find_in(blocks, &span, id, read))
    }

    /// Finds an entry in the block `span`, which [`Stream::locate`] has returned. Returns the result of `read`
    /// for the entry; `None` if the entry doesn't exist.
    pub(crate) fn find_in<T>(
        &self,
        blocks: &dyn Blocks,
        span: &Span,
        id: EntryId,
        read: impl Fn(&RawEntry<'_>) -> T,
    ) -> Result<Option<T>, Fault> {
        let mut found = None;
        self.visit(blocks, span, false, |live| {
            if live.id == id {
                found = Some(read(live));
            }
            live.id < id
        })?;
        Ok(found)
    }

    /// The size of an entry in a RESP2 reply; `None` if it doesn't exist.
    pub(crate) fn resp_bytes(
        &self,
        blocks: &dyn Blocks,
        id: EntryId,
    ) -> Result<Option<u64>, Fault> {
        self.find(blocks, id, |entry| entry.resp_bytes())
    }

    pub(crate) fn contains(&self, blocks: &dyn Blocks, id: EntryId) -> Result<bool, Fault> {
        match self.locate(blocks, id)? {
            None => Ok(false),
            Some(span) if span.is_edge(id) => Ok(true),
            Some(span) => Ok(self.find_in(blocks, &span, id, |_| ())?.is_some()),
        }
    }

    /// Whether an id that was ever in the stream still exists. Reads the block only if the index
    /// can't tell.
    pub(crate) fn still_contains(&self, blocks: &dyn Blocks, id: EntryId) -> Result<bool, Fault> {
        match self.locate(blocks, id)? {
            None => Ok(false),
            Some(span) if span.is_edge(id) || span.deletions.is_none() && !self.meta.rewound => {
                Ok(true)
            }
            Some(span) => Ok(self.find_in(blocks, &span, id, |_| ())?.is_some()),
        }
    }

    /// Appends an entry, whose id must be above the last one. Returns whether that sealed a block.
    pub(crate) fn append(
        &mut self,
        id: EntryId,
        fields: &Texts<impl AsRef<[u8]>>,
        settings: &ShardSettings,
        rules: Rules,
    ) -> bool {
        self.raise_ahead_counts(id);
        let last_bytes = self.tail.as_ref().map_or(0, |tail| tail.open.bytes_count());
        let sealed = match &*self.tail {
            Some(tail) if tail.is_full_for(id, fields, settings) => self.seal(),
            _ => false,
        };
        match self.tail.change() {
            Some(tail) => tail.push(id, fields),
            None => {
                let number = BlockNumber(self.meta.block_next);
                self.meta.change().block_next += 1;
                *self.tail.change() = Some(Tail::with_first(number, id, fields, last_bytes));
            }
        }
        let meta = self.meta.change();
        meta.length += 1;
        meta.entries_added = meta.entries_added.saturating_add(1);
        meta.last_id = id;
        if rules.has(Behaviour::LargeEntriesSeal) && Tail::is_filled_by(fields, settings) {
            return self.seal();
        }
        sealed
    }

    /// Seals the open block. Returns whether there was one.
    pub(crate) fn seal(&mut self) -> bool {
        let Some(tail) = self.tail.change().take() else { return false };
        let block = Arc::new(tail.open.seal());
        let mut entry = IndexEntry::of_block(tail.number, &block);
        entry.meta.live = tail.live;
        entry.deletions = tail.deletions;
        self.index.insert(entry);
        self.resident.insert(tail.number, block);
        self.unsaved.sealed.push(tail.number);
        true
    }

    /// Removes a block with all its entries.
    pub(crate) fn drop_span(&mut self, blocks: &dyn Blocks, span: &Span) -> Result<(), Fault> {
        self.meta.change().length -= u64::from(span.live);
        let Some(number) = span.sealed else {
            *self.tail.change() = None;
            return Ok(());
        };
        self.unfold_block(blocks, span.base)?;
        self.index.remove(span.base);
        let resident = self.resident.remove(number);
        if resident.is_none_or(|resident| resident.stored) {
            let part = part_key::block_part_key(self.block_key(number));
            self.unsaved.removed.push(part);
            self.unsaved.freed_bytes += span.bytes;
        }
        Ok(())
    }

    /// The size of the stored blocks that were removed since the last call or checkpoint.
    pub(crate) fn take_freed_bytes(&mut self) -> u64 {
        std::mem::take(&mut self.unsaved.freed_bytes)
    }

    /// Deletes the entries at these positions of a block. `left` are the first and the last id that
    /// remain live; if there are none, the block is removed.
    pub(crate) fn delete_positions(
        &mut self,
        blocks: &dyn Blocks,
        span: &Span,
        positions: u128,
        left: Option<(EntryId, EntryId)>,
    ) -> Result<(), Fault> {
        let Some((first, last)) = left else { return self.drop_span(blocks, span) };
        let count = u16::try_from(positions.count_ones()).expect("a bitmap has 128 bits");
        let bits = positions | span.deletions.map_or(0, |deletions| deletions.bits);
        let deletions = Some(Deletions { bits, first, last });
        self.meta.change().length -= u64::from(count);
        if span.sealed.is_some() {
            self.unfold_block(blocks, span.base)?;
            let mut entry = self.index.get(span.base).expect("the block's entry is loose");
            entry.meta.live -= count;
            entry.deletions = deletions;
            self.index.insert(entry);
        } else if let Some(tail) = self.tail.change() {
            tail.live -= count;
            tail.deletions = deletions;
        }
        Ok(())
    }

    /// The group with this name, for changing it. The group is added to the list of changed groups.
    pub(crate) fn group_mut(&mut self, name: &[u8]) -> Option<&mut Group> {
        let Self { groups, unsaved, counted, bounds, group_index, .. } = self;
        let (name, group) = groups.range_mut::<[u8], _>((bound(name), bound(name))).next()?;
        unsaved.list_group(name, group);
        counted.note_change(name, group);
        if let Some(bounds) = bounds {
            bounds.wake(name, group);
        }
        if let Some(index) = group_index {
            index.unlist(name, group);
        }
        Some(group)
    }

    /// Takes a group out of the stream, to change it while reading the stream. It counts as
    /// changed. [`Stream::put_group`] must put it back.
    pub(crate) fn take_group(&mut self, name: &[u8]) -> Option<Group> {
        self.group_mut(name).map(std::mem::take)
    }

    pub(crate) fn put_group(&mut self, name: &[u8], group: Group) {
        if let Some(place) = self.groups.get_mut(name) {
            *place = group;
        }
    }

    pub(crate) fn add_group(&mut self, name: &[u8], last_id: EntryId, entries_read: Option<u64>) {
        let name = Bytes::copy_from_slice(name);
        let number = GroupNumber(self.meta.group_next);
        self.meta.change().group_next += 1;
        let meta = Tracked::unsaved(GroupMeta { last_id, entries_read, ..GroupMeta::default() });
        let group = Group { number, meta, ..Group::default() };
        self.counted.changed_groups.push(name.clone());
        self.groups.insert(name.clone(), group);
        self.group_mut(&name);
    }

    /// Removes a group. Returns whether it existed.
    pub(crate) fn drop_group(&mut self, name: &[u8]) -> bool {
        // This takes the group out of everything that the stream derives from it.
        self.group_mut(name);
        let Some(group) = self.groups.remove(name) else { return false };
        self.keep_outcomes(group.meta.outcomes, None);
        self.keep_outcomes(group.meta.saved_values, None);
        if group.stored {
            let prefix = part_key::group_prefix(self.number, group.number);
            self.unsaved.dropped_prefixes.push(prefix);
        }
        true
    }

    /// Records that XSETID moved `last_id` or `max_deleted_id` back, so that deleted ids may be used
    /// again or be unknown. Pending entries that were marked as deleted return to the claim order.
    pub(crate) fn rewind(&mut self) {
        self.meta.change().rewound = true;
        // The index relies on ids below the first entry never being used again.
        self.drop_group_index();
        let marked = self.groups.iter().filter(|(_, group)| group.has_marked_deleted());
        let names: Vec<Bytes> = marked.map(|(name, _)| name.clone()).collect();
        for name in names {
            if let Some(group) = self.group_mut(&name) {
                group.unmark_deleted();
            }
        }
    }

    /// Records that entries up to this id were deleted from the middle of the stream.
    pub(crate) fn note_deleted(&mut self, id: EntryId) {
        self.meta.change().max_deleted_id = self.meta.max_deleted_id.max(id);
    }

    /// Whether an entry was deleted by id at or after `from`.
    pub(crate) fn has_tombstone_from(&self, from: EntryId) -> bool {
        self.meta.length > 0
            && self.meta.max_deleted_id != EntryId::MIN
            && from <= self.meta.max_deleted_id
    }

    /// How many entries were ever added up to this id, if that is known.
    pub(crate) fn added_up_to(&self, id: EntryId) -> Option<u64> {
        if self.meta.entries_added == 0 {
            return Some(0);
        }
        if self.meta.length == 0 && id <= self.meta.last_id {
            return Some(self.meta.entries_added);
        }
        if id != EntryId::MIN && id < self.meta.max_deleted_id || id > self.meta.last_id {
            return None;
        }
        if id == self.meta.last_id {
            return Some(self.meta.entries_added);
        }
        let first = self.first_id();
        let whole = self.meta.max_deleted_id == EntryId::MIN || self.meta.max_deleted_id < first;
        let before_first = self.meta.entries_added.saturating_sub(self.meta.length);
        match id.cmp(&first) {
            std::cmp::Ordering::Less if whole => Some(before_first),
            std::cmp::Ordering::Equal if whole => Some(before_first.saturating_add(1)),
            _ => None,
        }
    }

    /// How many entries a group has yet to read, if that is known.
    pub(crate) fn lag(&self, group: &Group) -> Option<u64> {
        if self.meta.entries_added == 0 || self.meta.length == 0 {
            return Some(0);
        }
        let first = self.first_id();
        if group.meta.last_id < first && self.meta.max_deleted_id < first {
            return Some(self.meta.length);
        }
        let read = match group.meta.entries_read {
            Some(read) if !self.has_tombstone_from(group.meta.last_id) => read,
            _ => self.added_up_to(group.meta.last_id)?,
        };
        Some(self.meta.entries_added.saturating_sub(read))
    }
}

fn bound(name: &[u8]) -> std::ops::Bound<&[u8]> {
    std::ops::Bound::Included(name)
}
