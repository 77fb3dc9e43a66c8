//! The steps in which an operator's program checks a node's archive.

use std::collections::BTreeSet;
use std::path::PathBuf;

use base::ShardId;
use bytes::Bytes;

/// The position at which a scrub (a check of the archive) continues. The default is the beginning.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScrubCursor {
    pub shard: ShardId,
    /// The key of the last part that was checked.
    pub after: Bytes,
}

/// The result of one step of a scrub.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scrubbed {
    /// Where the next step continues; `None` if the scrub is complete.
    pub next: Option<ScrubCursor>,
    /// The bytes on disk that the step has read, and those of the whole archive.
    pub bytes: u64,
    pub all_bytes: u64,
    /// The files in which the step has met damage.
    pub damaged_files: BTreeSet<PathBuf>,
}
