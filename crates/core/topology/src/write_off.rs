//! Blocks that an operator has written off in a shard that was stuck. Such a shard can't commit the
//! decision to its own log, so the meta group keeps it, with the log index at which it takes effect.

use base::ShardId;

/// The most ranges in a write-off.
pub const WRITE_OFF_RANGES_MAX: usize = 1024;

/// The decision to give up lost blocks of a shard. Each replica of the shard removes `blocks` right
/// after applying the log entry at `after_index`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteOff {
    pub shard: ShardId,
    pub after_index: u64,
    pub blocks: Vec<BlockRange>,
}

/// The numbers of a stream, and of its first and last lost block. The crate `streams` gives them a
/// meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockRange {
    pub stream: u64,
    pub first: u64,
    pub last: u64,
}
