//! The arguments of XREADGROUP, which commands and queries share.

use std::num::NonZeroU64;

use base::EntryId;
use bytes::Bytes;

/// XREADGROUP over streams of one shard, in the caller's order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadGroup {
    pub group: Bytes,
    pub consumer: Bytes,
    /// The most entries of each stream; 0 is no limit.
    pub count: u64,
    pub limits: ReadLimits,
    pub no_ack: bool,
    /// CLAIM: entries that have been pending for at least this long, for any consumer, are claimed
    /// first. Each entry of a stream read from `>` then reports its previous delivery.
    pub claim_idle_ms: Option<u64>,
    pub receiver: Receiver,
    pub streams: Vec<(Bytes, ReadFrom)>,
}

/// How a worker receives the entries of a read. This decides whether the worker can hold an entry
/// without any other, which the entry's last delivery requires.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Receiver {
    /// The entries arrive in a reply of their own.
    #[default]
    OwnReply,
    /// The entries arrive together with entries of other reads. The read therefore skips any entry that is due
    /// for its last allowed delivery, which must arrive alone.
    SharedReply,
    /// As `SharedReply`, behind entries that the reply already has. MAXSIZE therefore also holds for the first entry.
    ContinuedReply,
    /// The entries arrive in a `Consume` call, which lasts over many reads. The group tracks the call's
    /// open deliveries. A call has no id before its first delivery.
    Call(Option<CallId>),
}

impl Receiver {
    /// Whether the reply may have entries of other reads.
    pub(crate) fn shares_reply(self) -> bool {
        matches!(self, Self::SharedReply | Self::ContinuedReply)
    }
}

/// Names a `Consume` call: the number in the token of its first delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CallId(pub NonZeroU64);

impl CallId {
    /// The id of the call whose first token has this number; `None` for 0, which no token has.
    pub fn of(number: u64) -> Option<Self> {
        NonZeroU64::new(number).map(Self)
    }

    /// The id as a number, or 0 for `None`. This is the inverse of [`CallId::of`].
    pub(crate) fn number(id: Option<Self>) -> u64 {
        id.map_or(0, |id| id.0.get())
    }
}

/// What a group read would do: the answer to
/// [`Query::WouldDeliver`](super::query::Query::WouldDeliver), as a count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupReadEffect {
    /// The read would change nothing.
    Nothing = 0,
    /// The read would deliver entries, give some up, or create its consumer.
    Change = 1,
    /// The read would make an entry's last allowed delivery, and do nothing else.
    LastDelivery = 2,
}

impl GroupReadEffect {
    /// The effect that a reply's count stands for.
    pub fn of(count: u64) -> Self {
        match count {
            0 => Self::Nothing,
            2 => Self::LastDelivery,
            _ => Self::Change,
        }
    }
}

/// What a group reader requests from one stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadFrom {
    /// `>`: entries that were never delivered to the group.
    New,
    /// Any other id: the consumer's own pending entries after it.
    History(EntryId),
}

/// The limits of one read over all of its streams, in their order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadLimits {
    /// MAXCOUNT.
    pub entries: Option<u64>,
    /// MAXSIZE: the size of the entries in a RESP2 reply. The first entry is delivered whatever its
    /// size.
    pub bytes: Option<u64>,
}
