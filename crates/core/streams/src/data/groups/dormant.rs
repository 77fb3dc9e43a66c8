//! What a stream and its groups keep so that an append passes dormant groups by: see [`super::backlog`].

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::data::heap::HeapBytes;

/// The groups of a stream that have MAXBACKLOG. In no checkpoint and no hash.
#[derive(Clone, Debug, Default)]
pub(crate) struct Bounds {
    pub(super) appends: u64,
    /// The groups that each append has to look at. May name some that no longer have a bound.
    pub(super) awake: BTreeSet<Bytes>,
    /// The groups that appends skip, by [`Dormant::full_at`].
    pub(super) dormant: BTreeSet<(u64, Bytes)>,
}

/// The state of a dormant group: one with MAXBACKLOG that appends skip until it is full or is changed.
/// Both fields are values of [`Bounds::appends`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Dormant {
    /// The value of the stream's append counter up to which the group's own count of unread entries
    /// goes.
    pub(super) counted: u64,
    pub(super) full_at: u64,
}

impl HeapBytes for Bounds {
    fn heap_bytes(&self) -> usize {
        self.awake.heap_bytes() + self.dormant.heap_bytes()
    }
}
