//! The limits of this crate, each with its reason.

use std::time::Duration;

/// Bytes of log entries that one read returns; a single larger entry is returned whole. This bounds
/// the memory in use while a follower catches up, or while entries are applied again after a start. After that start,
/// openraft reads each newly committed range whole; the limits on unapplied log entries bound those.
pub(crate) const READ_BYTES_MAX: usize = 1024 * 1024;

/// Dirty bytes at which a shard is checkpointed. They occupy memory that can't be released, and
/// must be applied again after a crash.
pub(crate) const CHECKPOINT_DIRTY_BYTES: usize = 8 * 1024 * 1024;

/// Changed parts at which a shard is checkpointed: many small parts cost more than their bytes.
pub(crate) const CHECKPOINT_DIRTY_PARTS: usize = 20_000;

/// Longest time between two checkpoints of a shard with changes, so that its log can be purged.
pub const CHECKPOINT_AGE: Duration = Duration::from_secs(30);
