//! The journal's errors, by who must act on them.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base::ShardId;

/// Bytes are missing or differ from what was written. The node's data can't be trusted: it serves
/// nothing and doesn't vote. Exit code 2.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{} is damaged at byte {offset}: {what}", file.display())]
pub struct Damage {
    pub file: PathBuf,
    /// Bytes from the start of the file.
    pub offset: u64,
    pub what: String,
}

impl Damage {
    pub(crate) fn new(file: &Path, offset: u64, what: impl ToString) -> Self {
        Self { file: file.to_owned(), offset, what: what.to_string() }
    }
}

/// The operating system reported an error for a file. Exit code 3.
#[derive(Debug, thiserror::Error)]
#[error("{} {}: {source}", doing, path.display())]
pub struct DiskError {
    pub doing: &'static str,
    pub path: PathBuf,
    #[source]
    pub source: io::Error,
}

/// The `doing` text of the error for a failed sync. It marks errors that must not be retried.
const SYNCING: &str = "syncing";

impl DiskError {
    /// Whether the disk was full or a quota used up before any data was lost. Then the call may be
    /// retried once there is room. A failed sync never qualifies, whatever its error: the data may
    /// be lost, and the next sync would succeed without it.
    pub(crate) fn is_full(&self) -> bool {
        base::is_full(&self.source) && self.doing != SYNCING
    }
}

/// Why a journal can't be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The node must be replaced and restored from its peers. Exit code 2.
    #[error(
        "{0}; this node's votes and acknowledgements can't be trusted: replace the node with \
         `weir node replace` or, if no majority of nodes is left, repair the journals with `weir repair`"
    )]
    Damaged(#[from] Damage),
    /// A newer program wrote the file. Exit code 2.
    #[error("{} has format version {version}, newer than this program: use the newer one", file.display())]
    Newer { file: PathBuf, version: u32 },
    /// The operating system reported an I/O error. Exit code 3.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

impl OpenError {
    /// Exit code of the process: 2 if the data can't be trusted, 3 if the operating system reported
    /// an error.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Damaged(_) | Self::Newer { .. } => 2,
            Self::Disk(_) => 3,
        }
    }
}

/// Why the journal can make no more writes durable. Submissions that weren't acknowledged may or may
/// not be on disk. The process ends with exit code 3 and never retries.
#[derive(Clone, Debug, thiserror::Error)]
pub enum WriteError {
    /// A write or a sync failed, so the journal can't be trusted any longer.
    #[error(transparent)]
    Disk(Arc<DiskError>),
    #[error("the committer has stopped")]
    Stopped,
}

/// Why entries can't be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The log entries were purged or truncated during the read.
    #[error("entry {index} of shard {shard} is gone")]
    Gone { shard: ShardId, index: u64 },
    /// The entry's bytes on disk are damaged. The process must end.
    #[error("entry {index} of shard {shard}: {damage}")]
    Damaged { shard: ShardId, index: u64, damage: Damage },
    /// The operating system reported an error while the entry was read. The process must end.
    #[error("entry {index} of shard {shard}: {error}")]
    Disk { shard: ShardId, index: u64, error: DiskError },
}

/// Adds the action and the file to an I/O error.
pub(crate) trait IoContext<T>: Sized {
    fn doing(self, doing: &'static str, path: &Path) -> Result<T, DiskError>;

    /// Marks an I/O error as a failed sync of `path`. Use it for every sync, and for nothing else.
    fn syncing(self, path: &Path) -> Result<T, DiskError> {
        self.doing(SYNCING, path)
    }
}

impl<T> IoContext<T> for io::Result<T> {
    fn doing(self, doing: &'static str, path: &Path) -> Result<T, DiskError> {
        self.map_err(|source| DiskError { doing, path: path.to_owned(), source })
    }
}
