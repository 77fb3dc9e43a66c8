//! The policy of a consumer group: when pending entries are delivered again, and when the group
//! gives them up. A group without a policy behaves as in Redis.

use base::{EntryId, Feature};
use bytes::Bytes;

use super::controls::Controls;

/// What XGROUP SETPOLICY sets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    /// ACKWAIT: how long a consumer may take to acknowledge an entry. Without it, only entries that
    /// were given back are delivered again.
    pub ack_wait_ms: Option<u64>,
    /// BACKOFF: the delay added after the first delivery, after the second, and so on. The last one
    /// repeats; empty is no delay.
    pub backoff_ms: Vec<u64>,
    /// MAXDELIVER and DEADLETTER.
    pub dead_letter: Option<DeadLetter>,
    /// PROTECT: retention keeps the entries that the group has yet to read or to acknowledge.
    pub protect: bool,
    /// ORDERBY, MAXPENDING and JITTER.
    pub controls: Controls,
}

/// What happens to entries that a group gives up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetter {
    /// An entry that was delivered this often and falls due again is given up.
    pub deliveries_max: u64,
    /// The stream to which the entry moves. It shares a slot with the group's stream.
    pub key: Bytes,
}

/// What happens to an entry once it is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    DeliverAgain,
    /// It is delivered for the last time, alone in its reply. If its worker dies, the entry is then
    /// the cause, and not merely behind the one that is.
    DeliverLast,
    /// It moves to the dead-letter stream.
    GiveUp,
}

/// When a pending entry falls due, and what happens to it then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Due {
    /// 0 if it is due.
    pub in_ms: u64,
    pub fate: Fate,
}

impl Policy {
    /// What a command with this policy needs, if it needs `otherwise` for a policy without controls.
    pub(crate) fn feature(&self, otherwise: Feature) -> Feature {
        if self.controls.is_set() { Feature::Controls } else { otherwise }
    }

    /// The delay after the given number of deliveries.
    pub(crate) fn backoff_ms(&self, deliveries: u64) -> u64 {
        let step = usize::try_from(deliveries.max(1) - 1).unwrap_or(usize::MAX);
        self.backoff_ms.get(step).or(self.backoff_ms.last()).copied().unwrap_or(0)
    }
}

/// XCFGSET: what the leader trims from a stream as time passes. `None` keeps everything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// KEEP-MS: the age, by its id, at which an entry is removed.
    pub age_ms: Option<u64>,
    /// KEEP-BYTES: the size of the newest blocks that stay.
    pub bytes: Option<u64>,
    /// KEEP-LEN: the number of newest entries that stay.
    pub entries: Option<u64>,
}

impl Retention {
    /// Whether anything is ever removed.
    pub(crate) fn is_set(&self) -> bool {
        *self != Self::default()
    }

    /// Replaces each limit that `changes` has. 0 removes a limit.
    pub(crate) fn changed_by(self, changes: Self) -> Self {
        let change = |old: Option<u64>, new: Option<u64>| new.or(old).filter(|limit| *limit > 0);
        Self {
            age_ms: change(self.age_ms, changes.age_ms),
            bytes: change(self.bytes, changes.bytes),
            entries: change(self.entries, changes.entries),
        }
    }
}

/// One bounded step that redrives the dead letters from `start` to `end`, both included.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RedriveRange {
    /// The dead-letter stream.
    pub key: Bytes,
    pub start: EntryId,
    pub end: EntryId,
    /// The stream and the group whose dead letters to redrive; `None` is all.
    pub origin: Option<(Bytes, Bytes)>,
    pub add_missing: bool,
}

/// The result of a [`RedriveRange`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Redriven {
    pub done: u64,
    /// Dead letters that stay, because their entry or their group no longer exists, or because
    /// another entry has the id now.
    pub kept: u64,
    /// The range of the next step, if one is needed. It leaves out later dead letters, so a redrive
    /// ends even if its entries fail again at once.
    pub rest: Option<(EntryId, EntryId)>,
}
