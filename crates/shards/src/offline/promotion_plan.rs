//! Makes one cluster of a node's replicas, whose logs end at different moments. The data shards decide,
//! because they have the keys: the meta group is fitted to them. Pure.

use std::collections::BTreeMap;

use base::{Format, NodeId, ShardId};
use shard_api::defaults;
use streams::split::SplitProgress;
use streams::{PromotedSlots, Rules, Standing};
use topology::{Meta, ShardMap, Split, SplitStage, Survivor};

pub(super) struct Plan {
    pub(super) meta: Meta,
    pub(super) slots: BTreeMap<ShardId, PromotedSlots>,
}

/// Why a directory can't be promoted.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Obstacle {
    #[error("it is damaged, or lacks data")]
    Incomplete,
    #[error("its node was removed, or had not finished joining")]
    NoMember,
    #[error("it lacks shard {0}")]
    NoShard(ShardId),
    #[error("it lacks slots that were split off shard {0}")]
    NoSlots(ShardId),
    /// A stream that was renamed across the cut in between would be in both shards, or in neither.
    #[error("its shard {0} is from before a split whose new shard it has")]
    BeforeSplit(ShardId),
}

pub(super) fn plan(
    node: NodeId,
    meta: &Meta,
    shards: &BTreeMap<ShardId, Standing>,
) -> Result<Plan, Obstacle> {
    let first_map = meta.map().and_then(|map| ShardMap::new(map.formed_with()));
    let is_member = meta.state_of(node).is_some_and(|state| !state.is_lost());
    let first_map = first_map.filter(|_| is_member).ok_or(Obstacle::NoMember)?;
    let mut survivor = Survivor {
        node,
        map: map_of(&first_map, shards)?,
        split: None,
        split_number_max: meta.split_next() - 1,
        node_max: node,
        settings_revision: 0,
        defaults: meta.defaults().clone(),
        format: meta.format(),
    };
    shards.values().for_each(|standing| learn(&mut survivor, standing));
    let mut slots = BTreeMap::new();
    for shard in survivor.map.shards() {
        let standing = shards.get(&shard).ok_or(Obstacle::NoShard(shard))?;
        slots.insert(shard, fit(&mut survivor, &first_map, shard, standing)?);
    }
    Ok(Plan { meta: meta.clone().promoted(survivor), slots })
}

/// Repeats the splits whose new shards are there. A shard's first slot never changes.
fn map_of(
    first_map: &ShardMap,
    shards: &BTreeMap<ShardId, Standing>,
) -> Result<ShardMap, Obstacle> {
    let mut map = first_map.clone();
    for (shard, standing) in shards.range(ShardId(first_map.len())..) {
        let next = ShardId(map.len());
        let owned = standing.owned.as_ref().filter(|_| *shard == next);
        map = owned.and_then(|it| map.split(*it.start())).ok_or(Obstacle::NoShard(next))?;
    }
    Ok(map)
}

/// Takes over what a shard has heard of before the others.
fn learn(survivor: &mut Survivor, shard: &Standing) {
    survivor.split_number_max = survivor.split_number_max.max(shard.split_number);
    survivor.node_max = survivor.node_max.max(shard.node_max.unwrap_or(survivor.node));
    survivor.settings_revision = survivor.settings_revision.max(shard.settings_revision);
    if shard.defaults.revision > survivor.defaults.revision {
        survivor.defaults = defaults::stored(&shard.defaults);
    }
    while Rules::of(survivor.format) < shard.rules {
        survivor.format = Format::of(survivor.format.number() + 1);
    }
}

/// How a shard gets the slots that the new map gives it.
fn fit(
    survivor: &mut Survivor,
    first_map: &ShardMap,
    shard: ShardId,
    standing: &Standing,
) -> Result<PromotedSlots, Obstacle> {
    let last_in =
        |map: &ShardMap| map.slots_of(shard).map(|(_, last)| last).ok_or(Obstacle::NoShard(shard));
    let last = last_in(&survivor.map)?;
    let last_owned = match &standing.owned {
        Some(owned) => *owned.end(),
        None => last_in(first_map)?,
    };
    match &standing.departing {
        _ if last == last_owned => Ok(PromotedSlots::Keep),
        Some((slots, SplitProgress::Begun)) if slots.start().0 == last.0 + 1 => {
            Ok(PromotedSlots::Cut)
        }
        // A cluster has one split at a time, and that has the highest number.
        Some((slots, SplitProgress::Cut)) if *slots.end() == last && survivor.split.is_none() => {
            let number = survivor.split_number_max;
            let new = ShardId(survivor.map.len());
            let cut = *slots.start();
            survivor.split = Some(Split { number, shard, new, cut, stage: SplitStage::Copying });
            Ok(PromotedSlots::SplitGoesOn { number })
        }
        _ if last < last_owned => Err(Obstacle::BeforeSplit(shard)),
        _ => Err(Obstacle::NoSlots(shard)),
    }
}

#[cfg(test)]
mod tests;
