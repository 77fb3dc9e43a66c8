//! The request ids that producers gave to their entries (IDMP), so that a repeated XADD adds nothing. A
//! stream remembers them within bounds of age, number and memory.

pub(crate) mod fingerprints;
pub(crate) mod legacy;
pub(crate) mod request;
pub(crate) mod window;

use base::EntryId;
use bytes::Bytes;
use xxhash_rust::xxh3::{Xxh3Default, xxh3_128};

use crate::api::command::Producer;
use crate::api::error::Refusal;
use crate::api::limits::{APPEND_EXPIRED_IDS_MAX, GUARANTEED_IDS_MAX, REQUEST_ID_BYTES};
use crate::api::reply::IdempotenceInfo;
use crate::api::rules::{Behaviour, Rules};
use crate::api::settings::ShardSettings;
use crate::data::heap::HeapBytes;

use self::fingerprints::{FingerprintIds, Record};
use self::legacy::{Addition, TextIds};
use self::request::{Earlier, Request};
use self::window::{Dropped, Tier, Window};

const _: () = assert!(
    legacy::BYTES_MAX / legacy::OVERHEAD_BYTES <= GUARANTEED_IDS_MAX as u64,
    "an id that earlier rules remember is guaranteed"
);

/// How long upkeep may delay removing an expired id, to remove younger ids with it. This avoids loading the
/// stream once for each id.
const EXPIRY_SLACK_MS: u64 = 60_000;

/// The time of an `IdTimer` is rounded up to a multiple of this, so that few appends have to move the timer.
const TIMER_STEP_MS: u64 = 1000;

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
    /// The ids as texts, as older rules keep them. After fingerprints have replaced the texts, the empty
    /// `TextIds` stays until a checkpoint has removed its parts.
    pub(crate) texts: Option<Box<TextIds>>,
    pub(crate) fingerprints: Option<Box<FingerprintIds>>,
}

/// When the leader's upkeep has to visit a stream's ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct IdTimer {
    /// If set, the timer is due at `ms` plus this tier's lifetime under the shard's settings, which may change
    /// while the stream is evicted. If `None`, the timer is due at `ms`.
    pub(crate) after: Option<Tier>,
    pub(crate) ms: u64,
}

impl Idempotence {
    /// Whether the stream remembers young ids that newer ones have pushed out.
    pub(crate) fn has_surplus(&self) -> bool {
        self.fingerprints().is_some_and(|ids| ids.tier(Tier::Surplus).len() > 0)
    }

    /// Whether the stream ever had a producer or bounds of its own.
    pub(crate) fn is_used(&self) -> bool {
        self.number_next > 0 || self.duration_ms.is_some() || self.ids_max.is_some()
    }

    /// The ids with texts, if there are any.
    pub(crate) fn texts(&self) -> Option<&TextIds> {
        self.texts.as_deref().filter(|ids| ids.additions.len() > 0)
    }

    /// The ids with fingerprints, if there are any.
    pub(crate) fn fingerprints(&self) -> Option<&FingerprintIds> {
        self.fingerprints.as_deref().filter(|ids| ids.len() > 0)
    }

    pub(crate) fn len(&self) -> usize {
        self.texts().map_or(0, |ids| ids.additions.len())
            + self.fingerprints().map_or(0, FingerprintIds::len)
    }

    /// The bytes charged for the remembered ids. The result is the same on all replicas.
    pub(crate) fn bytes(&self) -> u64 {
        self.texts().map_or((self.len() * REQUEST_ID_BYTES) as u64, |ids| ids.bytes)
    }

    /// The bounds in effect: those of XCFGSET, or the shard's.
    pub(crate) fn window(&self, settings: &ShardSettings) -> Window {
        let of_shard = Window::of(settings);
        Window {
            duration_ms: self.duration_ms.unwrap_or(of_shard.duration_ms),
            ids_max: self.ids_max.unwrap_or(of_shard.ids_max),
        }
    }

    /// Marks all ids as not yet saved, so that the next checkpoint writes them.
    pub(crate) fn mark_unsaved(&mut self) {
        if let Some(ids) = &mut self.texts {
            ids.additions = ids.additions.copy();
        }
        if let Some(ids) = &mut self.fingerprints {
            Tier::ALL.into_iter().for_each(|tier| *ids.tier_mut(tier) = ids.tier(tier).copy());
        }
    }

    /// The request that a producer has made with its request id, unless the id has expired.
    pub(crate) fn find(&self, producer: &Producer, window: Window, now_ms: u64) -> Option<Earlier> {
        let Some(texts) = self.texts() else {
            return self.fingerprints()?.find(producer, window, now_ms);
        };
        let mut found = producer.names().filter_map(|name| texts.find(name, &producer.id));
        found.find(|it| !it.is_expired(window, now_ms)).map(Addition::earlier)
    }

    /// Whether this is a numbered request, and its producer has already added an entry with a later one.
    pub(crate) fn is_overtaken(&self, producer: &Producer) -> bool {
        let floor = producer.answered.and_then(|_| self.floor_of(producer));
        floor.is_some_and(|floor| producer.number().is_some_and(|id| id < floor))
    }

    /// The highest number that a producer has appended with, while the stream remembers the producer.
    pub(crate) fn floor_of(&self, producer: &Producer) -> Option<u64> {
        self.fingerprints()?.floor_of(&producer.name)
    }

    /// The number of each id, and when it was added.
    pub(crate) fn times(&self) -> impl Iterator<Item = (u64, u64)> {
        let texts = self.texts.iter().flat_map(|ids| ids.additions.iter());
        let fingerprints = self.fingerprints.iter().flat_map(|ids| ids.iter());
        texts
            .map(|(number, it)| (*number, it.added_ms))
            .chain(fingerprints.map(|(_, number, it)| (number, it.added_ms)))
    }

    pub(crate) fn set_added_ms(&mut self, number: u64, added_ms: u64) {
        if let Some(ids) = self.texts.as_mut().filter(|ids| ids.additions.get(&number).is_some()) {
            ids.additions.change(&number, |addition| addition.added_ms = added_ms);
        } else if let Some(ids) = &mut self.fingerprints {
            ids.set_added_ms(number, added_ms);
        }
    }

    /// When upkeep has to forget ids, or to replace texts by fingerprints; `None` without ids.
    pub(crate) fn timer(&self) -> Option<IdTimer> {
        if self.texts().is_some() {
            return Some(IdTimer { after: None, ms: 0 });
        }
        let ids = self.fingerprints()?;
        // Surplus and numbered ids expire within minutes. One timer is enough, since upkeep then examines all tiers.
        let tier = [Tier::Surplus, Tier::Numbered, Tier::Guaranteed]
            .into_iter()
            .find(|it| ids.tier(*it).len() > 0)?;
        let oldest_ms = ids.tier(tier).first()?.1.added_ms;
        let newest_ms = ids.tier(tier).last()?.1.added_ms;
        let ms = newest_ms.clamp(oldest_ms, oldest_ms.saturating_add(EXPIRY_SLACK_MS));
        let ms = ms.div_ceil(TIMER_STEP_MS).saturating_mul(TIMER_STEP_MS);
        if self.duration_ms.is_none() && (tier == Tier::Guaranteed || self.ids_max.is_none()) {
            return Some(IdTimer { after: Some(tier), ms });
        }
        // The default settings are the widest, so this timer is never early.
        let ms = match self.window(&ShardSettings::default()).lifetime_ms(tier) {
            0 => 0,
            lifetime_ms => ms.saturating_add(lifetime_ms),
        };
        Some(IdTimer { after: None, ms })
    }

    /// The figures for XINFO.
    pub(crate) fn info(&self, settings: &ShardSettings, now_ms: u64) -> IdempotenceInfo {
        let window @ Window { duration_ms, ids_max } = self.window(settings);
        let (producers_count, ids_count) = match self.texts() {
            Some(ids) => ids.tracked(window, now_ms),
            None => self.fingerprints().map_or((0, 0), |ids| ids.tracked(window, now_ms)),
        };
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

    /// Completes the ids after their last chunk was loaded. Returns `false` if they contradict each other.
    pub(crate) fn link(&mut self) -> bool {
        self.times().all(|(number, _)| number < self.number_next)
            && self.fingerprints.as_mut().is_none_or(|ids| self.texts.is_none() && ids.link())
    }
}

impl Addition {
    fn earlier(&self) -> Earlier {
        Earlier { first_id: self.entry, entries: None, is_numbered: false }
    }
}

/// One command's change of a stream's ids.
pub(crate) struct IdChange<'a> {
    pub(crate) ids: &'a mut Idempotence,
    settings: &'a ShardSettings,
    rules: Rules,
    now_ms: u64,
    dropped: Dropped,
}

impl<'a> IdChange<'a> {
    /// Begins a change. If the rules use fingerprints, first converts the ids that are stored as texts to
    /// fingerprints.
    pub(crate) fn begin(
        ids: &'a mut Idempotence,
        settings: &'a ShardSettings,
        rules: Rules,
        now_ms: u64,
    ) -> Self {
        if let Some(texts) = ids.texts.as_mut().filter(|_| rules.has(Behaviour::IdFingerprints)) {
            let fingerprints = ids.fingerprints.get_or_insert_default();
            for (number, Addition { producer, id, added_ms, entry }) in texts.drain() {
                fingerprints.insert(
                    Tier::Guaranteed,
                    number,
                    Record::new(&producer, &id, added_ms, entry),
                );
            }
        }
        Self { ids, settings, rules, now_ms, dropped: Dropped::default() }
    }

    /// Ends the change, and returns the ids that it has forgotten early.
    pub(crate) fn end(self) -> Dropped {
        self.ids.dropped = self.ids.dropped.saturating_add(self.dropped.count);
        self.dropped
    }

    /// Forgets expired ids: up to `count_max` fingerprints of each tier, or all texts.
    pub(crate) fn expire(&mut self, count_max: usize) {
        let window = self.ids.window(self.settings);
        self.ids.texts.iter_mut().for_each(|ids| ids.expire(window, self.now_ms));
        if let Some(ids) = &mut self.ids.fingerprints {
            ids.expire(window, self.now_ms, count_max, &mut self.dropped);
        }
    }

    /// Pushes out the oldest ids of each producer that has too many.
    pub(crate) fn fit(&mut self) {
        let window = self.ids.window(self.settings);
        self.ids.texts.iter_mut().for_each(|ids| ids.fit(window, &mut self.dropped));
        if let Some(ids) = &mut self.ids.fingerprints {
            ids.fit(window, self.now_ms, &mut self.dropped);
        }
    }

    /// The first entry that the same request has added before. The append counts as a duplicate.
    pub(crate) fn find_duplicate(
        &mut self,
        request: Request<'_>,
    ) -> Result<Option<EntryId>, Refusal> {
        let id = request.earlier_id(self.rules, |producer| {
            self.expire(APPEND_EXPIRED_IDS_MAX);
            match self.ids.texts() {
                // Older rules don't check the age of an id that `expire` has left.
                Some(ids) => producer
                    .names()
                    .find_map(|name| ids.find(name, &producer.id))
                    .map(Addition::earlier),
                None => self.ids.find(producer, self.ids.window(self.settings), self.now_ms),
            }
        })?;
        self.ids.duplicates = self.ids.duplicates.saturating_add(id.is_some().into());
        Ok(id)
    }

    /// Remembers that a request has added entries from `entry` on. Returns the size of the producer's name and id.
    pub(crate) fn remember(&mut self, request: Request<'_>, entry: EntryId) -> usize {
        let producer = request.stored_as(self.rules);
        let Producer { name, id, .. } = &*producer;
        let entries = request.entries(self.rules);
        let window = self.ids.window(self.settings);
        let number = self.ids.number_next;
        self.ids.number_next += 1;
        self.ids.added = self.ids.added.saturating_add(1);
        if self.rules.has(Behaviour::IdFingerprints) {
            let ids = self.ids.fingerprints.get_or_insert_default();
            entries.into_iter().for_each(|entries| ids.note_entries(number, entries));
            if let Some(answered) = producer.answered
                && let Some(id) = producer.number()
            {
                let record = Record::numbered(name, id, self.now_ms, entry);
                ids.remember_numbered(number, record, answered, &mut self.dropped);
            } else {
                let record = Record::new(name, id, self.now_ms, entry);
                ids.remember(number, record, window, &mut self.dropped);
            }
        } else {
            // Copies: the arguments are slices of a whole batch.
            let [producer, id] = [name, id].map(|text| Bytes::copy_from_slice(text));
            let addition = Addition { added_ms: self.now_ms, producer, id, entry };
            self.ids.texts.get_or_insert_default().remember(
                number,
                addition,
                window,
                &mut self.dropped,
            );
        }
        name.len() + id.len()
    }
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

impl HeapBytes for Idempotence {
    fn heap_bytes(&self) -> usize {
        self.texts.heap_bytes() + self.fingerprints.heap_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
