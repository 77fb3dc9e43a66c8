//! Write-offs: an operator's decisions to give up lost blocks of a shard that is stuck on them. Such a
//! shard can't commit the decision to its own log, so the meta group keeps it, with the log index at
//! which it takes effect.

use base::ShardId;
use borsh::{BorshDeserialize, BorshSerialize};

/// The most ranges of lost blocks that one write-off may give up.
pub const WRITE_OFF_RANGES_MAX: usize = 1024;

/// The decision to give up lost blocks of a shard. Each replica of the shard removes `blocks` right
/// after applying the log entry at `after_index`.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct WriteOff {
    pub shard: ShardId,
    pub after_index: u64,
    pub blocks: Vec<BlockRange>,
}

/// A range of lost blocks of one stream: the stream's number, and the numbers of the first and the last
/// block. Only the crate `streams` interprets these numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct BlockRange {
    pub stream: u64,
    pub first: u64,
    pub last: u64,
}
