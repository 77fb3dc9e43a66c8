//! The journal's limits with their reasons. The queue to the committer has no limit here: proposers
//! limit it with permits counted in bytes ([`crate::Usage::unsynced_bytes`]).

use std::time::Duration;

/// The smallest allowed segment. A smaller one couldn't hold its header and a batch of ordinary size.
pub const SEGMENT_BYTES_MIN: u64 = 4 * 1024;

/// Zeros are written ahead in slices of this size: small enough that a batch never waits long for
/// one, large enough that the file's length changes seldom.
pub(crate) const FILL_BYTES: u64 = 1024 * 1024;

/// No zeros are written ahead once the average batch has at least this size. Writing each byte twice would then
/// cost more than syncing the file's new length.
pub(crate) const LARGE_BATCH_BYTES: usize = 128 * 1024;

/// Recycled segment files kept for reuse. Each new segment takes one; more would only occupy disk.
pub(crate) const SPARES_MAX: usize = 2;

/// If at least this many segments are unneeded, they are recycled at once instead of when the next segment
/// begins. On a full disk, no write would begin the next segment.
pub(crate) const FREE_EARLY_MIN: u64 = 4;

/// A log keeps committed entries in memory only while its cache is smaller than this. They are
/// applied at once, and a follower that lags by more gets them from the segments. Memory that is
/// freed early is soon reused, which costs less than new pages do.
pub(crate) const COMMITTED_CACHE_BYTES: usize = 2 * 1024 * 1024;

/// Reads of old entries are merged if they are at most this many bytes apart.
pub(crate) const READ_GAP_BYTES: u64 = 4 * 1024;

/// One read returns at most this much, unless a single record is larger.
pub(crate) const READ_BYTES_MAX: u64 = 1024 * 1024;

/// Minimum time between two writes of the witness, each of which costs two syncs. The loss of this
/// much of the journal's end may go unnoticed.
pub(crate) const WITNESS_INTERVAL: Duration = Duration::from_millis(100);

/// After writing the witness the committer pauses for this many times the duration of the write, so
/// that a slow disk isn't kept busy with it.
pub(crate) const WITNESS_PAUSE_FACTOR: u32 = 49;

/// How many of the last items in a batch's `ends` are searched for a shard. The limit covers a node's shards
/// when they submit in turn, and keeps the search cheap with many shards.
pub(crate) const END_SEARCH_MAX: usize = 16;
