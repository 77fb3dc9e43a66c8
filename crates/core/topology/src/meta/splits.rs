//! The meta group's record of a shard's split. The shard's own log decides the moment of the cut, when
//! slots pass to the new shard. The meta group numbers the split, keeps the shard's replicas in place
//! meanwhile, and then publishes the new shard map. Only one split is under way at a time.

use base::{ShardId, SlotId};
use borsh::{BorshDeserialize, BorshSerialize};

use super::Meta;
use super::members::Placement;
use super::refusal::Refusal;
use crate::map::SHARDS_MAX;

/// A split of one shard into two that is under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Split {
    /// The split's number. It is higher than that of every earlier split, so that late commands of one
    /// split can't affect another.
    pub number: u64,
    pub shard: ShardId,
    pub new: ShardId,
    /// The first slot of the new shard.
    pub cut: SlotId,
    pub stage: SplitStage,
}

/// The stage that the split of a shard has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
#[borsh(use_discriminant = true)]
#[repr(u8)]
pub enum SplitStage {
    /// The shard's replicas copy the keys of the new shard.
    Copying = 1,
    /// The split is being cancelled. It continues only if the shard has already handed its slots to the
    /// new shard.
    Cancelling = 2,
    /// The shard map has the new shard. The old shard has yet to delete the keys that moved to the new
    /// one.
    Finishing = 3,
}

/// One step of a split, which the command names by its number. A step may safely be applied twice, or
/// late.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
#[borsh(use_discriminant = true)]
#[repr(u8)]
pub enum SplitChange {
    Begin {
        shard: ShardId,
        cut: SlotId,
    } = 1,
    Cancel = 2,
    /// The shard has applied the cut: the log entry that hands its upper slots to the new shard.
    Cut = 3,
    /// The shard has applied the end of the split, or its cancellation.
    Ended = 4,
}

impl Meta {
    /// The split that is under way.
    pub fn split(&self) -> Option<Split> {
        self.split
    }

    /// The number that the next split gets.
    pub fn split_next(&self) -> u64 {
        self.splits_begun + 1
    }

    /// Whether `shard` is the old or the new shard of a running split. Its replicas must not move
    /// meanwhile, because the new shard starts on the old shard's nodes, from their stores.
    pub fn is_splitting(&self, shard: ShardId) -> bool {
        self.split.is_some_and(|split| split.shard == shard || split.new == shard)
    }

    /// The shard that a split of `shard` at `cut` has made or is making.
    pub fn split_off(&self, shard: ShardId, cut: SlotId) -> Option<ShardId> {
        let map = self.map.as_ref()?;
        if let Some(split) = self.split
            && split.shard == shard
            && split.cut == cut
            && split.stage == SplitStage::Copying
        {
            return Some(split.new);
        }
        let owner = map.shard_of_slot(cut);
        let (first, _) = map.slots_of(owner)?;
        let is_made = map.parent_of(owner) == Some(shard) && first == cut;
        is_made.then_some(owner)
    }

    pub(super) fn change_split(&mut self, number: u64, change: SplitChange) -> Result<(), Refusal> {
        let current = self.split.filter(|split| split.number == number);
        match (change, current) {
            (SplitChange::Begin { shard, cut }, _) => return self.begin_split(number, shard, cut),
            (SplitChange::Cancel, Some(Split { stage: SplitStage::Finishing, shard, .. })) => {
                return Err(Refusal::CutAlready(shard));
            }
            (SplitChange::Cancel, Some(split)) => {
                self.split = Some(Split { stage: SplitStage::Cancelling, ..split });
            }
            (SplitChange::Cut, Some(split)) if split.stage != SplitStage::Finishing => {
                self.record_cut(split).ok_or(Refusal::CutDoesNotFit)?;
            }
            (SplitChange::Ended, Some(_)) => self.split = None,
            (SplitChange::Cancel | SplitChange::Cut | SplitChange::Ended, _) => {}
        }
        Ok(())
    }

    fn begin_split(&mut self, number: u64, shard: ShardId, cut: SlotId) -> Result<(), Refusal> {
        if self.split_off(shard, cut).is_some() {
            return Ok(());
        }
        let map = self.map.as_ref().ok_or(Refusal::NotFormed)?;
        let (first, last) = map.slots_of(shard).ok_or(Refusal::NoShard(shard))?;
        if let Some(other) = self.split {
            return Err(Refusal::OtherSplit(other.shard));
        }
        if number != self.split_next() {
            return Err(Refusal::SplitOutdated);
        }
        if first == last {
            return Err(Refusal::SingleSlot(shard));
        }
        if cut <= first || cut > last {
            return Err(Refusal::CutOutOfRange { shard, first: first.0 + 1, last: last.0 });
        }
        if map.len() == SHARDS_MAX {
            return Err(Refusal::TooManyShards);
        }
        if self.placements.get(&shard).is_none_or(Placement::is_moving) {
            return Err(Refusal::SplitDuringMove(shard));
        }
        let new = ShardId(map.len());
        let stage = SplitStage::Copying;
        self.split = Some(Split { number, shard, new, cut, stage });
        self.splits_begun = number;
        Ok(())
    }

    fn record_cut(&mut self, split: Split) -> Option<()> {
        let map = self.map.as_ref()?.split(split.cut)?;
        let old = self.placements.get(&split.shard)?.clone();
        self.placements.insert(split.new, Placement { revision: 0, since: (0, 0), ..old });
        self.map = Some(map);
        self.split = Some(Split { stage: SplitStage::Finishing, ..split });
        Some(())
    }
}

#[cfg(test)]
mod tests;
