//! The arguments of `weir backup`, `weir backups` and `weir restore`.

use std::path::PathBuf;
use std::time::Duration;

use backup_repository::Location;
use bytes::Bytes;
use clap::{ArgGroup, Args, Subcommand, value_parser};

use super::connection::Cluster;
use super::values;

/// Back up a cluster while writes go on.
///
/// The backup has each shard as of one moment, with every write that was acknowledged before it
/// began, and the users and settings. A backup is refused while a shard is being split, and must
/// begin anew after a split.
///
/// A repository, s3://BUCKET/PATH or file:///DIRECTORY, holds many backups, and each adds only what
/// is new. A bucket needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or a role, and AWS_REGION or
/// AWS_ENDPOINT_URL. `weir backups` lists, checks and prunes a repository.
///
/// A plain directory holds one backup. After an interruption, the same command continues with the
/// shards that it lacks.
///
/// With --data-dir it needs no running cluster: it reads the directories of stopped nodes, and says
/// what may be missing. Exit code 2: those directories lack data.
#[derive(Debug, Args)]
pub(crate) struct Backup {
    /// The URL of a repository, a directory for this backup alone, or - for standard output.
    #[arg(value_name = "URL|DIR")]
    pub(crate) to: PathBuf,
    /// Always refused, with a hint for the slip `weir backup list URL`.
    #[arg(hide = true)]
    pub(crate) surplus: Vec<String>,
    #[command(flatten)]
    pub(crate) keep: Keep,
    /// Read and upload everything, and rely on no data that the repository has.
    #[arg(long)]
    pub(crate) full: bool,
    /// Back up only this key, without users and settings. May be repeated.
    #[arg(long, short, value_name = "KEY")]
    pub(crate) stream: Vec<String>,
    /// Read this data directory of a stopped node, which stays unchanged. Repeat it for every node
    /// that is left.
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Vec<PathBuf>,
    /// Back up the rest if the directories lack a shard, or the end of its log.
    #[arg(long, requires = "data_dir", conflicts_with_all = ["keep_last", "keep_within"])]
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
/// It checks the whole backup against the cluster before it changes anything, and a pipe key by key.
/// It names whatever will differ from the backup.
///
/// Exit code 2: the backup is damaged or incomplete.
#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// A repository, s3://BUCKET/PATH or file:///DIRECTORY, or one backup: a directory, a file,
    /// or - for standard input.
    #[arg(value_name = "URL|BACKUP")]
    pub(crate) from: PathBuf,
    /// The backup in the repository, as `weir backups list` names it [default: the newest of this
    /// cluster, or of the one from which it was restored, or else of any].
    #[arg(value_name = "NAME")]
    pub(crate) name: Option<String>,
    /// Restore only this key, without users and settings. May be repeated.
    #[arg(long, short, value_name = "KEY")]
    pub(crate) stream: Vec<String>,
    /// Another name for the one --stream. It gets no policies, retention, expiry or scheduled
    /// entries, and the limits of a key prefix must not apply to it.
    #[arg(long = "as", value_name = "KEY", requires = "stream")]
    pub(crate) rename: Option<String>,
    /// Leave out the keys that the cluster has, as after an interrupted restore. Those that differ
    /// from the backup are named, and the command fails if one of them lacks entries.
    #[arg(long)]
    pub(crate) resume: bool,
    /// Add the users, settings and defaults that the cluster lacks, although it had them before or has
    /// keys. Added defaults apply to its other streams, too.
    #[arg(long, conflicts_with = "stream")]
    pub(crate) with_users_and_settings: bool,
    /// Restore streams even if the cluster's defaults remove entries that the backup's keep.
    #[arg(long)]
    pub(crate) accept_defaults: bool,
    /// Restore the intact entries of streams that need a damaged chunk, and name the gaps. The exit code
    /// is still 2.
    #[arg(long)]
    pub(crate) partial: bool,
    /// Only print what would change.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Only read the backup and verify its checksums.
    #[arg(long, conflicts_with_all = ["rename", "resume", "data_dir", "dry_run", "partial"])]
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

impl Restore {
    /// The name under which a key of the backup is restored: the new name if one is given, else its own.
    pub(crate) fn name_for(&self, key: &Bytes) -> Bytes {
        self.rename.clone().map_or_else(|| key.clone(), Bytes::from)
    }
}

/// Which backups a prune keeps.
#[derive(Debug, Args)]
pub(crate) struct Keep {
    /// Prune the repository, and keep the newest N backups of the cluster.
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    pub(crate) keep_last: Option<u32>,
    /// Prune the repository, and keep the backups from this time before the cluster's newest, such
    /// as 30d.
    #[arg(long, value_name = "TIME", value_parser = values::duration)]
    pub(crate) keep_within: Option<Duration>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List the backups, the oldest first.
    #[command(visible_alias = "ls")]
    List {
        #[command(flatten)]
        repository: Url,
        /// Print a line of JSON for each backup.
        #[arg(long)]
        json: bool,
    },
    /// Read the backups and verify their checksums. Exit code 2: one is damaged.
    Check {
        #[command(flatten)]
        repository: Url,
        /// Check only this backup.
        name: Option<String>,
    },
    /// Delete old backups, and the data that only they need.
    ///
    /// The rules apply to each cluster separately, and to each choice of --stream. A backup stays if
    /// either rule keeps it, and the newest always does, as does the newest that has keys and no known
    /// damage. A prune may be interrupted, and may run
    /// beside a backup.
    #[command(group = ArgGroup::new("rules").args(["keep_last", "keep_within"]).required(true).multiple(true))]
    Prune {
        #[command(flatten)]
        repository: Url,
        #[command(flatten)]
        keep: Keep,
        /// Only print what would be deleted.
        #[arg(long)]
        dry_run: bool,
    },
    /// Delete one backup, such as a damaged one or the last of a former cluster.
    Rm {
        #[command(flatten)]
        repository: Url,
        /// The backup, as `weir backups list` names it.
        name: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Url {
    /// The repository: s3://BUCKET/PATH or file:///DIRECTORY.
    #[arg(value_name = "URL")]
    pub(crate) location: Location,
}
