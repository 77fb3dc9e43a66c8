//! File descriptors. Clients must leave some to the journal, the store and the peers: a node that
//! can't open files can't write, and would stop.

use std::os::fd::{AsFd, AsRawFd};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The number of file descriptors that client connections must leave free. The reserve is at most a quarter of
/// the process's limit.
const RESERVED: u64 = 256;

/// The kind of an incoming connection. It decides how many of the reserved file descriptors it may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionKind {
    Client,
    /// gRPC, which `weir status` and `weir backup` use. It may use a quarter of the reserve, so that
    /// Redis clients can't shut the operator out.
    Grpc,
    /// Metrics and health checks. They may use half of the reserve, so that a full node can still
    /// be monitored.
    Monitoring,
}

/// Raises the process's limit of open files to the maximum, and warns if it is too low for
/// `connections_max`.
pub fn raise(connections_max: usize) {
    let limits = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: limits.maximum, ..limits }) {
        tracing::warn!(%error, "cannot raise the limit of open files");
    }
    let allowed = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let available = allowed - reserved(allowed, ConnectionKind::Client);
    if available < connections_max as u64 {
        tracing::warn!(
            "limits.connections_max is {connections_max}, but this process may open only {allowed} \
             files: it accepts about {available} connections; raise its limit (`ulimit -Hn`, \
             LimitNOFILE=)"
        );
    }
}

/// Whether enough descriptors stay free beside this connection. The system assigns the lowest free
/// descriptor, so its number is a lower bound of those in use.
pub fn leaves_reserve(connection: &impl AsFd, kind: ConnectionKind) -> bool {
    let number = u64::try_from(connection.as_fd().as_raw_fd()).unwrap_or(0);
    let allowed = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    number < allowed - reserved(allowed, kind)
}

fn reserved(allowed: u64, kind: ConnectionKind) -> u64 {
    let reserved = RESERVED.min(allowed / 4);
    match kind {
        ConnectionKind::Client => reserved,
        ConnectionKind::Grpc => reserved - reserved / 4,
        ConnectionKind::Monitoring => reserved / 2,
    }
}
