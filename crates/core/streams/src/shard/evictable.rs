//! The streams in memory that the store has too, and which of them to evict next. The order is that
//! of the clock algorithm: a hand goes round, and spares each stream that was used since it last
//! came by. Replicas differ in all of this, so no reply may depend on it.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use crate::api::id::StreamNumber;
use crate::api::limits::{EVICTED_ITEMS_MAX, IDEMPOTENCE_IDS_MAX};
use crate::api::rules::{Behaviour, Rules};
use crate::data::heap::HeapBytes;
use crate::data::key::Key;

/// Under rules V11, this many loose entries or page summaries of an index count as one item toward
/// `EVICTED_ITEMS_MAX`. They load fast, and the stub keeps nothing of them.
const INDEX_ITEMS_PER_ITEM: usize = 8;

/// The streams that may be evicted, unless they have changed since they were added.
#[derive(Clone, Debug, Default)]
pub(crate) struct Evictable {
    streams: BTreeMap<StreamNumber, Candidate>,
    /// The total memory of the streams in `streams`.
    bytes: usize,
    /// The memory of the streams that were removed from `streams` because they changed since the last
    /// checkpoint. A checkpoint moves this amount to `frozen_bytes`, where it stays until the store has that
    /// checkpoint.
    changed_bytes: usize,
    frozen_bytes: usize,
    /// The stream that the clock algorithm's hand passed last.
    hand: StreamNumber,
}

#[derive(Clone, Copy, Debug)]
struct Candidate {
    bytes: usize,
    is_used: bool,
}

impl Evictable {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds a stream that the store has, unless it is of a kind that stays in memory.
    pub(crate) fn add(&mut self, key: &Key, rules: Rules) {
        self.remove(key.number);
        if is_evictable(key, rules) {
            let bytes = key.footprint().lasting();
            self.bytes += bytes;
            self.streams.insert(key.number, Candidate { bytes, is_used: true });
        }
    }

    pub(crate) fn remove(&mut self, number: StreamNumber) {
        self.bytes -= self.streams.remove(&number).map_or(0, |candidate| candidate.bytes);
    }

    /// Removes a stream that is about to change. It is pinned in memory until the store has that change.
    pub(crate) fn pin(&mut self, number: StreamNumber) {
        self.changed_bytes += self.streams.get(&number).map_or(0, |candidate| candidate.bytes);
        self.remove(number);
    }

    pub(crate) fn pinned_bytes(&self) -> usize {
        self.changed_bytes + self.frozen_bytes
    }

    /// Notes that a checkpoint has taken the changes of the pinned streams.
    pub(crate) fn freeze_pinned(&mut self) {
        self.frozen_bytes += std::mem::take(&mut self.changed_bytes);
    }

    /// Notes that the store has the checkpoint with the changes of the pinned streams.
    pub(crate) fn release_pinned(&mut self) {
        self.frozen_bytes = 0;
    }

    /// Removes and returns the streams that meet a condition.
    pub(crate) fn take(&mut self, meets: impl Fn(&StreamNumber) -> bool) -> Self {
        let streams: BTreeMap<_, _> = self.streams.extract_if(.., |it, _| meets(it)).collect();
        let bytes = streams.values().map(|candidate| candidate.bytes).sum();
        self.bytes -= bytes;
        Self { streams, bytes, hand: self.hand, ..Self::default() }
    }

    pub(crate) fn note_used(&mut self, number: StreamNumber) {
        if let Some(candidate) = self.streams.get_mut(&number) {
            candidate.is_used = true;
        }
    }

    /// Moves the clock algorithm's hand to the next stream, and removes and returns that stream. If
    /// the stream was used since the hand last passed it, clears its use mark and returns `None`
    /// instead.
    pub(crate) fn advance(&mut self) -> Option<StreamNumber> {
        let behind = self.streams.range((Excluded(self.hand), Unbounded)).next();
        self.hand = *behind.or_else(|| self.streams.first_key_value())?.0;
        if std::mem::take(&mut self.streams.get_mut(&self.hand)?.is_used) {
            return None;
        }
        self.remove(self.hand);
        Some(self.hand)
    }
}

/// Whether a stream may leave memory once the store has it. Strings and
/// collections stay because they have limits of their own.
pub(crate) fn is_evictable(key: &Key, rules: Rules) -> bool {
    let Some(stream) = key.stream() else { return false };
    let groups = stream.groups.len();
    if groups > EVICTED_ITEMS_MAX || stream.needs_upkeep() && !stream.may_rest(rules) {
        return false;
    }
    // A stub would have to keep the texts of these ids, for the state's hash.
    let ids_with_texts = stream.idempotence.texts().map_or(0, |ids| ids.additions.len());
    let in_groups = stream.groups.values().map(|group| {
        group.pending.len()
            + group.consumers.len()
            + group.cancelled_count()
            + group.marks_count()
            + group.delivery_times_count() as usize
    });
    let items = ids_with_texts + in_groups.sum::<usize>();
    let timetable_pages = stream.timetable.as_ref().map_or(0, |it| it.pages_count());
    let indexed = stream.index.loose.len() + stream.index.folded.len() + timetable_pages;
    let weight =
        if rules.has(Behaviour::PagedIndex) { indexed / INDEX_ITEMS_PER_ITEM } else { indexed };
    groups + items + weight <= EVICTED_ITEMS_MAX
        && stream.idempotence.len() as u64 <= IDEMPOTENCE_IDS_MAX
}

impl HeapBytes for Evictable {
    fn heap_bytes(&self) -> usize {
        self.streams.heap_bytes()
    }
}
