//! Which requests of a connection may be pending together. A read sees the connection's earlier writes and no later
//! one. Whoever gets a message or a new entry finds what was written before it.
//!
//! | request | waits for |
//! |---|---|
//! | a write | reads outside the log; logged reads of other shards |
//! | a write that may append, on the plain port | also *preparations* in other shards: writes other than plain appends and acknowledgements |
//! | a read | writes and logged reads |
//! | a *logged read*, which is small, and follows pending writes of its shard into the log | nothing |
//! | a *held message*, which is published once all earlier requests are answered | nothing |

use base::ShardId;
use base::planted::{Bug, is_planted};

use crate::limits;

/// How a pending request keeps its place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OrderClass {
    Read,
    Write,
    LoggedRead,
    HeldMessage,
}

/// The shards that some keys belong to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Target {
    Only(ShardId),
    Several,
}

impl Target {
    /// A request without keys may concern all shards.
    pub(super) fn of(shards: impl Iterator<Item = ShardId>) -> Self {
        shards.map(Self::Only).reduce(Self::and).unwrap_or(Self::Several)
    }

    fn and(self, other: Self) -> Self {
        if self == other { self } else { Self::Several }
    }
}

/// The pending requests of a connection, as far as their order is concerned.
#[derive(Default)]
pub(super) struct Order {
    counts: [usize; 4],
    /// Where the pending writes and logged reads have gone.
    target: Option<Target>,
    logged_reads_left: usize,
    preparations_count: usize,
    /// Where the pending preparations have gone.
    prepared: Option<Target>,
}

impl Order {
    pub(super) fn count(&self, class: OrderClass) -> usize {
        self.counts[class as usize]
    }

    pub(super) fn is_idle(&self) -> bool {
        self.counts == [0; 4]
    }

    /// The pending requests that go through a log.
    pub(super) fn proposed_count(&self) -> usize {
        self.count(OrderClass::Write) + self.count(OrderClass::LoggedRead)
    }

    pub(super) fn add(&mut self, class: OrderClass) {
        self.counts[class as usize] += 1;
        if class == OrderClass::LoggedRead {
            self.logged_reads_left -= 1;
        }
    }

    /// Notes where a write goes.
    pub(super) fn note_target(&mut self, target: Target) {
        self.target = Some(self.target.map_or(target, |earlier| earlier.and(target)));
    }

    pub(super) fn add_preparation(&mut self, target: Target) {
        self.preparations_count += 1;
        self.prepared = Some(self.prepared.map_or(target, |earlier| earlier.and(target)));
    }

    pub(super) fn remove_preparation(&mut self) {
        self.preparations_count -= 1;
        self.prepared.take_if(|_| self.preparations_count == 0);
    }

    /// Whether an append would come after all pending preparations, because it follows them into the same log.
    pub(super) fn follows_preparations(&self, target: impl FnOnce() -> Target) -> bool {
        let follows = |prepared| prepared != Target::Several && prepared == target();
        self.prepared.is_none_or(follows) || is_planted(Bug::AppendOvertakesWrite)
    }

    /// Notes a write that needs a log entry in any case, so that reads can join it without a further sync.
    pub(super) fn note_log_entry(&mut self) {
        self.logged_reads_left = limits::LOGGED_READS_IN_A_ROW_MAX;
    }

    pub(super) fn remove(&mut self, class: OrderClass, count: usize) {
        self.counts[class as usize] -= count;
        if self.count(OrderClass::Write) == 0 {
            self.logged_reads_left = 0;
        }
        if self.proposed_count() == 0 {
            self.target = None;
        }
    }

    pub(super) fn may_write(&self, target: impl FnOnce() -> Target) -> bool {
        let passes_reads = self.count(OrderClass::Read) == 0 || is_planted(Bug::WriteOvertakesRead);
        passes_reads && (self.count(OrderClass::LoggedRead) == 0 || self.target == Some(target()))
    }

    pub(super) fn may_log_read(&self, shard: ShardId) -> bool {
        self.logged_reads_left > 0 && self.target == Some(Target::Only(shard))
    }
}
