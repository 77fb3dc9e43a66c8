//! The orders in which a shard finds its keys. They are derived from the keys, and include the evicted ones.

use std::collections::BTreeSet;

use super::id_timers::IdTimers;
use super::scan_index::ScanIndex;
use super::timers::Timers;
use crate::api::id::StreamNumber;
use crate::data::key::Key;

#[derive(Clone, Debug, Default)]
pub(crate) struct Indexes {
    pub(crate) scan: ScanIndex,
    /// The keys that have an expiry, by their last millisecond.
    pub(crate) expiring: BTreeSet<(u64, StreamNumber)>,
    pub(crate) timers: Timers,
    pub(crate) id_timers: IdTimers,
}

impl Indexes {
    /// Enters a key into all indexes but `scan`.
    pub(super) fn add_times(&mut self, key: &Key) {
        self.expiring.extend(key.expires_ms.get().map(|expires_ms| (expires_ms, key.number)));
        if let Some(stream) = key.stream() {
            self.timers.update(stream);
            self.id_timers.insert(key.number, stream.idempotence.timer());
        }
    }
}
