//! Plans how to make one consistent cluster from a node's replicas, whose logs end at different moments.
//! The data shards take precedence, because they have the keys: the meta group's state is adjusted to
//! match them. No I/O.

use std::collections::BTreeMap;

use base::{Format, NodeId, ShardId};
use shard_api::defaults;
use streams::split::SplitProgress;
use streams::{PromotedSlots, Rules, Standing};
use topology::{Meta, ShardMap, Split, SplitStage, Survivor};

use super::slots::owned_slots;

pub(super) struct Plan {
    pub(super) meta: Meta,
    pub(super) slots: BTreeMap<ShardId, PromotedSlots>,
}

/// Why a directory can't be promoted.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Obstacle {
    #[error("it is damaged, or the end of a log is missing")]
    Damaged,
    #[error("its node had found damage, and had not repaired it yet")]
    Unrepaired,
    #[error("files of its archive are missing")]
    NoFiles,
    #[error("its node was removed, or had not finished joining")]
    NoMember,
    #[error("it lacks shard {0}")]
    NoShard(ShardId),
    #[error("it lacks slots that were split off shard {0}")]
    NoSlots(ShardId),
    /// This shard is from before a split whose new shard the directory has. A stream that was renamed
    /// from one of the two shards to the other in the meantime would be in both, or in neither.
    #[error("its shard {0} is from before a split whose new shard it has")]
    BeforeSplit(ShardId),
}

/// Plans the promotion of a node's directory from the shards that it has. A standby that has missed a
/// split gets the new shard before the old shard catches up. Until then the old shard has all keys, so
/// the newest shards are left out until the rest fit together. A voter's shards are never left out: it
/// may have the only copy of acknowledged writes.
pub(super) fn plan(
    node: NodeId,
    meta: &Meta,
    shards: &BTreeMap<ShardId, Standing>,
) -> Result<Plan, Obstacle> {
    let with_all = plan_with_all(node, meta, shards);
    if with_all.is_err() && meta.settled_standbys().contains(&node) {
        let mut older = shards.clone();
        while older.pop_last().is_some() {
            if let Ok(plan) = plan_with_all(node, meta, &older) {
                return Ok(plan);
            }
        }
    }
    with_all
}

fn plan_with_all(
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
        slots.insert(shard, fit(&mut survivor, shard, standing)?);
    }
    Ok(Plan { meta: meta.clone().promoted(survivor), slots })
}

/// Rebuilds the shard map from `first_map` by repeating each split whose new shard is in `shards`. A shard's
/// first slot never changes, so it shows where the split was made.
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

/// Updates `survivor` wherever a shard knows something newer: the split number, the highest node id, the
/// settings' revision, the defaults and the format.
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

/// Decides how to make a shard's slots match the new map: keep them, cut them, or continue a split. A split
/// that continues is recorded in `survivor`.
fn fit(
    survivor: &mut Survivor,
    shard: ShardId,
    standing: &Standing,
) -> Result<PromotedSlots, Obstacle> {
    let (_, last) = survivor.map.slots_of(shard).ok_or(Obstacle::NoShard(shard))?;
    let owned = owned_slots(shard, standing, &survivor.map).ok_or(Obstacle::NoShard(shard))?;
    let last_owned = *owned.end();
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
