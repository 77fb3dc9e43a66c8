//! The arguments of `weir health`.

use std::time::Duration;

use clap::{Args, ValueEnum};

use super::{Tls, values};

#[derive(Args, Debug)]
pub(crate) struct Health {
    /// The node's HTTP address.
    #[arg(long, value_name = "HOST:PORT", env = "WEIR_HTTP", default_value = "127.0.0.1:6383")]
    pub(crate) http: String,
    /// What must hold.
    #[arg(long, value_enum, default_value_t = Check::Ready)]
    pub(crate) check: Check,
    /// Repeat the check until it passes, at most for this long, such as 90s or 10m.
    #[arg(long, value_name = "DURATION", value_parser = values::duration)]
    pub(crate) wait: Option<Duration>,
    /// How long the node may take for one reply, in seconds.
    #[arg(long, value_name = "SECONDS", env = "WEIR_TIMEOUT", default_value_t = 2)]
    pub(crate) timeout: u64,
    #[command(flatten)]
    pub(crate) tls: Tls,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Check {
    /// Every shard has a leader, and the node has caught up and has disk space.
    Ready,
    /// The node has caught up and reaches a majority, even if a shard has no leader.
    Node,
    /// Every shard keeps a majority if the node stops now.
    Stop,
}
