//! The arguments of `weir stream`.

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use weir_client::EntryId;

use super::connection::Common;
use super::defaults;
use super::selection::Selection;
use super::values::{duration, position, size};

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Ls(List),
    Get(Get),
    Set(Set),
    Trim(Trim),
    Erase(Erase),
    Rm(Remove),
    Scheduled(Scheduled),
    Unschedule(Unschedule),
    /// Set retention and idle time for all streams under a key prefix.
    #[command(subcommand)]
    Defaults(defaults::Command),
}

/// List streams with their length, size and retention.
#[derive(Args, Debug)]
pub(crate) struct List {
    /// Only keys that begin with this.
    pub(crate) prefix: Option<String>,
    /// Show the shard of each stream, in place of its retention. JSON always has both.
    #[arg(long)]
    pub(crate) shards: bool,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// Print the entry with an id, as `weir read` does. The exit code is 1 if the stream has none.
#[derive(Args, Debug)]
pub(crate) struct Get {
    /// The stream's key.
    #[arg(long, short, value_name = "KEY")]
    pub(crate) stream: String,
    /// The id of the entry.
    #[arg(value_name = "ID")]
    pub(crate) id: EntryId,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// Delete a stream with its entries, groups and scheduled entries.
#[derive(Args, Debug)]
pub(crate) struct Remove {
    /// The stream's key.
    #[arg(long, short, value_name = "KEY")]
    pub(crate) stream: String,
    /// Don't ask.
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// Set the retention of a stream.
///
/// The cluster removes the oldest entries once any limit allows it. Limits that are
/// not named stay as they are, and 0 removes one. If entries go at once, the command says how many,
/// and at a terminal it asks first.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("limit").required(true).multiple(true))]
pub(crate) struct Set {
    /// The stream's key.
    #[arg(long, short, value_name = "KEY")]
    pub(crate) stream: String,
    /// Keep entries for this long, such as 7d.
    #[arg(long, value_name = "DURATION", group = "limit", value_parser = duration)]
    pub(crate) keep_for: Option<Duration>,
    /// Keep this size of the newest entries, such as 2GiB.
    #[arg(long, value_name = "SIZE", group = "limit", value_parser = size)]
    pub(crate) keep_bytes: Option<u64>,
    /// Keep this many of the newest entries.
    #[arg(long, value_name = "ENTRIES", group = "limit")]
    pub(crate) keep_newest: Option<u64>,
    /// Do not ask.
    #[arg(long, short)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// Remove the oldest entries of a stream now, also those that groups have yet to handle.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("keep").required(true))]
pub(crate) struct Trim {
    /// The stream's key.
    #[arg(long, short, value_name = "KEY")]
    pub(crate) stream: String,
    /// Keep this many of the newest entries.
    #[arg(long, value_name = "ENTRIES", group = "keep")]
    pub(crate) keep_newest: Option<u64>,
    /// Remove the entries before an id, an age such as 2h, or a time as for `weir read --from`.
    #[arg(long, value_name = "ID", group = "keep", value_parser = |text: &str| position(text, 0))]
    pub(crate) before: Option<EntryId>,
    /// Do not ask. Without a terminal, this is needed only to remove unfinished jobs.
    #[arg(long, short)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// Erase entries for good, with their results, dead letters and scheduled entries.
///
/// It takes ids, or the selection of `weir read`. It counts what matches, and asks. Unfinished jobs end as cancelled.
/// With --to, it erases no scheduled entries.
/// After a failure, run it again. The bytes stay on the nodes' disks until `weir vacuum`.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("which").required(true).multiple(true).args(Selection::ARGS))]
pub(crate) struct Erase {
    /// The stream's key.
    #[arg(long, short, value_name = "KEY")]
    pub(crate) stream: String,

    /// The ids of the entries.
    #[arg(value_name = "ID", group = "which", conflicts_with = "Selection")]
    pub(crate) ids: Vec<EntryId>,

    #[command(flatten)]
    pub(crate) selection: Selection,

    /// Also remove all results whose entries are gone, whoever they belong to.
    #[arg(long)]
    pub(crate) remove_unmatched_results: bool,

    /// Only count.
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Do not ask.
    #[arg(long, short)]
    pub(crate) yes: bool,

    #[command(flatten)]
    pub(crate) common: Common,
}

/// List the entries that `weir append --in` has scheduled, in the order in which they are due.
///
/// Prints one entry per line: its due time in UTC, its name, then its names and values.
#[derive(Args, Debug)]
pub(crate) struct Scheduled {
    /// The stream's key.
    #[arg(long, short, value_name = "KEY")]
    pub(crate) stream: String,
    /// List at most this many entries.
    #[arg(long, short = 'n', value_name = "ENTRIES")]
    pub(crate) limit: Option<usize>,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// Cancel scheduled entries.
///
/// Exit code 1: a name had no entry. It may have been due, and then it was appended.
#[derive(Args, Debug)]
pub(crate) struct Unschedule {
    /// The stream's key.
    #[arg(long, short, value_name = "KEY")]
    pub(crate) stream: String,
    /// The names of the entries.
    #[arg(value_name = "NAME", required = true)]
    pub(crate) names: Vec<String>,
    #[command(flatten)]
    pub(crate) common: Common,
}
