//! The streams with scheduled entries, by the time at which the first is due. This is derived from
//! the streams, and stays in memory when they are evicted. No reply depends on it.

use std::collections::{BTreeMap, BTreeSet};

use base::EntryId;

use crate::api::id::StreamNumber;
use crate::data::heap::HeapBytes;
use crate::data::stream::Stream;

/// What is known of a stream's scheduled entries without loading the stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timer {
    due_ms: u64,
    pub(crate) count: u64,
    /// The size of the stream's scheduled entries in the store.
    pub(crate) bytes: u64,
    /// Whether nothing can be appended, because the stream's ids are exhausted.
    is_stuck: bool,
}

/// For each stream of a shard that has scheduled entries, the time at which the first one is due.
#[derive(Clone, Debug, Default)]
pub(crate) struct Timers {
    by_stream: BTreeMap<StreamNumber, Timer>,
    running: BTreeSet<(u64, StreamNumber)>,
    stuck: BTreeSet<(u64, StreamNumber)>,
    /// The number of scheduled entries in all streams.
    count: u64,
}

impl Timers {
    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    /// The timer of a stream that has scheduled entries, be it evicted or not.
    pub(crate) fn get(&self, number: StreamNumber) -> Option<Timer> {
        self.by_stream.get(&number).copied()
    }

    /// The due time of the earliest scheduled entry that can be appended.
    pub(crate) fn next_due_ms(&self) -> Option<u64> {
        self.running.first().map(|(due_ms, _)| *due_ms)
    }

    /// The earliest due time of all, whether its entry can be appended or not.
    pub(crate) fn earliest_ms(&self) -> Option<u64> {
        let stuck_ms = self.stuck.first().map(|(due_ms, _)| *due_ms);
        self.next_due_ms().into_iter().chain(stuck_ms).min()
    }

    /// The streams with an entry to append at this time, the longest overdue first.
    pub(crate) fn due(&self, now_ms: u64) -> impl DoubleEndedIterator<Item = StreamNumber> {
        self.running.range(..=(now_ms, StreamNumber(u64::MAX))).map(|(_, number)| *number)
    }

    /// Sets or removes the timer of a stream.
    pub(crate) fn update(&mut self, stream: &Stream) {
        let Some(timetable) = &stream.timetable else { return };
        self.remove(stream.number);
        let Some(due_ms) = timetable.first_due_ms() else { return };
        let timer = Timer {
            due_ms,
            count: timetable.entries.len(),
            bytes: timetable.parts.bytes,
            is_stuck: stream.meta.last_id == EntryId::MAX,
        };
        self.insert(stream.number, timer);
    }

    pub(crate) fn remove(&mut self, number: StreamNumber) -> Option<Timer> {
        let timer = self.by_stream.remove(&number)?;
        self.order_of(timer).remove(&(timer.due_ms, number));
        self.count -= timer.count;
        Some(timer)
    }

    /// Removes all timers. Returns the size of their entries in the store.
    pub(crate) fn clear(&mut self) -> u64 {
        std::mem::take(self).by_stream.values().map(|timer| timer.bytes).sum()
    }

    /// Removes and returns the timers of the streams that meet a condition.
    pub(crate) fn take(&mut self, meets: impl Fn(&StreamNumber) -> bool) -> Self {
        let mut taken = Self::default();
        for (number, timer) in std::mem::take(self).by_stream {
            let owner = if meets(&number) { &mut taken } else { &mut *self };
            owner.insert(number, timer);
        }
        taken
    }

    fn insert(&mut self, number: StreamNumber, timer: Timer) {
        self.by_stream.insert(number, timer);
        self.order_of(timer).insert((timer.due_ms, number));
        self.count += timer.count;
    }

    fn order_of(&mut self, timer: Timer) -> &mut BTreeSet<(u64, StreamNumber)> {
        if timer.is_stuck { &mut self.stuck } else { &mut self.running }
    }
}

impl HeapBytes for Timers {
    fn heap_bytes(&self) -> usize {
        self.by_stream.heap_bytes() + self.running.heap_bytes() + self.stuck.heap_bytes()
    }
}
