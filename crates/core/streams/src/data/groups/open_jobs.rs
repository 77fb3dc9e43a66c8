//! Finds the first job that a group has yet to finish. Retention and idle time remove nothing from there on.
//!
//! The result is the same on all replicas, whichever pages of the index they have folded.

use base::EntryId;
use base::planted::{Bug, is_planted};

use super::group::Group;
use super::group_index::Criterion;
use crate::api::error::Fault;
use crate::api::rules::{Behaviour, Rules};
use crate::data::blocks::block::Blocks;
use crate::data::blocks::section::Section;
use crate::data::stream::Stream;

/// The search for a group's first open job skips pending entries that the stream no longer has, but at most so many. It
/// then treats the next pending entry as open. Retention removes what lies before that entry, so the next search gets
/// further.
const REMOVED_PENDING_MAX: usize = 1000;

impl Stream {
    /// The lowest id below `end` from which a group protects the entries of the stream.
    pub(crate) fn protected_below(
        &self,
        blocks: &dyn Blocks,
        rules: Rules,
        end: EntryId,
    ) -> Result<Option<EntryId>, Fault> {
        if is_planted(Bug::ProtectIgnored) {
            return Ok(None);
        }
        if !rules.has(Behaviour::EveryGroupProtects) {
            return Ok(self.least(Criterion::WithProtect).filter(|id| *id < end));
        }
        self.protected_by_others(blocks, None, end)
    }

    /// As [`Stream::protected_below`] under the newest rules, if the group `ignored` protected nothing.
    pub(crate) fn protected_by_others(
        &self,
        blocks: &dyn Blocks,
        ignored: Option<&Group>,
        end: EntryId,
    ) -> Result<Option<EntryId>, Fault> {
        // This leaves out the groups that have finished everything, without a look at each.
        let end = end.min(self.last_live_id().next().unwrap_or(EntryId::MAX));
        self.least_refined(Criterion::Protecting, end, |group, end| {
            if ignored.is_some_and(|it| std::ptr::eq(it, group)) {
                return Ok(None);
            }
            let unfinished = self.first_unfinished_below(blocks, group, end)?;
            let end = unfinished.unwrap_or(end);
            let unread = if group.cancelled_ahead_count() > 0 {
                self.first_unread_below(blocks, group, end)?
            } else {
                // No entry lies between this id and the first unread one, so no block has to be read.
                group.meta.last_id.next().map(|id| id.max(self.first_id())).filter(|id| *id < end)
            };
            Ok(unread.or(unfinished))
        })
    }

    /// The first entry below `end` that is unread, blocked or pending in a group.
    pub(crate) fn first_open_below(
        &self,
        blocks: &dyn Blocks,
        group: &Group,
        end: EntryId,
    ) -> Result<Option<EntryId>, Fault> {
        let unfinished = self.first_unfinished_below(blocks, group, end)?;
        Ok(self.first_unread_below(blocks, group, unfinished.unwrap_or(end))?.or(unfinished))
    }

    /// The first entry below `end` that lies after a group's position and is not cancelled. Reads no block whose
    /// entries are all cancelled.
    pub(crate) fn first_unread_below(
        &self,
        blocks: &dyn Blocks,
        group: &Group,
        end: EntryId,
    ) -> Result<Option<EntryId>, Fault> {
        let Some((start, last)) = group.meta.last_id.next().zip(end.previous()) else {
            return Ok(None);
        };
        let mut walk = self.walk_from(start);
        let mut found = None;
        while found.is_none()
            && let Some(section) = walk.next_within(start, last)
        {
            let is_unread = |id: &EntryId| *id >= start && group.exclusion(*id).is_none();
            match section {
                _ if is_unread(&section.first()) => found = Some(section.first()),
                _ if group.has_cancelled_all(&section) => {}
                Section::Page(page) => walk.open(blocks, &page)?,
                Section::Block(span) => self.visit(blocks, &span, false, |entry| {
                    found = Some(entry.id).filter(is_unread);
                    found.is_none()
                })?,
            }
        }
        Ok(found.filter(|id| *id < end))
    }

    /// The first pending or blocked entry below `end` that the stream still has. A group without a policy keeps a
    /// deleted entry pending for ever, and that must not stop retention.
    fn first_unfinished_below(
        &self,
        blocks: &dyn Blocks,
        group: &Group,
        end: EntryId,
    ) -> Result<Option<EntryId>, Fault> {
        let first = group.first_unfinished_from(self.first_id());
        let unfinished = std::iter::successors(first, |id| group.first_unfinished_from(id.next()?));
        for (passed_count, id) in unfinished.take_while(|id| *id < end).enumerate() {
            if passed_count == REMOVED_PENDING_MAX || self.still_contains(blocks, id)? {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    /// Whether any group has yet to finish an entry of the stream.
    pub(crate) fn is_open_in_any_group(&self, id: EntryId) -> bool {
        let before =
            id.previous().into_iter().flat_map(|it| self.groups_up_to(Criterion::Position, it));
        before.into_iter().any(|(_, group)| group.exclusion(id).is_none())
            || self.unfinished_up_to(id).any(|group| group.is_unfinished(id))
    }
}
