//! The memory that the states of a node's shards hold together, and each one's share of the node's limits.
//! Shares are equal, since keys are spread evenly over the shards.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};

use tokio::sync::Notify;

/// Streams that cannot be evicted only because they have unsaved changes may use the memory limit divided by
/// this. Beyond that, they cause a checkpoint.
const PINNED_PART: u64 = 16;

/// The originals of kept replies may use the memory limit divided by this. They are no part of the state, and use
/// the memory that is left for overload.
const ORIGINALS_PART: u64 = 3;

/// A node's memory for the states of its shards.
#[derive(Debug, Default)]
pub struct StateMemory {
    /// The memory for streams that could be evicted.
    evictable_bytes: usize,
    /// The memory limit for state that can't be evicted.
    pub limit_bytes: u64,
    held_bytes: AtomicU64,
    originals_bytes: AtomicUsize,
    machines_count: AtomicUsize,
    /// Notified when the held bytes change after [rounding](StateMemory::rounded).
    pub changed: Notify,
}

impl StateMemory {
    pub fn new(evictable_bytes: usize, limit_bytes: u64) -> Arc<Self> {
        Arc::new(Self { evictable_bytes, limit_bytes, ..Self::default() })
    }

    /// For machines that serve no clients, and so have nothing to refuse.
    pub fn unlimited(evictable_bytes: usize) -> Arc<Self> {
        Self::new(evictable_bytes, u64::MAX)
    }

    /// The sum of [`State::held_bytes`](streams::State::held_bytes).
    pub fn held_bytes(&self) -> u64 {
        self.held_bytes.load(Relaxed)
    }

    /// The memory that the shards hold beside their states, to repeat replies.
    pub fn originals_bytes(&self) -> usize {
        self.originals_bytes.load(Relaxed)
    }

    /// The number of shards, and at least 1.
    pub fn machines_count(&self) -> usize {
        self.machines_count.load(Relaxed).max(1)
    }

    /// Rounds down to a whole percent of the limit, so that peers need to hear of few changes.
    pub fn rounded(&self, bytes: u64) -> u64 {
        bytes - bytes % (self.limit_bytes / 100).max(1)
    }
}

/// One machine's part of a [`StateMemory`]. Dropping it subtracts the part.
pub(super) struct MachineMemory {
    node: Arc<StateMemory>,
    held_bytes: u64,
}

impl MachineMemory {
    pub(super) fn new(node: Arc<StateMemory>) -> Self {
        node.machines_count.fetch_add(1, Relaxed);
        Self { node, held_bytes: 0 }
    }

    pub(super) fn evictable_share(&self) -> usize {
        self.node.evictable_bytes / self.node.machines_count()
    }

    /// The pinned bytes above which the machine wants a checkpoint. Streams that are in constant use are
    /// pinned again after each checkpoint, so the result includes the machine's whole share for evictable
    /// streams.
    pub(super) fn pinned_share(&self) -> usize {
        let of_node = usize::try_from(self.node.limit_bytes / PINNED_PART).unwrap_or(usize::MAX);
        self.evictable_share().saturating_add(of_node / self.node.machines_count())
    }

    pub(super) fn set_held(&mut self, bytes: usize) {
        // One addition, also for a decrease, so that no reader sees a sum that never was.
        let change = (bytes as u64).wrapping_sub(self.held_bytes);
        if change == 0 {
            return;
        }
        self.held_bytes = bytes as u64;
        let before = self.node.held_bytes.fetch_add(change, Relaxed);
        if self.node.rounded(before) != self.node.rounded(before.wrapping_add(change)) {
            self.node.changed.notify_one();
        }
    }
}

impl Drop for MachineMemory {
    fn drop(&mut self) {
        self.set_held(0);
        self.node.machines_count.fetch_sub(1, Relaxed);
    }
}

/// What the originals of one machine take of the budget that all shards of a node share. Dropping it subtracts that.
pub(super) struct OriginalsMemory {
    node: Arc<StateMemory>,
    bytes: usize,
}

impl OriginalsMemory {
    pub(super) fn new(node: Arc<StateMemory>) -> Self {
        Self { node, bytes: 0 }
    }

    pub(super) fn add(&mut self, bytes: usize) {
        self.bytes += bytes;
        self.node.originals_bytes.fetch_add(bytes, Relaxed);
    }

    pub(super) fn subtract(&mut self, bytes: usize) {
        self.bytes -= bytes;
        self.node.originals_bytes.fetch_sub(bytes, Relaxed);
    }

    pub(super) fn exceeds_budget(&self) -> bool {
        self.exceeds(self.node.limit_bytes / ORIGINALS_PART)
    }

    pub(super) fn exceeds_twice_the_budget(&self) -> bool {
        self.exceeds(self.node.limit_bytes / ORIGINALS_PART * 2)
    }

    /// Whether the node has used more than this, and this machine more than an equal share of it.
    fn exceeds(&self, bytes: u64) -> bool {
        let budget = usize::try_from(bytes).unwrap_or(usize::MAX);
        self.node.originals_bytes() > budget && self.bytes > budget / self.node.machines_count()
    }
}

impl Drop for OriginalsMemory {
    fn drop(&mut self) {
        self.subtract(self.bytes);
    }
}
