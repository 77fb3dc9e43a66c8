//! The ids that producers gave to their entries (IDMP), so that a repeated XADD adds nothing. A
//! stream remembers them within bounds of age, number and memory.
//!
//! ```text
//! number   n ... n+k      the additions, oldest first; a checkpoint writes them in chunks
//! producer -> id -> number
//! ```

use std::collections::BTreeMap;

use base::EntryId;
use bytes::Bytes;
use xxhash_rust::xxh3::{Xxh3Default, xxh3_128};

use crate::api::limits::{IDEMPOTENCE_BYTES_MAX, IDEMPOTENCE_IDS_MAX, IDEMPOTENCE_MS_MAX};
use crate::api::reply::IdempotenceInfo;
use crate::api::settings::ShardSettings;

use super::containers::chunks::ChunkMap;

/// Additions in a chunk, which a checkpoint writes as a whole.
pub(crate) const IDEMPOTENCE_CHUNK_ITEMS: usize = 64;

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
    /// The approximate size in memory. A fixed number, not `size_of`: it decides what is forgotten,
    /// which must not depend on the compiler.
    fn bytes(&self) -> u64 {
        const OVERHEAD: u64 = 200;
        OVERHEAD + self.producer.len() as u64 + self.id.len() as u64
    }
}

/// How long a stream remembers ids, and how many.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Window {
    pub(crate) duration_ms: u64,
    /// The most ids of each producer.
    pub(crate) ids_max: u64,
}

/// The producers' ids that a stream remembers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Idempotence {
    /// How long this stream remembers producers' ids, and (`ids_max`) how many, if XCFGSET has set that.
    pub(crate) duration_ms: Option<u64>,
    pub(crate) ids_max: Option<u64>,
    pub(crate) number_next: u64,
    /// Entries ever added with a producer's id.
    pub(crate) added: u64,
    /// Additions that were recognised as duplicates.
    pub(crate) duplicates: u64,
    /// Ids that were forgotten early, to make room.
    pub(crate) dropped: u64,
    /// The remembered additions by their number, so the oldest comes first.
    pub(crate) additions: ChunkMap<u64, Addition, IDEMPOTENCE_CHUNK_ITEMS>,
    /// Derived from `additions`.
    producers: BTreeMap<Bytes, ProducerIds>,
    bytes: u64,
}

/// The ids of one producer and the numbers of their additions.
#[derive(Clone, Debug, Default)]
struct ProducerIds {
    by_id: BTreeMap<Bytes, u64>,
    by_number: BTreeMap<u64, Bytes>,
}

impl Idempotence {
    /// Whether the stream ever had a producer or bounds of its own.
    pub(crate) fn is_used(&self) -> bool {
        self.number_next > 0 || self.duration_ms.is_some() || self.ids_max.is_some()
    }

    /// The approximate size in memory.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The bounds in effect: those of XCFGSET, or the shard's.
    pub(crate) fn window(&self, settings: &ShardSettings) -> Window {
        let ShardSettings { idempotence_ms, idempotence_ids_max, .. } = settings;
        let shard_ms = (*idempotence_ms).clamp(1, IDEMPOTENCE_MS_MAX);
        let shard_ids_max = (*idempotence_ids_max).clamp(1, IDEMPOTENCE_IDS_MAX);
        Window {
            duration_ms: self.duration_ms.unwrap_or(shard_ms),
            ids_max: self.ids_max.unwrap_or(shard_ids_max),
        }
    }

    /// A copy that no checkpoint contains yet.
    pub(crate) fn copy(&self) -> Self {
        Self { additions: self.additions.copy(), ..self.clone() }
    }

    /// The entry that a producer added with this id, if the id is remembered.
    pub(crate) fn find(&self, producer: &[u8], id: &[u8]) -> Option<EntryId> {
        Some(self.addition(producer, id)?.entry)
    }

    /// Remembers an addition, and forgets the oldest ones if there is no room.
    pub(crate) fn remember(
        &mut self,
        producer: &[u8],
        id: &[u8],
        entry: EntryId,
        now_ms: u64,
        window: Window,
    ) {
        // Copies: the arguments are slices of a whole batch.
        let producer = Bytes::copy_from_slice(producer);
        let id = Bytes::copy_from_slice(id);
        let addition = Addition { added_ms: now_ms, producer: producer.clone(), id, entry };
        let number = self.number_next;
        self.number_next += 1;
        self.added = self.added.saturating_add(1);
        self.index(number, &addition);
        self.additions.insert(number, addition);
        self.forget_excess(&producer, window);
        while self.bytes > IDEMPOTENCE_BYTES_MAX && self.additions.len() > 1 {
            self.drop_oldest();
        }
    }

    /// Forgets the oldest ids of each producer that has too many.
    pub(crate) fn forget_all_excess(&mut self, window: Window) {
        let producers: Vec<Bytes> = self.producers.keys().cloned().collect();
        producers.iter().for_each(|producer| self.forget_excess(producer, window));
    }

    fn forget_excess(&mut self, producer: &[u8], Window { ids_max, .. }: Window) {
        while let Some(of) = self.producers.get(producer)
            && of.by_number.len() as u64 > ids_max
            && let Some((number, _)) = of.by_number.first_key_value()
        {
            self.forget(*number);
            self.dropped = self.dropped.saturating_add(1);
        }
    }

    fn drop_oldest(&mut self) {
        if let Some((number, _)) = self.additions.first() {
            self.forget(*number);
            self.dropped = self.dropped.saturating_add(1);
        }
    }

    /// Whether an id would be found after [`Idempotence::expire`].
    pub(crate) fn remembers(
        &self,
        producer: &[u8],
        id: &[u8],
        now_ms: u64,
        window: Window,
    ) -> bool {
        self.addition(producer, id).is_some_and(|it| !is_expired(it, window.duration_ms, now_ms))
    }

    fn addition(&self, producer: &[u8], id: &[u8]) -> Option<&Addition> {
        self.additions.get(self.producers.get(producer)?.by_id.get(id)?)
    }

    /// Forgets ids that are too old.
    pub(crate) fn expire(&mut self, now_ms: u64, Window { duration_ms, .. }: Window) {
        while let Some((number, addition)) = self.additions.first()
            && is_expired(addition, duration_ms, now_ms)
        {
            self.forget(*number);
        }
    }

    /// The numbers of producers and ids that are remembered at `now_ms`.
    pub(crate) fn tracked(&self, now_ms: u64, duration_ms: u64) -> (u64, u64) {
        let expired = self
            .additions
            .iter()
            .take_while(|(_, addition)| is_expired(addition, duration_ms, now_ms));
        let expired = expired.count();
        let first = self.additions.iter().nth(expired).map_or(u64::MAX, |(number, _)| *number);
        let newest = |producer: &&ProducerIds| {
            producer.by_number.last_key_value().is_some_and(|(number, _)| *number >= first)
        };
        let producers = self.producers.values().filter(newest).count();
        (producers as u64, (self.additions.len() - expired) as u64)
    }

    /// The figures for XINFO.
    pub(crate) fn info(&self, settings: &ShardSettings, now_ms: u64) -> IdempotenceInfo {
        let Window { duration_ms, ids_max } = self.window(settings);
        let (producers_count, ids_count) = self.tracked(now_ms, duration_ms);
        let Self { added, duplicates, dropped, .. } = *self;
        IdempotenceInfo {
            duration_ms,
            ids_max,
            producers_count,
            ids_count,
            added,
            duplicates,
            dropped,
        }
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
        let fits = items.iter().all(|(number, addition)| {
            *number < self.number_next && self.find(&addition.producer, &addition.id).is_none()
        });
        items.iter().for_each(|(number, addition)| self.index(*number, addition));
        fits && self.additions.load(chunk, items)
    }
}

fn is_expired(addition: &Addition, duration_ms: u64, now_ms: u64) -> bool {
    addition.added_ms.saturating_add(duration_ms) <= now_ms
}

/// IDMPAUTO: an id calculated from an entry's fields. The same pairs of names and values give the
/// same id, whatever their order.
pub fn id_of_fields(fields: &[Bytes]) -> Bytes {
    let mut sum = 0u128;
    let mut mixed = 0u128;
    for pair in fields.chunks(2) {
        let mut hasher = Xxh3Default::new();
        for text in pair {
            hasher.update(&(text.len() as u64).to_le_bytes());
            hasher.update(text);
        }
        let hash = hasher.digest128();
        sum = sum.wrapping_add(hash);
        mixed ^= hash.rotate_left(u32::from(hash.to_le_bytes()[0]) % 128);
    }
    let mut all = sum.to_le_bytes().to_vec();
    all.extend_from_slice(&mixed.to_le_bytes());
    Bytes::copy_from_slice(&xxh3_128(&all).to_le_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: Window = Window { duration_ms: 86_400_000, ids_max: 10_000 };

    fn id(number: u64) -> Bytes {
        Bytes::from(number.to_string())
    }

    #[test]
    fn a_producer_with_too_many_ids_loses_the_oldest() {
        let window = Window { ids_max: 2, ..WINDOW };
        let mut all = Idempotence::default();
        for number in 0..3 {
            all.remember(b"p", &id(number), EntryId::new(number, 0), number, window);
            all.remember(b"q", &id(number), EntryId::new(number, 1), number, window);
        }
        assert_eq!(all.find(b"p", b"0"), None);
        assert_eq!(all.find(b"p", b"1"), Some(EntryId::new(1, 0)));
        assert_eq!(all.find(b"q", b"2"), Some(EntryId::new(2, 1)));
        assert_eq!((all.added, all.dropped, all.tracked(2, window.duration_ms)), (6, 2, (2, 4)));
    }

    #[test]
    fn an_id_that_is_too_old_is_forgotten_and_does_not_count_as_dropped() {
        let window = Window { duration_ms: 10, ..WINDOW };
        let mut all = Idempotence::default();
        all.remember(b"p", b"a", EntryId::new(1, 0), 100, window);
        all.remember(b"q", b"b", EntryId::new(2, 0), 105, window);
        assert_eq!(
            (all.tracked(109, 10), all.tracked(110, 10), all.tracked(115, 10)),
            ((2, 2), (1, 1), (0, 0))
        );
        all.expire(110, window);
        assert_eq!((all.find(b"p", b"a"), all.find(b"q", b"b")), (None, Some(EntryId::new(2, 0))));
        all.expire(115, window);
        assert_eq!(
            (all.dropped, all.bytes, all.producers.len(), all.additions.len()),
            (0, 0, 0, 0)
        );
    }

    #[test]
    fn memory_is_bounded_and_the_newest_id_always_stays() {
        let mut all = Idempotence::default();
        let big = vec![b'x'; usize::try_from(IDEMPOTENCE_BYTES_MAX / 4).unwrap()];
        for number in 0..6 {
            let producer = [&big[..], &[number]].concat();
            all.remember(&producer, b"a", EntryId::new(1, 0), 1, WINDOW);
            assert!(all.bytes <= IDEMPOTENCE_BYTES_MAX);
        }
        assert_eq!((all.additions.len(), all.dropped), (3, 3));
        all.remember(&vec![b'y'; 5 * big.len()], b"a", EntryId::new(2, 0), 1, WINDOW);
        assert_eq!((all.additions.len(), all.dropped), (1, 6));
    }

    #[test]
    fn an_id_of_fields_depends_on_the_pairs_and_not_on_their_order() {
        let of = |texts: &[&'static str]| {
            id_of_fields(
                &texts.iter().map(|text| Bytes::from_static(text.as_bytes())).collect::<Vec<_>>(),
            )
        };
        assert_eq!(of(&["a", "1", "b", "2"]), of(&["b", "2", "a", "1"]));
        for other in [
            &["a", "2", "b", "1"][..],
            &["a", "1"],
            &["a", "1", "b", "2", "b", "2"],
            &["1", "a", "2", "b"],
            &["a", "1b", "", "2"],
            &["a", "1", "b", "2", "c", ""],
        ] {
            assert_ne!(of(&["a", "1", "b", "2"]), of(other), "{other:?}");
        }
        // A repeated pair doesn't cancel itself out.
        assert_ne!(of(&["a", "1", "a", "1"]), of(&["b", "1", "b", "1"]));
        assert_eq!(of(&["a", "1"]).len(), 16);
    }
}
