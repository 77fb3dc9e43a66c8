//! A range that is too long for one reply of a shard. The first reply fixes what belongs to it, and further
//! queries read that. No shard remembers anything in between.

use base::EntryId;
use bytes::Bytes;

use super::id::StreamNumber;

/// The entries of a range that have yet to be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangeRest {
    pub key: Bytes,
    /// A later stream with the same key has another number, and none of these entries.
    pub stream: StreamNumber,
    /// Both ends are included. The one at which the read ends is the id of its last entry.
    pub start: EntryId,
    pub end: EntryId,
    pub reverse: bool,
    pub count: u64,
}

impl RangeRest {
    /// What is left once `count` entries were read, up to `last`. `None` if they show that the range has
    /// changed since the first reply.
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
