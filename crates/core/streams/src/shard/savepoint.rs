//! A savepoint keeps each key as it was before its first change, so that a transaction or script can be
//! undone. It lasts for a part of one command, and is in no checkpoint. The long lists of a stream are
//! [shared](crate::data::containers::shared_map) with its clone, so only their changed parts are copied.

use std::collections::BTreeMap;

use crate::api::activity::Activity;
use crate::api::id::StreamNumber;
use crate::api::limits::{PAGE_BLOCKS, SAVED_LEAF_ITEMS};
use crate::api::rules::{Behaviour, Rules};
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

/// How many items in the leaf of a shared list take as long to copy as one item.
const LEAF_ITEMS_PER_ITEM: u64 = 16;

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

/// The approximate number of items in a clone of a key. They are the same on all replicas, whatever those have folded or saved.
#[derive(Clone, Copy, Default)]
pub(super) struct CloneItems {
    /// Those that it copies.
    pub(super) copied: u64,
    /// Those that it shares with the original.
    pub(super) shared: u64,
}

impl Key {
    /// The count ends once it is beyond `max`.
    pub(super) fn clone_items(&self, rules: Rules, max: u64) -> CloneItems {
        let mut items = CloneItems { copied: RECORD_ITEMS, shared: 0 };
        let Some(stream) = self.stream() else { return items };
        let mut in_last_leaves = 0;
        for group in stream.groups.values().take((max / RECORD_ITEMS) as usize) {
            items.copied += RECORD_ITEMS + group.consumers.len() as u64;
            let listed = group.blocked_count()
                + group.reasons_count()
                + group.delivery_times_count() / TIMES_PER_ITEM
                + (group.pending.len() + group.cancelled_count() + group.marks_count()) as u64;
            items.shared += listed;
            in_last_leaves += listed.min(SAVED_LEAF_ITEMS);
        }
        let scheduled =
            stream.timetable.as_ref().map_or(0, |it| it.entries.len() + it.outcomes.count());
        items.shared += stream.idempotence.len() as u64
            + scheduled / SCHEDULED_PER_ITEM
            + stream.blocks_count() / PAGE_BLOCKS;
        items.copied += stream.tail_span().map_or(0, |tail| tail.bytes / BYTES_PER_ITEM);
        if rules.has(Behaviour::SharedSavepoints) {
            CloneItems { copied: items.copied + in_last_leaves / LEAF_ITEMS_PER_ITEM, ..items }
        } else {
            CloneItems { copied: items.copied + items.shared, shared: 0 }
        }
    }
}
