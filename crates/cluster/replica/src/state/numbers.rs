//! The numbers under which a replica stores parts outside of its regular checkpoints.

use store::CheckpointNumber;

use super::Replica;

/// A received snapshot is staged under a number this far above the current one. Checkpoints
/// continue below it meanwhile.
const STAGING_GAP: u64 = 1 << 32;

impl Replica {
    /// A number for a checkpoint at the same position as the current one; `None` while another is being written, or if the
    /// replica may write no more. The caller must hold `writing` until it has switched.
    pub(crate) fn take_checkpoint_number(&self) -> Option<CheckpointNumber> {
        let mut state = self.state.lock();
        if !state.may_write() {
            return None;
        }
        state.number_next += 1;
        Some(CheckpointNumber(state.number_next - 1))
    }

    pub(crate) fn renumber_checkpoint(&self, number: CheckpointNumber) {
        self.state.lock().checkpoint.iter_mut().for_each(|it| it.number = number);
    }

    /// A number to stage a snapshot under, different from that of every other transfer.
    pub(crate) fn staging_number(&self) -> CheckpointNumber {
        let mut state = self.state.lock();
        state.staging_last = state.staging_last.max(state.number_next) + STAGING_GAP;
        CheckpointNumber(state.staging_last)
    }
}
