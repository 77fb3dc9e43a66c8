//! Finds the entries that hold others back, for `weir status` and the metrics. Reads no sealed block.

use base::EntryId;
use bytes::Bytes;

use crate::api::command::Stamp;
use crate::api::controls::{Obstacle, ObstacleKind};
use crate::api::limits::{ORDER_BLOCKED_MAX, ORDER_SCAN_MAX};
use crate::data::groups::group::Group;
use crate::data::groups::group_index::Criterion;
use crate::data::retention::times_around;
use crate::data::stream::Stream;
use crate::shard::state::State;
use crate::shard::view::View;

/// The number of blocked entries at which a group is reported as full. A read blocks entries up to the limit
/// and then delivers some of them, so between reads the group is always a little below the limit.
const NEARLY_FULL: u64 = ORDER_BLOCKED_MAX - ORDER_SCAN_MAX;

impl State {
    /// The obstacles at the greater of the shard clock and `stamp`: at most one of each kind in a group.
    pub fn obstacles(&self, stamp: Stamp) -> Vec<Obstacle> {
        let view = self.as_of(stamp);
        let mut all = Vec::new();
        for stream in self.loaded_with_upkeep().iter().filter_map(|number| self.loaded_as(*number))
        {
            let mut add = |group: &Bytes, kind, id: Option<EntryId>| {
                all.extend(id.map(|id| Obstacle {
                    key: stream.key.clone(),
                    group: group.clone(),
                    id,
                    kind,
                }));
            };
            for (name, group) in stream.groups_up_to(Criterion::Unfinished, EntryId::MAX) {
                add(name, ObstacleKind::Rejected, group.parked_obstacle(self.rules, view.now_ms()));
                add(name, ObstacleKind::HoldsRetention, holding_retention(view, stream, group));
                add(name, ObstacleKind::FillsGroup, filling_group(stream, group));
            }
            for (name, group) in stream.groups.iter() {
                add(name, ObstacleKind::LacksField, lacking_field(stream, group));
                for (kind, id) in group.warnings.iter().flat_map(|it| it.recent(view.now_ms())) {
                    add(name, kind, Some(id));
                }
            }
        }
        all
    }
}

fn holding_retention(view: View<'_>, stream: &Stream, group: &Group) -> Option<EntryId> {
    let (id, pending) = group.pending.first().filter(|_| group.protects())?;
    let period_ms = view.retention(view.listed(&stream.key)?).age_ms?;
    let now_ms = view.now_ms();
    let is_overdue =
        times_around(now_ms).contains(&id.ms) && now_ms.saturating_sub(id.ms) / 2 > period_ms;
    // In a backlog, every job is old when a worker first gets it.
    let has_just_begun = pending.deliveries() == 1
        && pending.history.uncounted_deliveries == 0
        && !pending.is_idle_for(period_ms, now_ms);
    (is_overdue && !has_just_begun && stream.meta.length > 0).then_some(*id)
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
