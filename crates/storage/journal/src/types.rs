//! The types of the journal's interface.

use std::collections::BTreeMap;

use base::ShardId;
use bytes::Bytes;

use crate::error::WriteError;

/// Identifies an entry of a shard's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogId {
    pub term: u64,
    pub index: u64,
}

/// The last entry of each shard.
pub(crate) type LogEnds = BTreeMap<ShardId, LogId>;

/// A position in the journal. Positions are ordered as they were written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// The segment's number, from 1.
    pub segment: u64,
    /// Bytes from the start of the segment's file.
    pub offset: u64,
}

/// An entry of a shard's log. `kind` and `payload` are opaque to the journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub term: u64,
    pub index: u64,
    pub kind: u8,
    pub payload: Bytes,
}

/// State of a shard's log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogState {
    /// The last vote saved, byte for byte.
    pub vote: Option<Bytes>,
    /// The last commit position saved. After a crash it may be an older one.
    pub committed: Option<LogId>,
    /// Entries up to and including this one are purged.
    pub purged: Option<LogId>,
    /// The last entry, or `purged` if there is none.
    pub last: Option<LogId>,
    /// Index of the first entry; `None` if there is none.
    pub first_index: Option<u64>,
}

/// A callback, called once: when the submission is durable, or with an error when it will never be
/// acknowledged. Runs on the committer's thread and must not block.
pub type Done = Box<dyn FnOnce(Result<(), WriteError>) + Send>;

/// The journal's size, and what keeps it from shrinking.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Bytes of all segment files, recycled ones included.
    pub bytes: u64,
    /// Segments in use.
    pub segments: u64,
    /// Bytes submitted and not synced yet.
    pub unsynced_bytes: u64,
    /// For each shard with entries, the segment of its first entry; sorted by segment. The first
    /// shard keeps the oldest segment from being recycled: checkpoint and purge it.
    pub pins: Vec<Pin>,
}

/// The segments that one shard's log keeps from being recycled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pin {
    pub shard: ShardId,
    /// The segment of the shard's first entry.
    pub segment: u64,
    /// The bytes of the segment that holds the shard's first entry, and of all later segments.
    pub bytes: u64,
}
