//! The pending and the blocked entries of one key, in a group with ORDERBY or FAIRBY. Derived state: no
//! checkpoint contains it.

use std::collections::BTreeSet;

use base::EntryId;

/// The entries of one key that a group has read past and has not finished.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyQueue {
    /// The key's pending entries: at most one, or PERKEY with FAIRBY. There may be more if they were
    /// pending before the order was set, or if FORCE added one.
    pub(super) pending: Ids,
    pub(super) blocked: Ids,
    /// The pending entries that wait for the key's turn.
    pub(super) retries: Ids,
}

/// Whether the blocked entries of one ORDERBY or FAIRBY key can be delivered, or wait for a pending one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    NoneBlocked,
    /// The key has room to deliver `count` of its blocked entries, beginning with `first`.
    Ready {
        first: EntryId,
        count: u64,
    },
    Blocking {
        pending: EntryId,
        blocked_count: usize,
    },
}

impl KeyQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.pending.len() == 0 && self.blocked.len() == 0
    }

    /// Whether the key has an entry to deliver.
    pub(super) fn wants_turn(&self, pending_max: u64) -> bool {
        self.retries.len() > 0 || matches!(self.standing(pending_max), Standing::Ready { .. })
    }

    pub(super) fn standing(&self, pending_max: u64) -> Standing {
        let Some(first) = self.blocked.first() else { return Standing::NoneBlocked };
        let blocked_count = self.blocked.len();
        let room = pending_max.saturating_sub(self.pending.len() as u64);
        match self.pending.first() {
            Some(pending) if room == 0 => Standing::Blocking { pending, blocked_count },
            Some(_) | None => Standing::Ready { first, count: room.min(blocked_count as u64) },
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

    pub(super) fn iter(&self) -> impl Iterator<Item = EntryId> {
        let others = match self {
            Self::Many(ids) => Some(ids.iter().skip(1)),
            Self::Empty | Self::One(_) => None,
        };
        self.first().into_iter().chain(others.into_iter().flatten().copied())
    }

    pub(super) fn len(&self) -> usize {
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

    pub(super) fn remove(&mut self, id: EntryId) {
        match self {
            Self::Many(ids) if ids.len() > 1 => drop(ids.remove(&id)),
            _ if self.first() == Some(id) => *self = Self::Empty,
            Self::Empty | Self::One(_) | Self::Many(_) => {}
        }
    }
}
