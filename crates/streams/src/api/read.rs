//! The arguments of XREADGROUP, which commands and queries share.

use base::{EntryId, Feature};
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
    /// Leaves out redeliveries that are an entry's last, because the caller can't hand one over
    /// alone.
    pub defers_last: bool,
    pub streams: Vec<(Bytes, ReadFrom)>,
}

impl ReadGroup {
    pub(crate) fn feature(&self) -> Feature {
        if self.defers_last { Feature::RulesV10 } else { Feature::Streams }
    }
}

/// What a group read would do: the answer to
/// [`Query::WouldDeliver`](super::query::Query::WouldDeliver), as a count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prospect {
    /// It would change nothing.
    Nothing = 0,
    /// It would deliver entries, give some up, or create its consumer.
    Change = 1,
    /// It would deliver an entry for the last time, and nothing else.
    LastDelivery = 2,
}

impl Prospect {
    /// The prospect that a reply's count stands for.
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

impl ReadLimits {
    /// The share of part `part` of `parts`, for shards that answer one read independently.
    pub fn share(self, part: u64, parts: u64) -> Self {
        let share = |whole: u64| whole / parts + u64::from(part < whole % parts);
        Self { entries: self.entries.map(share), bytes: self.bytes.map(share) }
    }
}
