//! The arguments with which a command reaches a cluster, authenticates and encrypts.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use weir_client::{DEV_NODES, addresses_in};

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Login {
    /// The user to act as [default: default].
    #[arg(long, value_name = "NAME", env = "WEIR_USER")]
    pub(crate) user: Option<String>,
    /// A file with the user's password.
    #[arg(long, value_name = "FILE", env = "WEIR_PASSWORD_FILE")]
    pub(crate) password_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) tls: Tls,
}

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Tls {
    /// Connect with TLS, and trust the authorities in this file.
    #[arg(long = "tls-ca", value_name = "FILE", env = "WEIR_TLS_CA")]
    pub(crate) authorities: Option<PathBuf>,
    /// A certificate for nodes that ask for one.
    #[arg(long = "tls-cert", value_name = "FILE", env = "WEIR_TLS_CERT")]
    #[arg(requires_all = ["authorities", "private_key"])]
    pub(crate) certificate: Option<PathBuf>,
    /// The key of --tls-cert.
    #[arg(long = "tls-key", value_name = "FILE", env = "WEIR_TLS_KEY", requires = "certificate")]
    pub(crate) private_key: Option<PathBuf>,
}

/// The arguments of every command that connects to a cluster.
#[derive(Args, Clone, Debug)]
pub(crate) struct Cluster {
    /// A node's gRPC address. Name several nodes, separated by commas, to continue when one fails
    /// [default: 127.0.0.1:6381, or else the other two nodes of `weir dev`].
    #[arg(long = "node", value_name = "HOST:PORT", env = "WEIR_NODE")]
    pub(crate) node_lists: Vec<String>,
    #[command(flatten)]
    pub(crate) login: Login,
    /// The timeout in seconds, retries included.
    #[arg(long, value_name = "SECONDS", env = "WEIR_TIMEOUT", default_value_t = 15)]
    pub(crate) timeout: u64,
}

impl Cluster {
    /// The addresses that the user has named.
    pub(crate) fn nodes(&self) -> Vec<String> {
        self.node_lists.iter().flat_map(|list| addresses_in(list)).collect()
    }

    /// The addresses to try, in order.
    pub(crate) fn addresses(&self) -> Vec<String> {
        let named = self.nodes();
        if named.is_empty() { addresses_in(DEV_NODES) } else { named }
    }

    /// The timeout of a call.
    pub(crate) fn limit(&self) -> Duration {
        Duration::from_secs(self.timeout.max(1))
    }
}

/// The arguments of commands that connect to a cluster and print a table or lines of JSON.
#[derive(Args, Debug)]
#[command(next_display_order = 100)]
pub(crate) struct Common {
    #[command(flatten)]
    pub(crate) cluster: Cluster,
    /// Print a line of JSON for each result.
    #[arg(long)]
    pub(crate) json: bool,
}
