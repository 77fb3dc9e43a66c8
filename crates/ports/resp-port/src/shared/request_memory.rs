//! Counts the memory that the pending requests of Redis clients take, for INFO.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The bytes of memory that the pending requests of all connections of a node take together.
#[derive(Debug, Default)]
pub(crate) struct MemoryTotal(AtomicU64);

impl MemoryTotal {
    pub(crate) fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// One connection's part of a [`MemoryTotal`]. Dropping it subtracts the part.
#[derive(Debug)]
pub(crate) struct MemoryShare {
    total: Arc<MemoryTotal>,
    bytes: usize,
}

impl MemoryShare {
    pub(crate) fn of(total: &Arc<MemoryTotal>) -> Self {
        Self { total: Arc::clone(total), bytes: 0 }
    }

    pub(crate) fn set(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes);
        self.total.0.fetch_add(bytes as u64, Ordering::Relaxed);
        self.total.0.fetch_sub(before as u64, Ordering::Relaxed);
    }
}

impl Drop for MemoryShare {
    fn drop(&mut self) {
        self.set(0);
    }
}
