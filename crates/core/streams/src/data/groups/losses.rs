//! Counts the entries that were trimmed or deleted before a group with a policy had handled them.
//!
//! An entry that the group has yet to read, or that is blocked, is counted when it is removed. A
//! pending one is counted when it leaves the pending list, because until then its worker may still
//! acknowledge it. Under rules V14 it is marked at once, and no longer counts against any bound.

use std::ops::RangeInclusive;

use base::EntryId;
use base::planted::{Bug, is_planted};
use bytes::Bytes;

use crate::api::error::Fault;
use crate::api::lost::LostEntries;
use crate::api::rules::{Behaviour, Rules};

use super::group::Group;
use super::group_index::Criterion;
use crate::data::blocks::block::Blocks;
use crate::data::blocks::index_page::{Folded, PageSummary};
use crate::data::blocks::section::Span;
use crate::data::stream::Stream;

/// Whether the groups with a policy count what a command removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Losses {
    /// Removed entries are counted as lost, and pending ones are also marked as removed.
    Marked,
    Counted,
    Ignored,
}

impl Losses {
    pub(crate) fn under(rules: Rules) -> Self {
        match rules {
            _ if rules.has(Behaviour::RemovedEntriesFreeBounds)
                && !is_planted(Bug::RemovedStillCounts) =>
            {
                Self::Marked
            }
            _ if rules.has(Behaviour::CountedLosses) => Self::Counted,
            _ => Self::Ignored,
        }
    }
}

/// The number of entries after a group's position that a command removes.
#[derive(Clone, Copy, Default)]
struct Removed {
    count: u64,
    /// How many of them are pending, because the group was moved back.
    pending_count: u64,
}

impl Removed {
    fn unread(count: impl Into<u64>) -> Self {
        Self { count: count.into(), pending_count: 0 }
    }
}

impl Group {
    /// Removes a pending entry that the stream no longer has. Returns whether it was pending.
    pub(crate) fn lose_pending(&mut self, id: EntryId, losses: Losses) -> bool {
        let was_pending = self.drop_pending(id);
        if was_pending && losses != Losses::Ignored && self.meta.policy.is_some() {
            self.add_lost(1);
        }
        was_pending
    }

    /// Removes blocked entries that the stream no longer has.
    pub(crate) fn lose_blocked(&mut self, ids: &[EntryId]) {
        self.order.iter_mut().for_each(|order| order.remove_blocked(ids));
        ids.iter().for_each(|id| self.unmark(*id));
        if self.meta.policy.is_some() {
            self.add_lost(ids.len() as u64);
        }
    }

    pub(super) fn add_lost(&mut self, count: u64) {
        self.meta.change().lost_count = self.meta.lost_count.saturating_add(count);
    }
}

impl Stream {
    /// Counts the entries in `ids` as lost for the groups that have yet to read them. The caller
    /// then removes them all. The range begins with a live entry, and lies within its block.
    pub(crate) fn lose_unread(
        &mut self,
        blocks: &dyn Blocks,
        ids: RangeInclusive<EntryId>,
        losses: Losses,
    ) -> Result<(), Fault> {
        if losses == Losses::Ignored {
            return Ok(());
        }
        let Some(span) = self.locate(blocks, *ids.start())? else { return Ok(()) };
        let mut counts = Vec::new();
        for (name, group) in self.groups_up_to(Criterion::Affected, *ids.end()) {
            if group.meta.policy.is_some() && group.meta.last_id < *ids.end() {
                counts.push((name.clone(), self.unread_in(blocks, &span, &ids, group)?));
            }
        }
        // All overrun groups lose the same entries.
        let overrun =
            self.group_index.as_ref().and_then(|it| self.groups.get(it.overrun.keys().next()?));
        let overrun_count = match overrun {
            Some(group) => self.unread_in(blocks, &span, &ids, group)?.count,
            None => 0,
        };
        self.add_lost(counts, overrun_count, &ids);
        self.lose_passed(&ids, losses);
        Ok(())
    }

    /// Counts all entries of a page as lost for the groups that have yet to read them. Returns
    /// `false`, and counts nothing, if the summary can't tell how many those are.
    pub(crate) fn lose_page(&mut self, page: &Folded, losses: Losses) -> bool {
        if losses == Losses::Ignored {
            return true;
        }
        let PageSummary { first, last, live, .. } = page.summary;
        let mut counts = Vec::new();
        for (name, group) in self.groups_up_to(Criterion::Affected, last) {
            if group.meta.policy.is_none() || group.meta.last_id >= last {
                continue;
            }
            let has_pending = group.pending.from(first).next().is_some_and(|(id, _)| *id <= last);
            if group.meta.last_id >= first || has_pending {
                return false;
            }
            counts.push((name.clone(), Removed::unread(live)));
        }
        self.add_lost(counts, live.into(), &(first..=last));
        self.lose_passed(&(first..=last), losses);
        true
    }

    /// Counts unreadable entries as lost for the groups that have not read past them. A group whose position is
    /// inside the range counts them all, because only the unreadable blocks could tell how many it has read.
    pub(crate) fn lose_unreadable(&mut self, entries: &LostEntries, losses: Losses) {
        let is_behind =
            |group: &Group| group.meta.policy.is_some() && group.meta.last_id < entries.last;
        let behind = self
            .groups_up_to(Criterion::Affected, entries.last)
            .filter(|(_, group)| is_behind(group));
        let counts =
            behind.map(|(name, _)| (name.clone(), Removed::unread(entries.count))).collect();
        self.add_lost(counts, entries.count, &(entries.first..=entries.last));
        self.lose_passed(&(entries.first..=entries.last), losses);
    }

    /// Updates the groups that have unfinished entries in the removed range `ids`. Drops their blocked and
    /// cancelled entries.
    /// With `Losses::Marked`, groups with a policy also mark their pending entries as removed.
    fn lose_passed(&mut self, ids: &RangeInclusive<EntryId>, losses: Losses) {
        let affected = self.groups_up_to(Criterion::Affected, *ids.end());
        let affected = affected.filter(|(_, group)| {
            group.has_unfinished_between(*ids.start(), *ids.end())
                || group.cancelled_ahead_within(ids) > 0
                || group.has_marks_within(ids)
        });
        for name in Vec::from_iter(affected.map(|(name, _)| name.clone())) {
            let Some(group) = self.group_mut(&name) else { continue };
            group.lose_blocked(&group.blocked_within(ids));
            group.forget_cancelled_within(ids);
            group.unmark_unread(ids);
            if losses == Losses::Marked && group.meta.policy.is_some() {
                group.mark_removed(ids);
            }
        }
    }

    /// Adds `counts` to the lost entries of the named groups, and `overrun_count` to the counter that all
    /// overrun groups share. The cancelled jobs among the removed `ids` are no losses.
    fn add_lost(
        &mut self,
        counts: Vec<(Bytes, Removed)>,
        overrun_count: u64,
        ids: &RangeInclusive<EntryId>,
    ) {
        if let Some(index) = &mut self.group_index {
            index.removed_count += overrun_count;
        }
        for (name, removed) in counts {
            if let Some(group) = self.group_mut(&name) {
                let unread_count = removed.count - removed.pending_count;
                group.add_lost(unread_count.saturating_sub(group.cancelled_ahead_within(ids)));
                group.lower_ahead_count(removed.count);
            }
        }
    }

    /// The entries in `ids` that lie ahead of a group. Reads the block only if the
    /// index can't tell.
    fn unread_in(
        &self,
        blocks: &dyn Blocks,
        span: &Span,
        ids: &RangeInclusive<EntryId>,
        group: &Group,
    ) -> Result<Removed, Fault> {
        let is_whole = ids.contains(&span.first()) && ids.contains(&span.last());
        let has_pending = group.pending.from(span.first()).next().is_some();
        if is_whole && group.meta.last_id < span.first() && !has_pending {
            return Ok(Removed::unread(span.live));
        }
        let mut removed = Removed::default();
        self.visit(blocks, span, false, |entry| {
            if entry.id > group.meta.last_id && ids.contains(&entry.id) {
                removed.count += 1;
                removed.pending_count += u64::from(group.pending.get(&entry.id).is_some());
            }
            entry.id < *ids.end()
        })?;
        Ok(removed)
    }

    /// The number of entries that a group has lost. With a policy and from rules V10 on, this includes
    /// trimmed entries that are still pending.
    pub(crate) fn lost_count(&self, name: &[u8], group: &Group, rules: Rules) -> u64 {
        let trimmed = match self.first_id().previous() {
            _ if group.strict_deadlines(rules).is_none() => 0,
            Some(last_trimmed) => group.pending.count_within(&(EntryId::MIN..=last_trimmed)),
            None => group.pending.len(),
        };
        self.counted_losses(name, group).saturating_add(trimmed as u64)
    }

    /// A group's own `lost_count`, plus the losses that the group index has counted for it while it is overrun.
    pub(crate) fn counted_losses(&self, name: &[u8], group: &Group) -> u64 {
        group
            .meta
            .lost_count
            .saturating_add(self.group_index.as_ref().map_or(0, |it| it.uncounted_losses(name)))
    }
}
