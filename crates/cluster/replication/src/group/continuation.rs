//! Whether a node's own replica may *continue* a read that has passed its barrier: with the next page of a range, or
//! with the entries for which a blocked read has waited.
//!
//! A replica never returns to an older state. So it may continue all reads if it has itself answered behind the node's
//! latest barrier. If the leader has answered instead, its state may have been newer.

use std::sync::Arc;

use parking_lot::Mutex;
use streams::command::Stamp;
use tokio::time::Instant;

/// What the reads of a node have shown about one replica. Clones share it.
#[derive(Clone, Default)]
pub struct Continuation(Arc<Mutex<Findings>>);

#[derive(Default)]
struct Findings {
    confirmation: Option<Confirmation>,
    /// The last log index for which a read has waited in vain.
    missed_index: u64,
}

/// A barrier behind which the replica has answered.
#[derive(Clone, Copy)]
pub struct Confirmation {
    /// The leader's time at the barrier. Keys that had expired by then must not appear again.
    pub stamp: Stamp,
    pub(crate) at: Instant,
}

impl Continuation {
    /// `None` unless the replica may continue reads.
    pub fn confirmation(&self) -> Option<Confirmation> {
        self.0.lock().confirmation
    }

    /// Must be called before the replies are passed on, as must [`Continuation::note_answered_by_leader`].
    pub(crate) fn note_answered_here(&self, stamp: Stamp) {
        self.0.lock().confirmation = Some(Confirmation { stamp, at: Instant::now() });
    }

    pub(crate) fn note_answered_by_leader(&self) {
        self.0.lock().confirmation = None;
    }

    pub(crate) fn note_missed(&self, index: u64) {
        self.0.lock().missed_index = index;
    }

    /// Whether the replica still lacks a log entry for which a read has waited in vain.
    pub(crate) fn is_lagging(&self, applied_index: u64) -> bool {
        applied_index < self.0.lock().missed_index
    }
}
