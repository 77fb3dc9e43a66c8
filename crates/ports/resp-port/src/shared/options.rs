//! What a RESP port is configured with.

use std::sync::Arc;

use base::NodeId;
use port_common::access::Access;
use shard_api::board::UnsupportedRequests;

/// How a port treats keys that other nodes lead. A node has one port of each mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PortMode {
    /// Any client may send any key: the node forwards the request to the key's leader.
    Standalone,
    /// For cluster-aware clients: they are redirected to the node that leads the key's slot.
    Cluster,
}

impl PortMode {
    /// The name in replies to HELLO and INFO.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Standalone => "standalone",
            Self::Cluster => "cluster",
        }
    }
}

/// The configuration of one RESP port.
#[derive(Clone, Debug)]
pub struct Options {
    pub mode: PortMode,
    pub node: NodeId,
    pub access: Arc<Access>,
    pub tls: tls::Policy,
    /// The most bytes of one entry's field names and values together.
    pub entry_bytes_max: usize,
    pub connections_max: usize,
    /// The node's memory limit, which CONFIG GET calls `maxmemory`.
    pub memory_bytes: u64,
    /// The most unsent output of one connection; a connection with more is closed.
    pub output_bytes_max: usize,
    /// The names by which Sentinel's clients find the cluster, beside `mymaster`.
    pub sentinel_names: Vec<String>,
    pub unsupported: UnsupportedRequests,
    /// Whether a client whose SELECT was refused may use database 0 all the same.
    pub shares_database: bool,
}
