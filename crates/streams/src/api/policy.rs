//! The policy of a consumer group: when pending entries are delivered again, and when the group
//! gives them up. A group without a policy behaves as in Redis.

use base::{EntryId, Feature};
use bytes::Bytes;

use super::controls::Controls;
use super::quotas::Quotas;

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
    /// FAIRBY, RATE and MAXBACKLOG.
    pub quotas: Quotas,
}

/// The parts of a policy that a caller says nothing about, and may not know of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unstated {
    Controls,
    Quotas,
    Both,
}

impl Unstated {
    /// `None` if the caller states the whole policy.
    pub fn of(states_controls: bool, states_quotas: bool) -> Option<Self> {
        match (states_controls, states_quotas) {
            (true, true) => None,
            (true, false) => Some(Self::Quotas),
            (false, true) => Some(Self::Controls),
            (false, false) => Some(Self::Both),
        }
    }

    /// What a command needs that keeps these parts.
    pub fn feature(self) -> Feature {
        match self {
            Self::Both => Feature::Controls,
            Self::Controls | Self::Quotas => Feature::Quotas,
        }
    }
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
    /// What a command with this policy needs, if it needs `otherwise` without controls and quotas.
    pub(crate) fn feature(&self, otherwise: Feature) -> Feature {
        if self.quotas.is_set() {
            Feature::Quotas
        } else if self.controls.is_set() {
            Feature::Controls
        } else {
            otherwise
        }
    }

    /// This policy, with its unstated parts taken from the `present` one.
    #[must_use]
    pub fn completed(&self, unstated: Option<Unstated>, present: &Self) -> Self {
        let (controls, quotas) = match unstated {
            None => (&self.controls, &self.quotas),
            Some(Unstated::Controls) => (&present.controls, &self.quotas),
            Some(Unstated::Quotas) => (&self.controls, &present.quotas),
            Some(Unstated::Both) => (&present.controls, &present.quotas),
        };
        Self { controls: controls.clone(), quotas: quotas.clone(), ..self.clone() }
    }

    /// The field of ORDERBY or FAIRBY, whose value is an entry's key.
    pub fn key_field(&self) -> Option<&Bytes> {
        self.controls.order_by.as_ref().or(self.quotas.fair_by.as_ref().map(|it| &it.field))
    }

    /// Whether the entries of a key are pending one at a time.
    pub fn keeps_order(&self) -> bool {
        self.controls.order_by.is_some()
            || self.quotas.fair_by.as_ref().is_some_and(|it| it.per_key == Some(1))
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
