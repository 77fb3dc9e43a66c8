//! The pending and the blocked entries of one key, in a group with ORDERBY, FAIRBY or PRIORITYBY. Derived state: no
//! checkpoint contains it.

use base::EntryId;

use crate::data::containers::small_set::SmallSet;

/// The entries of one key that a group has read past and has not finished. With PRIORITYBY, those of one level.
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

/// The sum of some queues of one key.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Load {
    first_pending: Option<EntryId>,
    pub(super) pending_count: usize,
    pub(super) first_blocked: Option<EntryId>,
    pub(super) blocked_count: usize,
}

impl KeyQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.pending.len() == 0 && self.blocked.len() == 0
    }

    /// Whether the queue has an entry to deliver, given the standing of its key.
    pub(super) fn wants_turn(&self, of_key: Standing) -> bool {
        self.retries.len() > 0 || self.blocked.len() > 0 && matches!(of_key, Standing::Ready { .. })
    }
}

impl Load {
    pub(super) fn of<'a>(queues: impl Iterator<Item = &'a KeyQueue>) -> Self {
        queues.fold(Self::default(), Self::with)
    }

    pub(super) fn with(self, queue: &KeyQueue) -> Self {
        let first = |one: Option<EntryId>, other| one.into_iter().chain(other).min();
        Self {
            first_pending: first(self.first_pending, queue.pending.first()),
            pending_count: self.pending_count + queue.pending.len(),
            first_blocked: first(self.first_blocked, queue.blocked.first()),
            blocked_count: self.blocked_count + queue.blocked.len(),
        }
    }

    pub(super) fn standing(self, pending_max: u64) -> Standing {
        let Self { first_pending, pending_count, first_blocked, blocked_count } = self;
        let Some(first) = first_blocked else { return Standing::NoneBlocked };
        let room = pending_max.saturating_sub(pending_count as u64);
        match first_pending {
            Some(pending) if room == 0 => Standing::Blocking { pending, blocked_count },
            Some(_) | None => Standing::Ready { first, count: room.min(blocked_count as u64) },
        }
    }
}
