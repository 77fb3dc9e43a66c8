//! The command line's arguments. The doc comments are the help texts.

mod append;
pub(crate) mod archive;
pub(crate) mod backup;
mod bench;
mod connection;
pub(crate) mod defaults;
mod error;
pub(crate) mod group;
mod health;
pub(crate) mod help;
mod import;
pub(crate) mod node;
#[cfg(test)]
mod reference;
mod selection;
pub(crate) mod setup;
pub(crate) mod shards;
pub(crate) mod stream;
pub(crate) mod token;
pub(crate) mod user;
pub(crate) mod vacuum;
pub(crate) mod values;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use encoding_rs::Encoding;

pub(crate) use append::Quoting;
pub(crate) use bench::{Bench, Protocol};
pub(crate) use connection::{Cluster, Common, Login, Tls};
use error::ValueError;
pub(crate) use health::{Check, Health};
pub(crate) use import::{Import, SourceLogin};

/// Redis-style streams on a replicated cluster. A write is acknowledged when it is on disk on a
/// majority of the replicas.
///
/// Begin with `weir demo`, which kills a leader and shows that nothing is lost, or with `weir dev`,
/// which runs a cluster on this machine for redis-cli on port 6379, 6389 or 6399.
#[derive(Debug, Parser)]
#[command(name = "weir", version, max_term_width = 100)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Demonstrate failover: append an event log to three nodes, kill a leader, check that nothing
    /// is lost.
    Demo(Demo),
    Dev(Dev),
    Server(Server),
    /// Write the configuration files of a cluster's machines.
    #[command(subcommand)]
    Config(setup::ConfigCommand),
    /// Create certificates for TLS.
    #[command(subcommand)]
    Certs(setup::CertsCommand),
    Status(Status),
    Append(Append),
    Read(Read),
    /// List, trim and delete streams, set their retention and defaults, see their scheduled entries.
    #[command(subcommand)]
    Stream(stream::Command),
    /// Create, list, pause and delete consumer groups, set their policies, inspect and retry their entries.
    #[command(subcommand)]
    Group(group::Command),
    /// Add, list and remove users.
    #[command(subcommand)]
    User(user::Command),
    /// Issue and revoke the access tokens of browsers.
    #[command(subcommand)]
    Token(token::Command),
    /// Add, drain, remove and replace nodes.
    #[command(subcommand)]
    Node(node::Command),
    /// List the shards, and split one.
    #[command(subcommand)]
    Shards(shards::Command),
    /// Check the nodes' archives, and give up entries that every replica has lost.
    #[command(subcommand)]
    Archive(archive::Command),
    Vacuum(vacuum::Vacuum),
    Backup(backup::Backup),
    /// List, check and prune the backups in a bucket or another repository.
    #[command(subcommand)]
    Backups(backup::Command),
    Restore(backup::Restore),
    Import(Import),
    Upgrade(Upgrade),
    Bench(Bench),
    /// Check every checksum and reference in the data of a stopped node.
    ///
    /// It changes no data. A damaged file of the archive gets an empty file beside it, which makes
    /// the node repair it at its next start.
    Verify(Verify),
    Repair(Repair),
    Promote(Promote),
    Unfence(Unfence),
    /// Exit with 0 if a node is ready, or safe to stop: for health checks and rolling restarts.
    Health(Health),
    /// Print a completion script for a shell, for example `weir completions bash`.
    Completions(Completions),
    /// Print the version.
    Version,
}

#[derive(Args, Debug)]
pub(crate) struct Demo {
    /// The git repository whose history becomes the event log [default: that of the current
    /// directory, or a generated log if there is none].
    #[arg(long, value_name = "DIR")]
    pub(crate) from: Option<PathBuf>,
    /// The first port. If its range is in use, the demo takes another one.
    #[arg(long, value_name = "PORT", default_value_t = 6379)]
    pub(crate) base_port: u16,
}

/// Run a cluster on this machine, on loopback addresses.
///
/// Writes cluster.toml and node-N.toml into DIR, unless they exist, and starts a process for each
/// node. Prints the addresses of the nodes and their console, and `ready` when every shard accepts writes. Ctrl-C stops all
/// nodes. A node that dies stays down; start it again with `weir server --config DIR/node-N.toml`.
#[derive(Args, Debug)]
pub(crate) struct Dev {
    /// The number of nodes [default: 3, or the number in DIR].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=9))]
    pub(crate) nodes: Option<u16>,
    /// The first port of node 1. Node i uses the ten ports from PORT + 10 x (i - 1) on [default:
    /// 6379, or the ports in DIR].
    #[arg(long, value_name = "PORT")]
    pub(crate) base_port: Option<u16>,
    /// The directory for configuration, data and logs.
    #[arg(long, value_name = "DIR", default_value = "weir-data")]
    pub(crate) data_dir: PathBuf,
    /// For tests: one node by default, on free ports, in a small directory that is removed at the end.
    #[arg(long, conflicts_with_all = ["data_dir", "base_port"])]
    pub(crate) temporary: bool,
    /// Stop when the process with this id ends. The libraries' test helpers set this.
    #[arg(long, value_name = "PID", hide = true)]
    pub(crate) parent: Option<i32>,
    /// Restart a node when it dies.
    #[arg(long)]
    pub(crate) restart: bool,
    /// Fill the cluster with live traffic to look at: orders, workers, retries and dead letters.
    #[arg(long)]
    pub(crate) sample: bool,
    /// When the cluster is ready, print a line of JSON instead of a table.
    #[arg(long)]
    pub(crate) json: bool,
}

/// Make a stopped node a new cluster of its own, after a majority was lost for good.
///
/// The node needs a replica of every shard. The command shows how recent each is and what may be
/// lost, and asks. It copies no history, and can be repeated if it is interrupted.
///
/// The other nodes can never join the new cluster. If a majority of them returns, it serves clients
/// again, unless you pass --fence. One of --fence and --drill is needed. Run this as the user who runs the node.
#[derive(Args, Debug)]
pub(crate) struct Promote {
    /// The node's configuration file.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// Declare the old cluster replaced: its nodes refuse writes as soon as they reach this one.
    /// Refused while a majority of them answers.
    #[arg(long)]
    pub(crate) fence: bool,
    /// Let the old cluster go on, so that both accept writes. Keep its clients away from this node.
    #[arg(long, conflicts_with = "fence")]
    pub(crate) drill: bool,
    /// Where a copy of the store is kept meanwhile [default: the temporary directory].
    #[arg(long, value_name = "DIR")]
    pub(crate) scratch: Option<PathBuf>,
    /// Don't ask.
    #[arg(long)]
    pub(crate) yes: bool,
}

/// Let a cluster accept writes again, after `weir promote --fence` has declared it replaced.
///
/// The fence is lifted for good, on all nodes: one node tells the others. If the promoted cluster
/// still runs, both then accept writes.
#[derive(Args, Debug)]
pub(crate) struct Unfence {
    /// The configuration file of a stopped node. At the promoted node, this withdraws a fence that has
    /// not arrived yet. Without this option, it asks a running node.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) cluster: Cluster,
}

/// Run one node.
///
/// On SIGTERM the node hands its leaderships over, finishes running requests, syncs its data and
/// exits with 0.
///
/// Exit code 1: the configuration is invalid. Exit code 2: data is damaged or missing. The last
/// line says whether to restart the node, which then gets the data from its peers, or to replace
/// it. Exit code 3: the machine has a problem (port, lock, permission, full disk, failed sync). Fix
/// it, then restart the node.
///
/// The environment variable WEIR_SECTION__KEY overrides a key of the configuration files.
#[derive(Args, Debug)]
pub(crate) struct Server {
    /// The node's configuration file, which names that of the cluster.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// Stop when the process with this id ends. `weir dev` sets this.
    #[arg(long, value_name = "PID", hide = true)]
    pub(crate) parent: Option<i32>,
}

/// Show nodes, shards and leaders.
///
/// Each node reports its own replicas. `applied` and `synced` are indices in a shard's log: the
/// last entry applied to the replica's state, and the last one on its disk. `behind` is the number
/// of entries that the replica lacks. Replicas with the same `applied` index must have the same
/// state hash.
#[derive(Args, Debug)]
pub(crate) struct Status {
    #[command(flatten)]
    pub(crate) cluster: Cluster,
    /// Print a line of JSON.
    #[arg(long)]
    pub(crate) json: bool,
}

/// Append entries to a stream, from the arguments or from stdin.
///
/// `weir append --stream orders item 7 colour red` appends one entry and prints its id. Without
/// names and values, each line of stdin becomes an entry with one field. With --csv the first line
/// has the fields' names. With --json each object becomes an entry; the input is one object per
/// line, objects over several lines, or a list of objects:
///
/// {"item": 7, "photo": {"base64": "/9j/4A=="}}
///
/// A field whose value is null is left out.
///
/// The output of `weir read --json` is valid input: {"id": "5-1", "fields": {"item": "7"}} or, if
/// names repeat or are not text, {"fields": [["item", "7"], ["item", "8"]]}. With --keep-ids an
/// entry keeps its "id". The input may be UTF-16 if it begins with a byte-order mark.
///
/// With --in or --at an entry waits beside its stream until it is due: see `weir stream scheduled`.
/// With --atomic the whole input is appended in one step, or nothing is.
///
/// A file is checked before the first append, so an invalid line changes nothing. In a pipe, the first invalid line ends the
/// input. The error names the line, and says how to go on without duplicates. So does Ctrl-C.
///
/// Exit code 3: no node answered, a
/// limit was reached, or some entries may or may not have been appended. The error names their
/// lines.
#[derive(Args, Clone, Debug)]
pub(crate) struct Append {
    #[command(flatten)]
    pub(crate) cluster: Cluster,
    /// The stream's key.
    #[arg(long, short, value_name = "KEY")]
    pub(crate) stream: String,
    /// Read JSON objects.
    #[arg(long, conflicts_with_all = ["fields", "field"])]
    pub(crate) json: bool,
    /// Read a table with a header, separated by commas, semicolons or tabs.
    #[arg(long, conflicts_with_all = ["fields", "field", "json"])]
    pub(crate) csv: bool,
    /// The separator of the columns, a character or `tab` [default: detected from the header].
    #[arg(long, value_name = "CHARACTER", requires = "csv", value_parser = separator)]
    pub(crate) separator: Option<u8>,
    /// The line of the table's header. The lines above it, such as a title, are skipped.
    #[arg(long, value_name = "LINE", requires = "csv", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) header_line: Option<u64>,
    /// What a double quote at the start of a value means [default: csv, but a quoted value with both a tab and a line end
    /// is refused in tab-separated text].
    #[arg(long, value_name = "MEANING", requires = "csv")]
    pub(crate) quotes: Option<Quoting>,
    /// Skip the first entries of the input, to go on after a load that has stopped.
    #[arg(
        long,
        value_name = "ENTRIES",
        default_value_t = 0,
        hide_default_value = true,
        conflicts_with = "fields"
    )]
    pub(crate) skip: u64,
    /// The encoding of input that is not Unicode, for example windows-1252.
    #[arg(long, value_name = "NAME", conflicts_with = "fields", value_parser = encoding)]
    pub(crate) encoding: Option<&'static Encoding>,
    /// The name of the field for a line of text.
    #[arg(long, value_name = "NAME", default_value = "line", conflicts_with = "fields")]
    pub(crate) field: String,
    /// Keep the ids in the JSON input. Each must be greater than the stream's last id, unless the stream has
    /// that very entry. So a second run goes on where the first has stopped.
    #[arg(long, requires = "json")]
    pub(crate) keep_ids: bool,
    /// Print the id of every entry, in the order of the input.
    #[arg(long)]
    pub(crate) ids: bool,
    /// Keep about this many of the newest entries and remove older ones, also unfinished jobs. `weir stream set` spares those.
    #[arg(long, value_name = "ENTRIES")]
    pub(crate) keep_newest: Option<u64>,
    #[command(flatten)]
    pub(crate) later: append::Later,
    #[command(flatten)]
    pub(crate) together: append::Together,
    /// Names and values alternately.
    #[arg(value_name = "NAME VALUE")]
    pub(crate) fields: Vec<String>,
}

fn separator(text: &str) -> Result<u8, ValueError> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        [byte] if byte.is_ascii() && !matches!(byte, b'"' | b'\r' | b'\n') => Ok(*byte),
        _ => Err(ValueError::Separator),
    }
}

fn encoding(name: &str) -> Result<&'static Encoding, ValueError> {
    Encoding::for_label(name.as_bytes()).ok_or(ValueError::Encoding)
}

/// Read the entries of a stream.
///
/// Prints one entry per line: its id, then names and values. With --json each line is an object
/// that `weir append --json` can read. With --field each line is the value of that field.
#[derive(Args, Debug)]
pub(crate) struct Read {
    #[command(flatten)]
    pub(crate) cluster: Cluster,
    /// The stream's key.
    #[arg(long, short, value_name = "KEY")]
    pub(crate) stream: String,
    /// Start here, inclusive: an id, milliseconds alone, an age such as 2h, `yesterday`, or a time such as
    /// '2026-01-31 12:00', which is UTC unless it has an offset or a zone such as Europe/Berlin.
    #[arg(long, value_name = "ID")]
    pub(crate) from: Option<String>,
    /// End here, inclusive. It takes the same forms as --from, and a bare day means its end.
    #[arg(long, value_name = "ID")]
    pub(crate) to: Option<String>,
    /// Print only the entries that contain this text, ignoring ASCII case, or that have the field NAME=VALUE.
    #[arg(long = "where", value_name = "TEXT", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) filter: Option<String>,
    /// Print only the entries with exactly the field NAME=VALUE, or with any field NAME.
    #[arg(long, value_name = "FIELD", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) having: Option<String>,
    /// Read at most this many entries.
    #[arg(long, short = 'n', value_name = "ENTRIES")]
    pub(crate) limit: Option<u64>,
    /// Read from the newest entry to the oldest.
    #[arg(long)]
    pub(crate) reverse: bool,
    /// Then wait for new entries, and print them as they are appended.
    #[arg(long, short, conflicts_with_all = ["to", "reverse"])]
    pub(crate) follow: bool,
    /// With --follow: end after the first entry with exactly NAME=VALUE, or whose NAME is not false or 0.
    #[arg(long, value_name = "FIELD", requires = "follow", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) until: Option<String>,
    /// Go on if entries after the id in --from were trimmed, or the stream was deleted. By default that is an error.
    #[arg(long)]
    pub(crate) allow_gaps: bool,
    /// Print lines of JSON. UTF-8 text becomes a string, other bytes become {"base64": "..."}.
    #[arg(long)]
    pub(crate) json: bool,
    /// Print only this field's value, unescaped. Entries without the field are skipped.
    #[arg(long, value_name = "NAME", conflicts_with = "json")]
    pub(crate) field: Option<String>,
}

/// Finish the upgrade to a new version.
///
/// First install the new version on one node after another, and wait each time until `weir status`
/// reports all nodes ready. Until you finish the upgrade, you can return to the old version in the
/// same way.
#[derive(Args, Debug)]
pub(crate) struct Upgrade {
    #[command(subcommand)]
    pub(crate) command: UpgradeCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum UpgradeCommand {
    Finish(Finish),
}

/// Enable the new version's features after every node runs it.
///
/// Afterwards no node can return to an earlier version. The command fails while a node runs an
/// earlier version or does not answer. It may be repeated.
#[derive(Args, Debug)]
pub(crate) struct Finish {
    #[command(flatten)]
    pub(crate) cluster: Cluster,
}

#[derive(Args, Debug)]
pub(crate) struct Verify {
    /// The data directory of a stopped node.
    #[arg(value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// The directory for a temporary copy of the store [default: the system's directory for
    /// temporary files].
    #[arg(long, value_name = "DIR")]
    pub(crate) scratch: Option<PathBuf>,
}

/// Repair the damaged journal of a stopped node from the journals of the other nodes.
///
/// Use this only if so many nodes are damaged that no majority is left. Otherwise use `weir node
/// replace`.
///
/// 1. Stop all nodes.
///
/// 2. Copy the data directories of the other nodes to this machine; `identity`, `witness` and
///    `journal` of each are enough.
///
/// 3. Run this command with a --from for each of them. Repeat it for every damaged node.
///
/// 4. Start the nodes.
///
/// The journal is restored exactly. If a damaged part is intact in no directory, the command names
/// it, changes nothing and exits with 2.
#[derive(Args, Debug)]
pub(crate) struct Repair {
    /// The data directory of the damaged node, which must be stopped.
    #[arg(value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// The data directory of another node, or a copy of it. It is not changed.
    #[arg(long, value_name = "DIR", required = true)]
    pub(crate) from: Vec<PathBuf>,
}

#[derive(Args, Debug)]
pub(crate) struct Completions {
    /// The shell.
    #[arg(value_name = "SHELL")]
    pub(crate) shell: clap_complete::Shell,
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn claps_own_checks_pass() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_command_has_a_help_text() {
        for command in Cli::command().get_subcommands() {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            assert!(about.len() > 10, "{}: {about}", command.get_name());
        }
    }
}
