//! The keys that a connection watches, each with the revision that its shard replied. EXEC sends
//! both back, and the shard compares them.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::limits;

/// The keys that a connection watches, with their revisions. The connection shares this set with its
/// WATCH requests that are still unanswered.
#[derive(Clone, Debug, Default)]
pub(crate) struct WatchedKeys(Arc<Mutex<Revisions>>);

#[derive(Debug, Default)]
struct Revisions {
    by_key: BTreeMap<Bytes, Option<u64>>,
    bytes: usize,
}

impl WatchedKeys {
    /// Adds keys with their revisions. A key that is watched already keeps its first revision.
    pub(crate) fn add(&self, keys: impl Iterator<Item = (Bytes, Option<u64>)>) {
        let mut revisions = self.0.lock();
        for (key, revision) in keys {
            let bytes = key.len() + limits::WATCHED_OVERHEAD_BYTES;
            if let Entry::Vacant(place) = revisions.by_key.entry(key) {
                place.insert(revision);
                revisions.bytes += bytes;
            }
        }
    }

    /// Memory that the keys take.
    pub(crate) fn bytes(&self) -> usize {
        self.0.lock().bytes
    }

    /// Takes all keys: none is watched any more.
    pub(crate) fn take(&self) -> Vec<(Bytes, Option<u64>)> {
        std::mem::take(&mut *self.0.lock()).by_key.into_iter().collect()
    }
}
