//! Deliveries with tokens. A consumer fetches entries of a group, and settles each delivery by its
//! token. A token is valid until its entry is settled or delivered again, so a former owner of an
//! entry can't settle it.

use base::EntryId;
use bytes::Bytes;

use super::jobs::{JobResult, Save};
use super::limits::REASON_BYTES_MAX;
use super::read::{ReadFrom, ReadGroup, ReadLimits, Receiver};

/// Delivers entries of one stream as XREADGROUP with `>` does, each with a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetch {
    pub key: Bytes,
    pub group: Bytes,
    pub consumer: Bytes,
    /// The most entries to deliver; at least 1.
    pub entries_max: u64,
    /// As [`ReadLimits::bytes`].
    pub bytes_max: u64,
    pub receiver: Receiver,
}

impl Fetch {
    /// The group read that delivers the same entries.
    pub fn as_read(&self) -> ReadGroup {
        ReadGroup {
            group: self.group.clone(),
            consumer: self.consumer.clone(),
            count: self.entries_max,
            limits: ReadLimits { entries: None, bytes: Some(self.bytes_max) },
            receiver: self.receiver,
            streams: vec![(self.key.clone(), ReadFrom::New)],
            ..ReadGroup::default()
        }
    }
}

/// An entry that [`Fetch`] delivered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetched<E> {
    pub entry: E,
    /// The number in the delivery's [`Token`].
    pub number: u64,
    /// The delivery count, this delivery included.
    pub deliveries: u64,
    /// The value that an earlier delivery has saved.
    pub saved: Option<Bytes>,
}

/// Names one delivery of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Token {
    pub id: EntryId,
    /// The number of the delivery. The shard never uses a number twice, not even for a group that was
    /// deleted and created again.
    pub number: u64,
}

/// How a consumer settles a delivery. A reason may be empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Ack,
    /// As `Ack`. A group with KEEPOUTCOMES keeps the result.
    Complete(JobResult),
    /// The entry is due for redelivery after `delay_ms`, or without it after the policy's BACKOFF
    /// delay.
    Retry {
        delay_ms: Option<u64>,
        reason: Bytes,
    },
    /// The entry is due for redelivery after `delay_ms`, and this delivery is not counted.
    Release {
        delay_ms: u64,
        reason: Bytes,
    },
    /// As [`Action::RELEASE`], by the node that has fetched the entry and sent it to nobody. STARTWITHIN applies as
    /// if there had been no delivery.
    Unsent,
    /// ACKWAIT starts anew. The token stays valid.
    Extend,
    /// As `Extend`, and the job gets a new saved value.
    Save(Save),
    /// The entry moves to the dead-letter stream.
    DeadLetter {
        reason: Bytes,
    },
}

impl Action {
    /// Gives the entry back at once, as if it had not been delivered.
    pub const RELEASE: Self = Self::Release { delay_ms: 0, reason: Bytes::new() };

    pub(crate) fn reason(&self) -> Option<&Bytes> {
        match self {
            Self::Retry { reason, .. }
            | Self::Release { reason, .. }
            | Self::DeadLetter { reason } => Some(reason),
            Self::Ack | Self::Complete(_) | Self::Unsent | Self::Extend | Self::Save(_) => None,
        }
    }

    /// The result with which the action acknowledges its entry; `None` if it does something else.
    pub fn result(&self) -> Option<JobResult> {
        match self {
            Self::Ack => Some(JobResult::None),
            Self::Complete(result) => Some(result.clone()),
            Self::Retry { .. }
            | Self::Release { .. }
            | Self::Unsent
            | Self::Extend
            | Self::Save(_)
            | Self::DeadLetter { .. } => None,
        }
    }

    /// Whether the delivery goes on, so that its token stays valid.
    pub fn keeps_delivery(&self) -> bool {
        matches!(self, Self::Extend | Self::Save(_))
    }

    /// Whether the entry stays pending, but has no owner any more.
    pub(crate) fn gives_back(&self) -> bool {
        self.asks_for_redelivery() || matches!(self, Self::DeadLetter { .. })
    }

    /// Whether the consumer wants the entry to be delivered again.
    pub(crate) fn asks_for_redelivery(&self) -> bool {
        matches!(self, Self::Retry { .. } | Self::Release { .. } | Self::Unsent)
    }

    /// The size of the action's reason, result or saved value.
    pub(crate) fn text_bytes(&self) -> usize {
        match self {
            Self::Complete(result) => result.value(),
            Self::Save(save) => Some(&save.value),
            other => other.reason(),
        }
        .map_or(0, Bytes::len)
    }

    /// Whether the action has a reason for a retry, or a reason or a delay for a release.
    pub(crate) fn is_extended(&self) -> bool {
        match self {
            Self::Retry { reason, .. } => !reason.is_empty(),
            Self::Release { .. } => *self != Self::RELEASE,
            Self::Ack
            | Self::Complete(_)
            | Self::Unsent
            | Self::Extend
            | Self::Save(_)
            | Self::DeadLetter { .. } => false,
        }
    }
}

/// A copy of the beginning of a reason, up to [`REASON_BYTES_MAX`]. Text is cut between characters.
pub fn cut_reason(reason: &[u8]) -> Bytes {
    cut_text(reason, REASON_BYTES_MAX)
}

pub(crate) fn cut_text(bytes: &[u8], bytes_max: usize) -> Bytes {
    let end = match str::from_utf8(bytes) {
        Ok(text) => text.floor_char_boundary(bytes_max),
        Err(_) => bytes.len().min(bytes_max),
    };
    Bytes::copy_from_slice(&bytes[..end])
}

/// The result of settling one delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settled {
    Done,
    /// The token is no longer valid. Nothing has changed.
    NotYours,
    /// The entry was given back, but it stays pending and is not delivered again: the group has no
    /// policy, or no dead-letter stream that takes it.
    Parked,
    /// The delivery was extended, but its value was not saved: a node lacks disk space or memory.
    NotSaved,
}
