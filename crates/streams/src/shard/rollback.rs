//! Sets a [`Savepoint`], fills it, and returns to it.
//!
//! No command knows of it. Every change goes through [`State::numbered_mut`] or [`State::drop_stream`], or
//! no checkpoint would save it, and those two fill the savepoint.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::api::id::StreamNumber;
use crate::data::part_key;
use crate::data::stream::Stream;

use super::savepoint::Savepoint;
use super::state::State;

impl State {
    pub(crate) fn begin_savepoint(&mut self, items_max: u64) {
        self.savepoint = Some(Box::new(Savepoint {
            streams: BTreeMap::new(),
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
        let Some(stream) = self.streams.get(&number) else { return };
        let saved_items = self.saved_items + stream.items_count();
        if saved_items > savepoint.items_max {
            self.savepoint = None;
            return;
        }
        self.saved_items = saved_items;
        savepoint.streams.insert(number, stream.clone());
    }

    /// Keeps a stream that was removed. An expired one stays removed: another replica may have only its
    /// stub. All other keys that a transaction or script can remove are loaded at its start.
    pub(super) fn save_removed(&mut self, stream: Box<Stream>) {
        if let Some(savepoint) = &mut self.savepoint
            && savepoint.lacks(stream.number)
            && !stream.is_expired(self.clock.now_ms)
        {
            savepoint.streams.insert(stream.number, stream);
        }
    }

    /// Undoes all changes since the savepoint, if there is one.
    pub(crate) fn roll_back(&mut self) {
        let Some(savepoint) = self.savepoint.take() else { return };
        let new =
            self.streams.range(StreamNumber(savepoint.stream_next)..).map(|(_, stream)| stream);
        let changed = savepoint.streams.keys().filter_map(|number| self.streams.get(number));
        let keys: Vec<Bytes> = new.chain(changed).map(|stream| stream.key.clone()).collect();
        for key in &keys {
            self.drop_stream(key);
        }
        let needed: BTreeSet<Bytes> =
            savepoint.streams.keys().copied().map(part_key::stream_prefix).collect();
        let dropped = self.dropped_prefixes.split_off(savepoint.dropped_count);
        self.dropped_prefixes.extend(dropped.into_iter().filter(|prefix| !needed.contains(prefix)));
        self.changed.truncate(savepoint.changed_count);
        self.stream_next = savepoint.stream_next;
        self.dirty = savepoint.dirty;
        self.activity = savepoint.activity;
        self.expired_scheduled = savepoint.expired_scheduled;
        for stream in savepoint.streams.into_values() {
            self.enter_stream(stream);
        }
    }
}
