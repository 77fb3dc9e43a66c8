//! The memory that a gateway has for the replies to a run of its commands. The log carries it beside the commands.

use super::limits::UNRESERVED_BYTES_MAX;

/// How large the replies to a run may be, and which earlier replies its gateway has yet to collect.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplyMemory {
    /// The bytes that are reserved for single replies, by ascending sequence number.
    pub reserved: Vec<(u64, u64)>,
    /// The bytes that the replies without a sufficient reservation share.
    pub spare_bytes: u64,
    /// A command whose reply would exceed this and its reservation is refused, unless it has made a change that can't
    /// be undone. `None` if the shard's own limits are low enough.
    pub reply_bytes_max: Option<u64>,
    /// The ascending numbers below the run's `lowest_unanswered` whose replies were withheld, and are still wanted.
    pub awaited: Vec<u64>,
}

impl ReplyMemory {
    /// The size of a command's reply that needs none of the spare bytes.
    pub fn room_of(&self, sequence: u64) -> u64 {
        let at = self.reserved.binary_search_by_key(&sequence, |(sequence, _)| *sequence);
        at.map_or(0, |at| self.reserved[at].1).max(UNRESERVED_BYTES_MAX)
    }

    /// The size of a reply above which its command is refused.
    pub fn limit_of(&self, sequence: u64) -> Option<u64> {
        self.reply_bytes_max.map(|bytes| bytes.max(self.room_of(sequence)))
    }
}
