//! The limits and timeouts that the ports share, with their reasons.

use std::ops::RangeInclusive;
use std::time::Duration;

pub use streams::limits::ITEMS_MAX;

/// How long before the caller's deadline the node sends its last reply, at least. Between this and
/// [`REPLY_TIME_MAX`] it is a fiftieth of the call's timeout.
pub const REPLY_TIME_MIN: Duration = Duration::from_millis(2);

/// How long before the caller's deadline the node sends its last reply, at most.
pub const REPLY_TIME_MAX: Duration = Duration::from_millis(50);

/// How long before the caller's deadline the node begins to withdraw a write that was not proposed,
/// at most. Below this it is a tenth of the call's timeout. The reply gets more time than others
/// because the caller can safely repeat such a write.
pub const WITHDRAW_TIME_MAX: Duration = Duration::from_millis(500);

/// The size at which `Range` sends a message. Large enough to make the cost of each message
/// negligible.
pub const PAGE_BYTES: usize = 256 << 10;

/// The size at which a shard ends a page, whatever its count. Queries ask for about two messages.
pub const PAGE_READ_BYTES_MAX: u64 = 3 * PAGE_BYTES as u64;

/// How long a client may hold memory without progress, while others have to wait for memory.
pub const STALLED_WHILE_FULL_MAX: Duration = Duration::from_secs(5);

/// The number of entries in the first query of a `Range`, whose size is unknown.
pub const PAGE_ENTRIES_FIRST: u64 = 128;

/// The most entries in a later query of a `Range`, when the entries before were small.
pub const PAGE_ENTRIES_MAX: u64 = 4096;

/// How long clients of an overloaded node should wait before they retry.
pub const RETRY_AFTER: Duration = Duration::from_millis(100);

/// How often a call that waits for entries reads again. The read fails on a node that does not reach
/// the shard's leader, so the client continues at another one instead of waiting in vain.
pub const RECHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Added to `entry_bytes_max` for all entries of an atomic append. They become one log entry, as the
/// commands of a transaction do.
pub const ATOMIC_BYTES_ROOM: usize = 16 << 20;

/// The most bytes of entries in a response with several deliveries: well below the 4 MiB that gRPC
/// clients accept by default.
pub const DELIVERIES_BYTES_MAX: u64 = 1 << 20;

/// After how long a wait for a job's end reads the job although nothing has woken it. A wake-up is only a hint.
pub const JOB_READ_AGAIN_AFTER: Duration = Duration::from_secs(5);

/// How long a wait for a job's end pauses between two reads, at a node without a replica that keeps up: a quarter of the
/// time that it has lasted, within these bounds.
pub const JOB_READ_PAUSE: RangeInclusive<Duration> =
    Duration::from_millis(2)..=Duration::from_millis(250);

/// How often a call checks the tokens of its open deliveries. A token is checked from its second turn on, so its
/// worker hears of a cancellation within a second, and short jobs cost nothing.
pub const TOKEN_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The most tokens that one call checks. The workers of further deliveries rely on their extensions.
pub const WATCHED_TOKENS_MAX: usize = 10_000;
