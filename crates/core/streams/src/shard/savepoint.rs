//! A savepoint keeps each key as it was before its first change, so that a transaction or script can be
//! undone. It lasts for a part of one command, and is in no checkpoint.

use std::collections::BTreeMap;

use crate::api::activity::Activity;
use crate::api::id::StreamNumber;
use crate::api::limits::PAGE_BLOCKS;
use crate::api::schedule::ExpiredScheduled;
use crate::data::key::Key;
use crate::data::values::collection::Former;

use super::dirty::Dirty;

/// The record of a key or a group takes as long to copy as this many items.
const RECORD_ITEMS: u64 = 8;

/// How many bytes of an open block take as long to copy as an item.
const BYTES_PER_ITEM: u64 = 256;

/// The least number of scheduled entries or outcomes that share a summary.
const SCHEDULED_PER_ITEM: u64 = 8;

/// How many delivery timestamps take as long to copy as one item.
const TIMES_PER_ITEM: u64 = 16;

/// What is needed to return to an earlier state.
#[derive(Clone, Debug)]
pub(crate) struct Savepoint {
    /// The original state of each key that was changed or removed since the savepoint.
    pub(super) keys: BTreeMap<StreamNumber, Box<Key>>,
    /// The former states of the changed elements of each collection in `keys`, oldest first. A collection is
    /// not copied, because it may be large and changes in few ways. While the key exists, its record in
    /// `keys` therefore has an empty collection.
    pub(super) elements: BTreeMap<StreamNumber, Vec<Former>>,
    /// The most items that the command may copy. The savepoint is given up rather than exceed it.
    pub(crate) items_max: u64,
    /// Keys from this number on are new.
    pub(super) stream_next: u64,
    pub(super) changed_count: usize,
    pub(super) dropped_count: usize,
    pub(super) dirty: Dirty,
    pub(super) activity: Activity,
    pub(super) expired_scheduled: ExpiredScheduled,
}

impl Savepoint {
    pub(super) fn lacks(&self, number: StreamNumber) -> bool {
        number.0 < self.stream_next && !self.keys.contains_key(&number)
    }
}

impl Key {
    /// The approximate number of items that a savepoint copies when it clones this key. It is the
    /// same on all replicas, whatever they have folded or saved. The count ends once it is beyond `max`.
    pub(super) fn items_count(&self, max: u64) -> u64 {
        let Some(stream) = self.stream() else { return RECORD_ITEMS };
        let groups = stream.groups.values().take((max / RECORD_ITEMS) as usize).map(|group| {
            RECORD_ITEMS
                + group.blocked_count()
                + group.reasons_count()
                + group.delivery_times_count() / TIMES_PER_ITEM
                + (group.pending.len()
                    + group.consumers.len()
                    + group.cancelled_count()
                    + group.marks_count()) as u64
        });
        let scheduled =
            stream.timetable.as_ref().map_or(0, |it| it.entries.len() + it.outcomes.count());
        RECORD_ITEMS
            + groups.sum::<u64>()
            + stream.idempotence.len() as u64
            + scheduled / SCHEDULED_PER_ITEM
            + stream.blocks_count() / PAGE_BLOCKS
            + stream.tail_span().map_or(0, |tail| tail.bytes / BYTES_PER_ITEM)
    }
}
