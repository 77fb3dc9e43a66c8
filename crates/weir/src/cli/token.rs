//! The arguments of `weir token`.

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};

use super::connection::{Cluster, Common};
use super::values::duration;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Issue(Issue),
    RevokeAll(RevokeAll),
}

/// Print a token that lets a browser read or append over HTTP for a while.
///
/// It never allows more than your user may do at the moment of its use.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("scope").required(true)), group(ArgGroup::new("rights").required(true).multiple(true)))]
pub(crate) struct Issue {
    /// The one stream that the token is for.
    #[arg(long, short, value_name = "KEY", group = "scope")]
    pub(crate) stream: Option<String>,
    /// Or all streams whose keys begin with this text.
    #[arg(long, value_name = "TEXT", group = "scope")]
    pub(crate) prefix: Option<String>,
    /// Allow its holder to read and follow.
    #[arg(long, group = "rights")]
    pub(crate) read: bool,
    /// Allow its holder to append.
    #[arg(long, group = "rights")]
    pub(crate) append: bool,
    /// The name of its holder, who has idempotency keys and a limit of open requests of their own [default: a random one].
    #[arg(long, value_name = "NAME")]
    pub(crate) subject: Option<String>,
    /// How long it lasts; at most 24h.
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "15m")]
    pub(crate) ttl: Duration,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// Make all tokens invalid, and end their open responses.
#[derive(Debug, Args)]
pub(crate) struct RevokeAll {
    #[command(flatten)]
    pub(crate) cluster: Cluster,
}
