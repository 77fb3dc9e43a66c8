//! Options of a journal.

/// Options of a journal.
#[derive(Clone, Debug)]
pub struct Options {
    /// Length of a segment file, at least [`crate::SEGMENT_BYTES_MIN`]. A longer batch makes its
    /// segment longer.
    pub segment_bytes: u64,
    /// A batch is closed when it exceeds this size.
    pub batch_bytes: usize,
    /// Journal bytes, over all shards, that [`crate::Journal::kept_from`] keeps for followers that
    /// were away.
    pub kept_bytes: u64,
    /// Memory for recent entries, over all shards. Entries that aren't written yet come on top.
    pub cache_bytes: usize,
    /// Random bits, drawn anew at every open, so that only someone who can read the files can
    /// predict a checksum.
    pub salt: u64,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            segment_bytes: 64 * 1024 * 1024,
            batch_bytes: 4 * 1024 * 1024,
            kept_bytes: 256 * 1024 * 1024,
            cache_bytes: 16 * 1024 * 1024,
            salt: 0,
        }
    }
}
