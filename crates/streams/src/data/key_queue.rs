//! The pending and the blocked entries of one key, in a group with ORDERBY. Derived state: no
//! checkpoint contains it.

use std::collections::BTreeSet;

use base::EntryId;

/// The entries of one key that a group has read past and has not finished.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyQueue {
    /// At most one, unless they were pending before the order was set, or FORCE added one.
    pub(super) pending: Ids,
    pub(super) blocked: Ids,
}

/// What the blocked entries of a key wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    NoneBlocked,
    /// No entry of the key is pending, so the next read delivers this one.
    Ready(EntryId),
    Blocking {
        pending: EntryId,
        blocked_count: usize,
    },
}

impl KeyQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.pending.len() == 0 && self.blocked.len() == 0
    }

    pub(super) fn standing(&self) -> Standing {
        let Some(next) = self.blocked.first() else { return Standing::NoneBlocked };
        match self.pending.first() {
            Some(pending) => Standing::Blocking { pending, blocked_count: self.blocked.len() },
            None => Standing::Ready(next),
        }
    }
}

/// A set of ids. Most have a single one, for which they allocate nothing.
#[derive(Clone, Debug, Default)]
pub(super) enum Ids {
    #[default]
    Empty,
    One(EntryId),
    Many(BTreeSet<EntryId>),
}

impl Ids {
    pub(super) fn first(&self) -> Option<EntryId> {
        match self {
            Self::Empty => None,
            Self::One(id) => Some(*id),
            Self::Many(ids) => ids.first().copied(),
        }
    }

    fn len(&self) -> usize {
        match self {
            Self::Empty => 0,
            Self::One(_) => 1,
            Self::Many(ids) => ids.len(),
        }
    }

    /// Adds an id that the set doesn't have.
    pub(super) fn insert(&mut self, id: EntryId) {
        match self {
            Self::Empty => *self = Self::One(id),
            Self::One(other) => *self = Self::Many(BTreeSet::from([*other, id])),
            Self::Many(ids) => drop(ids.insert(id)),
        }
    }

    /// Removes an id that the set has.
    pub(super) fn remove(&mut self, id: EntryId) {
        match self {
            Self::Many(ids) if ids.len() > 1 => drop(ids.remove(&id)),
            Self::Empty | Self::One(_) | Self::Many(_) => *self = Self::Empty,
        }
    }
}
