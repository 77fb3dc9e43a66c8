//! Keys that are being restored. No command sees them before their last piece.

use bytes::Bytes;

use crate::api::limits::RESTORE_KEPT_MS;
use crate::data::stream::Stream;

/// A key that is being restored from a backup, and whose last piece has not arrived yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct Restoring {
    pub(crate) attempt: u64,
    /// When the newest piece arrived.
    pub(crate) touched_ms: u64,
    /// The received pieces in the form that a checkpoint saves. If `progress` is `None`, these are the
    /// whole pieces, with a summary in place of each sealed block. Otherwise they hold only the parts
    /// that are neither blocks nor the block index.
    pub(crate) pieces: Vec<Bytes>,
    /// How many elements of `pieces` are in a checkpoint.
    pub(crate) stored: usize,
    /// Whether a checkpoint contains anything of the restore.
    pub(crate) is_stored: bool,
    /// A partial stream that has only its number and its sealed blocks, and also their index if
    /// `progress` is set. Blocks and pages leave memory as those of any stream do.
    pub(crate) blocks: Box<Stream>,
    /// The restore's running totals. Present if the restore began under rules V11.
    pub(crate) progress: Option<RestoredSoFar>,
}

/// Running totals over the pieces that a restore has received. Their size doesn't grow with the number
/// of pieces.
#[derive(Clone, Debug, Default)]
pub(crate) struct RestoredSoFar {
    pub(crate) pieces_count: u64,
    /// The name of the last part; empty before the first.
    pub(crate) last_name: Bytes,
    /// The hashes of the blocks that have arrived, minus those of the blocks that the index names.
    /// It is 0 once the two agree.
    pub(crate) balance: u64,
    /// Whether these totals have changed since a checkpoint last saved them.
    pub(crate) changed: bool,
}

impl Restoring {
    /// The number of pieces that were added.
    pub(crate) fn pieces_count(&self) -> u64 {
        self.progress.as_ref().map_or(self.pieces.len() as u64, |progress| progress.pieces_count)
    }

    pub(crate) fn is_abandoned(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.touched_ms) > RESTORE_KEPT_MS
    }
}
