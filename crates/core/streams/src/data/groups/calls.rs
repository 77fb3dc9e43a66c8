//! `Calls`: what a group knows of its `Consume` calls. [`super::offer`] decides by it.

use std::ops::Bound;

use base::EntryId;

use crate::api::read::CallId;
use crate::data::containers::shared_set::SharedSet;
use crate::data::heap::{HeapBytes, free_if_empty};

use super::pending::CallDelivery;

/// The most stalled calls that a group remembers. Most stalled calls have ended, but the group is never
/// told when a call ends.
pub(crate) const STALLED_MAX: usize = 256;

/// The `Consume` calls of a group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Calls {
    /// The deliveries that the calls hold, derived from the pending entries. A delivery that has timed
    /// out stays here until its entry is taken from the call, or is excused.
    pub(super) deliveries: SharedSet<CallDelivery>,
    /// The calls that lost a delivery to a timeout and have settled none since, the oldest first.
    pub(crate) stalled: Vec<CallId>,
    /// When any worker last settled a delivery.
    pub(crate) worked_ms: u64,
}

impl Calls {
    /// Whether there is state that a checkpoint must store. `deliveries` is derived and is not stored.
    pub(crate) fn is_stored(&self) -> bool {
        self.worked_ms > 0 || !self.stalled.is_empty()
    }

    /// Replaces an entry's record in `deliveries`. `None` means that no call holds the entry.
    pub(super) fn replace(&mut self, before: Option<CallDelivery>, after: Option<CallDelivery>) {
        if let Some(before) = before {
            self.deliveries.remove(&before);
        }
        self.deliveries.extend(after);
        free_if_empty(&mut self.deliveries);
    }

    /// The entries of a call, the one that was delivered or extended longest ago first.
    pub(super) fn entries_of(&self, call: CallId) -> impl DoubleEndedIterator<Item = EntryId> {
        let first = CallDelivery { call, delivered_ms: 0, id: EntryId::MIN };
        self.deliveries.range(first..=end_of(call)).map(|delivery| delivery.id)
    }

    /// The calls that have deliveries, the oldest first.
    pub(super) fn busy(&self) -> impl Iterator<Item = CallId> {
        let next = |from| Some(self.deliveries.range((from, Bound::Unbounded)).next()?.call);
        std::iter::successors(next(Bound::Unbounded), move |it| next(Bound::Excluded(end_of(*it))))
    }
}

fn end_of(call: CallId) -> CallDelivery {
    CallDelivery { call, delivered_ms: u64::MAX, id: EntryId::MAX }
}

impl HeapBytes for Calls {
    fn heap_bytes(&self) -> usize {
        self.deliveries.heap_bytes() + self.stalled.heap_bytes()
    }
}
