//! `ServerFailure`: why `weir server` does not run, grouped by who must act. Scripts rely on the exit
//! codes.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use node_config::ConfigError;
use tokio::task::JoinError;

const CONFIG_EXIT_CODE: u8 = 1;
pub(crate) const MACHINE_EXIT_CODE: u8 = 3;

/// Why a node cannot start or must end. The text is one line that tells what to do.
#[derive(Debug, thiserror::Error)]
pub enum ServerFailure {
    /// The configuration is invalid: correct the file.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The node's shards cannot start or go on. Their error says who must act.
    #[error(transparent)]
    Shards(#[from] shard_api::NodeError),
    #[error(transparent)]
    Machine(#[from] MachineError),
}

impl ServerFailure {
    /// The exit code of the process.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Config(_) => CONFIG_EXIT_CODE,
            Self::Shards(failure) => failure.exit_code(),
            Self::Machine(_) => MACHINE_EXIT_CODE,
        }
    }

    /// The operating system has refused an action, such as "start a thread".
    pub(crate) fn cannot(action: &'static str, source: io::Error) -> Self {
        MachineError::Refused { action, source }.into()
    }
}

/// The machine has a problem: fix it, then restart the node.
#[derive(Debug, thiserror::Error)]
pub enum MachineError {
    /// The address of the setting `listen.NAME` cannot be bound. `reason` explains `source`.
    #[error("listen.{name}: {address}: {reason}")]
    Bind { name: String, address: SocketAddr, reason: String, source: io::Error },
    #[error("cannot {action}: {source}")]
    Refused { action: &'static str, source: io::Error },
    #[error("log.audit_file: cannot open {path}: {source}")]
    AuditFile { path: PathBuf, source: io::Error },
    #[error("gRPC ended: {0}")]
    GrpcEnded(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("a server for clients has ended; restart the node")]
    ClientPortEnded,
    #[error("a server for clients has failed: {0}; restart the node")]
    ClientPortPanicked(#[source] JoinError),
    /// `parts` names the parts of the node that did not stop in time.
    #[error(
        "{data_dir}: stopped without waiting for parts that hang: {parts}; all acknowledged writes \
         are on disk, but check that disk"
    )]
    Hung { data_dir: PathBuf, parts: String },
}
