//! STARTWITHIN: finds and ends the jobs that no worker has begun in time.
//!
//! A read ends the late jobs that it meets. The leader's upkeep ends the others: it moves the group past those ahead of
//! it, and walks once through the blocked ones as they age.

use std::ops::RangeInclusive;

use base::EntryId;
use base::planted::{Bug, is_planted};

use super::ending::{Effects, Ending};
use super::group::Group;
use super::pending::Pending;
use crate::api::error::Fault;
use crate::api::limits::LATE_JOBS_MAX;
use crate::api::policy::Retention;
use crate::api::rules::Rules;
use crate::data::blocks::block::Blocks;
use crate::data::by_key::order::Stage;
use crate::data::reading::budget::ReadBudget;
use crate::data::reading::range::RangeRead;
use crate::data::stream::Stream;

/// The ids of the jobs whose time to start is over. Ids that are no plausible times are not among them.
#[derive(Clone, Debug)]
pub(crate) struct LateIds(RangeInclusive<EntryId>);

impl LateIds {
    /// `None` if no id is late.
    pub(crate) fn at(now_ms: u64, start_within_ms: Option<u64>) -> Option<Self> {
        let by_age = Retention { age_ms: start_within_ms, ..Retention::default() };
        by_age.aged_ids(now_ms, EntryId::MAX).map(Self)
    }

    pub(crate) fn last(&self) -> EntryId {
        *self.0.end()
    }
}

impl Group {
    pub(crate) fn start_within_ms(&self) -> Option<u64> {
        self.meta.policy.as_ref()?.start_within_ms
    }

    /// `ahead_ms` is how far the shard's clock is ahead, if it is far ahead. No job is late meanwhile.
    pub(crate) fn late_ids(&self, now_ms: u64, ahead_ms: Option<u64>) -> Option<LateIds> {
        LateIds::at(now_ms, self.start_within_ms()).filter(|_| ahead_ms.is_none())
    }

    /// Whether an open job expires.
    pub(crate) fn is_late(&self, late: &LateIds, id: EntryId) -> bool {
        late.0.contains(&id) && self.may_expire(id)
    }

    /// Whether an open job expires once its id is late.
    pub(crate) fn may_expire(&self, id: EntryId) -> bool {
        (!self.has_begun(id) || self.pending.get(&id).is_some_and(Pending::is_unsent))
            && !self.meta.reopened.as_ref().is_some_and(|it| it.covers(id))
    }

    /// The pending and blocked jobs with late ids that upkeep has yet to examine.
    fn unexamined<'a>(&'a self, late: &'a LateIds) -> impl Iterator<Item = EntryId> {
        let first = self.meta.unexamined_from.max(*late.0.start());
        let order = self.order.iter().filter(|order| order.blocked_count() > 0);
        order
            .flat_map(move |it| it.keys.from(first))
            .map(|(id, _)| *id)
            .take_while(|id| *id <= late.last())
    }

    fn is_blocked_and_late(&self, late: &LateIds, id: EntryId) -> bool {
        self.is_late(late, id)
            && self.stage_of(id) == Stage::Blocked
            && !is_planted(Bug::LateDelivered)
    }
}

impl Stream {
    /// Whether [`Stream::end_late_jobs`] has work to do.
    pub(crate) fn has_late_jobs(
        &self,
        blocks: &dyn Blocks,
        group: &Group,
        late: &LateIds,
    ) -> Result<bool, Fault> {
        // A long row of jobs that stay is worth a command, too, so that no later search walks through it again.
        let is_work = |(at, id)| at == LATE_JOBS_MAX || group.is_blocked_and_late(late, id);
        if group.unexamined(late).enumerate().any(is_work) {
            return Ok(true);
        }
        let unread =
            self.first_unread_below(blocks, group, late.last().next().unwrap_or(EntryId::MAX))?;
        Ok(unread.is_some_and(|id| group.is_late(late, id)))
    }

    /// Ends the first late jobs of a group that was taken out of the stream. Returns how many jobs it has examined.
    pub(crate) fn end_late_jobs(
        &self,
        blocks: &dyn Blocks,
        group: &mut Group,
        (rules, now_ms): (Rules, u64),
        late: &LateIds,
        effects: &mut Effects,
    ) -> Result<usize, Fault> {
        let examined = Vec::from_iter(group.unexamined(late).take(LATE_JOBS_MAX));
        for id in &examined {
            if group.is_blocked_and_late(late, *id) {
                group.end_job(rules, now_ms, *id, Ending::Expired, effects);
            }
        }
        if let Some(next) = examined.last().and_then(|id| id.next()) {
            group.meta.change().unexamined_from = next;
        }
        let left_count = (LATE_JOBS_MAX - examined.len()) as u64;
        let Some(first) = group.meta.last_id.next().filter(|_| left_count > 0) else {
            return Ok(examined.len());
        };
        let range = RangeRead::range(first, late.last(), false, left_count);
        let mut passed = range.ids(self, blocks, &mut ReadBudget::unbounded())?;
        let stays = |id: &EntryId| group.exclusion(*id).is_none() && !group.is_late(late, *id);
        passed.truncate(passed.iter().position(stays).unwrap_or(passed.len()));
        for id in &passed {
            if !group.pass_cancelled(*id) {
                group.end_job(rules, now_ms, *id, Ending::Expired, effects);
            }
        }
        self.move_past(group, &passed);
        Ok(examined.len() + passed.len())
    }

    /// The number of a group's waiting jobs that are late. Reads only the blocks at the ends of their ranges, but walks
    /// through the blocked jobs.
    pub(crate) fn count_late(
        &self,
        blocks: &dyn Blocks,
        group: &Group,
        late: &LateIds,
    ) -> Result<u64, Fault> {
        let blocked =
            group.blocked_within(&late.0).into_iter().filter(|id| group.is_late(late, *id)).count();
        let mut count = blocked as u64;
        let unread =
            group.meta.last_id.next().unwrap_or(EntryId::MAX).max(*late.0.start())..=late.last();
        for ids in group.meta.reopened.clone().unwrap_or_default().gaps_within(unread) {
            let entries_count = self.count_after(blocks, ids.start().saturating_previous())?
                - self.count_after(blocks, *ids.end())?;
            let marked = group.marks.iter().flat_map(|marks| marks.within(&ids));
            let begun_count = marked.filter(|(_, mark)| mark.has_begun).count()
                + group.pending.count_within(&ids);
            count += entries_count
                .saturating_sub(group.cancelled_ahead_within(&ids) + begun_count as u64);
        }
        Ok(count)
    }
}
