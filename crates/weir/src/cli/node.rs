//! The arguments of `weir node`.

use std::convert::Infallible;
use std::path::PathBuf;
use std::str::FromStr;

use clap::{ArgGroup, Args, Subcommand};

use super::connection::Cluster;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Add nodes, and wait until they have their share of the shards.
    ///
    /// `weir config add` writes a new node's files. Start it with an empty data directory, before
    /// or after this command. It is admitted once it and the members reach each other. After that,
    /// the cluster goes on if the command is interrupted; run it again to watch.
    Add(Add),
    /// Move a node's leaderships away, then the replicas that other nodes can take.
    ///
    /// The node still serves clients. It stays drained across restarts, until --undo.
    Drain(Drain),
    /// Move a node's replicas to the other nodes, and remove it.
    ///
    /// A running node then stops by itself. Its id is never used again.
    Remove(Remove),
    /// Replace a lost node by a new one, or with --living a running one.
    ///
    /// 1. Without --living: stop the old node for good.
    ///
    /// 2. Write the new node's files with `weir config add`. By hand: give it the next free id,
    ///    which `weir status` prints, and an empty `data_dir`. In the cluster.toml that it names,
    ///    replace the old node's id by the new one, or add a `[[node]]` if it has other addresses.
    ///
    /// 3. Start the new node with `weir server --config FILE`.
    ///
    /// 4. Run this command with --node and the address of a running node.
    ///
    /// Writes continue meanwhile. After an interruption, run the command again.
    ///
    /// A node by name that waits with an empty volume needs only `weir node replace NAME`.
    Replace(Replace),
    /// Set on how many nodes each shard is kept.
    Replicas(Replicas),
    /// Give the votes to the named nodes, and make all others standbys.
    ///
    /// Writes continue, and none is lost. The cluster goes on if the command is interrupted; run it
    /// again to watch. If the voters are lost, use `weir promote` instead.
    Switch(Switch),
    /// Prefer a zone for the leaders of all shards.
    ///
    /// Nodes in other zones lead only while none in this one can.
    Leaders(Leaders),
}

/// A member, as an operator names it.
#[derive(Clone, Debug)]
pub(crate) enum IdOrName {
    Id(u64),
    Name(String),
}

impl FromStr for IdOrName {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        Ok(text.parse().map_or_else(|_| Self::Name(text.to_owned()), Self::Id))
    }
}

#[derive(Debug, Args)]
pub(crate) struct Add {
    /// A new node's configuration file. May be repeated.
    #[arg(long, value_name = "FILE", required = true)]
    pub(crate) config: Vec<PathBuf>,
    /// Give the nodes every shard and no vote, as copies in another region.
    #[arg(long)]
    pub(crate) standby: bool,
    #[command(flatten)]
    pub(crate) cluster: Cluster,
}

#[derive(Debug, Args)]
pub(crate) struct Drain {
    /// The node's id or host name.
    pub(crate) id: IdOrName,
    /// Wait until everything has moved.
    #[arg(long)]
    pub(crate) wait: bool,
    /// Give the node its share again.
    #[arg(long)]
    pub(crate) undo: bool,
    #[command(flatten)]
    pub(crate) cluster: Cluster,
}

#[derive(Debug, Args)]
pub(crate) struct Remove {
    /// The node's id or host name.
    pub(crate) id: IdOrName,
    #[command(flatten)]
    pub(crate) cluster: Cluster,
}

#[derive(Debug, Args)]
pub(crate) struct Replace {
    /// The id or the host name of the old node.
    #[arg(value_name = "OLD")]
    pub(crate) old: IdOrName,
    /// The new node's configuration file. Not for nodes by name.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// The old node runs. It votes until the new one has its replicas, and then stops by itself.
    #[arg(long, requires = "config")]
    pub(crate) living: bool,
    #[command(flatten)]
    pub(crate) cluster: Cluster,
}

#[derive(Debug, Args)]
pub(crate) struct Replicas {
    /// An odd number. With 3 a shard survives the loss of one node, with 5 of two, with 1 of none.
    #[arg(value_name = "N")]
    pub(crate) count: u32,
    #[command(flatten)]
    pub(crate) cluster: Cluster,
}

#[derive(Debug, Args)]
pub(crate) struct Switch {
    /// The ids or host names of all nodes that are to vote, such as 4,5,6.
    #[arg(long, value_name = "NODES", value_delimiter = ',', num_args = 1.., required = true)]
    pub(crate) to: Vec<IdOrName>,
    /// Don't ask before leaving fewer voters.
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) cluster: Cluster,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("place").required(true))]
pub(crate) struct Leaders {
    /// The `node.zone` of the nodes that should lead.
    #[arg(long, group = "place")]
    pub(crate) zone: Option<String>,
    /// Prefer no zone, as in a new cluster.
    #[arg(long, group = "place")]
    anywhere: bool,
    #[command(flatten)]
    pub(crate) cluster: Cluster,
}
