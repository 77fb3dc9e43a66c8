//! The index of a stream with many groups, so that a command finds the few that concern it. It is derived,
//! and in no checkpoint and no hash. [`super::group_search`] uses it.
//!
//! A group leaves the index before it changes, and is listed again after the command.
//!
//! A group is *overrun* if trims have passed it, so that it loses every further entry that is removed. The
//! index counts those entries once for all such groups.

use std::collections::{BTreeMap, BTreeSet};

use base::EntryId;
use bytes::Bytes;

use super::group::Group;
use crate::api::rules::Rules;
use crate::data::heap::HeapBytes;

/// What groups are sorted by. Each criterion gives a group an id, or leaves the group out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Criterion {
    /// The last id that the group has read.
    Position,
    /// The group's first pending or blocked entry.
    Unfinished,
    /// The group's first pending or blocked entry, if the group has blocked entries.
    Blocking,
    /// Without NOPROTECT, the first id that the group may still need.
    Protecting,
    /// With PROTECT, the first id that the group may still need. Only older rules ask for this.
    WithProtect,
    /// The first id whose removal from the stream changes the group.
    Affected,
    /// `EntryId::MIN`, if the leader has to look after the group as time passes.
    Upkeep,
    /// `EntryId::MIN`, if something in the group can fall due now or later.
    Busy,
}

impl Criterion {
    const ALL: [Self; 8] = [
        Self::Position,
        Self::Unfinished,
        Self::Blocking,
        Self::Protecting,
        Self::WithProtect,
        Self::Affected,
        Self::Upkeep,
        Self::Busy,
    ];

    /// The id by which this criterion sorts `group`; `None` if it leaves the group out. The stream has no entry
    /// below `floor`, and will never get one.
    pub(super) fn of(self, group: &Group, floor: EntryId) -> Option<EntryId> {
        let has_policy = group.meta.policy.is_some();
        let has_blocked = group.blocked_count() > 0;
        // Removals from the stream concern these entries in any group.
        let has_marked = has_blocked || group.cancelled_count() > 0 || group.marks_count() > 0;
        match self {
            Self::Position => Some(group.meta.last_id),
            Self::Unfinished => group.first_unfinished(),
            Self::Blocking => has_blocked.then(|| group.first_unfinished())?,
            Self::Protecting => {
                group.protects(Rules::NEWEST).then(|| first_needed(group, EntryId::MIN))?
            }
            Self::WithProtect => {
                group.meta.policy.as_ref()?.protect.then(|| first_needed(group, EntryId::MIN))?
            }
            Self::Affected => (has_marked || has_policy && !is_overrun(group, floor))
                .then(|| first_needed(group, floor))?,
            Self::Upkeep => {
                (has_policy || has_marked || group.is_waiting()).then_some(EntryId::MIN)
            }
            Self::Busy => {
                (group.is_busy() || group.start_within_ms().is_some()).then_some(EntryId::MIN)
            }
        }
    }
}

impl Group {
    /// Whether anything can fall due in the group, even if its stream has no entry that it has yet to read.
    pub(crate) fn is_busy(&self) -> bool {
        self.meta.policy.is_some() && self.pending.len() > 0
            || self.has_cancelled_runs()
            || self.has_unknown_keys()
            || self.has_stale_values()
            || self.is_waiting()
    }

    fn is_waiting(&self) -> bool {
        !self.meta.leaving.is_empty() || self.meta.paused_until_ms.is_some()
    }
}

/// The lower of the group's first unread id and its first pending or blocked id at or after `floor`.
fn first_needed(group: &Group, floor: EntryId) -> Option<EntryId> {
    group.first_unfinished_from(floor).into_iter().chain(group.meta.last_id.next()).min()
}

/// Whether trims have passed the group, so that the index counts its losses. A group with MAXBACKLOG always
/// counts its own losses, because a removal also changes its backlog.
fn is_overrun(group: &Group, floor: EntryId) -> bool {
    group.meta.policy.is_some()
        && group.backlog_max().is_none()
        && group.meta.last_id < floor
        && group.blocked_count() == 0
        && group.cancelled_count() == 0
        && group.marks_count() == 0
        && group.first_unfinished_from(floor).is_none()
}

#[derive(Clone, Debug, Default)]
pub(crate) struct GroupIndex {
    pub(super) sorted: BTreeSet<(Criterion, EntryId, Bytes)>,
    /// The groups that are not in `sorted`. May name one that no longer exists.
    pub(super) unlisted: BTreeSet<Bytes>,
    /// For each group in `sorted`, the stream's floor (the lower bound of its ids) when the group was listed.
    floors: BTreeMap<Bytes, EntryId>,
    /// The entries that were removed while any group was overrun.
    pub(super) removed_count: u64,
    /// For each overrun group, the value of `removed_count` when the group's own `lost_count` was last up to
    /// date.
    pub(super) overrun: BTreeMap<Bytes, u64>,
    /// The value of `removed_count` at the last checkpoint.
    pub(super) saved_count: u64,
}

impl GroupIndex {
    pub(super) fn list(&mut self, name: &Bytes, group: &Group, floor: EntryId) {
        self.sorted.extend(items_of(name, group, floor));
        self.floors.insert(name.clone(), floor);
        if is_overrun(group, floor) {
            self.overrun.insert(name.clone(), self.removed_count);
        }
    }

    /// Takes out a group that is about to change, and brings its count of losses up to date.
    pub(in crate::data) fn unlist(&mut self, name: &Bytes, group: &mut Group) {
        self.unlisted.insert(name.clone());
        let Some(floor) = self.floors.remove(name) else { return };
        for item in items_of(name, group, floor) {
            let was_listed = self.sorted.remove(&item);
            debug_assert!(was_listed, "a group has changed while it was listed");
        }
        if let Some(counted) = self.overrun.remove(name) {
            group.add_lost(self.removed_count - counted);
        }
    }

    /// The number of entries that an overrun group has lost and that its own `lost_count` does not include yet.
    pub(super) fn uncounted_losses(&self, name: &[u8]) -> u64 {
        self.overrun.get(name).map_or(0, |counted| self.removed_count - counted)
    }
}

fn items_of(
    name: &Bytes,
    group: &Group,
    floor: EntryId,
) -> impl Iterator<Item = (Criterion, EntryId, Bytes)> {
    Criterion::ALL.into_iter().filter_map(move |it| Some((it, it.of(group, floor)?, name.clone())))
}

impl HeapBytes for GroupIndex {
    fn heap_bytes(&self) -> usize {
        self.sorted.heap_bytes() + self.floors.heap_bytes() + self.overrun.heap_bytes()
    }
}
