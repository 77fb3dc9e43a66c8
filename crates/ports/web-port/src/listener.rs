//! Accepts the connections of the HTTP port, with or without TLS, and limits their number. Clients of
//! the API and the console never keep a health check or a scrape out.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;

use axum::Router;
use port_common::descriptors::{ConnectionKind, leaves_reserve};
use port_common::metrics::{self, Port};
use tls::{Policy, Protocol};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::connection::{self, Admission, Peer};
use super::limits::{CROWDED_SHARE, OPEN_TIMEOUT, SPARE_CONNECTIONS_MAX};

pub(super) struct Listener {
    listener: TcpListener,
    tls: Policy,
    router: Router,
    /// One permit for each regular connection, and for each further open response of one with HTTP/2.
    places: Arc<Semaphore>,
    connections_max: usize,
    /// The tasks of the spare connections, oldest first.
    spares: VecDeque<JoinHandle<()>>,
}

impl Listener {
    pub(super) fn new(
        listener: TcpListener,
        tls: Policy,
        router: Router,
        connections_max: usize,
    ) -> Self {
        let places = Arc::new(Semaphore::new(connections_max));
        Self { listener, tls, router, places, connections_max, spares: VecDeque::new() }
    }

    pub(super) async fn run(mut self) -> Infallible {
        loop {
            // axum pauses after an error before it retries.
            let (socket, address) = axum::serve::Listener::accept(&mut self.listener).await;
            let place = self.places.clone().try_acquire_owned().ok();
            if place.is_some() && leaves_reserve(&socket, ConnectionKind::Client) {
                let taken = self.connections_max - self.places.available_permits();
                let is_crowded = taken > self.connections_max / CROWDED_SHARE;
                let admission = if is_crowded { Admission::Crowded } else { Admission::Regular };
                let serving = self.serve(socket, Peer { address, admission });
                tokio::spawn(async move {
                    serving.await;
                    drop(place);
                });
            } else if leaves_reserve(&socket, ConnectionKind::Monitoring) {
                self.make_room_for_spare();
                let serving = self.serve(socket, Peer { address, admission: Admission::Spare });
                self.spares.push_back(tokio::spawn(serving));
            } else {
                metrics::observe_connection_refused(Port::Http);
            }
        }
    }

    /// Closes the oldest spare connection if all are taken. Health checks finish quickly, so the oldest
    /// connection most likely belongs to a client that sends nothing.
    fn make_room_for_spare(&mut self) {
        self.spares.retain(|task| !task.is_finished());
        if self.spares.len() >= SPARE_CONNECTIONS_MAX
            && let Some(oldest) = self.spares.pop_front()
        {
            oldest.abort();
        }
    }

    fn serve(&self, socket: TcpStream, peer: Peer) -> impl Future<Output = ()> + use<> {
        let tls = self.tls.clone();
        let router = self.router.clone();
        let places = self.places.clone();
        async move {
            let Ok(Ok(stream)) = timeout(OPEN_TIMEOUT, open(socket, &tls)).await else { return };
            if stream.is_http2() {
                // Boxed, so that it does not enlarge the tasks of all connections.
                Box::pin(connection::http2::serve(stream, peer, router, places)).await;
            } else {
                connection::serve(stream, peer, router).await;
            }
        }
    }
}

/// Waits for the client's first byte, and for the handshake if it begins one.
async fn open(socket: TcpStream, tls: &Policy) -> io::Result<tls::Stream> {
    // Events are small, and must not wait for each other.
    socket.set_nodelay(true)?;
    socket.peek(&mut [0]).await?;
    tls.accept(socket, Protocol::Http).await
}
