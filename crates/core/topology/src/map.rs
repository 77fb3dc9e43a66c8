//! Slots to shards. A cluster is formed with equal ranges, in order. Each split then gives the upper
//! slots of one shard to a new shard, which gets the next id.

use std::sync::Arc;

use base::{SLOTS_COUNT, ShardId, SlotId, slot_of};

/// Which shard owns which slots. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardMap {
    /// The number of shards with which the cluster was formed.
    formed: u16,
    /// The first slot of each shard, in the order of the slots.
    ranges: Arc<[(SlotId, ShardId)]>,
    /// Each shard, in the order of the ids.
    shards: Arc<[Shard]>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Shard {
    first: SlotId,
    last: SlotId,
    /// The shard that it was split from.
    parent: Option<ShardId>,
    splits: u16,
}

/// The most shards a cluster may have. More only make batches smaller and idle traffic larger.
pub const SHARDS_MAX: u16 = 1024;

impl ShardMap {
    /// The map of a cluster that is formed with `count` shards: `None` unless there are 1 to
    /// [`SHARDS_MAX`].
    pub fn new(count: u16) -> Option<Self> {
        let first_of = |shard: u16| {
            let first = (u32::from(shard) * u32::from(SLOTS_COUNT)).div_ceil(u32::from(count));
            u16::try_from(first).expect("at most the number of slots")
        };
        let shard = |id| {
            let first = SlotId(first_of(id));
            let last = SlotId(first_of(id + 1) - 1);
            Shard { first, last, parent: None, splits: 0 }
        };
        (1..=SHARDS_MAX).contains(&count).then(|| Self::of(count, (0..count).map(shard).collect()))
    }

    fn of(formed: u16, shards: Vec<Shard>) -> Self {
        let mut ranges: Vec<_> = shards.iter().map(|it| it.first).zip((0..).map(ShardId)).collect();
        ranges.sort_unstable();
        Self { formed, ranges: ranges.into(), shards: shards.into() }
    }

    /// The map after a split that gives the slots from `cut` to the end of their shard to a new
    /// one. `None` if that leaves either without slots, or if there are too many shards.
    pub fn split(&self, cut: SlotId) -> Option<Self> {
        let parent = self.shard_of_slot(cut);
        let mut shards = self.shards.to_vec();
        let old = &mut shards[usize::from(parent.0)];
        if cut == old.first || cut > old.last || self.len() == SHARDS_MAX {
            return None;
        }
        let new = Shard { first: cut, last: old.last, parent: Some(parent), splits: 0 };
        old.last = SlotId(cut.0 - 1);
        old.splits += 1;
        shards.push(new);
        Some(Self::of(self.formed, shards))
    }

    /// The number of shards.
    pub fn len(&self) -> u16 {
        u16::try_from(self.shards.len()).expect("at most `SHARDS_MAX`")
    }

    /// Always false: a map has at least one shard.
    pub fn is_empty(&self) -> bool {
        false
    }

    /// The number of shards with which the cluster was formed.
    pub fn formed_with(&self) -> u16 {
        self.formed
    }

    /// The first slot of each shard that was created by a split, in the order of the splits.
    pub fn cuts(&self) -> impl ExactSizeIterator<Item = SlotId> {
        self.shards[usize::from(self.formed)..].iter().map(|it| it.first)
    }

    /// Every shard, in the order of the ids.
    pub fn shards(&self) -> impl Iterator<Item = ShardId> + use<> {
        (0..self.len()).map(ShardId)
    }

    /// The shard that owns a hash slot.
    pub fn shard_of_slot(&self, slot: SlotId) -> ShardId {
        self.ranges[self.ranges.partition_point(|(first, _)| *first <= slot) - 1].1
    }

    /// The shard that owns the hash slot of a key.
    pub fn shard_of(&self, key: &[u8]) -> ShardId {
        match *self.ranges {
            [(_, only)] => only,
            _ => self.shard_of_slot(slot_of(key)),
        }
    }

    /// The first and the last slot of a shard; `None` if there is no such shard.
    pub fn slots_of(&self, shard: ShardId) -> Option<(SlotId, SlotId)> {
        self.shards.get(usize::from(shard.0)).map(|it| (it.first, it.last))
    }

    /// The shard that a shard was split from.
    pub fn parent_of(&self, shard: ShardId) -> Option<ShardId> {
        self.shards.get(usize::from(shard.0))?.parent
    }

    /// How often a shard has been split.
    pub fn splits_of(&self, shard: ShardId) -> u16 {
        self.shards.get(usize::from(shard.0)).map_or(0, |it| it.splits)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_cover_every_slot_once_and_are_equal() {
        for count in [1, 2, 3, 7, 8, 16, 1024] {
            let map = ShardMap::new(count).unwrap();
            let mut next = 0;
            for shard in map.shards() {
                let (first, last) = map.slots_of(shard).unwrap();
                assert_eq!(first.0, next);
                assert_eq!(map.shard_of_slot(first), shard);
                assert_eq!(map.shard_of_slot(last), shard);
                let width = last.0 - first.0 + 1;
                assert!(width.abs_diff(SLOTS_COUNT / count) <= 1, "{count}: {width}");
                next = last.0 + 1;
            }
            assert_eq!(next, SLOTS_COUNT);
            assert_eq!(map.slots_of(ShardId(count)), None);
        }
        assert_eq!(ShardMap::new(0), None);
        assert_eq!(ShardMap::new(SHARDS_MAX + 1), None);
    }

    #[test]
    fn a_split_moves_only_the_upper_slots_of_one_shard() {
        let mut map = ShardMap::new(3).unwrap();
        for cut in [4000, 16_383, 1, 5000].map(SlotId) {
            let parent = map.shard_of_slot(cut);
            let new = ShardId(map.len());
            let after = map.split(cut).unwrap();
            for slot in (0..SLOTS_COUNT).map(SlotId) {
                let before = map.shard_of_slot(slot);
                let expected = if before == parent && slot >= cut { new } else { before };
                assert_eq!(after.shard_of_slot(slot), expected);
                let (first, last) = after.slots_of(expected).unwrap();
                assert!((first..=last).contains(&slot));
            }
            assert_eq!(after.parent_of(new), Some(parent));
            assert_eq!(after.splits_of(parent), map.splits_of(parent) + 1);
            map = after;
        }
        assert_eq!(map.cuts().map(|cut| cut.0).collect::<Vec<_>>(), [4000, 16_383, 1, 5000]);
        for cut in [0, 4000, SLOTS_COUNT] {
            assert_eq!(map.split(SlotId(cut)), None);
        }
        assert_eq!(ShardMap::new(SHARDS_MAX).unwrap().split(SlotId(1)), None);
    }
}
