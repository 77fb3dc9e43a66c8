//! MAXBACKLOG: a group with this bound keeps the number of entries ahead of it, so that an append is
//! judged without reading the index.
//!
//! An append must not cost more with more groups. So a group that nothing else changes is *dormant*: the
//! stream counts the appends for it, and wakes it at the one that fills it, or when it is changed.

use base::EntryId;
use bytes::Bytes;

use crate::api::error::Fault;

use super::dormant::{Bounds, Dormant};
use super::group::Group;
use crate::data::blocks::block::Blocks;
use crate::data::blocks::section::Section;
use crate::data::stream::Stream;

impl Bounds {
    /// Adds to a [`Dormant`] group's count of unread entries the appends that it has missed. The group stays
    /// dormant.
    fn catch_up(&self, group: &mut Group) {
        if let Some(dormant) = group.dormant.as_mut().filter(|it| it.counted < self.appends) {
            group.meta.change().ahead_count =
                group.meta.ahead_count.saturating_add(self.appends - dormant.counted);
            dormant.counted = self.appends;
        }
    }

    /// Brings a dormant group's count of unread entries up to date, and makes appends count for the
    /// group directly again. Must be called before anything changes a group.
    pub(in crate::data) fn wake(&mut self, name: &Bytes, group: &mut Group) {
        self.catch_up(group);
        if let Some(dormant) = group.dormant.take() {
            self.dormant.remove(&(dormant.full_at, name.clone()));
            self.awake.insert(name.clone());
        }
    }
}

impl Group {
    pub(crate) fn backlog_max(&self) -> Option<u64> {
        self.meta.policy.as_ref()?.backlog_max
    }

    /// Notes that entries ahead of the group were read or removed.
    pub(crate) fn lower_ahead_count(&mut self, count: u64) {
        self.meta.change().ahead_count = self.meta.ahead_count.saturating_sub(count);
    }

    /// The number of unread, blocked and pending entries, if `ahead_count` entries follow the group's
    /// position.
    fn backlog(&self, ahead_count: u64) -> u64 {
        let unread_count = ahead_count.saturating_sub(self.cancelled_ahead_count());
        unread_count.saturating_add(self.blocked_count() + self.bounded_count())
    }
}

impl Stream {
    /// The number of entries after a group's position, as tracked for MAXBACKLOG. Includes the appends
    /// that the stream has counted for the group while it was dormant.
    pub(crate) fn ahead_count(&self, group: &Group) -> u64 {
        let dormant = group.dormant.zip(self.bounds.as_ref());
        let uncounted = dormant.map_or(0, |(dormant, bounds)| bounds.appends - dormant.counted);
        group.meta.ahead_count.saturating_add(uncounted)
    }

    /// The number of a group's unread, blocked and pending entries; `None` without MAXBACKLOG.
    pub(crate) fn backlog(&self, group: &Group) -> Option<u64> {
        group.backlog_max()?;
        // Damage can leave the count too high, but it must not keep a group full that has nothing to read.
        let has_unread = self.last_live_id() > group.meta.last_id;
        Some(group.backlog(if has_unread { self.ahead_count(group) } else { 0 }))
    }

    /// By how many entries a group exceeds its MAXBACKLOG: 0 if it is exactly full, `None` if it has
    /// room or has no MAXBACKLOG.
    pub(crate) fn excess(&self, group: &Group) -> Option<u64> {
        self.backlog(group)?.checked_sub(group.backlog_max()?)
    }

    /// The groups that have reached their MAXBACKLOG, each with the number of entries beyond it.
    pub(crate) fn full_groups(&self) -> impl Iterator<Item = (&Bytes, u64)> {
        let awake = self.bounds.iter().flat_map(|bounds| &bounds.awake);
        awake.filter_map(|name| Some((name, self.excess(self.groups.get(name)?)?)))
    }

    /// Registers a group that now has MAXBACKLOG, so that appends update its count.
    pub(crate) fn note_bound(&mut self, name: &[u8]) {
        self.bounds.get_or_insert_default().awake.insert(Bytes::copy_from_slice(name));
    }

    /// Counts an entry that is about to be appended.
    pub(in crate::data) fn raise_ahead_counts(&mut self, id: EntryId) {
        let Some(mut bounds) = self.bounds.take() else { return };
        bounds.appends += 1;
        let last_live_id = self.last_live_id();
        let Bounds { appends, awake, dormant } = &mut *bounds;
        let Self { groups, unsaved, .. } = self;
        awake.retain(|name| {
            let Some(group) = groups.get_mut(name) else { return false };
            let Some(backlog_max) = group.backlog_max() else { return false };
            if id <= group.meta.last_id {
                return true;
            }
            let before = if last_live_id > group.meta.last_id { group.meta.ahead_count } else { 0 };
            group.meta.change().ahead_count = before.saturating_add(1);
            unsaved.list_group(name, group);
            let room = backlog_max.saturating_sub(group.backlog(group.meta.ahead_count));
            if room > 0 {
                let full_at = appends.saturating_add(room);
                group.dormant = Some(Dormant { counted: *appends, full_at });
                dormant.insert((full_at, name.clone()));
            }
            room == 0
        });
        let appends = *appends;
        let full = dormant.iter().take_while(|(full_at, _)| *full_at <= appends);
        let full = Vec::from_iter(full.map(|(_, name)| name.clone()));
        self.bounds = Some(bounds);
        for name in full {
            self.group_mut(&name);
        }
    }

    /// Brings the counts of the dormant groups up to date, for a checkpoint.
    pub(crate) fn catch_up_dormant(&mut self) {
        let Self { bounds: Some(bounds), groups, unsaved, .. } = self else { return };
        for (_, name) in &bounds.dormant {
            if let Some(group) = groups.get_mut(name) {
                bounds.catch_up(group);
                unsaved.list_group(name, group);
            }
        }
    }

    /// Moves a group, which was taken out of the stream, past the entries that follow its position.
    pub(crate) fn move_past(&self, group: &mut Group, ids: &[EntryId]) {
        let first = self.first_id();
        let mut read = group.meta.entries_read;
        let mut last = group.meta.last_id;
        for id in ids {
            read = match read {
                Some(count) if last >= first && !self.has_tombstone_from(last) => {
                    Some(count.saturating_add(1))
                }
                _ => self.added_up_to(*id),
            };
            last = *id;
        }
        if !ids.is_empty() {
            group.meta.change().entries_read = read;
            group.meta.change().last_id = last;
            group.lower_ahead_count(ids.len() as u64);
        }
    }

    /// Recounts the entries after a group's position, after the group got MAXBACKLOG or its position was
    /// set. Does nothing for a group without MAXBACKLOG.
    pub(crate) fn recount_ahead(&mut self, blocks: &dyn Blocks, name: &[u8]) -> Result<(), Fault> {
        let Some(group) = self.groups.get(name).filter(|it| it.backlog_max().is_some()) else {
            return Ok(());
        };
        let count = self.count_after(blocks, group.meta.last_id)?;
        if let Some(group) = self.group_mut(name) {
            group.meta.change().ahead_count = count;
        }
        self.note_bound(name);
        Ok(())
    }

    /// The number of entries after an id. Reads at most the page and the block that contain it.
    pub(super) fn count_after(&self, blocks: &dyn Blocks, id: EntryId) -> Result<u64, Fault> {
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
