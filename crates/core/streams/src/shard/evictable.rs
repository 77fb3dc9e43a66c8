//! The streams in memory that the store has too, and which of them to evict next. The order is that
//! of the clock algorithm: a hand goes round, and spares each stream that was used since it last
//! came by. Replicas differ in all of this, so no reply may depend on it.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use crate::api::id::StreamNumber;
use crate::api::rules::{Behaviour, Rules};
use crate::data::stream::Stream;

/// A stream with more sealed blocks, producers' ids, groups, consumers and pending entries together
/// stays in memory: loading it would delay every other command of its shard.
const ITEMS_MAX: usize = 256;

/// Under rules V11, this many loose entries or summaries of the index count as one item: they
/// load fast, and the stub keeps nothing of them.
const INDEX_ITEMS_PER_ITEM: usize = 8;

/// The approximate memory of a stream without its key and its open block, of a group with the first
/// nodes of its trees, and of any other item.
const STREAM_BYTES: usize = 1024;
const GROUP_BYTES: usize = 6 << 10;
const ITEM_BYTES: usize = 200;

/// The approximate memory of a loose entry or a summary of the index.
const INDEX_ITEM_BYTES: usize = 100;

/// The approximate memory of a timetable with the first nodes of its trees.
const TIMETABLE_BYTES: usize = 2 << 10;

/// The streams that may be evicted, unless they have changed since they were added.
#[derive(Clone, Debug, Default)]
pub(crate) struct Evictable {
    streams: BTreeMap<StreamNumber, Candidate>,
    /// The memory of all of them.
    bytes: usize,
    /// The stream that the hand passed last.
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
    pub(crate) fn add(&mut self, stream: &Stream, rules: Rules) {
        self.remove(stream.number);
        if let Some(bytes) = evictable_bytes(stream, rules) {
            self.bytes += bytes;
            self.streams.insert(stream.number, Candidate { bytes, is_used: true });
        }
    }

    pub(crate) fn remove(&mut self, number: StreamNumber) {
        self.bytes -= self.streams.remove(&number).map_or(0, |candidate| candidate.bytes);
    }

    /// Removes and returns the streams that meet a condition.
    pub(crate) fn take(&mut self, meets: impl Fn(&StreamNumber) -> bool) -> Self {
        let streams: BTreeMap<_, _> = self.streams.extract_if(.., |it, _| meets(it)).collect();
        let bytes = streams.values().map(|candidate| candidate.bytes).sum();
        self.bytes -= bytes;
        Self { streams, bytes, hand: self.hand }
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

/// The approximate memory that evicting a stream frees; `None` if it stays in memory. Strings and
/// collections stay because they have limits of their own, and streams with upkeep because the leader
/// examines them all the time.
pub(crate) fn evictable_bytes(stream: &Stream, rules: Rules) -> Option<usize> {
    let groups = stream.groups.len();
    if groups > ITEMS_MAX || stream.value.is_some() || stream.needs_upkeep() {
        return None;
    }
    let in_groups = stream.groups.values().map(|group| group.pending.len() + group.consumers.len());
    let items = stream.idempotence.additions.len() + in_groups.sum::<usize>();
    let open_bytes = stream.tail.as_ref().map_or(0, |tail| tail.open.memory_bytes());
    let own_bytes = STREAM_BYTES + stream.timetable.as_ref().map_or(0, |_| TIMETABLE_BYTES);
    let bytes = own_bytes + open_bytes + groups * GROUP_BYTES + items * ITEM_BYTES;
    let timetable_pages = stream.timetable.as_ref().map_or(0, |it| it.pages_count());
    let indexed = stream.index.loose.len() + stream.index.folded.len() + timetable_pages;
    let weight =
        if rules.has(Behaviour::PagedIndex) { indexed / INDEX_ITEMS_PER_ITEM } else { indexed };
    (groups + items + weight <= ITEMS_MAX).then_some(bytes + indexed * INDEX_ITEM_BYTES)
}
