//! MAXBACKLOG: a group with this bound keeps the number of entries ahead of it, so that an append is
//! judged without reading the index.

use base::EntryId;
use bytes::Bytes;

use crate::api::error::Fault;

use super::block::Blocks;
use super::group::Group;
use super::section::Section;
use super::stream::Stream;

impl Group {
    pub(crate) fn backlog_max(&self) -> Option<u64> {
        self.policy.as_ref()?.backlog_max
    }

    /// Notes that entries ahead of the group were read or removed.
    pub(crate) fn lower_ahead_count(&mut self, count: u64) {
        self.ahead_count = self.ahead_count.saturating_sub(count);
    }

    /// The kept count, in a stream with this last entry. Damage can leave it too high, but it must not
    /// keep a group full that has nothing to read.
    fn ahead_count_up_to(&self, last_live_id: EntryId) -> u64 {
        if last_live_id > self.last_id { self.ahead_count } else { 0 }
    }
}

impl Stream {
    /// The unread and pending entries of a group; `None` without MAXBACKLOG.
    pub(crate) fn backlog(&self, group: &Group) -> Option<u64> {
        group.backlog_max()?;
        let passed = group.blocked_count() + group.pending.len() as u64;
        Some(group.ahead_count_up_to(self.last_live_id()).saturating_add(passed))
    }

    /// The entries beyond a group's MAXBACKLOG; `None` if it has room.
    pub(crate) fn excess(&self, group: &Group) -> Option<u64> {
        self.backlog(group)?.checked_sub(group.backlog_max()?)
    }

    /// The groups that have reached their MAXBACKLOG, each with the number of entries beyond it.
    pub(crate) fn full_groups(&self) -> impl Iterator<Item = (&Bytes, u64)> {
        let groups = self.may_have_bound.then_some(&self.groups).into_iter().flatten();
        groups.filter_map(|(name, group)| Some((name, self.excess(group)?)))
    }

    /// Counts an entry that is about to be appended.
    pub(super) fn raise_ahead_counts(&mut self, id: EntryId) {
        if !self.may_have_bound {
            return;
        }
        let last_live_id = self.last_live_id();
        let counts_it = |group: &Group| group.backlog_max().is_some() && id > group.last_id;
        for (name, group) in self.groups.iter_mut().filter(|(_, group)| counts_it(group)) {
            group.ahead_count = group.ahead_count_up_to(last_live_id).saturating_add(1);
            group.changed = true;
            self.changed.list_group(name, group);
        }
    }

    /// Counts anew, after a group has got its bound or was moved.
    pub(crate) fn recount_ahead(&mut self, blocks: &dyn Blocks, name: &[u8]) -> Result<(), Fault> {
        let Some(group) = self.groups.get(name).filter(|it| it.backlog_max().is_some()) else {
            return Ok(());
        };
        let count = self.count_after(blocks, group.last_id)?;
        self.may_have_bound = true;
        if let Some(group) = self.group_mut(name) {
            group.ahead_count = count;
            group.changed = true;
        }
        Ok(())
    }

    /// The number of entries after an id. Reads at most the page and the block that contain it.
    fn count_after(&self, blocks: &dyn Blocks, id: EntryId) -> Result<u64, Fault> {
        let mut count = 0;
        let mut walk = self.walk_from(id);
        while let Some(section) = walk.next() {
            match section {
                _ if section.first() > id => count += section.live(),
                _ if section.last() <= id => {}
                Section::Page(page) => walk.open(blocks, &page)?,
                Section::Block(span) => self.visit(blocks, &span, false, |entry| {
                    count += u64::from(entry.id > id);
                    true
                })?,
            }
        }
        Ok(count)
    }
}
