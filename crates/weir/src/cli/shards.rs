//! The arguments of `weir shards`.

use clap::{Args, Subcommand, value_parser};

use super::connection::{Cluster, Common};

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List the shards with their slots, leaders, nodes and keys.
    #[command(visible_alias = "ls")]
    List(Common),
    Split(Split),
    LowerClock(LowerClock),
}

/// Set the clocks of shards back that a wrong clock has left ahead.
///
/// Correct the nodes' clocks first. Pending entries then count as delivered now, and retries are due
/// at once. Ids, expiries, pauses and schedules stay: the command lists their keys, also when it is
/// run again, and says what to do.
#[derive(Debug, Args)]
pub(crate) struct LowerClock {
    /// Only print the shards and the keys.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Don't ask first.
    #[arg(long, short)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) cluster: Cluster,
}

/// Split a shard while clients go on, and wait until the new shard works.
///
/// Each replica copies the keys of the upper slots on its own disk, and needs free space for them.
/// Then the shard is cut: clients see a short pause and no error. Afterwards MULTI, RENAME and COPY
/// need their keys in one shard. Shards cannot be merged again.
///
/// `weir shards split` halves the only shard of a cluster.
///
/// `weir shards split 2 --into 4` makes four equal shards of shard 2.
///
/// `weir shards split 2 --at 9000` gives slot 9000 and the higher ones of shard 2 to a new shard.
///
/// After an interruption the cluster finishes the split that is under way, but begins no further
/// one for --into. Look at `weir shards list` before you repeat the command: it watches a split
/// that is still under way, and otherwise splits the shard again.
#[derive(Debug, Args)]
pub(crate) struct Split {
    /// The shard's id. May be left out if the cluster has one shard.
    pub(crate) shard: Option<u32>,
    /// Make this many equal shards, by one split after another.
    #[arg(long, value_name = "N", default_value_t = 2)]
    #[arg(value_parser = value_parser!(u32).range(2..=256))]
    pub(crate) into: u32,
    /// The first slot of the new shard.
    #[arg(long, value_name = "SLOT", conflicts_with = "into")]
    pub(crate) at: Option<u32>,
    /// Cancel the split that is under way. This is possible until the shard is cut.
    #[arg(long, conflicts_with_all = ["into", "at"])]
    pub(crate) cancel: bool,
    #[command(flatten)]
    pub(crate) common: Common,
}
