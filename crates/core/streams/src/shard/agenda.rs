//! The leader's index of the streams under defaults, by the time at which each must be examined next.
//! It is derived, and only a hint: it is neither stored nor hashed, and no reply depends on it.
//!
//! Streams with neighbouring numbers share one entry, with the earliest of their times. That time never
//! moves to a later one: when it comes, all streams of the entry are examined, and give it a new one.
//! Deleting a stream, or putting off its deadline, thus costs nothing here.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::api::id::StreamNumber;
use crate::data::heap::HeapBytes;

/// How many consecutive stream numbers share an entry of the agenda. More would save memory, and cost more
/// examinations.
const NEIGHBOURS: u64 = 16;

/// The most streams that one turn takes from each of its three sources: streams that were never
/// examined, streams that are due, and streams that have changed.
pub(crate) const TURN_STREAMS: usize = 512;

/// Which streams to examine, and when.
#[derive(Clone, Debug)]
pub(crate) struct Agenda {
    /// The time of each entry, by the first number that it covers.
    due_ms: BTreeMap<u64, u64>,
    /// The entries of `due_ms`, as pairs of time and first number.
    by_time: BTreeSet<(u64, u64)>,
    /// The streams that have changed since `examining` was filled.
    changed: BTreeSet<StreamNumber>,
    /// Streams that changed earlier. They go first, so that busy streams can't keep others waiting.
    examining: BTreeSet<StreamNumber>,
    /// The key from which on the streams have never been examined; `None` once all have.
    pub(crate) unvisited: Option<Bytes>,
    /// The streams of the present turn that are left.
    pub(crate) turn: Vec<StreamNumber>,
    /// Whether the agenda's times ignore KEEP-MS and IDLE-MS, because the shard clock is far ahead.
    pub(crate) ignores_age: bool,
}

impl Agenda {
    /// An agenda that has yet to visit every stream.
    pub(crate) fn new(ignores_age: bool) -> Self {
        Self {
            ignores_age,
            due_ms: BTreeMap::new(),
            by_time: BTreeSet::new(),
            changed: BTreeSet::new(),
            examining: BTreeSet::new(),
            unvisited: Some(Bytes::new()),
            turn: Vec::new(),
        }
    }

    /// Notes that a stream has changed, so that it is examined soon.
    pub(crate) fn note_changed(&mut self, stream: StreamNumber) {
        self.changed.insert(stream);
    }

    /// Schedules a stream to be examined at `due_ms` at the latest.
    pub(crate) fn note_due(&mut self, stream: StreamNumber, due_ms: u64) {
        let first = stream.0 - stream.0 % NEIGHBOURS;
        if let Some(&before_ms) = self.due_ms.get(&first) {
            if before_ms <= due_ms {
                return;
            }
            self.by_time.remove(&(before_ms, first));
        }
        self.due_ms.insert(first, due_ms);
        self.by_time.insert((due_ms, first));
    }

    /// Whether any stream is to be examined at `now_ms`.
    pub(crate) fn has_work(&self, now_ms: u64) -> bool {
        let is_waiting = !self.turn.is_empty() || !self.examining.is_empty();
        is_waiting || self.unvisited.is_some() || self.is_due(now_ms)
    }

    fn is_due(&self, now_ms: u64) -> bool {
        self.by_time.first().is_some_and(|(due_ms, _)| *due_ms <= now_ms)
    }

    /// Fills `turn`, the next batch of streams to examine, with the `unvisited` streams, some streams
    /// that are due, and some that have changed.
    pub(crate) fn begin_turn(&mut self, unvisited: Vec<StreamNumber>, now_ms: u64) {
        self.turn = unvisited;
        let turn_max = self.turn.len() + TURN_STREAMS;
        while self.turn.len() < turn_max
            && self.is_due(now_ms)
            && let Some((_, first)) = self.by_time.pop_first()
        {
            self.due_ms.remove(&first);
            self.turn.extend((first..first + NEIGHBOURS).map(StreamNumber));
        }
        if self.examining.is_empty() {
            self.examining = std::mem::take(&mut self.changed);
        }
        self.turn.extend(std::iter::from_fn(|| self.examining.pop_first()).take(TURN_STREAMS));
        self.turn.sort_unstable();
        self.turn.dedup();
    }
}

impl HeapBytes for Agenda {
    fn heap_bytes(&self) -> usize {
        self.due_ms.heap_bytes()
            + self.by_time.heap_bytes()
            + self.changed.heap_bytes()
            + self.examining.heap_bytes()
            + self.turn.heap_bytes()
    }
}
