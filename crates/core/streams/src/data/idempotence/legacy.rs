//! Request ids with their texts, as rules without fingerprints keep, store and hash them. Under later
//! rules, a stream replaces them by fingerprints at the first change of its ids.
//!
//! ```text
//! number   n ... n+k      the additions, oldest first; a checkpoint writes them in chunks
//! producer -> id -> number
//! ```

use std::collections::BTreeMap;

use base::EntryId;
use bytes::Bytes;

use super::window::{Dropped, Tier, Window};
use crate::data::containers::chunks::ChunkMap;
use crate::data::heap::{HeapBytes, SHARING_BYTES, tree_bytes};

/// The most additions in one chunk. A checkpoint writes each changed chunk as a whole.
const CHUNK_ITEMS: usize = 64;

/// The most that the ids of one stream may be charged.
pub(super) const BYTES_MAX: u64 = 16 << 20;

/// The bytes charged for each id, in addition to its text and its producer's name.
pub(super) const OVERHEAD_BYTES: u64 = 200;

/// An entry that a producer added, with the producer's id for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Addition {
    /// The shard clock when the entry was added.
    pub(crate) added_ms: u64,
    pub(crate) producer: Bytes,
    pub(crate) id: Bytes,
    pub(crate) entry: EntryId,
}

impl Addition {
    fn bytes(&self) -> u64 {
        OVERHEAD_BYTES + self.producer.len() as u64 + self.id.len() as u64
    }

    pub(super) fn is_expired(&self, window: Window, now_ms: u64) -> bool {
        window.is_expired(Tier::Guaranteed, self.added_ms, now_ms)
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct TextIds {
    /// The remembered additions by their number, so the oldest comes first.
    pub(crate) additions: ChunkMap<u64, Addition, CHUNK_ITEMS>,
    /// Derived from `additions`.
    producers: BTreeMap<Bytes, ProducerIds>,
    /// The total bytes charged for all additions.
    pub(super) bytes: u64,
}

/// The ids of one producer and the numbers of their additions.
#[derive(Clone, Debug, Default)]
struct ProducerIds {
    by_id: BTreeMap<Bytes, u64>,
    by_number: BTreeMap<u64, Bytes>,
}

impl TextIds {
    pub(super) fn find(&self, producer: &[u8], id: &[u8]) -> Option<&Addition> {
        self.additions.get(self.producers.get(producer)?.by_id.get(id)?)
    }

    /// Remembers an addition, and forgets the oldest ones if there is no room.
    pub(super) fn remember(
        &mut self,
        number: u64,
        addition: Addition,
        window: Window,
        dropped: &mut Dropped,
    ) {
        let producer = addition.producer.clone();
        self.index(number, &addition);
        self.additions.insert(number, addition);
        self.forget_excess(&producer, window, dropped);
        while self.bytes > BYTES_MAX
            && self.additions.len() > 1
            && let Some((number, oldest)) = self.additions.first()
        {
            dropped.add(oldest.added_ms);
            self.forget(*number);
        }
    }

    /// Forgets the oldest ids of each producer that has too many.
    pub(super) fn fit(&mut self, window: Window, dropped: &mut Dropped) {
        let producers: Vec<Bytes> = self.producers.keys().cloned().collect();
        producers.iter().for_each(|producer| self.forget_excess(producer, window, dropped));
    }

    fn forget_excess(&mut self, producer: &[u8], window: Window, dropped: &mut Dropped) {
        while let Some(of) = self.producers.get(producer)
            && of.by_number.len() as u64 > window.ids_max
            && let Some((number, _)) = of.by_number.first_key_value()
            && let Some(oldest) = self.additions.get(number)
        {
            dropped.add(oldest.added_ms);
            self.forget(*number);
        }
    }

    /// Forgets ids that are too old.
    pub(super) fn expire(&mut self, window: Window, now_ms: u64) {
        while let Some((number, addition)) = self.additions.first()
            && addition.is_expired(window, now_ms)
        {
            self.forget(*number);
        }
    }

    /// The numbers of producers and ids that are remembered at `now_ms`.
    pub(super) fn tracked(&self, window: Window, now_ms: u64) -> (u64, u64) {
        let expired =
            self.additions.iter().take_while(|(_, addition)| addition.is_expired(window, now_ms));
        let expired = expired.count();
        let first = self.additions.iter().nth(expired).map_or(u64::MAX, |(number, _)| *number);
        let newest = |producer: &&ProducerIds| {
            producer.by_number.last_key_value().is_some_and(|(number, _)| *number >= first)
        };
        let producers = self.producers.values().filter(newest).count();
        (producers as u64, (self.additions.len() - expired) as u64)
    }

    /// Removes all additions, the oldest first.
    pub(super) fn drain(&mut self) -> impl Iterator<Item = (u64, Addition)> {
        self.producers.clear();
        self.bytes = 0;
        std::iter::from_fn(|| {
            let number = *self.additions.first()?.0;
            Some((number, self.additions.remove(&number)?))
        })
    }

    fn index(&mut self, number: u64, addition: &Addition) {
        self.bytes += addition.bytes();
        let producer = self.producers.entry(addition.producer.clone()).or_default();
        producer.by_id.insert(addition.id.clone(), number);
        producer.by_number.insert(number, addition.id.clone());
    }

    fn forget(&mut self, number: u64) {
        let Some(addition) = self.additions.remove(&number) else { return };
        self.bytes -= addition.bytes();
        let Some(producer) = self.producers.get_mut(&addition.producer) else { return };
        producer.by_id.remove(&addition.id);
        producer.by_number.remove(&number);
        if producer.by_number.is_empty() {
            self.producers.remove(&addition.producer);
        }
    }

    /// Adds a chunk from a checkpoint. Returns `false` if it contradicts what is loaded.
    pub(crate) fn load(&mut self, chunk: u64, items: Vec<(u64, Addition)>) -> bool {
        let fits =
            items.iter().all(|(_, addition)| self.find(&addition.producer, &addition.id).is_none());
        items.iter().for_each(|(number, addition)| self.index(*number, addition));
        fits && self.additions.load(chunk, items)
    }
}

impl HeapBytes for TextIds {
    fn heap_bytes(&self) -> usize {
        let count = self.additions.len();
        let texts_bytes =
            (self.bytes - count as u64 * OVERHEAD_BYTES) as usize + 2 * count * SHARING_BYTES;
        let mean_count = count / self.producers.len().max(1);
        let indexes_bytes = 2 * self.producers.len() * tree_bytes::<(Bytes, u64)>(mean_count);
        self.additions.heap_bytes() + self.producers.heap_bytes() + texts_bytes + indexes_bytes
    }
}
