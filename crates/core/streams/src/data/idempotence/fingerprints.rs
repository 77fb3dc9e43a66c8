//! Request ids as fingerprints of a fixed size, in [tiers](Tier).
//!
//! ```text
//! new id ──> guaranteed ── pushed out by newer ids ──> surplus ── too old, or no room ──> forgotten
//!                └───────────────────── the window's duration ─────────────────────────────┘
//! ```
//! A lack of room drops only surplus ids, so a fast producer takes nothing from a slow one.
//! [Numbered ids](numbered) have a tier and a bound of their own.

mod numbered;

use base::EntryId;
use sha2::{Digest, Sha256};
use xxhash_rust::xxh3::xxh3_64;

use super::request::{Earlier, Entries};
use super::window::{Dropped, Tier, Window};
use crate::api::command::Producer;
use crate::api::limits::{GUARANTEED_IDS_MAX, IDEMPOTENCE_BYTES_MAX, REQUEST_ID_BYTES};
use crate::data::containers::checksum::hash_of;
use crate::data::containers::chunks::ChunkMap;
use crate::data::containers::shared_map::SharedMap;
use crate::data::containers::shared_set::SharedSet;
use crate::data::heap::HeapBytes;

/// The most guaranteed and surplus ids together.
const IDS_MAX: usize = IDEMPOTENCE_BYTES_MAX / REQUEST_ID_BYTES;

/// The most ids in one chunk. A checkpoint writes each changed chunk as a whole.
const CHUNK_ITEMS: usize = 64;

/// The ids of one tier by their numbers, so the oldest comes first.
pub(crate) type Records = ChunkMap<u64, Record, CHUNK_ITEMS>;

/// The first 128 bits of the SHA-256 of a producer's name and a request id. It must be cryptographic: whoever
/// could choose a collision could make the stream drop another user's append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fingerprint(pub(crate) [u64; 2]);

impl Fingerprint {
    pub(crate) fn of(producer: &[u8], id: &[u8]) -> Self {
        let length = (producer.len() as u64).to_le_bytes();
        let digest =
            Sha256::new().chain_update(length).chain_update(producer).chain_update(id).finalize();
        let (words, _) = digest.as_chunks();
        Self([words[0], words[1]].map(u64::from_le_bytes))
    }

    pub(crate) fn first_half(self) -> u64 {
        self.0[0]
    }
}

/// The hash of a producer's name, as stored in [`Record::producer`].
fn producer_of(name: &[u8]) -> u64 {
    Fingerprint::of(name, &[]).first_half()
}

/// A remembered id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) fingerprint: Fingerprint,
    /// Half of the fingerprint of the producer's name. It only decides whose ids are counted together.
    pub(crate) producer: u64,
    /// The shard clock when the entry was added.
    pub(crate) added_ms: u64,
    /// The first entry of the request.
    pub(crate) entry: EntryId,
}

impl Record {
    pub(super) fn new(producer: &[u8], id: &[u8], added_ms: u64, entry: EntryId) -> Self {
        let fingerprint = Fingerprint::of(producer, id);
        Self { fingerprint, producer: producer_of(producer), added_ms, entry }
    }

    fn hash(&self, tier: Tier, number: u64) -> u64 {
        let Self { fingerprint: Fingerprint([first, second]), producer, added_ms, entry } = *self;
        let words = [tier as u64, number, first, second, producer, added_ms, entry.ms, entry.seq];
        xxh3_64(words.map(u64::to_le_bytes).as_flattened())
    }
}

impl Entries {
    fn hash(self, number: u64) -> u64 {
        hash_of([number, self.count.get().into(), self.content.map_or(0, |it| it.0.get())])
    }
}

/// What a stream remembers of the entries of its requests, by the numbers of their ids.
pub(crate) type EntriesByNumber = SharedMap<u64, Entries>;

#[derive(Clone, Debug, Default)]
pub(crate) struct FingerprintIds {
    tiers: [Records; 3],
    /// Kept apart from the records, because most requests have one entry and no hash, and so need nothing here.
    entries: EntriesByNumber,
    /// The first half of each id's fingerprint, and the id's number. This field and the following ones are
    /// derived from those above.
    by_fingerprint: SharedSet<(u64, u64)>,
    /// The producer and the number of each guaranteed id.
    by_producer: SharedSet<(u64, u64)>,
    /// The producer and the number of each id in [`Tier::Numbered`].
    by_numbering_producer: SharedSet<(u64, u64)>,
    /// How many guaranteed ids each producer has.
    counts: SharedMap<u64, u64>,
    /// The wrapping sum of the hashes of all ids.
    hash: u64,
}

impl FingerprintIds {
    pub(crate) fn tier(&self, tier: Tier) -> &Records {
        &self.tiers[tier as usize]
    }

    pub(super) fn tier_mut(&mut self, tier: Tier) -> &mut Records {
        &mut self.tiers[tier as usize]
    }

    /// A tier and what is remembered of entries, to save or load the tier's chunks.
    pub(crate) fn for_checkpoint(&mut self, tier: Tier) -> (&mut Records, &mut EntriesByNumber) {
        (&mut self.tiers[tier as usize], &mut self.entries)
    }

    /// Must precede the call that remembers the id with this number.
    pub(super) fn note_entries(&mut self, number: u64, entries: Entries) {
        self.hash = self.hash.wrapping_add(entries.hash(number));
        self.entries.insert(number, entries);
    }

    pub(crate) fn len(&self) -> usize {
        self.tiers.iter().map(Records::len).sum()
    }

    fn unnumbered_count(&self) -> usize {
        self.len() - self.tier(Tier::Numbered).len()
    }

    pub(crate) fn hash(&self) -> u64 {
        self.hash
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Tier, u64, &Record)> {
        Tier::ALL
            .into_iter()
            .flat_map(|tier| self.tier(tier).iter().map(move |(number, it)| (tier, *number, it)))
    }

    /// The request that was made with an id, unless the id has expired. The same request may come once as a
    /// numbered one and once not, as during an upgrade, so all tiers count.
    pub(super) fn find(&self, producer: &Producer, window: Window, now_ms: u64) -> Option<Earlier> {
        let names = producer.names().filter(|_| self.unnumbered_count() > 0);
        let mut fingerprints = names
            .map(|name| Fingerprint::of(name, &producer.id))
            .chain(self.numbered_fingerprint(producer));
        fingerprints.find_map(|it| self.request_of(it, window, now_ms))
    }

    fn request_of(&self, fingerprint: Fingerprint, window: Window, now_ms: u64) -> Option<Earlier> {
        numbers_under(&self.by_fingerprint, fingerprint.first_half()).find_map(|number| {
            let (tier, record) = self.record(number)?;
            let is_valid = !window.is_expired(tier, record.added_ms, now_ms);
            let earlier = Earlier {
                first_id: record.entry,
                entries: self.entries.get(&number).copied(),
                is_numbered: tier == Tier::Numbered,
            };
            (is_valid && record.fingerprint == fingerprint).then_some(earlier)
        })
    }

    /// Remembers a new id, and makes room for it.
    pub(super) fn remember(
        &mut self,
        number: u64,
        record: Record,
        window: Window,
        dropped: &mut Dropped,
    ) {
        let now_ms = record.added_ms;
        self.insert(Tier::Guaranteed, number, record);
        self.fit_producer(record.producer, window, now_ms, dropped);
        if self.tier(Tier::Guaranteed).len() > GUARANTEED_IDS_MAX
            && let Some((oldest, _)) = self.tier(Tier::Guaranteed).first()
        {
            self.push_out(*oldest, window, now_ms, dropped);
        }
        if self.unnumbered_count() > IDS_MAX
            && let Some((oldest, _)) = self.tier(Tier::Surplus).first()
        {
            dropped.add(self.remove(Tier::Surplus, *oldest).added_ms);
        }
    }

    /// Pushes out the oldest ids of each producer that has too many.
    pub(super) fn fit(&mut self, window: Window, now_ms: u64, dropped: &mut Dropped) {
        for producer in Vec::from_iter(self.counts.iter().map(|(producer, _)| *producer)) {
            self.fit_producer(producer, window, now_ms, dropped);
        }
    }

    fn fit_producer(&mut self, producer: u64, window: Window, now_ms: u64, dropped: &mut Dropped) {
        let excess = self.counts.get(&producer).map_or(0, |it| it.saturating_sub(window.ids_max));
        for _ in 0..excess {
            let oldest = numbers_under(&self.by_producer, producer).next();
            self.push_out(
                oldest.expect("the producer's ids were counted"),
                window,
                now_ms,
                dropped,
            );
        }
    }

    /// Moves a guaranteed id to the surplus, or forgets it if it is too old for that.
    fn push_out(&mut self, number: u64, window: Window, now_ms: u64, dropped: &mut Dropped) {
        let record = self.take(Tier::Guaranteed, number);
        self.put(Tier::Surplus, number, record);
        if window.is_expired(Tier::Surplus, record.added_ms, now_ms) {
            self.forget(Tier::Surplus, number, window, now_ms, dropped);
        }
    }

    /// Forgets up to `count_max` expired ids of each tier.
    pub(super) fn expire(
        &mut self,
        window: Window,
        now_ms: u64,
        count_max: usize,
        dropped: &mut Dropped,
    ) {
        for tier in Tier::ALL {
            let expired = self.expired(tier, window, now_ms).take(count_max);
            for number in Vec::from_iter(expired.map(|(number, _)| *number)) {
                self.forget(tier, number, window, now_ms, dropped);
            }
        }
    }

    fn expired(
        &self,
        tier: Tier,
        window: Window,
        now_ms: u64,
    ) -> impl Iterator<Item = (&u64, &Record)> {
        self.tier(tier)
            .iter()
            .take_while(move |(_, it)| window.is_expired(tier, it.added_ms, now_ms))
    }

    fn forget(
        &mut self,
        tier: Tier,
        number: u64,
        window: Window,
        now_ms: u64,
        dropped: &mut Dropped,
    ) {
        let Record { added_ms, .. } = self.remove(tier, number);
        if tier != Tier::Numbered && !window.is_expired(Tier::Guaranteed, added_ms, now_ms) {
            dropped.add(added_ms);
        }
    }

    /// The number of producers that have a guaranteed id at `now_ms`, and the number of unexpired ids in all
    /// tiers.
    pub(super) fn tracked(&self, window: Window, now_ms: u64) -> (u64, u64) {
        let is_last_of_producer = |(number, record): &(&u64, &Record)| {
            numbers_under(&self.by_producer, record.producer).next_back() == Some(**number)
        };
        let expired = |tier| self.expired(tier, window, now_ms);
        let producers =
            self.counts.len() - expired(Tier::Guaranteed).filter(is_last_of_producer).count();
        let ids = self.len() - Tier::ALL.into_iter().flat_map(expired).count();
        (producers as u64, ids as u64)
    }

    pub(super) fn set_added_ms(&mut self, number: u64, added_ms: u64) {
        if let Some((tier, _)) = self.record(number) {
            let record = self.take(tier, number);
            self.put(tier, number, Record { added_ms, ..record });
        }
    }

    /// Derives the indexes from the loaded tiers. Sorting them at once is faster than inserting each id.
    /// Returns `false` if two tiers have the same number.
    pub(super) fn link(&mut self) -> bool {
        let [guaranteed, surplus, numbered] = &self.tiers;
        let of_entries = self.entries.iter().map(|(number, it)| it.hash(*number));
        self.hash = self
            .iter()
            .map(|(tier, number, it)| it.hash(tier, number))
            .chain(of_entries)
            .fold(0, u64::wrapping_add);
        self.by_fingerprint =
            self.iter().map(|(_, number, it)| (it.fingerprint.first_half(), number)).collect();
        self.by_producer = guaranteed.iter().map(|(number, it)| (it.producer, *number)).collect();
        self.by_numbering_producer =
            numbered.iter().map(|(number, it)| (it.producer, *number)).collect();
        for (producer, _) in self.by_producer.iter() {
            count_one(&mut self.counts, *producer);
        }
        surplus.iter().all(|(number, _)| guaranteed.get(number).is_none())
            && numbered
                .iter()
                .all(|(number, _)| guaranteed.get(number).or(surplus.get(number)).is_none())
    }

    fn record(&self, number: u64) -> Option<(Tier, &Record)> {
        Tier::ALL.into_iter().find_map(|tier| Some((tier, self.tier(tier).get(&number)?)))
    }

    pub(super) fn insert(&mut self, tier: Tier, number: u64, record: Record) {
        self.by_fingerprint.insert((record.fingerprint.first_half(), number));
        self.put(tier, number, record);
    }

    fn remove(&mut self, tier: Tier, number: u64) -> Record {
        let record = self.take(tier, number);
        self.by_fingerprint.remove(&(record.fingerprint.first_half(), number));
        if let Some(entries) = self.entries.remove(&number) {
            self.hash = self.hash.wrapping_sub(entries.hash(number));
        }
        record
    }

    /// Puts an id into a tier. Like [`Self::take`], it leaves `by_fingerprint` as it is.
    fn put(&mut self, tier: Tier, number: u64, record: Record) {
        self.hash = self.hash.wrapping_add(record.hash(tier, number));
        self.tier_mut(tier).insert(number, record);
        if tier == Tier::Guaranteed {
            self.by_producer.insert((record.producer, number));
            count_one(&mut self.counts, record.producer);
        } else if tier == Tier::Numbered {
            self.by_numbering_producer.insert((record.producer, number));
        }
    }

    fn take(&mut self, tier: Tier, number: u64) -> Record {
        let record = self.tier_mut(tier).remove(&number).expect("the caller has found the id");
        self.hash = self.hash.wrapping_sub(record.hash(tier, number));
        if tier == Tier::Guaranteed {
            self.by_producer.remove(&(record.producer, number));
            match self.counts.get_mut(&record.producer) {
                Some(count @ 2..) => *count -= 1,
                Some(_) | None => drop(self.counts.remove(&record.producer)),
            }
        } else if tier == Tier::Numbered {
            self.by_numbering_producer.remove(&(record.producer, number));
        }
        record
    }
}

fn count_one(counts: &mut SharedMap<u64, u64>, producer: u64) {
    match counts.get_mut(&producer) {
        Some(count) => *count += 1,
        None => drop(counts.insert(producer, 1)),
    }
}

/// The numbers that an index has for a key, in ascending order.
fn numbers_under(index: &SharedSet<(u64, u64)>, key: u64) -> impl DoubleEndedIterator<Item = u64> {
    index.range((key, 0)..=(key, u64::MAX)).map(|(_, number)| *number)
}

impl HeapBytes for FingerprintIds {
    fn heap_bytes(&self) -> usize {
        self.tiers.iter().map(Records::heap_bytes).sum::<usize>()
            + self.entries.heap_bytes()
            + self.by_fingerprint.heap_bytes()
            + self.by_producer.heap_bytes()
            + self.by_numbering_producer.heap_bytes()
            + self.counts.heap_bytes()
    }
}
