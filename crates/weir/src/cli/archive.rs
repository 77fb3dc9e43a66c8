//! The arguments of `weir archive`.

use clap::{Args, Subcommand};

use super::connection::Cluster;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Scrub(Scrub),
    WriteOff(WriteOff),
}

/// Read the archives of the nodes from their disks now, and check every checksum.
///
/// Each node also does this by itself, slowly. It repairs what it finds from other replicas, and
/// `weir status` names the entries that none of them has.
///
/// Exit code 2: a file is damaged. Exit code 3: a node could not be checked.
#[derive(Debug, Args)]
pub(crate) struct Scrub {
    /// The ids of the nodes [default: all, one after the other].
    #[arg(value_name = "ID")]
    pub(crate) ids: Vec<u64>,
    #[command(flatten)]
    pub(crate) cluster: Cluster,
}

/// Give up the entries that every replica has lost, so that their streams and shards work again.
///
/// The command lists the entries, and asks. They are then removed as by XDEL, at the same place in
/// the log of every replica. All nodes that have a replica must be running, and confirm that they
/// lack the entries.
///
/// If you have a copy of a damaged file, put it back instead.
#[derive(Debug, Args)]
pub(crate) struct WriteOff {
    /// Do not ask.
    #[arg(long, short)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) cluster: Cluster,
}
