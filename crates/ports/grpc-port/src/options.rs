//! The settings of the gRPC port.

use std::sync::Arc;

use port_common::access::Access;

/// The settings of a gRPC listener.
#[derive(Clone)]
pub struct Options {
    /// The largest entry: names and values together, in bytes. The RESP port counts the same way.
    pub entry_bytes_max: usize,
    /// The most concurrent connections. Further ones are closed at once.
    pub connections_max: usize,
    pub access: Arc<Access>,
    pub tls: tls::Policy,
    /// The node from whose replicas backups are read. With `None`, backup calls are refused.
    pub node: Option<Arc<dyn shard_api::Management>>,
}
