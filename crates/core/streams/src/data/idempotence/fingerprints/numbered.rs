//! The ids of producers that number their requests. A stream keeps only those whose answers the producer may
//! lack. The newest is the producer's *floor*: a lower id that is not remembered would be a second copy or out
//! of order, and is refused.
//!
//! The second half of such an id's fingerprint is the id itself.

use base::EntryId;

use super::{Fingerprint, FingerprintIds, Record, numbers_under, producer_of};
use crate::api::command::Producer;
use crate::api::limits::NUMBERED_IDS_MAX;
use crate::data::containers::checksum::hash_of;
use crate::data::idempotence::window::{Dropped, Tier};

impl Fingerprint {
    fn numbered(producer: u64, id: u64) -> Self {
        Self([hash_of([producer, id]), id])
    }
}

impl Record {
    pub(crate) fn numbered(name: &[u8], id: u64, added_ms: u64, entry: EntryId) -> Self {
        let producer = producer_of(name);
        Self { fingerprint: Fingerprint::numbered(producer, id), producer, added_ms, entry }
    }
}

impl FingerprintIds {
    /// The fingerprint that the request would have in `Tier::Numbered`. `None` if that tier is empty, or the
    /// request has no number.
    pub(super) fn numbered_fingerprint(&self, producer: &Producer) -> Option<Fingerprint> {
        self.by_numbering_producer.first()?;
        producer.number().map(|id| Fingerprint::numbered(producer_of(&producer.name), id))
    }

    pub(crate) fn floor_of(&self, name: &[u8]) -> Option<u64> {
        self.ids_of(producer_of(name)).next_back().map(|(_, id)| id)
    }

    /// Remembers the id of a numbered request. Forgets the same producer's requests with numbers up to
    /// `answered`.
    pub(crate) fn remember_numbered(
        &mut self,
        number: u64,
        record: Record,
        answered: u64,
        dropped: &mut Dropped,
    ) {
        let done = self.ids_of(record.producer).take_while(|(_, id)| *id <= answered);
        for (earlier, _) in Vec::from_iter(done) {
            self.remove(Tier::Numbered, earlier);
        }
        self.insert(Tier::Numbered, number, record);
        if self.tier(Tier::Numbered).len() > NUMBERED_IDS_MAX
            && let Some((oldest, _)) = self.tier(Tier::Numbered).first()
        {
            dropped.add(self.remove(Tier::Numbered, *oldest).added_ms);
        }
    }

    /// A producer's numbered ids, each as the stream's number for it and the producer's number. Both numbers
    /// ascend.
    fn ids_of(&self, producer: u64) -> impl DoubleEndedIterator<Item = (u64, u64)> {
        let with_id =
            |number| Some((number, self.tier(Tier::Numbered).get(&number)?.fingerprint.0[1]));
        numbers_under(&self.by_numbering_producer, producer).filter_map(with_id)
    }
}
