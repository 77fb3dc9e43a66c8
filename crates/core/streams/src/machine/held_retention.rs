//! Finds the groups that keep a retention from removing entries. Retention never removes an unfinished job, so a group
//! that nobody serves lets its stream grow without a bound.
//!
//! A group is named once its stream has grown to twice a limit, so that an ordinary delay raises no alarm.

use base::EntryId;

use crate::api::controls::{Obstacle, ObstacleKind};
use crate::api::error::Fault;
use crate::api::limits::{EXAMINED_CONSUMERS_MAX, WORKER_SILENT_MS_MAX};
use crate::api::policy::Retention;
use crate::data::blocks::block::Blocks;
use crate::data::groups::group::Group;
use crate::data::groups::group_index::Criterion;
use crate::data::groups::pending::ConsumerNumber;
use crate::data::retention::{StepLimit, times_around};
use crate::data::stream::Stream;
use crate::shard::state::State;
use crate::shard::view::View;

/// The most groups that are named in a shard. Each may cost the read of a block.
const GROUPS_MAX: usize = 100;

/// For how long workers may be busy with a backlog beyond twice KEEP-MS, before their group is named.
const BACKLOG_MS_MAX: u64 = 3_600_000;

impl State {
    pub(super) fn held_retentions(&self, blocks: &dyn Blocks, view: View<'_>) -> Vec<Obstacle> {
        let own = self.loaded_with_upkeep().iter().filter_map(|number| self.loaded_as(*number));
        let own = own.filter(|it| it.meta.retention.is_set());
        let by_default = self.loaded_streams().take_while(|_| self.has_defaults());
        let by_default = by_default.filter(|it| !it.meta.retention.is_set());
        let with_groups = own.chain(by_default).filter(|it| !it.groups.is_empty());
        let all = with_groups
            .flat_map(|stream| self.holding_groups(blocks, view, stream).unwrap_or_default());
        all.take(GROUPS_MAX).collect()
    }

    fn holding_groups(
        &self,
        blocks: &dyn Blocks,
        view: View<'_>,
        stream: &Stream,
    ) -> Result<Vec<Obstacle>, Fault> {
        let now_ms = view.now_ms();
        let retention = view.listed(&stream.key).map(|it| view.retention(it)).unwrap_or_default();
        let Retention { age_ms, bytes, entries } = retention;
        let twice = |limit: Option<u64>| limit.map(|it| it.saturating_mul(2));
        let sizes = Retention { age_ms: None, bytes: twice(bytes), entries: twice(entries) };
        let size_end = stream.cut_below(
            blocks,
            sizes,
            now_ms,
            EntryId::MAX,
            &mut StepLimit::under(self.rules),
        )?;
        let age_end = twice(age_ms).map(|ms| EntryId::new(now_ms.saturating_sub(ms), 0));
        let Some(end) = size_end.max(age_end) else { return Ok(Vec::new()) };
        let mut found = Vec::new();
        for (name, group) in stream.groups_up_to(Criterion::Protecting, end) {
            if group.protects(self.rules)
                && found.len() < GROUPS_MAX
                && let Some(id) = stream.first_open_below(blocks, group, end)?
                && (Some(id) < size_end
                    || age_ms.is_some_and(|ms| is_overdue(group, id, ms, now_ms)))
            {
                found.push(Obstacle::new(stream, name, id, ObstacleKind::HoldsRetention));
            }
        }
        if !found.is_empty()
            && !stream.meta.retention.is_set()
            && stream.is_exempt_from(blocks, &self.defaults)?
        {
            found.clear();
        }
        Ok(found)
    }
}

/// Whether the open job `id`, which is twice as old as KEEP-MS, should have ended. In a backlog, every job is old when a
/// worker first gets it.
fn is_overdue(group: &Group, id: EntryId, keep_ms: u64, now_ms: u64) -> bool {
    let is_in_progress = match group.pending.get(&id) {
        Some(pending) => {
            pending.deliveries() == 1
                && pending.history.uncounted_deliveries == 0
                && !pending.is_idle_for(keep_ms, now_ms)
        }
        None => {
            let lately_ms = now_ms.saturating_sub(keep_ms.max(WORKER_SILENT_MS_MAX));
            let mut newest =
                group.consumers.back_from(ConsumerNumber(u64::MAX)).take(EXAMINED_CONSUMERS_MAX);
            newest.any(|(_, it)| it.active_ms > Some(lately_ms))
        }
    };
    let excess_ms = now_ms.saturating_sub(id.ms).saturating_sub(keep_ms.saturating_mul(2));
    times_around(now_ms).contains(&id.ms) && (!is_in_progress || excess_ms > BACKLOG_MS_MAX)
}
