//! Finds the groups of a stream by a [`Criterion`]: through the index if there are many, and otherwise by
//! looking at each.

use std::ops::Bound;

use base::EntryId;
use bytes::Bytes;

use super::group::Group;
use super::group_index::{Criterion, GroupIndex};
use crate::api::error::Fault;
use crate::data::steps;
use crate::data::stream::Stream;

/// Examining up to this many groups costs less than keeping an index.
const UNINDEXED_GROUPS_MAX: usize = 32;

impl Stream {
    /// The least id that a criterion gives any group.
    pub(crate) fn least(&self, criterion: Criterion) -> Option<EntryId> {
        let listed = self.listed_groups(criterion, None).next().map(|(id, _)| id);
        self.unlisted_groups()
            .filter_map(|(_, group)| criterion.of(group, EntryId::MIN))
            .chain(listed)
            .min()
    }

    /// The least id below `end` that `refine` finds in any group. The criterion gives each group a lower bound of that
    /// id, and no entry lies below the stream's first id, so most groups need not be examined. `refine` gets the id
    /// below which it must search.
    pub(super) fn least_refined(
        &self,
        criterion: Criterion,
        end: EntryId,
        refine: impl Fn(&Group, EntryId) -> Result<Option<EntryId>, Fault>,
    ) -> Result<Option<EntryId>, Fault> {
        let first_id = self.first_id();
        let mut least = end;
        for (_, group) in self.unlisted_groups() {
            if criterion.of(group, EntryId::MIN).is_some_and(|bound| bound.max(first_id) < least) {
                least = refine(group, least)?.unwrap_or(least);
            }
        }
        for (bound, name) in self.listed_groups(criterion, None) {
            let Some(group) = self.groups.get(name).filter(|_| bound.max(first_id) < least) else {
                break;
            };
            least = refine(group, least)?.unwrap_or(least);
        }
        Ok(Some(least).filter(|least| *least < end))
    }

    /// The groups to which a criterion gives an id up to `last`, in no particular order. For
    /// [`Criterion::Affected`] the result may include groups that are not affected.
    pub(crate) fn groups_up_to(
        &self,
        criterion: Criterion,
        last: EntryId,
    ) -> impl Iterator<Item = (&Bytes, &Group)> {
        let listed = self.listed_groups(criterion, None).take_while(move |(id, _)| *id <= last);
        let unlisted = self
            .unlisted_groups()
            .filter(move |(_, it)| criterion.of(it, EntryId::MIN).is_some_and(|id| id <= last));
        listed.filter_map(|(_, name)| self.groups.get_key_value(name)).chain(unlisted)
    }

    /// The groups in which something can fall due: first those whose names sort after `last`, then the others.
    pub(crate) fn busy_groups_behind<'a>(
        &'a self,
        last: Option<&'a Bytes>,
    ) -> impl Iterator<Item = (&'a Bytes, &'a Group)> {
        let behind = move |last: Option<&'a Bytes>| {
            let listed = self
                .listed_groups(Criterion::Busy, last)
                .filter_map(|(_, name)| self.groups.get_key_value(name));
            listed.chain(self.unlisted_groups().filter(move |(name, group)| {
                Some(*name) > last && Criterion::Busy.of(group, EntryId::MIN).is_some()
            }))
        };
        behind(last).chain(behind(None).take_while(move |(name, _)| Some(*name) <= last))
    }

    /// Up to `count` groups from a name on.
    pub(crate) fn groups_from(&self, first: &Bytes, count: u64) -> impl Iterator<Item = &Group> {
        self.groups
            .range(first.clone()..)
            .map(|(_, group)| group)
            .take(usize::try_from(count).unwrap_or(usize::MAX))
    }

    /// Puts the changed groups back into the group index. Creates the index if the stream has more than
    /// `UNINDEXED_GROUPS_MAX` groups, and otherwise drops it.
    pub(in crate::data) fn index_groups(&mut self) {
        if self.groups.len() <= UNINDEXED_GROUPS_MAX {
            return self.drop_group_index();
        }
        let floor = if self.meta.length > 0 {
            self.first_id()
        } else {
            self.meta.last_id.next().unwrap_or(EntryId::MAX)
        };
        let Self { groups, group_index, .. } = self;
        let unlisted = match group_index {
            Some(index) => std::mem::take(&mut index.unlisted),
            None => groups.keys().cloned().collect(),
        };
        let index = group_index.get_or_insert_default();
        for (name, group) in unlisted.iter().filter_map(|name| groups.get_key_value(name)) {
            index.list(name, group, floor);
        }
    }

    pub(in crate::data) fn drop_group_index(&mut self) {
        if self.group_index.is_some() {
            self.catch_up_overrun();
            self.group_index = None;
        }
    }

    /// Brings the losses of the overrun groups up to date, as a checkpoint needs them.
    pub(crate) fn catch_up_overrun(&mut self) {
        let Self { group_index: Some(index), groups, unsaved, .. } = self else { return };
        let GroupIndex { overrun, removed_count, saved_count, .. } = &mut **index;
        if std::mem::replace(saved_count, *removed_count) == *removed_count {
            return;
        }
        for (name, counted) in overrun {
            if let Some(group) = groups.get_mut(name) {
                group.add_lost(*removed_count - std::mem::replace(counted, *removed_count));
                unsaved.list_group(name, group);
            }
        }
    }

    /// The id and name of each group that the index lists under `criterion`, in ascending order. Groups with
    /// the id `EntryId::MIN` are skipped up to and including the name `last`.
    fn listed_groups(
        &self,
        criterion: Criterion,
        last: Option<&Bytes>,
    ) -> impl Iterator<Item = (EntryId, &Bytes)> {
        let items = self.group_index.iter().flat_map(move |index| {
            let item = (criterion, EntryId::MIN, last.cloned().unwrap_or_default());
            let start = if last.is_some() { Bound::Excluded(item) } else { Bound::Included(item) };
            index.sorted.range((start, Bound::Unbounded)).inspect(|_| steps::count())
        });
        items.map_while(move |(it, id, name)| (*it == criterion).then_some((*id, name)))
    }

    fn unlisted_groups(&self) -> impl Iterator<Item = (&Bytes, &Group)> {
        let names =
            self.group_index.iter().flat_map(|index| &index.unlisted).inspect(|_| steps::count());
        let all = self.groups.iter().take_while(|_| self.group_index.is_none());
        names.filter_map(|name| self.groups.get_key_value(name)).chain(all)
    }
}
