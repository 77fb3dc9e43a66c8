//! The order by key of one group: the key of each entry that the group has read past and has not
//! finished. Such an entry is pending or blocked. Nothing here reads a block.
//!
//! ```text
//! stored    keys       id -> key
//! derived   queues     key -> its pending ids, its blocked ids
//!           ready      the blocked ids that nothing holds back any more
//!           blocking   the pending ids, by the number of entries behind them
//!           unknown    the ids whose keys have yet to be read from the stream
//! ```

use std::cmp::Reverse;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use base::EntryId;
use xxhash_rust::xxh3::xxh3_64;

use super::chunks::ChunkMap;
use super::key_queue::{KeyQueue, Standing};

/// Keys in a chunk, which a checkpoint writes as a whole.
const KEY_CHUNK_ITEMS: usize = 128;

/// What orders an entry: the value in its field of ORDERBY.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Key {
    /// The entry has not been read since it joined the order, or since the field changed.
    Unknown,
    /// The entry lacks the field, or the group no longer has ORDERBY.
    Missing,
    /// Two values with the same hash share a queue, which keeps the order of each.
    Hash(u64),
}

impl Key {
    pub(crate) fn of(value: Option<&[u8]>) -> Self {
        value.map_or(Self::Missing, |value| Self::Hash(xxh3_64(value)))
    }
}

/// Whether an entry of the order is on the group's pending list, which alone stores that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Pending,
    Blocked,
}

/// A pending entry behind which others wait.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Blocking {
    pub(crate) pending: EntryId,
    pub(crate) first_blocked: EntryId,
    pub(crate) blocked_count: u64,
}

/// The order by key of one group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Order {
    /// Leaves out pending entries without a key, which hold nothing back.
    pub(crate) keys: ChunkMap<EntryId, Key, KEY_CHUNK_ITEMS>,
    queues: BTreeMap<u64, KeyQueue>,
    ready: BTreeSet<EntryId>,
    blocking: BTreeSet<(Reverse<usize>, EntryId)>,
    unknown: BTreeSet<EntryId>,
    blocked_count: u64,
}

impl Order {
    /// The entries that the group has read past without delivering them, the ready ones included.
    pub(crate) fn blocked_count(&self) -> u64 {
        self.blocked_count
    }

    pub(crate) fn ready_count(&self) -> u64 {
        self.ready.len() as u64
    }

    pub(crate) fn first_ready(&self) -> Option<EntryId> {
        self.ready.first().copied()
    }

    pub(crate) fn ready(&self) -> impl Iterator<Item = EntryId> {
        self.ready.iter().copied()
    }

    pub(crate) fn unknown(&self) -> impl Iterator<Item = EntryId> {
        self.unknown.iter().copied()
    }

    pub(crate) fn first_unknown(&self) -> Option<EntryId> {
        self.unknown.first().copied()
    }

    /// Whether a further entry with this key has to wait.
    pub(crate) fn is_taken(&self, key: Key) -> bool {
        matches!(key, Key::Hash(hash) if self.queues.contains_key(&hash))
    }

    /// The pending entries behind which others wait, the one with the most first.
    pub(crate) fn blocking(&self) -> impl Iterator<Item = Blocking> {
        self.blocking.iter().filter_map(|&(Reverse(count), pending)| {
            let Key::Hash(hash) = self.keys.get(&pending)? else { return None };
            let first_blocked = self.queues.get(hash)?.blocked.first()?;
            Some(Blocking { pending, first_blocked, blocked_count: count as u64 })
        })
    }

    /// Adds an entry that the order doesn't have.
    pub(crate) fn insert(&mut self, id: EntryId, key: Key, stage: Stage) {
        if key != Key::Missing || stage == Stage::Blocked {
            self.keys.insert(id, key);
            self.derive(id, key, stage);
        }
    }

    /// Enters an item of `keys` into the derived state.
    pub(super) fn derive(&mut self, id: EntryId, key: Key, stage: Stage) {
        self.blocked_count += u64::from(stage == Stage::Blocked);
        match (key, stage) {
            (Key::Unknown, _) => drop(self.unknown.insert(id)),
            (Key::Missing, _) => drop(self.ready.insert(id)),
            (Key::Hash(hash), Stage::Pending) => self.change(hash, |it| it.pending.insert(id)),
            (Key::Hash(hash), Stage::Blocked) => self.change(hash, |it| it.blocked.insert(id)),
        }
    }

    /// Removes an entry, if the order has it.
    pub(crate) fn remove(&mut self, id: EntryId, stage: Stage) {
        let Some(key) = self.keys.remove(&id) else { return };
        self.blocked_count -= u64::from(stage == Stage::Blocked);
        match (key, stage) {
            (Key::Unknown, _) => drop(self.unknown.remove(&id)),
            (Key::Missing, _) => drop(self.ready.remove(&id)),
            (Key::Hash(hash), Stage::Pending) => self.change(hash, |it| it.pending.remove(id)),
            (Key::Hash(hash), Stage::Blocked) => self.change(hash, |it| it.blocked.remove(id)),
        }
    }

    /// Notes that an entry has become pending. Returns whether the order had it as a blocked one.
    pub(super) fn unblock(&mut self, id: EntryId) -> bool {
        let Some(key) = self.keys.get(&id).copied() else { return false };
        self.blocked_count -= 1;
        match key {
            Key::Unknown => {}
            Key::Missing => {
                self.keys.remove(&id);
                self.ready.remove(&id);
            }
            Key::Hash(hash) => self.change(hash, |queue| {
                queue.blocked.remove(id);
                queue.pending.insert(id);
            }),
        }
        true
    }

    /// Forgets the pending entries, and gives all blocked ones the same key.
    pub(super) fn reset(&mut self, key: Key, stage_of: impl Fn(EntryId) -> Stage) {
        let keys = std::mem::take(&mut self.keys);
        let ids: Vec<EntryId> = keys.iter().map(|(id, _)| *id).collect();
        *self = Self { keys, ..Self::default() };
        for id in ids {
            match stage_of(id) {
                Stage::Pending => drop(self.keys.remove(&id)),
                Stage::Blocked => self.insert(id, key, Stage::Blocked),
            }
        }
    }

    /// Changes the queue of a key, and keeps `ready` and `blocking` in step with it.
    fn change(&mut self, hash: u64, change: impl FnOnce(&mut KeyQueue)) {
        let mut queue = match self.queues.entry(hash) {
            Entry::Occupied(queue) => queue,
            Entry::Vacant(place) => place.insert_entry(KeyQueue::default()),
        };
        match queue.get().standing() {
            Standing::NoneBlocked => {}
            Standing::Ready(id) => drop(self.ready.remove(&id)),
            Standing::Blocking { pending, blocked_count } => {
                self.blocking.remove(&(Reverse(blocked_count), pending));
            }
        }
        change(queue.get_mut());
        match queue.get().standing() {
            Standing::NoneBlocked if queue.get().is_empty() => drop(queue.remove()),
            Standing::NoneBlocked => {}
            Standing::Ready(id) => drop(self.ready.insert(id)),
            Standing::Blocking { pending, blocked_count } => {
                self.blocking.insert((Reverse(blocked_count), pending));
            }
        }
    }
}
