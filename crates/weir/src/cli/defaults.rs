//! The arguments of `weir stream defaults`.

use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};

use super::connection::Common;
use super::values::{duration, size};

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List the prefixes with their defaults.
    Ls(Common),
    Set(Set),
    Rm(Remove),
}

/// Set the retention of all streams whose keys have a prefix, and when idle ones are deleted.
///
/// The longest prefix of a key counts, and a stream's own retention replaces the default one. Limits
/// that are not named stay as they are, and 0 removes one. The limits also apply to the streams that
/// exist, so the command asks before it tightens one.
#[derive(Args, Debug)]
pub(crate) struct Set {
    #[command(flatten)]
    pub(crate) target: Target,
    #[command(flatten)]
    pub(crate) limits: Limits,
    #[command(flatten)]
    pub(crate) common: Common,
}

#[derive(Args, Debug)]
#[group(required = true)]
pub(crate) struct Limits {
    /// Keep entries for this long, such as 7d.
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) keep_for: Option<Duration>,
    /// Keep this size of the newest entries of each stream, such as 2GiB.
    #[arg(long, value_name = "SIZE", value_parser = size)]
    pub(crate) keep_bytes: Option<u64>,
    /// Keep this many of the newest entries of each stream.
    #[arg(long, value_name = "ENTRIES")]
    pub(crate) keep_newest: Option<u64>,
    /// Delete a stream after this long without an append, such as 30d.
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) idle: Option<Duration>,
}

/// Remove the defaults of a prefix.
///
/// The defaults of a shorter prefix then apply to its streams. The command asks first if they are tighter.
#[derive(Args, Debug)]
pub(crate) struct Remove {
    #[command(flatten)]
    pub(crate) target: Target,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// The prefix whose defaults change.
#[derive(Args, Debug)]
pub(crate) struct Target {
    /// The beginning of the keys, such as chat:
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) prefix: String,
    /// Do not ask, even if the change can remove entries or streams.
    #[arg(long, short)]
    pub(crate) yes: bool,
}
