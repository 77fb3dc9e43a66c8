//! The errors of a data directory.

use std::path::{Path, PathBuf};

use base::{NodeId, ShardId};

use crate::error::{Damage, DiskError};

/// Why a node can't start from its data directory. Each message is one line and says what to do.
#[derive(Debug, thiserror::Error)]
pub enum GuardError {
    /// The file's bytes differ from what was written.
    #[error("{0}; replace this node with `weir node replace`")]
    Damaged(#[from] Damage),
    #[error("{} has format version {version}, newer than this program: use the newer one", file.display())]
    Newer { file: PathBuf, version: u32 },
    #[error(
        "{} belongs to node {found}, but this is node {configured}: give each node its own data directory",
        file.display()
    )]
    OtherNode { file: PathBuf, found: NodeId, configured: NodeId },
    #[error(
        "{} is missing although {} holds data: put the file back, or replace this node with \
         `weir node replace`",
        file.display(),
        dir.display()
    )]
    Missing { file: PathBuf, dir: PathBuf },
    #[error(
        "{} is empty, but {peer} knows node {node} as a member: its votes and acknowledgements are lost. Replace it with \
         `weir node replace {node} --config FILE --node HOST:PORT` (`--help` lists the steps)",
        dir.display()
    )]
    Emptied { dir: PathBuf, node: NodeId, peer: String },
    #[error(
        "{0} has another history of shard {shard} than its leader, node {leader}: some node has started from an old \
         copy of its data. Only this node may have some acknowledged entries: save them with `weir backup rescued \
         --data-dir {0}`, then replace this node; see \"Two histories\" in docs/operations/recovery.md",
        dir.display()
    )]
    Contradicted { dir: PathBuf, shard: ShardId, leader: NodeId },
    #[error("the promotion of {} was interrupted: run `weir promote` again", dir.display())]
    HalfPromoted { dir: PathBuf },
    #[error("{} is locked: another process uses this data directory; stop it first", file.display())]
    Locked { file: PathBuf },
    #[error(transparent)]
    Disk(#[from] DiskError),
}

impl GuardError {
    /// Exit code of the process: 2 if the data can't be trusted, 3 if the operating system reported
    /// an error.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Damaged(_)
            | Self::Newer { .. }
            | Self::OtherNode { .. }
            | Self::Missing { .. }
            | Self::Contradicted { .. }
            | Self::HalfPromoted { .. }
            | Self::Emptied { .. } => 2,
            Self::Locked { .. } | Self::Disk(_) => 3,
        }
    }

    /// The error of a node with an empty directory that `peer`, of a formed cluster, knows as a
    /// member.
    pub fn emptied(dir: &Path, node: NodeId, peer: impl ToString) -> Self {
        Self::Emptied { dir: dir.to_owned(), node, peer: peer.to_string() }
    }
}
