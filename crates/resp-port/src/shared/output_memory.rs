//! Counts the memory that requests and replies take, per connection and for the whole node. What
//! follows from the numbers is decided elsewhere.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The bytes of all connections of a node.
#[derive(Debug, Default)]
pub(crate) struct MemoryTotal(AtomicU64);

impl MemoryTotal {
    pub(crate) fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// One connection's part of a [`MemoryTotal`]. Dropping it subtracts the part.
pub(crate) struct MemoryShare {
    total: Arc<MemoryTotal>,
    bytes: usize,
}

impl MemoryShare {
    pub(crate) fn of(total: &Arc<MemoryTotal>) -> Self {
        Self { total: Arc::clone(total), bytes: 0 }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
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
