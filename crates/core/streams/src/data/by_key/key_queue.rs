//! The pending and the blocked entries of one key, in a group with ORDERBY or FAIRBY. Derived state: no
//! checkpoint contains it.

use base::EntryId;

use crate::data::containers::small_set::SmallSet;

/// The entries of one key that a group has read past and has not finished.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyQueue {
    /// The key's pending entries: at most one, or PERKEY with FAIRBY. There may be more if they were
    /// pending before the order was set, or if FORCE added one.
    pub(super) pending: SmallSet<EntryId>,
    pub(super) blocked: SmallSet<EntryId>,
    /// The pending entries that wait for the key's turn.
    pub(super) retries: SmallSet<EntryId>,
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
