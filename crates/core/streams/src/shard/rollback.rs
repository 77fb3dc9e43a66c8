//! Sets a [`Savepoint`], fills it, and returns to it.
//!
//! Commands need not know of the savepoint. Every change has to go through [`State::numbered_mut`] or
//! [`State::drop_stream`] to be saved by a checkpoint, and those two functions fill the savepoint.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::api::id::StreamNumber;
use crate::data::part_key;
use crate::data::stream::Stream;
use crate::data::values::key_value::KeyValue;

use super::savepoint::Savepoint;
use super::state::State;

impl State {
    pub(crate) fn begin_savepoint(&mut self, items_max: u64) {
        self.savepoint = Some(Box::new(Savepoint {
            streams: BTreeMap::new(),
            elements: BTreeMap::new(),
            items_max,
            stream_next: self.stream_next,
            changed_count: self.changed.len(),
            dropped_count: self.dropped_prefixes.len(),
            dirty: self.dirty,
            activity: self.activity,
            expired_scheduled: self.expired_scheduled.clone(),
        }));
    }

    /// Copies a stream that is about to change.
    pub(super) fn save_before_change(&mut self, number: StreamNumber) {
        let Some(savepoint) = self.savepoint.as_mut().filter(|it| it.lacks(number)) else { return };
        let Some(stream) = self.streams.get_mut(&number) else { return };
        let saved_items = self.saved_items + stream.items_count(savepoint.items_max);
        if saved_items > savepoint.items_max {
            self.savepoint = None;
            return;
        }
        self.saved_items = saved_items;
        let collection = stream.value.take_if(|value| matches!(value, KeyValue::Collection(_)));
        savepoint.streams.insert(number, stream.clone());
        if collection.is_some() {
            stream.value = collection;
            savepoint.elements.insert(number, Vec::new());
        }
    }

    /// Notes the elements of a collection that are about to change.
    pub(super) fn save_elements<'a>(&mut self, key: &[u8], names: impl Iterator<Item = &'a Bytes>) {
        let Some(&number) = self.savepoint.as_ref().and_then(|_| self.names.get(key)) else {
            return;
        };
        self.save_before_change(number);
        if let Some(formers) = self.savepoint.as_mut().and_then(|it| it.elements.get_mut(&number))
            && let Some(collection) = self.streams.get(&number).and_then(|it| it.collection())
        {
            formers.extend(names.map(|name| collection.former(name)));
        }
    }

    /// Keeps a removed stream in the savepoint, so that a rollback can restore it. An expired stream stays
    /// removed, because another replica may have only its stub. All other keys that a transaction or script can
    /// remove are loaded at its start.
    pub(super) fn save_removed(&mut self, stream: Box<Stream>) {
        let Some(savepoint) = &mut self.savepoint else { return };
        if savepoint.elements.contains_key(&stream.number) {
            savepoint.streams.entry(stream.number).and_modify(|saved| saved.value = stream.value);
        } else if savepoint.lacks(stream.number) && !stream.is_expired(self.clock.now_ms) {
            savepoint.streams.insert(stream.number, stream);
        }
    }

    /// Undoes all changes since the savepoint, if there is one.
    pub(crate) fn roll_back(&mut self) {
        let Some(savepoint) = &self.savepoint else { return };
        let new =
            self.streams.range(StreamNumber(savepoint.stream_next)..).map(|(_, stream)| stream);
        let changed = savepoint.streams.keys().filter_map(|number| self.streams.get(number));
        let keys: Vec<Bytes> = new.chain(changed).map(|stream| stream.key.clone()).collect();
        for key in &keys {
            self.drop_stream(key);
        }
        let mut savepoint = self.savepoint.take().expect("removing a key keeps the savepoint");
        let needed: BTreeSet<Bytes> =
            savepoint.streams.keys().copied().map(part_key::stream_prefix).collect();
        let dropped = self.dropped_prefixes.split_off(savepoint.dropped_count);
        self.dropped_prefixes.extend(dropped.into_iter().filter(|prefix| !needed.contains(prefix)));
        self.changed.truncate(savepoint.changed_count);
        self.stream_next = savepoint.stream_next;
        self.dirty = savepoint.dirty;
        self.activity = savepoint.activity;
        self.expired_scheduled = savepoint.expired_scheduled;
        for (number, mut stream) in savepoint.streams {
            if let Some((collection, formers)) =
                stream.collection_mut().zip(savepoint.elements.remove(&number))
            {
                formers.into_iter().rev().for_each(|former| collection.revert(former));
            }
            self.enter_stream(stream);
        }
    }
}
