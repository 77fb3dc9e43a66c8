//! A range read that is too long for one reply of a shard. The first reply fixes which entries belong
//! to the range, and further queries read the rest. The shard keeps no state between the queries.

use base::EntryId;
use bytes::Bytes;

use super::id::StreamNumber;

/// The entries of a range that have yet to be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangeRest {
    pub key: Bytes,
    /// The stream's number. A later stream with the same key has another number, and none of these
    /// entries.
    pub stream: StreamNumber,
    /// `start` and `end` are both included. The bound at which the read ends (`start` if `reverse`,
    /// otherwise `end`) is the id of the last entry to read.
    pub start: EntryId,
    pub end: EntryId,
    pub reverse: bool,
    pub count: u64,
}

impl RangeRest {
    /// The rest of the range after `count` more entries were read, up to the id `last`. `None` if those
    /// entries show that the range has changed since the first reply.
    pub fn after(self, count: u64, last: EntryId) -> Option<Self> {
        let count = self.count.checked_sub(count)?;
        let is_at_end = last == if self.reverse { self.start } else { self.end };
        if is_at_end || count == 0 {
            return (is_at_end && count == 0).then_some(Self { count, ..self });
        }
        Some(if self.reverse {
            Self { end: last.previous()?, count, ..self }
        } else {
            Self { start: last.next()?, count, ..self }
        })
    }
}
