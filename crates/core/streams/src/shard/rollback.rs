//! Sets a [`Savepoint`], fills it, and returns to it.
//!
//! Commands need not know of the savepoint. Every change has to go through `State::begin_change` or
//! [`State::drop_key`] to be saved by a checkpoint, and those two functions fill the savepoint.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::api::id::StreamNumber;
use crate::data::key::Key;
use crate::data::part_key;

use super::savepoint::Savepoint;
use super::state::State;

impl State {
    pub(crate) fn begin_savepoint(&mut self, items_max: u64) {
        self.running.savepoint = Some(Box::new(Savepoint {
            keys: BTreeMap::new(),
            elements: BTreeMap::new(),
            items_max,
            stream_next: self.stream_next,
            changed_count: self.local.changed.len(),
            dropped_count: self.local.dropped_prefixes.len(),
            dirty: self.local.dirty,
            activity: self.local.counters.activity,
            expired_scheduled: self.local.counters.expired_scheduled.clone(),
        }));
    }

    /// Copies a key that is about to change.
    pub(super) fn save_before_change(&mut self, number: StreamNumber) {
        let Some(savepoint) = self.running.savepoint.as_mut().filter(|it| it.lacks(number)) else {
            return;
        };
        let Some(key) = self.keys.loaded.get(&number) else { return };
        let items = key.clone_items(self.rules, savepoint.items_max);
        let saved_items = self.running.saved_items + items.copied;
        if saved_items > savepoint.items_max {
            self.running.savepoint = None;
            return;
        }
        self.running.saved_items = saved_items;
        self.running.shared_items += items.shared;
        savepoint.keys.insert(number, key.clone_without_elements().into());
        if key.collection().is_some() {
            savepoint.elements.insert(number, Vec::new());
        }
    }

    /// Notes the elements of a collection that are about to change.
    pub(super) fn save_elements<'a>(&mut self, key: &[u8], names: impl Iterator<Item = &'a Bytes>) {
        let Some(&number) = self.running.savepoint.as_ref().and_then(|_| self.keys.names.get(key))
        else {
            return;
        };
        self.save_before_change(number);
        if let Some(formers) =
            self.running.savepoint.as_mut().and_then(|it| it.elements.get_mut(&number))
            && let Some(collection) = self.keys.loaded.get(&number).and_then(|it| it.collection())
        {
            formers.extend(names.map(|name| collection.former(name)));
        }
    }

    /// Keeps a removed key in the savepoint, so that a rollback can restore it. An expired key stays
    /// removed, because another replica may have only its stub. All other keys that a transaction or script can
    /// remove are loaded at its start.
    pub(super) fn save_removed(&mut self, mut key: Box<Key>) {
        let Some(savepoint) = &mut self.running.savepoint else { return };
        if savepoint.elements.contains_key(&key.number) {
            let saved = savepoint.keys.get_mut(&key.number).and_then(|it| it.collection_mut());
            if let Some((empty, collection)) = saved.zip(key.collection_mut()) {
                std::mem::swap(empty, collection);
            }
        } else if savepoint.lacks(key.number) && !key.is_expired(self.clock.now_ms) {
            savepoint.keys.insert(key.number, key);
        }
    }

    /// Undoes all changes since the savepoint, if there is one.
    pub(crate) fn roll_back(&mut self) {
        let Some(savepoint) = &self.running.savepoint else { return };
        let new = self.keys.loaded.range(StreamNumber(savepoint.stream_next)..).map(|(_, key)| key);
        let changed = savepoint.keys.keys().filter_map(|number| self.keys.loaded.get(number));
        let keys: Vec<Bytes> = new.chain(changed).map(|key| key.name().clone()).collect();
        for key in &keys {
            self.drop_key(key);
        }
        let mut savepoint =
            self.running.savepoint.take().expect("removing a key keeps the savepoint");
        let needed: BTreeSet<Bytes> =
            savepoint.keys.keys().copied().map(part_key::stream_prefix).collect();
        let dropped = self.local.dropped_prefixes.split_off(savepoint.dropped_count);
        self.local
            .dropped_prefixes
            .extend(dropped.into_iter().filter(|prefix| !needed.contains(prefix)));
        self.local.changed.truncate(savepoint.changed_count);
        self.stream_next = savepoint.stream_next;
        self.local.dirty = savepoint.dirty;
        self.local.counters.activity = savepoint.activity;
        self.local.counters.expired_scheduled = savepoint.expired_scheduled;
        for (number, mut key) in savepoint.keys {
            if let Some((collection, formers)) =
                key.collection_mut().zip(savepoint.elements.remove(&number))
            {
                formers.into_iter().rev().for_each(|former| collection.revert(former));
            }
            self.enter_key(key);
        }
    }
}
