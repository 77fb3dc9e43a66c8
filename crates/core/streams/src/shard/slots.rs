//! The slots that a shard owns, and the keys that a split takes away from it. Departed keys stay in
//! the shard's checkpoints, unchanged, until the split ends: every replica can make the new shard
//! from its own store, after a restart, too.

use std::ops::RangeInclusive;

use base::planted::{Bug, is_planted};
use base::{SlotId, slot_of};
use bytes::Bytes;

use super::evicted::Evicted;
use super::scan_index::ScanIndex;
use super::state::State;
use crate::api::id::StreamNumber;
use crate::api::limits::SPLIT_END_KEYS_MAX;
use crate::api::split::SplitProgress;
use crate::data::part_key::PartKey;

/// The slots that a shard owns, and the state of its last split. Before its first split a shard
/// doesn't know its slots, and only its leader checks keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShardSlots {
    pub(crate) owned: Option<RangeInclusive<SlotId>>,
    /// The number of the shard's splits that have reached their cut, the step at which the keys
    /// depart.
    pub(crate) splits: u16,
    /// The number of the last split that the shard has heard of. `progress` tells how far that split
    /// is.
    pub(crate) split_number: u64,
    pub(crate) progress: SplitProgress,
    /// The slots that depart in the split `split_number`; `None` once that split is over.
    pub(crate) departing: Option<RangeInclusive<SlotId>>,
}

impl ShardSlots {
    pub(crate) fn departs(&self, key: &[u8]) -> bool {
        self.departing.as_ref().is_some_and(|slots| slots.contains(&slot_of(key)))
    }
}

/// The keys that a split has moved to the new shard. The old shard keeps them until the split ends.
#[derive(Clone, Debug)]
pub(crate) struct Departed {
    /// A state with the departed keys, and with the shard's clock, next stream number, settings and
    /// defaults at the cut. No command is applied to this state.
    pub(crate) state: State,
    /// Whether a checkpoint has taken the last changes of the departed keys. `is_stored` tells whether
    /// the store has that checkpoint.
    pub(crate) is_frozen: bool,
    pub(crate) is_stored: bool,
}

impl State {
    /// How often the shard has been split. Requests that were routed by a map with fewer splits must
    /// be refused, all of them: if only those for departed keys were, later commands of a client
    /// could overtake one that names keys on both sides.
    pub fn splits(&self) -> u16 {
        self.slots.splits
    }

    /// How far the shard's split with this number has progressed.
    pub fn split_progress(&self, number: u64) -> SplitProgress {
        match number.cmp(&self.slots.split_number) {
            std::cmp::Ordering::Greater => SplitProgress::NotBegun,
            std::cmp::Ordering::Equal => self.slots.progress,
            std::cmp::Ordering::Less => SplitProgress::Over,
        }
    }

    /// Whether a split has begun and is not over.
    pub fn is_splitting(&self) -> bool {
        self.slots.departing.is_some()
    }

    /// The shard's slots; `None` if it has never taken part in a split.
    pub fn owned_slots(&self) -> Option<RangeInclusive<SlotId>> {
        self.slots.owned.clone()
    }

    /// The slots that depart in the split that is under way, and the progress of that split.
    pub fn departing_slots(&self) -> Option<(RangeInclusive<SlotId>, SplitProgress)> {
        Some((self.slots.departing.clone()?, self.slots.progress))
    }

    /// Whether all these keys are in the shard's slots, as far as it knows them.
    pub fn owns<'a>(&self, mut keys: impl Iterator<Item = &'a Bytes>) -> bool {
        let owned = self.slots.owned.as_ref();
        owned.is_none_or(|slots| keys.all(|key| slots.contains(&slot_of(key))))
    }

    /// Whether a part of a checkpoint belongs to a key that departs or has departed. From the
    /// beginning of a split on, the answer changes only when the key is deleted.
    pub fn part_departs(&self, part: &[u8]) -> bool {
        let part = PartKey::decode(part);
        if is_planted(Bug::SplitForgetsPending) && matches!(part, Some(PartKey::PendingChunk(..))) {
            return false;
        }
        let holder = self.departed.as_ref().map_or(self, |departed| &departed.state);
        let key = part.and_then(PartKey::stream).and_then(|number| holder.key_of(number));
        key.is_some_and(|key| self.slots.departs(key))
    }

    /// The key of a stream, which may be evicted or being restored.
    pub(crate) fn key_of(&self, number: StreamNumber) -> Option<&[u8]> {
        let restored = || self.restoring.iter().find(|(_, it)| it.blocks.number == number);
        self.listed_as(number).map(|it| it.key()).or_else(|| Some(&restored()?.0[..]))
    }

    /// Whether [`State::fork`] returns a state.
    pub fn can_fork(&self) -> bool {
        self.slots.progress == SplitProgress::Cut
            && self.departed.as_ref().is_some_and(|departed| departed.is_stored)
    }

    /// The first state of the new shard, between the cut and the end of a split, once the store has
    /// a checkpoint with the cut. It is what [`State::load`] makes of that checkpoint's departed
    /// parts.
    pub fn fork(&self) -> Option<Self> {
        let state = self.departed.as_ref().filter(|_| self.can_fork())?.state.clone();
        let owned = self.slots.departing.clone();
        let split_number = self.slots.split_number;
        let slots = ShardSlots { owned, split_number, ..ShardSlots::default() };
        Some(Self { slots, ..state })
    }

    pub(crate) fn drop_departed(&mut self) {
        let Some(departed) = self.departed.as_mut().map(|it| &mut it.state) else { return };
        let keys = departed.listed_by_number().take(SPLIT_END_KEYS_MAX).map(|it| it.to_key());
        let keys: Vec<_> = keys.collect();
        for key in &keys {
            departed.drop_key(key);
        }
        departed.discard_restoring(|_| true);
        self.local.dropped_prefixes.append(&mut departed.local.dropped_prefixes);
        self.local.dirty.parts += keys.len();
        match departed.keys_count() {
            0 => self.finish_split(),
            _ => self.slots.progress = SplitProgress::Ending,
        }
    }

    pub(crate) fn finish_split(&mut self) {
        self.departed = None;
        self.slots.departing = None;
        self.slots.progress = SplitProgress::Over;
    }

    /// Moves the keys of the departing slots into a state of their own, with their changes since the
    /// last checkpoint. Takes time in proportion to the number of keys.
    pub(crate) fn take_departing(&mut self) -> Self {
        self.recount();
        let Self { clock, lowering, stream_next, settings, .. } = *self;
        let slots = self.slots.clone();
        let defaults = self.defaults.clone();
        let mut new = Self { clock, lowering, stream_next, settings, defaults, ..Self::default() };
        new.keys.names = self.keys.names.extract_if(.., |key, _| slots.departs(key)).collect();
        new.keys.loaded =
            self.keys.loaded.extract_if(.., |_, it| slots.departs(it.name())).collect();
        new.restoring = self.restoring.extract_if(.., |key, _| slots.departs(key)).collect();
        (new.keys.evicted, self.keys.evicted) =
            Evicted::partition(std::mem::take(&mut self.keys.evicted), |key| slots.departs(key));
        let restored = new.restoring.values().map(|it| it.blocks.number);
        let mut numbers: Vec<_> =
            new.listed_by_number().map(|it| it.number()).chain(restored).collect();
        numbers.sort_unstable();
        let departs = |number: &StreamNumber| numbers.binary_search(number).is_ok();
        (new.indexes.scan, self.indexes.scan) =
            ScanIndex::partition(std::mem::take(&mut self.indexes.scan), departs);
        new.keys.evictable = self.keys.evictable.take(departs);
        new.keys.folding = self.keys.folding.take(departs);
        for key in new.keys.loaded.values() {
            self.keys.account.remove(key);
            new.keys.account.add(key);
        }
        new.indexes.id_timers = self.indexes.id_timers.take(departs);
        new.indexes.timers = self.indexes.timers.take(departs);
        new.indexes.expiring =
            self.indexes.expiring.extract_if(.., |(_, it)| departs(it)).collect();
        new.keys.upkeep = self.keys.upkeep.extract_if(.., |it| departs(it)).collect();
        new.local.changed = self.local.changed.extract_if(.., |it| departs(it)).collect();
        new.local.frozen = self.local.frozen.extract_if(.., |it| departs(it)).collect();
        let awaiting = std::mem::take(&mut self.local.awaiting_release).into_iter();
        (new.local.awaiting_release, self.local.awaiting_release) =
            awaiting.partition(|it| departs(&it.stream));
        // The new shard goes on by the rules that its keys had.
        new.set_rules(self.rules);
        self.charges = self.charges - new.charges;
        new
    }
}
