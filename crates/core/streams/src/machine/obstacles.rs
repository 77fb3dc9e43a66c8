//! Finds the entries that hold others back, for `weir status` and the metrics. Only streams in memory are examined: an
//! evicted stream is in nobody's use, and doesn't grow.

use base::EntryId;
use bytes::Bytes;

use crate::api::command::Stamp;
use crate::api::controls::{Obstacle, ObstacleKind};
use crate::api::limits::{ORDER_BLOCKED_MAX, ORDER_SCAN_MAX};
use crate::data::blocks::block::Blocks;
use crate::data::groups::group::Group;
use crate::data::groups::group_index::Criterion;
use crate::data::groups::pending::Pending;
use crate::data::stream::Stream;
use crate::queries::holds::shown_value;
use crate::shard::state::State;

/// The number of blocked entries at which a group is reported as full. A read blocks entries up to the limit
/// and then delivers some of them, so between reads the group is always a little below the limit.
const NEARLY_FULL: u64 = ORDER_BLOCKED_MAX - ORDER_SCAN_MAX;

/// The most tenants of a group that are examined for snoozed jobs. Those with the most blocked entries come first.
const TENANTS_MAX: usize = 1000;

impl State {
    /// The obstacles at the greater of the shard clock and `stamp`: at most one of each kind in a group. Reads a block
    /// only to name what it has found, and leaves out what it can't read.
    pub fn obstacles(&self, blocks: &dyn Blocks, stamp: Stamp) -> Vec<Obstacle> {
        let view = self.as_of(stamp);
        let mut all = Vec::new();
        for stream in self.loaded_with_upkeep().iter().filter_map(|number| self.loaded_as(*number))
        {
            let mut add = |group: &Bytes, kind, id: Option<EntryId>| {
                all.extend(id.map(|id| Obstacle::new(stream, group, id, kind)));
            };
            for (name, group) in stream.groups_up_to(Criterion::Unfinished, EntryId::MAX) {
                add(name, ObstacleKind::Rejected, group.parked_obstacle(self.rules, view.now_ms()));
                add(name, ObstacleKind::CancelledKeepsKey, group.endless_cancelled_run(self.rules));
                add(name, ObstacleKind::FillsGroup, filling_group(stream, group));
            }
            for (name, group) in stream.groups.iter() {
                add(name, ObstacleKind::LacksField, lacking_field(stream, group));
                for (kind, id) in group.warnings.iter().flat_map(|it| it.recent(view.now_ms())) {
                    add(name, kind, Some(id));
                }
            }
            for (name, group) in stream.groups_up_to(Criterion::Blocking, EntryId::MAX) {
                all.extend(behind_snoozes(group).map(|id| Obstacle {
                    tenant: shown_value(stream, blocks, group, id).ok().flatten(),
                    ..Obstacle::new(stream, name, id, ObstacleKind::SnoozesFillKey)
                }));
            }
        }
        all.extend(self.held_retentions(blocks, view));
        all
    }
}

/// The first blocked entry of a tenant whose pending entries are all snoozed, and leave no place under PERKEY.
fn behind_snoozes(group: &Group) -> Option<EntryId> {
    let order = group.order.as_ref().filter(|_| group.counts.snoozed > 0 && group.is_fair())?;
    let is_snoozed = |id| group.pending.get(&id).is_some_and(Pending::is_snoozed);
    let mut full = order.blocking().take(TENANTS_MAX);
    full.find(|key| order.pending_beside(key.pending).all(is_snoozed)).map(|key| key.first_blocked)
}

impl Obstacle {
    pub(super) fn new(stream: &Stream, group: &Bytes, id: EntryId, kind: ObstacleKind) -> Self {
        Self { key: stream.key.clone(), group: group.clone(), id, kind, tenant: None }
    }
}

fn filling_group(stream: &Stream, group: &Group) -> Option<EntryId> {
    let is_full =
        group.blocked_count() >= NEARLY_FULL && stream.last_live_id() > group.meta.last_id;
    let order = group.order.as_ref().filter(|_| is_full)?;
    let of_tenant = order.largest().map(|key| key.first_blocked);
    of_tenant.chain(order.blocking().map(|key| key.first_blocked)).next()
}

/// Judges by the entries that the group has delivered, and by those of the open block.
fn lacking_field(stream: &Stream, group: &Group) -> Option<EntryId> {
    let field = group.order_field()?;
    if group.has_unknown_keys() || group.order.as_ref().is_some_and(|order| order.has_seen_value) {
        return None;
    }
    match &*stream.tail {
        Some(tail) => {
            tail.open.entries().all(|it| it.value(field).is_none()).then(|| tail.open.last())
        }
        None => group.pending.first().filter(|(_, it)| !it.history.is_removed).map(|(id, _)| *id),
    }
}
