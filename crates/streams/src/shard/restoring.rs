//! Keys that are being restored. No command sees them before their last piece.

use bytes::Bytes;

use crate::api::limits::RESTORE_KEPT_MS;
use crate::data::stream::Stream;

/// A key whose last piece has not arrived.
#[derive(Clone, Debug, Default)]
pub(crate) struct Restoring {
    pub(crate) attempt: u64,
    /// When the newest piece arrived.
    pub(crate) touched_ms: u64,
    /// The pieces as a checkpoint has them: with a summary in the place of each sealed block.
    pub(crate) pieces: Vec<Bytes>,
    /// How many of them are in a checkpoint.
    pub(crate) stored: usize,
    /// Has only the stream's number and its sealed blocks, which leave memory as those of any
    /// stream do.
    pub(crate) blocks: Box<Stream>,
}

impl Restoring {
    pub(crate) fn is_abandoned(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.touched_ms) > RESTORE_KEPT_MS
    }
}
