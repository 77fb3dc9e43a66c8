//! The arguments of `weir vacuum`.

use std::time::Duration;

use clap::Args;

use super::connection::Cluster;
use super::values::duration;

/// Remove the bytes of erased, deleted and trimmed data from the files of all nodes.
///
/// The nodes take turns, while the cluster serves. Each needs free disk space of twice its store. Afterwards no file of a node,
/// and no new backup with --full, has a byte of what was removed before the command began. It may be repeated at any time.
///
/// Exit code 3: a node is away, or lacks the room.
#[derive(Debug, Args)]
pub(crate) struct Vacuum {
    /// How long to wait for a node that is away.
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration)]
    pub(crate) wait: Duration,

    #[command(flatten)]
    pub(crate) cluster: Cluster,
}
