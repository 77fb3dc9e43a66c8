//! Single calls to a port for peers, outside of any link. Each has a connection of its own.

use std::net::SocketAddr;
use std::time::Duration;

use base::{NodeId, TimeoutScale};
use futures::TryFutureExt;
use hyper_util::rt::TokioIo;
use tls::{Credentials, Policy};
use tokio::time::timeout;
use tonic::transport::{Channel, Endpoint, Uri};

use super::names::Names;
use super::sockets;
use crate::error::DialError;

/// The largest message of a single call outside a link: enough for the addresses of the largest cluster.
pub(super) const CALL_BYTES_MAX: usize = 64 << 10;

/// What a call needs to reach a node.
#[derive(Clone, Copy)]
pub(super) struct Caller<'a> {
    pub(super) names: &'a Names,
    pub(super) tls: &'a Policy,
    pub(super) scale: TimeoutScale,
}

impl Caller<'_> {
    /// Makes a call at the first IP address of `address` that answers. A node with a certificate never
    /// calls without TLS, and demands a certificate that names `peer`.
    pub(super) async fn call<T, F: Future<Output = Result<T, DialError>>>(
        self,
        peer: NodeId,
        address: &str,
        limit: Duration,
        call: impl Fn(Channel) -> F,
    ) -> Result<T, DialError> {
        let calling = async {
            let mut last_error = DialError::TimedOut;
            for at in self.names.find(address).await? {
                match self.connect(peer, at).and_then(&call).await {
                    Ok(answer) => return Ok(answer),
                    Err(error) => last_error = error,
                }
            }
            Err(last_error)
        };
        timeout(self.scale.apply(limit), calling).await.unwrap_or(Err(DialError::TimedOut))
    }

    async fn connect(self, peer: NodeId, at: SocketAddr) -> Result<Channel, DialError> {
        let tls = self.tls.credentials().and_then(Credentials::connector);
        let scale = self.scale;
        let connector = tower::service_fn(move |_| {
            sockets::dial(peer, at, tls.clone(), scale).map_ok(TokioIo::new)
        });
        let endpoint = Endpoint::from(format!("http://{at}").parse::<Uri>()?);
        Ok(endpoint.connect_with_connector(connector).await?)
    }
}
