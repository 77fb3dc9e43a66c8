//! The arguments of `weir backup` and `weir restore`.

use std::path::PathBuf;

use clap::{Args, value_parser};

use super::connection::Cluster;

/// Back up a cluster while writes go on.
///
/// The backup has each shard as of one moment, with every write that was acknowledged before it
/// began, and the users and settings. After an interruption, the same command continues with the
/// shards that DIR lacks. A backup is refused while a shard is being split, and must begin anew
/// after a split.
///
/// With --data-dir it needs no running cluster: it reads the directories of stopped nodes, and says
/// what may be missing. Exit code 2: those directories lack data.
#[derive(Debug, Args)]
pub(crate) struct Backup {
    /// A directory for this backup alone, or - for standard output.
    #[arg(value_name = "DIR")]
    pub(crate) to: PathBuf,
    /// Back up only this key, without users and settings. May be repeated.
    #[arg(long, short, value_name = "KEY")]
    pub(crate) stream: Vec<String>,
    /// Read this data directory of a stopped node, which stays unchanged. Repeat it for every node
    /// that is left.
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Vec<PathBuf>,
    /// Back up the rest if the directories lack a shard, or the end of its log.
    #[arg(long, requires = "data_dir")]
    pub(crate) partial: bool,
    /// A directory with room for copies of the nodes' stores [default: the temporary directory].
    #[arg(long, value_name = "DIR", requires = "data_dir")]
    pub(crate) scratch: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) cluster: Cluster,
}

/// Restore a backup into a new cluster, or single streams into any.
///
/// Start a cluster with any number of nodes and shards, and run this command before its clients.
/// It refuses a cluster that has keys, unless --stream or --resume is given, and never replaces a
/// key. With --data-dir it creates the cluster itself, on this machine.
///
/// Exit code 2: the backup is damaged or incomplete.
#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// The backup: a directory, a file, or - for standard input.
    #[arg(value_name = "BACKUP")]
    pub(crate) from: PathBuf,
    /// Restore only this key, without users and settings. May be repeated.
    #[arg(long, short, value_name = "KEY")]
    pub(crate) stream: Vec<String>,
    /// Another name for the one --stream. It gets no policies, retention, expiry or scheduled
    /// entries.
    #[arg(long = "as", value_name = "KEY", requires = "stream")]
    pub(crate) rename: Option<String>,
    /// Leave out the keys that the cluster has, as after an interrupted restore.
    #[arg(long)]
    pub(crate) resume: bool,
    /// Only read the backup and verify its checksums.
    #[arg(long, conflicts_with_all = ["rename", "resume", "data_dir"])]
    pub(crate) check: bool,
    /// Create a cluster for `weir dev` in this directory, which must be new or empty.
    #[arg(long, value_name = "DIR", conflicts_with = "resume")]
    pub(crate) data_dir: Option<PathBuf>,
    /// The number of nodes of the cluster in --data-dir.
    #[arg(long = "nodes", value_name = "N", default_value_t = 3, requires = "data_dir")]
    #[arg(value_parser = value_parser!(u16).range(1..=9))]
    pub(crate) nodes_count: u16,
    /// The number of shards of the cluster in --data-dir [default: as in the backup].
    #[arg(long, value_name = "N", requires = "data_dir")]
    #[arg(value_parser = value_parser!(u32).range(1..=256))]
    pub(crate) shards: Option<u32>,
    /// The first port of the cluster in --data-dir [default: 6379, or a free one].
    #[arg(long, value_name = "PORT", requires = "data_dir")]
    pub(crate) base_port: Option<u16>,
    #[command(flatten)]
    pub(crate) cluster: Cluster,
}
