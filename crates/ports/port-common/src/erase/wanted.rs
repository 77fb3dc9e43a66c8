//! Decides what an erasure selects. No I/O.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use base::EntryId;
use streams::Texts;
use streams::copies::original_of;

use crate::failure::CallFailure;
use crate::search::{Conditions, Matching};

/// The entries of one stream that a client wants erased.
#[derive(Debug)]
pub enum Wanted {
    Ids(BTreeSet<EntryId>),
    Matching(Matching),
}

impl Wanted {
    /// Refuses a selection without any condition, since a slip would then erase a whole stream.
    pub fn new(ids: BTreeSet<EntryId>, matching: Matching) -> Result<Self, CallFailure> {
        match (ids.is_empty(), !matching.is_everything()) {
            (true, true) => Ok(Self::Matching(matching)),
            (false, false) => Ok(Self::Ids(ids)),
            (false, true) => Err(CallFailure::invalid(
                "TWO_SELECTIONS",
                "an erasure takes either ids or a selection",
            )),
            (true, false) => Err(CallFailure::invalid(
                "EMPTY_SELECTION",
                "an erasure needs ids, a field, a text or a range; to remove everything, delete the stream",
            )),
        }
    }

    /// The ids among which the wanted entries are.
    pub(super) fn range(&self) -> RangeInclusive<EntryId> {
        match self {
            Self::Ids(ids) => {
                ids.first().copied().unwrap_or(EntryId::MAX)
                    ..=ids.last().copied().unwrap_or(EntryId::MIN)
            }
            Self::Matching(it) => it.ids.clone(),
        }
    }

    /// Whether the entry with this id may be wanted.
    pub(super) fn covers(&self, id: EntryId) -> bool {
        match self {
            Self::Ids(ids) => ids.contains(&id),
            Self::Matching(it) => it.ids.contains(&id),
        }
    }

    /// The conditions on fields; `None` if ids alone decide.
    pub(super) fn conditions(&self) -> Option<&Conditions> {
        match self {
            Self::Ids(_) => None,
            Self::Matching(it) => Some(&it.conditions).filter(|it| !it.is_empty()),
        }
    }

    pub(super) fn has_entry(&self, id: EntryId, fields: &Texts) -> bool {
        self.covers(id) && self.conditions().is_none_or(|it| it.are_met_by(fields))
    }

    /// Whether the entry is the copy of a wanted job, and is not wanted for its own id.
    pub(super) fn has_copy(&self, id: EntryId, fields: &Texts) -> bool {
        !self.covers(id)
            && original_of(id, fields).is_some_and(|original| self.has_entry(original, fields))
    }

    /// The conditions that select scheduled entries. Those have no id yet, and lie beyond the end of any range.
    pub(super) fn for_scheduled(&self) -> Option<&Conditions> {
        self.conditions().filter(|_| *self.range().end() == EntryId::MAX)
    }
}
