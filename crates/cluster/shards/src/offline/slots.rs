//! Decides which shard supplies each slot. The replicas of stopped nodes may be at different stages
//! of a split, so a key may be in two shards, or in none. Pure.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use base::{SLOTS_COUNT, ShardId, SlotId};
use streams::Standing;
use streams::split::SplitProgress;
use topology::{Meta, ShardMap};

use super::finding::Finding;

type Slots = RangeInclusive<SlotId>;

/// The hash slots that a shard owns. A shard's state records them from its first split on; before that,
/// they are the shard's slots in the cluster's first map.
pub(super) fn owned_slots(shard: ShardId, standing: &Standing, map: &ShardMap) -> Option<Slots> {
    standing.owned.clone().or_else(|| {
        let (first, last) = ShardMap::new(map.formed_with())?.slots_of(shard)?;
        Some(first..=last)
    })
}

/// The slots of which a replica has keys.
#[derive(Clone, Debug)]
struct ShardSlots {
    owned: Slots,
    /// The slots that have departed in a split, and how much is left of them.
    departed: Option<(Slots, SlotState)>,
}

/// Whether a shard owns a slot or, if a split has moved the slot away, which of its keys the shard still has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SlotState {
    Owned,
    /// All keys, as they were at the cut.
    Departed,
    /// The keys that the end of the split has not deleted yet.
    Remains,
}

impl ShardSlots {
    fn of(shard: ShardId, standing: &Standing, map: &ShardMap) -> Option<Self> {
        let departed = standing.departing.clone().and_then(|(slots, progress)| match progress {
            SplitProgress::Cut => Some((slots, SlotState::Departed)),
            SplitProgress::Ending => Some((slots, SlotState::Remains)),
            SplitProgress::NotBegun | SplitProgress::Begun | SplitProgress::Over => None,
        });
        Some(Self { owned: owned_slots(shard, standing, map)?, departed })
    }

    fn state_of(&self, slot: SlotId) -> Option<SlotState> {
        match &self.departed {
            Some((slots, state)) if slots.contains(&slot) => Some(*state),
            _ => self.owned.contains(&slot).then_some(SlotState::Owned),
        }
    }
}

/// The shard that supplies a slot, if any does.
type Source = Option<(ShardId, SlotState)>;

/// For each hash slot, in slot order, the shard that supplies the slot's keys.
pub(super) struct Sources(Vec<Source>);

impl Sources {
    pub(super) fn among(standings: &BTreeMap<ShardId, Standing>, map: &ShardMap) -> Self {
        let slots = standings
            .iter()
            .filter_map(|(shard, standing)| Some((*shard, ShardSlots::of(*shard, standing, map)?)));
        Self::choose(&slots.collect())
    }

    /// Whether this copy of `shard` has missed a split: another shard supplies slots that this copy has
    /// not even begun to give up.
    pub(super) fn has_missed_split(
        &self,
        shard: ShardId,
        standing: &Standing,
        map: &ShardMap,
    ) -> bool {
        let Some(owned) = owned_slots(shard, standing, map) else { return false };
        let end = standing.departing.as_ref().map_or(owned.end().0 + 1, |(it, _)| it.start().0);
        (owned.start().0..end).any(|slot| self.of(SlotId(slot)) != Some(shard))
    }

    /// For each slot, chooses the shard with the highest id among those that have the slot. That shard has the
    /// newest keys, because a split gives slots to a shard with a higher id.
    fn choose(shards: &BTreeMap<ShardId, ShardSlots>) -> Self {
        let source = |slot| {
            shards.iter().rev().find_map(|(shard, it)| Some((*shard, it.state_of(SlotId(slot))?)))
        };
        Self((0..SLOTS_COUNT).map(source).collect())
    }

    pub(super) fn of(&self, slot: SlotId) -> Option<ShardId> {
        self.0[usize::from(slot.0)].map(|(shard, _)| shard)
    }

    /// The findings for slot ranges that are missing, or that are read from the shard which had them before a
    /// split.
    pub(super) fn findings(&self, map: &ShardMap, meta: &Meta) -> Vec<Finding> {
        let with_owner = |(slot, source)| (SlotId(slot), map.shard_of_slot(SlotId(slot)), source);
        let all: Vec<_> = (0..SLOTS_COUNT).zip(self.0.iter().copied()).map(with_owner).collect();
        let ranges = all.chunk_by(|(_, owner, source), (_, next_owner, next_source)| {
            owner == next_owner && source == next_source
        });
        let finding = |range: &[(SlotId, ShardId, Source)]| {
            let (first, owner, source) = range[0];
            let slots = first..=range[range.len() - 1].0;
            match source {
                Some((shard, SlotState::Owned)) if shard >= owner => None,
                Some((shard, SlotState::Owned | SlotState::Departed)) => {
                    Some(Finding::BeforeSplit { shard, slots })
                }
                Some((_, SlotState::Remains)) | None => {
                    let living = meta.nodes_that(|state| !state.is_lost()).into_iter();
                    let nodes = living.filter(|node| meta.holds(*node, owner)).collect();
                    Some(Finding::Missing { shard: owner, slots, nodes })
                }
            }
        };
        ranges.filter_map(finding).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: ShardId = ShardId(0);
    const NEW: ShardId = ShardId(1);
    const LOWER: Slots = SlotId(0)..=SlotId(99);
    const UPPER: Slots = SlotId(100)..=SlotId(SLOTS_COUNT - 1);

    /// The old shard at each stage of a split: before the cut, at the cut, ending, and after it.
    fn stages() -> [ShardSlots; 4] {
        let cut = |state| ShardSlots { owned: LOWER, departed: Some((UPPER, state)) };
        [
            ShardSlots { owned: *LOWER.start()..=*UPPER.end(), departed: None },
            cut(SlotState::Departed),
            cut(SlotState::Remains),
            ShardSlots { owned: LOWER, departed: None },
        ]
    }

    /// The maps of a meta group before and after it has recorded the cut.
    fn maps() -> [ShardMap; 2] {
        let before = ShardMap::new(1).unwrap();
        let after = before.split(*UPPER.start()).unwrap();
        [before, after]
    }

    #[test]
    fn the_new_shard_supplies_its_slots_however_far_the_others_are() {
        for old in stages() {
            let new = ShardSlots { owned: UPPER, departed: None };
            let sources = Sources::choose(&[(OLD, old), (NEW, new)].into());
            assert_eq!([99, 100].map(|it| sources.of(SlotId(it))), [Some(OLD), Some(NEW)]);
            assert!(maps().iter().all(|map| sources.findings(map, &Meta::default()).is_empty()));
        }
    }

    #[test]
    fn without_the_new_shard_its_slots_are_reported_as_old_or_as_missing() {
        let findings = |stage: usize, map: usize| {
            let sources = Sources::choose(&[(OLD, stages()[stage].clone())].into());
            sources.findings(&maps()[map], &Meta::default())
        };
        assert_eq!(findings(0, 0), []);
        for (stage, map) in [(0, 1), (1, 0), (1, 1)] {
            assert_eq!(findings(stage, map), [Finding::BeforeSplit { shard: OLD, slots: UPPER }]);
        }
        for (stage, map, shard) in [(2, 0, OLD), (2, 1, NEW), (3, 0, OLD), (3, 1, NEW)] {
            let missing = Finding::Missing { shard, slots: UPPER, nodes: Vec::new() };
            assert_eq!(findings(stage, map), [missing]);
        }
    }

    #[test]
    fn a_split_is_missed_only_by_a_shard_that_has_not_begun_it() {
        let [_, map] = maps();
        let before = streams::State::new().standing();
        let begun = Standing { departing: Some((UPPER, SplitProgress::Begun)), ..before.clone() };
        let new = Standing { owned: Some(UPPER), ..before.clone() };
        let is_missed = |old: Standing| {
            let sources = Sources::among(&[(OLD, old.clone()), (NEW, new.clone())].into(), &map);
            sources.has_missed_split(OLD, &old, &map)
        };
        assert_eq!([before, begun].map(is_missed), [true, false]);
    }
}
