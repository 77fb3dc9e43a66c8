//! Blocks that no replica can read any more, and the entries in them.

use std::fmt;

use base::EntryId;
use bytes::Bytes;

use super::id::{BlockNumber, StreamNumber};

/// The sealed blocks of a stream with consecutive numbers. Some may have been removed already.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LostBlocks {
    pub stream: StreamNumber,
    pub first: BlockNumber,
    pub last: BlockNumber,
}

impl LostBlocks {
    /// Sorts ranges, and joins those that overlap or touch.
    pub fn join(all: &mut Vec<Self>) {
        all.sort_unstable();
        all.dedup_by(|next, kept| {
            let joins = next.stream == kept.stream && next.first.0 <= kept.last.0.saturating_add(1);
            if joins {
                kept.last = kept.last.max(next.last);
            }
            joins
        });
    }
}

/// The entries that a stream has in [`LostBlocks`]: their id range and their number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostEntries {
    pub key: Bytes,
    pub first: EntryId,
    pub last: EntryId,
    pub count: u64,
}

impl fmt::Display for LostEntries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, first, last, count } = self;
        let key = String::from_utf8_lossy(key);
        match count {
            1 => write!(f, "the entry {first} of the stream {key:?}"),
            _ => write!(f, "{count} entries of the stream {key:?}, from {first} to {last}"),
        }
    }
}
