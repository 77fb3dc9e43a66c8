//! What a caller of [`crate::Store::shrink`] allows, and what it learns. Nothing about the work itself.

/// The conditions for one step.
#[derive(Clone, Copy, Debug)]
pub struct ShrinkTerms {
    /// Waste in the store's file that is never worth a copy.
    pub slack_bytes: u64,
    /// Disk space that a copy may take.
    pub room_bytes: u64,
    /// Much of what is stored is about to be removed, so a copy would come too early.
    pub is_emptying: bool,
    /// Whether a new copy may begin. One that has begun goes on in any case.
    pub may_begin: bool,
}

/// The result of one step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ShrinkStep {
    pub state: Shrinking,
    /// The copy lacks changes of past checkpoints. Its steps should precede the next checkpoint.
    pub is_behind: bool,
}

/// How far a store is with making its file small.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Shrinking {
    /// There is nothing to do.
    #[default]
    Idle,
    Postponed(Obstacle),
    /// The live parts are being counted.
    Measuring,
    /// The live parts are being copied to a new file.
    Copying {
        copied_bytes: u64,
        live_bytes: u64,
    },
    /// The old file, or a copy that was given up, is being deleted.
    Deleting,
}

/// Why a store's file stays large for now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// See [`ShrinkTerms::is_emptying`].
    Emptying,
    /// A copy needs more disk space than it may take.
    NoRoom { needed_bytes: u64 },
    /// Parts are staged, or a pin needs the file.
    InUse,
    /// A damaged shard must be forgotten first: a copy would lack it without a trace.
    Damage,
    /// The store's directory is a mount point or a link, so no other can take its place.
    Mounted,
    /// See [`foreign_copy`](crate::foreign_copy).
    NameTaken,
}

impl Shrinking {
    /// What a copy in progress still lacks.
    pub fn to_copy_bytes(self) -> u64 {
        match self {
            Self::Copying { copied_bytes, live_bytes } => live_bytes.saturating_sub(copied_bytes),
            Self::Idle | Self::Postponed(_) | Self::Measuring | Self::Deleting => 0,
        }
    }

    /// Whether the next step has work, even if nothing else happens.
    pub fn is_working(self) -> bool {
        match self {
            Self::Measuring | Self::Copying { .. } | Self::Deleting => true,
            Self::Idle | Self::Postponed(_) => false,
        }
    }
}
