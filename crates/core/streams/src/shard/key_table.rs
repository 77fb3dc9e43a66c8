//! The keys of a shard as one replica holds them: in memory, or evicted.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::account::Account;
use super::evictable::Evictable;
use super::evicted::Evicted;
use super::folding::Folding;
use crate::api::id::StreamNumber;
use crate::data::heap::HeapBytes;
use crate::data::key::Key;
use crate::data::stream::Stream;

#[derive(Clone, Debug, Default)]
pub(super) struct KeyTable {
    /// The number of each key in `loaded`.
    pub(super) names: BTreeMap<Bytes, StreamNumber>,
    /// The keys in memory. Boxed, so that the map's nodes stay small and a new key moves no other one.
    pub(super) loaded: BTreeMap<StreamNumber, Box<Key>>,
    pub(super) evicted: Evicted,
    pub(super) evictable: Evictable,
    pub(super) folding: Folding,
    /// The streams in memory in which the leader searches for work that falls due without a client's command,
    /// such as trimming for retention. May also contain streams that no longer need the search.
    pub(super) upkeep: BTreeSet<StreamNumber>,
    pub(super) account: Account,
}

impl KeyTable {
    /// Puts a key into memory. Its name and its number must be free.
    pub(super) fn insert(&mut self, key: Box<Key>) {
        if key.stream().is_some_and(Stream::needs_upkeep) {
            self.upkeep.insert(key.number);
        }
        self.account.add(&key);
        self.names.insert(key.name().clone(), key.number);
        self.loaded.insert(key.number, key);
    }

    /// Takes a key out of memory.
    pub(super) fn remove(&mut self, number: StreamNumber) -> Option<Box<Key>> {
        let key = self.loaded.remove(&number)?;
        self.names.remove(key.name());
        self.account.remove(&key);
        self.evictable.remove(number);
        Some(key)
    }
}

impl HeapBytes for KeyTable {
    fn heap_bytes(&self) -> usize {
        self.names.heap_bytes()
            + self.loaded.heap_bytes()
            + self.evicted.heap_bytes()
            + self.evictable.heap_bytes()
            + self.upkeep.heap_bytes()
    }
}
