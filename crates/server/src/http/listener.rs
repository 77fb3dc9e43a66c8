//! Accepts the connections of the HTTP port, with or without TLS.

use std::net::SocketAddr;
use std::time::Duration;

use axum::extract::connect_info::Connected;
use axum::serve::IncomingStream;
use tls::{Policy, Protocol};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::descriptors::{ConnectionKind, leaves_reserve};

/// How long a client of a port with a certificate may take for its first byte and the handshake.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// A listener that closes new connections when the process runs out of file descriptors.
pub(super) struct Listener {
    listener: TcpListener,
    tls: Policy,
    handshakes: JoinSet<std::io::Result<(tls::Stream, SocketAddr)>>,
}

impl Listener {
    pub(super) fn new(listener: TcpListener, tls: Policy) -> Self {
        Self { listener, tls, handshakes: JoinSet::new() }
    }
}

impl axum::serve::Listener for Listener {
    type Io = tls::Stream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (tls::Stream, SocketAddr) {
        loop {
            let (socket, from) = tokio::select! {
                // axum pauses after an error before it retries.
                accepted = axum::serve::Listener::accept(&mut self.listener) => accepted,
                Some(ended) = self.handshakes.join_next() => match ended {
                    Ok(Ok(opened)) => return opened,
                    _ => continue,
                },
            };
            if leaves_reserve(&socket, ConnectionKind::Monitoring) {
                // Events are small, and must not wait for each other.
                drop(socket.set_nodelay(true));
                let tls = self.tls.clone();
                self.handshakes.spawn(async move {
                    let opened =
                        tokio::time::timeout(OPEN_TIMEOUT, tls.accept(socket, Protocol::Http));
                    Ok((opened.await??, from))
                });
            }
        }
    }

    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

/// The address of a request's client.
#[derive(Clone)]
pub(super) struct Peer(pub(super) SocketAddr);

impl Connected<IncomingStream<'_, Listener>> for Peer {
    fn connect_info(stream: IncomingStream<'_, Listener>) -> Self {
        Self(*stream.remote_addr())
    }
}
