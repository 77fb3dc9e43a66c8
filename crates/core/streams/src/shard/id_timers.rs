//! The streams with request ids, by the time at which upkeep has to visit them. This is derived from the
//! streams, and stays in memory when they are evicted. No reply depends on it.

use std::collections::BTreeSet;

use crate::api::id::StreamNumber;
use crate::data::heap::HeapBytes;
use crate::data::idempotence::IdTimer;
use crate::data::idempotence::window::{Tier, Window};

#[derive(Clone, Debug, Default)]
pub(crate) struct IdTimers(BTreeSet<(IdTimer, StreamNumber)>);

impl IdTimers {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn insert(&mut self, number: StreamNumber, timer: Option<IdTimer>) {
        self.0.extend(timer.map(|timer| (timer, number)));
    }

    pub(crate) fn remove(&mut self, number: StreamNumber, timer: Option<IdTimer>) {
        if let Some(timer) = timer {
            let was_set = self.0.remove(&(timer, number));
            debug_assert!(was_set, "each change of a stream's ids moves its timer");
        }
    }

    /// Replaces the timer of a stream whose request ids have changed.
    pub(crate) fn replace(
        &mut self,
        number: StreamNumber,
        before: Option<IdTimer>,
        after: Option<IdTimer>,
    ) {
        if before != after {
            self.remove(number, before);
            self.insert(number, after);
        }
    }

    /// The streams whose request ids are due for upkeep at `now_ms`. `window` gives the shard's lifetimes of
    /// request ids.
    pub(crate) fn due(&self, window: Window, now_ms: u64) -> impl Iterator<Item = StreamNumber> {
        let ranges = [None].into_iter().chain(Tier::ALL.map(Some)).filter_map(move |after| {
            let ms = now_ms.checked_sub(after.map_or(0, |tier| window.lifetime_ms(tier)))?;
            let first = (IdTimer { after, ms: 0 }, StreamNumber(0));
            Some(first..=(IdTimer { after, ms }, StreamNumber(u64::MAX)))
        });
        ranges.flat_map(|range| self.0.range(range)).map(|(_, number)| *number)
    }

    /// Removes and returns the timers of the streams that meet a condition.
    pub(crate) fn take(&mut self, meets: impl Fn(&StreamNumber) -> bool) -> Self {
        Self(self.0.extract_if(.., |(_, number)| meets(number)).collect())
    }
}

impl HeapBytes for IdTimers {
    fn heap_bytes(&self) -> usize {
        self.0.heap_bytes()
    }
}
