//! The steps in which an operator's program checks a node's archive.

use std::collections::BTreeSet;
use std::path::PathBuf;

use base::ShardId;
use bytes::Bytes;

/// Where a scrub goes on. The default is its beginning.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScrubCursor {
    pub shard: ShardId,
    /// The key of the last part that was checked.
    pub after: Bytes,
}

/// The result of one step.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scrubbed {
    /// `None` at the end.
    pub next: Option<ScrubCursor>,
    /// The bytes on disk that the step has read, and those of the whole archive.
    pub bytes: u64,
    pub all_bytes: u64,
    /// The files in which the step has met damage.
    pub damaged_files: BTreeSet<PathBuf>,
}
