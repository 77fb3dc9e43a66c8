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
    /// The pieces as a checkpoint has them. Without `progress`: all of them, with a summary in the
    /// place of each sealed block. With it: only the parts that are neither blocks nor their index.
    pub(crate) pieces: Vec<Bytes>,
    /// How many of them are in a checkpoint.
    pub(crate) stored: usize,
    /// Has only the stream's number and its sealed blocks, with `progress` also their index. Blocks
    /// and pages leave memory as those of any stream do.
    pub(crate) blocks: Box<Stream>,
    /// Set if the restore began under rules V11.
    pub(crate) progress: Option<RestoredSoFar>,
}

/// What a restore keeps of its pieces, in a size that doesn't grow with them.
#[derive(Clone, Debug, Default)]
pub(crate) struct RestoredSoFar {
    pub(crate) pieces_count: u64,
    /// The name of the last part; empty before the first.
    pub(crate) last_name: Bytes,
    /// The hashes of the blocks that have arrived, minus those of the blocks that the index names.
    /// It is 0 once the two agree.
    pub(crate) balance: u64,
    /// Whether no checkpoint has this state.
    pub(crate) changed: bool,
}

impl Restoring {
    /// The number of pieces that were added.
    pub(crate) fn pieces_count(&self) -> u64 {
        self.progress.as_ref().map_or(self.pieces.len() as u64, |progress| progress.pieces_count)
    }

    /// Whether a checkpoint contains anything of the restore.
    pub(crate) fn is_stored(&self) -> bool {
        self.blocks.changed.stored
    }

    pub(crate) fn is_abandoned(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.touched_ms) > RESTORE_KEPT_MS
    }
}
