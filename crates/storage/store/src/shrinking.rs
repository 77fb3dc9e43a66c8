//! The argument and result types of [`crate::Store::shrink`], which reclaims disk space by copying the
//! live parts into a new file. The work itself is done elsewhere.

/// The limits that the caller sets for one step of shrinking the store's file.
#[derive(Clone, Copy, Debug)]
pub struct ShrinkTerms {
    /// Wasted bytes in the store's file that are tolerated: this much never justifies a copy.
    pub slack_bytes: u64,
    /// Disk space that a copy may take.
    pub room_bytes: u64,
    /// Much of what is stored is about to be removed, so a copy would come too early.
    pub is_emptying: bool,
    /// Whether a new copy may begin. One that has begun goes on in any case.
    pub may_begin: bool,
    /// The latest demand for a copy.
    pub demand: Demand,
}

/// Numbers the demands for a copy that begins after the demand, however little is wasted. Such a copy has no byte of a part that
/// was removed before. The default is no demand.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Demand(pub u64);

/// The result of one step of shrinking the store's file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ShrinkStep {
    pub state: Shrinking,
    /// Whether the copy still lacks changes of past checkpoints. If so, the caller should run more
    /// steps before the next checkpoint.
    pub is_behind: bool,
    /// The latest demand for which a copy has replaced the store, and the old store is deleted.
    pub met: Demand,
}

/// The current phase of shrinking the store's file.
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
    /// Much of the stored data is about to be removed ([`ShrinkTerms::is_emptying`]).
    Emptying,
    /// A copy needs more disk space than it may take.
    NoRoom { needed_bytes: u64 },
    /// Parts are staged, or a pin needs the file.
    InUse,
    /// A shard is damaged and must be forgotten first: the copy would silently omit it.
    Damage,
    /// The store's directory is a mount point or a link, so the copy can't be renamed into its place.
    Mounted,
    /// A directory that the node didn't create has a name that shrinking needs; see
    /// [`foreign_copy`](crate::foreign_copy).
    NameTaken,
}

impl Shrinking {
    /// Bytes that remain to be copied; 0 if no copy is in progress.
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
