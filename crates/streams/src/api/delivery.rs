//! Deliveries with tokens. A consumer fetches entries of a group, and settles each delivery by its
//! token. A token is valid until its entry is settled or delivered again, so a former owner of an
//! entry can't settle it.

use base::{EntryId, Feature};
use bytes::Bytes;

use super::read::{ReadFrom, ReadGroup, ReadLimits};

/// Delivers entries of one stream as XREADGROUP with `>` does, each with a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetch {
    pub key: Bytes,
    pub group: Bytes,
    pub consumer: Bytes,
    /// At least 1.
    pub entries_max: u64,
    /// As [`ReadLimits::bytes`].
    pub bytes_max: u64,
    /// As [`ReadGroup::defers_last`].
    pub defers_last: bool,
}

impl Fetch {
    pub(crate) fn feature(&self) -> Feature {
        if self.defers_last { Feature::RulesV10 } else { Feature::Tokens }
    }

    /// The group read that delivers the same entries.
    pub fn as_read(&self) -> ReadGroup {
        ReadGroup {
            group: self.group.clone(),
            consumer: self.consumer.clone(),
            count: self.entries_max,
            limits: ReadLimits { entries: None, bytes: Some(self.bytes_max) },
            defers_last: self.defers_last,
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
}

/// Names one delivery of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Token {
    pub id: EntryId,
    /// The shard never uses a number twice, not even for a group that was deleted and created again.
    pub number: u64,
}

/// How a consumer settles a delivery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Ack,
    /// The entry is due after this delay, or else after its step of BACKOFF.
    Retry {
        delay_ms: Option<u64>,
    },
    /// The entry is due at once, and the delivery doesn't count.
    Release,
    /// ACKWAIT starts anew. The token stays valid.
    Extend,
    /// The entry moves to the dead-letter stream. The reason may be empty.
    DeadLetter {
        reason: Bytes,
    },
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
}
