//! The archive's budget, sizes and pace, with their reasons.

use std::time::Duration;

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Options of an archive. Sizes count the bytes of parts before compression. Only tests need values
/// other than the defaults.
#[derive(Clone, Debug)]
pub struct Options {
    /// Bytes in the store beyond which parts go to files. With `None` they stay in the store; files
    /// that exist are still read, compacted and scrubbed.
    pub budget_bytes: Option<u64>,
    /// Long stripes go to files at once while parts arrive at a rate that fills the budget within
    /// this time. They would soon have to move anyway. With `None` only the budget counts.
    pub filled_within: Option<Duration>,
    /// A file ends at this size. Space comes back in steps of one file, and the store has a record
    /// for each.
    pub file_bytes: u64,
    /// A stripe ends at this size. Reading one of its parts may take its table, of 8 bytes a frame.
    pub stripe_bytes: u64,
    /// A frame ends at this size. Larger ones compress better, but are decompressed as a whole.
    pub frame_bytes: u64,
    /// A checkpoint writes consecutive parts of this size directly to a file. Fewer would fill the
    /// store with extents.
    pub long_stripe_bytes: u64,
    /// Extents of a series that are smaller than this are merged by compaction.
    pub short_extent_bytes: u64,
    /// Memory for the tables of stripes.
    pub cache_bytes: usize,
    /// Compaction looks for work this often, and spares files and garbage that are younger: most of
    /// what a retention has begun to remove is gone by then.
    pub compact_every: Duration,
    pub compact_bytes_per_second: u64,
    /// A file is rewritten once it has had garbage for this long, however little.
    pub garbage_age: Duration,
    /// The pause between two scrubs of a shard.
    pub scrub_every: Duration,
    /// No scrub starts this soon after a start, when the disk is busy with catching up.
    pub scrub_delay: Duration,
    /// The rate at which a scrub reads, in bytes on disk per second.
    pub scrub_bytes_per_second: u64,
}

impl Options {
    /// The free disk space that a background job needs to start a file: room for three files. The
    /// journal must not find the disk full because of work that can wait.
    pub fn free_bytes_min(&self) -> u64 {
        3 * self.file_bytes
    }
}

impl Default for Options {
    fn default() -> Self {
        Self {
            budget_bytes: Some(512 * MIB),
            filled_within: Some(Duration::from_secs(120)),
            file_bytes: 64 * MIB,
            stripe_bytes: 16 * MIB,
            frame_bytes: 30 * KIB,
            long_stripe_bytes: 256 * KIB,
            short_extent_bytes: 4 * MIB,
            cache_bytes: 32 << 20,
            compact_every: Duration::from_secs(600),
            compact_bytes_per_second: 16 * MIB,
            garbage_age: DAY,
            scrub_every: 7 * DAY,
            scrub_delay: Duration::from_secs(60),
            scrub_bytes_per_second: 8 * MIB,
        }
    }
}

impl Options {
    /// Options with tiny sizes and intervals, so that a few kilobytes and seconds exercise every path.
    pub fn tiny(budget_bytes: u64) -> Self {
        Self {
            budget_bytes: Some(budget_bytes),
            filled_within: None,
            file_bytes: 16 * KIB,
            stripe_bytes: 4 * KIB,
            frame_bytes: KIB,
            long_stripe_bytes: 2 * KIB,
            short_extent_bytes: 2 * KIB,
            cache_bytes: 2 << 10,
            compact_every: Duration::from_secs(2),
            compact_bytes_per_second: MIB,
            garbage_age: Duration::from_secs(10),
            scrub_every: Duration::from_secs(5),
            scrub_delay: Duration::from_secs(1),
            scrub_bytes_per_second: MIB,
        }
    }
}
