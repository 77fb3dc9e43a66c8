//! Adds, changes and removes keys. Every command is built from these functions, which keep the indexes, the account,
//! the savepoint and the next checkpoint up to date.

use bytes::Bytes;

use super::dirty;
use super::indexes::Indexes;
use super::key_table::KeyTable;
use super::listed::Listed;
use super::restoring::Restoring;
use super::state::State;
use super::stub::Outline;
use crate::api::error::Refusal;
use crate::api::id::StreamNumber;
use crate::data::key::{Key, KeyValue};
use crate::data::part_key;
use crate::data::stream::Stream;
use crate::data::values::charges::Charges;

impl State {
    /// As [`State::key`], and marks the key as changed. So do the other functions that end in `mut`.
    pub(crate) fn key_mut(&mut self, name: &[u8]) -> Option<&mut Key> {
        let number = self.loaded_number(name).or_else(|| self.miss(self.stub(name)))?;
        self.begin_change(number)
    }

    pub(crate) fn stream_mut(&mut self, key: &[u8]) -> Result<Option<&mut Stream>, Refusal> {
        self.key_mut(key).map(|it| it.stream_mut().ok_or(Refusal::WrongType)).transpose()
    }

    pub(crate) fn find_stream_mut(&mut self, key: &[u8]) -> Option<&mut Stream> {
        self.key_mut(key)?.stream_mut()
    }

    pub(crate) fn numbered_mut(&mut self, number: StreamNumber) -> Option<&mut Stream> {
        self.begin_change(number)?.stream_mut()
    }

    /// A stream in memory, for a change that no checkpoint saves, such as one of its metrics.
    pub(crate) fn for_local_change(&mut self, key: &[u8]) -> Option<&mut Stream> {
        self.keys.loaded.get_mut(self.keys.names.get(key)?)?.stream_mut()
    }

    fn begin_change(&mut self, number: StreamNumber) -> Option<&mut Key> {
        self.save_before_change(number);
        let key = self.keys.loaded.get_mut(&number)?;
        self.keys.account.note_change(key);
        if self.local.note_change(key) {
            self.keys.evictable.pin(number);
        }
        if let Some(watched) = key.watched.set(None) {
            self.running.unwatched.push((number, watched));
        }
        Some(key)
    }

    /// Restores the keys' WATCH numbers that the current command has cleared.
    pub(crate) fn keep_watched(&mut self) {
        for (number, watched) in self.running.unwatched.drain(..) {
            if let Some(key) = self.keys.loaded.get_mut(&number) {
                key.watched.set(Some(watched));
            }
        }
    }

    /// Adds an empty stream under a key that doesn't exist.
    pub(crate) fn add_stream(&mut self, key: &[u8]) -> StreamNumber {
        let number = self.take_number();
        self.add_key(Key::new(number, key, KeyValue::Stream(Box::default())));
        number
    }

    /// Adds a key whose name and number are free.
    pub(crate) fn add_key(&mut self, mut key: Key) {
        if let Some(stream) = key.stream_mut() {
            self.defaults.touch(stream, self.clock.now_ms);
        }
        self.note_dirty_bytes(dirty::NEW_STREAM_BYTES);
        self.enter_key(Box::new(key));
    }

    /// Enters a key whose name and number are free into all indexes. It counts as changed.
    pub(super) fn enter_key(&mut self, mut key: Box<Key>) {
        self.indexes.scan.insert(key.name(), key.number);
        self.indexes.add_times(&key);
        key.count_anew();
        self.keys.account.note_change(&mut key);
        self.local.note_change(&mut key);
        self.charges = self.charges + key.charges(self.rules);
        self.keys.insert(key);
    }

    /// Gives a key a name that is free.
    pub(crate) fn rename_key(&mut self, name: &[u8], to: &[u8]) {
        let (number, to) = self.change_charged(name, |key| {
            key.set_name(to);
            (key.number, key.name().clone())
        });
        self.indexes.scan.remove(name, number);
        self.indexes.scan.insert(&to, number);
        self.keys.names.remove(name);
        self.keys.names.insert(to, number);
        self.note_dirty_bytes(dirty::KEY_BYTES);
    }

    /// Changes an existing key in a way that may change its charges.
    pub(super) fn change_charged<T>(
        &mut self,
        name: &[u8],
        change: impl FnOnce(&mut Key) -> T,
    ) -> T {
        let rules = self.rules;
        let key = self.key_mut(name).expect("the caller has found the key");
        let charges_before = key.charges(rules);
        let result = change(key);
        let charges = key.charges(rules);
        self.charges = self.charges - charges_before + charges;
        result
    }

    /// Sets or removes a key's expiry. `expires_ms` is the last millisecond in which the key exists.
    pub(crate) fn set_expiry(&mut self, name: &[u8], expires_ms: Option<u64>) {
        let Some(key) = self.key_mut(name) else { return };
        let number = key.number;
        if let Some(before_ms) = key.expires_ms.set(expires_ms) {
            self.indexes.expiring.remove(&(before_ms, number));
        }
        self.indexes.expiring.extend(expires_ms.map(|expires_ms| (expires_ms, number)));
        self.note_dirty_bytes(dirty::KEY_BYTES);
    }

    /// Restarts the idle time of a stream that the current command has changed.
    pub(crate) fn touch(&mut self, key: &[u8]) {
        if let Some(stream) =
            self.loaded_number(key).and_then(|it| self.keys.loaded.get_mut(&it)?.stream_mut())
        {
            self.defaults.touch(stream, self.clock.now_ms);
        }
    }

    /// Notes whether a stream can have work that falls due as time passes.
    pub(crate) fn update_upkeep(&mut self, key: &[u8]) {
        let Some(stream) = self.find_stream(key) else { return };
        let number = stream.number;
        if stream.needs_upkeep() {
            self.keys.upkeep.insert(number)
        } else {
            self.keys.upkeep.remove(&number)
        };
    }

    /// Notes when the leader has to append the next scheduled entry of a stream.
    pub(crate) fn update_timer(&mut self, key: &[u8]) {
        if let Some(stream) =
            self.loaded_number(key).and_then(|it| self.keys.loaded.get(&it)?.stream())
        {
            self.indexes.timers.update(stream);
        }
    }

    /// Removes a key, which may be evicted. The store deletes its parts in the background. Returns whether the key
    /// existed.
    pub(crate) fn drop_key(&mut self, name: &[u8]) -> bool {
        let loaded = self.loaded_number(name).and_then(|number| self.keys.remove(number));
        let (outline, is_stored) = if let Some(key) = loaded {
            self.charges = self.charges - key.charges(self.rules);
            let removed = (Outline::of(&key), key.is_stored);
            self.save_removed(key);
            removed
        } else if let Some(outline) = self.keys.evicted.remove(name) {
            (outline, true)
        } else {
            return false;
        };
        let Outline { number, expires_ms, bytes, id_timer, .. } = outline;
        self.indexes.id_timers.remove(number, id_timer);
        self.indexes.scan.remove(name, number);
        if let Some(last_ms) = expires_ms {
            self.indexes.expiring.remove(&(last_ms, number));
        }
        self.keys.upkeep.remove(&number);
        let scheduled_bytes = self.indexes.timers.remove(number).map_or(0, |timer| timer.bytes);
        if is_stored {
            self.drop_parts(part_key::stream_prefix(number));
            self.note_freed_bytes(bytes + scheduled_bytes);
        } else {
            // Locks come and go between two checkpoints, and cost the store nothing.
            self.local.dirty.bytes = self.local.dirty.bytes.saturating_sub(dirty::NEW_STREAM_BYTES);
        }
        self.note_dirty_parts(1);
        self.note_dirty_bytes(dirty::KEY_BYTES);
        true
    }

    /// Lets the next checkpoint delete all stored parts with this prefix.
    pub(crate) fn drop_parts(&mut self, prefix: Bytes) {
        self.local.dropped_prefixes.push(prefix);
    }

    /// Removes all keys and their streams, which takes one record in the store. Returns the keys.
    pub(crate) fn drop_all(&mut self) -> Vec<Bytes> {
        // It could not bring back evicted streams.
        self.running.savepoint = None;
        let keys: Vec<Bytes> = self.listed_by_key(&[]).map(Listed::to_key).collect();
        self.discard_restoring(|_| true);
        if self.departed.is_some() {
            // The one record would delete the departed keys, too.
            for key in &keys {
                self.drop_key(key);
            }
            return keys;
        }
        self.local.dirty.freed_bytes +=
            self.listed_by_number().map(|it| it.outline().bytes).sum::<u64>();
        self.local.dirty.freed_bytes += self.indexes.timers.clear();
        self.keys = KeyTable::default();
        self.indexes = Indexes::default();
        self.charges = Charges::default();
        self.local.changed.clear();
        self.local.dropped_prefixes.retain(|it| !it.starts_with(&part_key::streams_prefix()));
        self.local.dropped_prefixes.push(part_key::streams_prefix());
        self.local.dirty.parts += 1;
        self.local.dirty.bytes += dirty::KEY_BYTES;
        keys
    }

    pub(crate) fn take_number(&mut self) -> StreamNumber {
        self.stream_next += 1;
        StreamNumber(self.stream_next - 1)
    }

    /// Abandons the unfinished restores for which `meets` returns true.
    pub(crate) fn discard_restoring(&mut self, meets: impl Fn(&Restoring) -> bool) {
        let all: Vec<_> = self.restoring.extract_if(.., |_, it| meets(it)).collect();
        all.iter().for_each(|(_, restoring)| self.discard(restoring));
    }

    /// Marks the parts that checkpoints have saved for an abandoned restore as obsolete.
    pub(crate) fn discard(&mut self, restoring: &Restoring) {
        if restoring.is_stored {
            let number = restoring.blocks.number;
            self.local
                .dropped_prefixes
                .extend([part_key::pieces_prefix(number), part_key::stream_prefix(number)]);
        }
    }
}
