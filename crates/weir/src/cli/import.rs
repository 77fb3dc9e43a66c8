//! The arguments of `weir import`.

use std::path::PathBuf;

use clap::Args;

use super::connection::Login;

/// Copy streams, groups and pending entries from a running Redis, and verify that both sides are
/// equal.
///
/// The Redis is only read. After an interruption, the same command continues where it stopped.
/// Writes during the copy are not followed: stop the Redis's writers and consumers for the last run,
/// and start those of Weir after it.
///
/// If the cluster has another stream under one of the keys, or a copy that is ahead of the Redis,
/// the command changes nothing and names the key.
///
/// Exit code 1: the sides differ, or a server refused a request. Exit code 3: a server cannot be
/// reached, is overloaded or has a full disk; run the command again.
#[derive(Args, Debug)]
pub(crate) struct Import {
    /// The Redis to copy from.
    #[arg(value_name = "HOST:PORT")]
    pub(crate) from: String,
    /// The Redis port of a node of the cluster to copy to.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:6379")]
    pub(crate) to: String,
    /// Copy nothing, and list what the Redis's clients use that Weir would refuse: commands,
    /// databases, types and sizes. Needs no cluster. The exit code is 1 if there is any.
    #[arg(long)]
    pub(crate) check: bool,
    /// Also copy the strings whose keys match this pattern, such as 'session:*'. May be repeated.
    #[arg(long, value_name = "PATTERN")]
    pub(crate) strings: Vec<String>,
    /// Replace a string that has another value in the cluster, instead of stopping there.
    #[arg(long, requires = "strings")]
    pub(crate) replace_strings: bool,
    /// Also copy the hashes, sets, sorted sets and lists whose keys match this pattern, such as '*__queue'.
    /// May be repeated.
    #[arg(long, value_name = "PATTERN")]
    pub(crate) collections: Vec<String>,
    /// Replace a collection that has other elements in the cluster, instead of stopping there.
    #[arg(long, requires = "collections")]
    pub(crate) replace_collections: bool,
    /// Delete the entries and consumers of an earlier import that the Redis no longer has.
    #[arg(long)]
    pub(crate) prune: bool,
    /// Delete the strings in the cluster that match --strings and that the Redis lacks, whoever has
    /// written them. Without it, they are named.
    #[arg(long, requires = "strings")]
    pub(crate) prune_strings: bool,
    /// As --prune-strings, for the keys that match --collections.
    #[arg(long, requires = "collections")]
    pub(crate) prune_collections: bool,
    /// Print a line for each step instead of a progress bar.
    #[arg(long, short)]
    pub(crate) verbose: bool,
    #[command(flatten, next_help_heading = "Login at the Redis")]
    pub(crate) source: SourceLogin,
    #[command(flatten, next_help_heading = "Login at the cluster")]
    pub(crate) login: Login,
}

/// As [`Login`], but no environment variable applies: the cluster's password must not go to the
/// Redis.
#[derive(Args, Debug)]
pub(crate) struct SourceLogin {
    /// The user to act as [default: default].
    #[arg(long, value_name = "NAME")]
    pub(crate) from_user: Option<String>,
    /// A file with the user's password.
    #[arg(long, value_name = "FILE")]
    pub(crate) from_password_file: Option<PathBuf>,
    /// Connect with TLS, and trust the authorities in this file.
    #[arg(long, value_name = "FILE", group = "from_tls")]
    pub(crate) from_tls_ca: Option<PathBuf>,
    /// Connect with TLS, and accept only the certificate in this file, whoever has signed it and
    /// whatever it names.
    #[arg(long, value_name = "FILE", group = "from_tls")]
    pub(crate) from_tls_pin: Option<PathBuf>,
    /// A certificate for a Redis that asks for one.
    #[arg(long, value_name = "FILE", requires_all = ["from_tls", "from_tls_key"])]
    pub(crate) from_tls_cert: Option<PathBuf>,
    /// The key of --from-tls-cert.
    #[arg(long, value_name = "FILE", requires = "from_tls_cert")]
    pub(crate) from_tls_key: Option<PathBuf>,
}
