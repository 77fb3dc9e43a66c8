//! The number of entries that groups have yet to read, for groups whose lag Redis can't tell. One
//! pass over the index counts for all groups; only blocks and pages that a group has read in part
//! are fetched.

use std::collections::BTreeMap;

use base::EntryId;

use crate::api::error::Fault;
use crate::data::blocks::block::Blocks;
use crate::data::blocks::section::Section;
use crate::data::groups::group::Group;
use crate::data::reading::budget::BlockBudget;
use crate::data::stream::Stream;

/// The last delivered ids of the groups whose lag has to be counted.
struct GroupPositions {
    ascending: Vec<EntryId>,
    budget: BlockBudget,
}

impl GroupPositions {
    fn of<'a>(stream: &Stream, groups: impl Iterator<Item = &'a Group>) -> Self {
        let unknown = groups.filter(|group| stream.lag(group).is_none());
        let mut ascending: Vec<EntryId> = unknown.map(|group| group.meta.last_id).collect();
        ascending.sort_unstable();
        ascending.dedup();
        Self { ascending, budget: BlockBudget::default() }
    }

    /// The positions inside a section, with entries before and after them.
    fn inside(&self, section: &Section) -> &[EntryId] {
        let below = |end: EntryId| self.ascending.partition_point(move |position| *position < end);
        &self.ascending[below(section.first())..below(section.last().max(section.first()))]
    }
}

/// The number of entries after each position.
pub(super) struct UnreadCounts(BTreeMap<EntryId, u64>);

impl UnreadCounts {
    /// Counts for those of the groups that need it. If that takes more blocks than one read may
    /// read, a group whose position lies inside one of the other blocks counts as having read
    /// nothing of it.
    pub(super) fn new<'a>(
        stream: &Stream,
        groups: impl Iterator<Item = &'a Group>,
        blocks: &dyn Blocks,
    ) -> Result<Self, Fault> {
        let mut positions = GroupPositions::of(stream, groups);
        let Some(from) = positions.ascending.first() else { return Ok(Self(BTreeMap::new())) };
        let mut walk = stream.walk_from(*from);
        let mut entries_up_to = BTreeMap::new();
        let mut passed = 0;
        let mut reached = 0;
        while let Some(section) = walk.next() {
            let inside = positions.inside(&section).to_vec();
            if let Section::Page(page) = section
                && !inside.is_empty()
            {
                walk.open(blocks, &page)?;
                continue;
            }
            while let Some(position) =
                positions.ascending.get(reached).filter(|position| **position < section.first())
            {
                entries_up_to.entry(*position).or_insert(passed);
                reached += 1;
            }
            let mut counts = vec![passed; inside.len()];
            if let Section::Block(span) = section
                && !inside.is_empty()
                && positions.budget.admit(&span)
            {
                stream.visit(blocks, &span, false, |entry| {
                    let from = inside.partition_point(|position| *position < entry.id);
                    counts[from..].iter_mut().for_each(|count| *count += 1);
                    true
                })?;
            }
            entries_up_to.extend(inside.into_iter().zip(counts));
            passed += section.live();
        }
        let counted = positions.ascending.iter();
        let after =
            |position: &EntryId| passed - entries_up_to.get(position).copied().unwrap_or(passed);
        Ok(Self(counted.map(|position| (*position, after(position))).collect()))
    }

    /// The number of entries that a group has yet to read, if it was counted.
    pub(super) fn of(&self, group: &Group) -> Option<u64> {
        self.0.get(&group.meta.last_id).copied()
    }
}
