//! The streams whose groups were read through this node since the last refresh of the metrics.

use std::collections::BTreeSet;

use bytes::Bytes;
use parking_lot::Mutex;

/// As many as the metrics show groups.
const STREAMS_MAX: usize = 1_000;

#[derive(Debug, Default)]
pub(super) struct ReadStreams(Mutex<BTreeSet<Bytes>>);

impl ReadStreams {
    pub(super) fn note(&self, key: &Bytes) {
        let mut keys = self.0.lock();
        if keys.len() < STREAMS_MAX && !keys.contains(key) {
            // A copy, since `key` is a slice that keeps its whole request in memory.
            keys.insert(Bytes::copy_from_slice(key));
        }
    }

    pub(super) fn take(&self) -> BTreeSet<Bytes> {
        std::mem::take(&mut self.0.lock())
    }
}
