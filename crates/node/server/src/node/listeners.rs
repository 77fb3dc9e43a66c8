//! Binds the ports for clients and for HTTP. It accepts no connection.

use std::net::{SocketAddr, TcpListener};

use node_config::{Listen, Outside};

use crate::failure::ServerFailure;
use crate::ports;

/// The node's listeners. They are bound before any data is opened, so that a taken port is reported
/// at once.
pub(super) struct Listeners {
    pub(super) http: TcpListener,
    pub(super) clients: ClientListeners,
}

/// The listeners for clients.
pub(super) struct ClientListeners {
    pub(super) resp: TcpListener,
    pub(super) resp_cluster: TcpListener,
    pub(super) grpc: TcpListener,
    pub(super) outside: Outside<TcpListener>,
}

impl Listeners {
    pub(super) fn bind(listen: &Listen) -> Result<Self, ServerFailure> {
        Ok(Self {
            clients: ClientListeners {
                resp: ports::bind("resp", listen.resp)?,
                resp_cluster: ports::bind("resp_cluster", listen.resp_cluster)?,
                grpc: ports::bind("grpc", listen.grpc)?,
                outside: Outside {
                    resp: bind_optional("outside_resp", listen.outside.resp)?,
                    resp_cluster: bind_optional(
                        "outside_resp_cluster",
                        listen.outside.resp_cluster,
                    )?,
                    grpc: bind_optional("outside_grpc", listen.outside.grpc)?,
                },
            },
            http: ports::bind("http", listen.http)?,
        })
    }
}

fn bind_optional(
    name: &str,
    address: Option<SocketAddr>,
) -> Result<Option<TcpListener>, ServerFailure> {
    address.map(|address| ports::bind(name, address)).transpose()
}
