//! The arguments of `weir user`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};

use super::connection::{Cluster, Common};
use super::error::ValueError;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Add a user, and print its password.
    ///
    /// In a pattern, `*` stands for any text; quote it for the shell. Redis's ACL SETUSER can
    /// express more.
    Add(Add),
    /// List the users and their rules.
    Ls(Common),
    /// Remove a user, and close its connections.
    Rm(Remove),
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("rights").required(true).multiple(true)))]
pub(crate) struct Add {
    /// The new user's name.
    #[arg(value_parser = name)]
    pub(crate) name: String,
    /// Allow it only to look at these keys: their entries, groups and jobs. May be repeated.
    #[arg(long, value_name = "PATTERN", group = "rights", value_parser = pattern)]
    pub(crate) view: Vec<String>,
    /// Allow it to read these keys, also as a consumer: it may create groups, and take, acknowledge, give
    /// back and cancel their jobs. May be repeated.
    #[arg(long, value_name = "PATTERN", group = "rights", value_parser = pattern)]
    pub(crate) read: Vec<String>,
    /// Allow it to append to these keys, and to change and delete them. A worker that declares its group
    /// needs this for its stream and for `{STREAM}:dead`. May be repeated.
    #[arg(long, value_name = "PATTERN", group = "rights", value_parser = pattern)]
    pub(crate) write: Vec<String>,
    /// Allow it to publish and subscribe on these channels. May be repeated.
    #[arg(long, value_name = "PATTERN", group = "rights", value_parser = pattern)]
    pub(crate) channel: Vec<String>,
    /// Allow it only /metrics, INFO and `weir status`.
    #[arg(long, group = "rights", conflicts_with_all = ["view", "read", "write", "channel", "admin"])]
    pub(crate) monitoring: bool,
    /// Allow it everything, also to change users and nodes.
    #[arg(long, group = "rights", conflicts_with_all = ["view", "read", "write", "channel"])]
    pub(crate) admin: bool,
    /// A file with the new user's password [default: a random password].
    #[arg(long, value_name = "FILE")]
    pub(crate) new_password_file: Option<PathBuf>,
    /// If the user exists, replace its rights and its password.
    #[arg(long)]
    pub(crate) replace: bool,
    /// When nobody can log in: ask the node that runs in this data directory, without a password.
    /// Needs write access to the directory.
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) cluster: Cluster,
}

#[derive(Debug, Args)]
pub(crate) struct Remove {
    /// The user's name.
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) cluster: Cluster,
}

/// In gRPC and HTTP, a colon ends the user's name (RFC 7617).
fn name(text: &str) -> Result<String, ValueError> {
    if text.is_empty() || text.contains(':') || text.contains(char::is_whitespace) {
        return Err(ValueError::UserName);
    }
    Ok(text.to_owned())
}

fn pattern(text: &str) -> Result<String, ValueError> {
    if text.is_empty() || text.contains(char::is_whitespace) {
        return Err(ValueError::Pattern);
    }
    Ok(text.to_owned())
}
