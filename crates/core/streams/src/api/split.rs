//! The steps by which a shard gives its upper slots to a new one. Every split has a number, so a
//! step that is repeated or late does nothing.
//!
//! ```text
//! Begin ──> Begun ── Cut ──> Cut ── End ──> Ending ── End ... ──> Over
//!             └──────────────────── Cancel ──────────────────────────^
//! ```

use base::SlotId;

/// A step of a split.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SplitStep {
    /// The shard owns the slots `first` to `last`, and those from `cut` on are to depart. From now
    /// on no stream is renamed from one side to the other.
    Begin { first: SlotId, cut: SlotId, last: SlotId },
    /// The keys of the departing slots are frozen as the initial state of the new shard.
    Cut,
    /// Gives up a split that has not been cut.
    Cancel,
    /// Deletes departed keys, [`SPLIT_END_KEYS_MAX`](super::limits::SPLIT_END_KEYS_MAX) at most.
    End,
}

/// How far a shard's split has progressed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SplitProgress {
    NotBegun,
    Begun,
    /// The split is cut, and the shard has not yet deleted any of the departed keys.
    Cut,
    /// The shard has deleted some of the departed keys.
    Ending,
    #[default]
    Over,
}

impl SplitProgress {
    /// Whether the departing keys can be copied: the split has begun, and has deleted none of them.
    pub fn can_copy(self) -> bool {
        matches!(self, Self::Begun | Self::Cut)
    }
}
