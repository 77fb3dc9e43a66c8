//! Looks up the name of a node. One name may stand for all nodes, so each connection begins with the next of its addresses.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::dns::Name;
use tonic::codegen::Service;

use crate::limits;

/// Clones share their turn.
#[derive(Clone, Default)]
pub(super) struct Resolver {
    lookups_count: Arc<AtomicUsize>,
}

impl Resolver {
    /// Opens TCP connections to the addresses that this resolver finds.
    pub(super) fn connector(&self) -> HttpConnector<Self> {
        let mut tcp = HttpConnector::new_with_resolver(self.clone());
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(limits::CONNECT_TIMEOUT));
        tcp
    }
}

impl Service<Name> for Resolver {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        let turn = self.lookups_count.fetch_add(1, Ordering::Relaxed);
        Box::pin(async move {
            let mut addresses = Vec::from_iter(tokio::net::lookup_host((name.as_str(), 0)).await?);
            // A name server that rotates its answers could otherwise undo this rotation.
            addresses.sort();
            let first = turn.checked_rem(addresses.len()).unwrap_or(0);
            addresses.rotate_left(first);
            Ok(addresses.into_iter())
        })
    }
}
