//! Accepts connections on a RESP port and runs a task for each, on the node's threads in turn.

use std::io::{self, ErrorKind, Write};
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use base::Clock;
use port_common::descriptors::{ConnectionKind, leaves_reserve};
use port_common::metrics;
use port_common::shards::PortShards;
use port_common::threads::Threads;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::{Connection, Ended};
use crate::connection::socket::{Socket, keep_alive};
use crate::limits;
use crate::session::ClientState;
use crate::shared::clients::Client;
use crate::shared::counters::Stats;
use crate::shared::options::{Options, PortMode};
use crate::shared::port::PortState;
use crate::shared::sentinel::failover;
use crate::shared::shedding::follow_subscribers;
use crate::table::rows;

/// One RESP port.
pub struct Service {
    listener: TcpListener,
    port: Arc<PortState>,
    threads: Threads,
}

impl Service {
    /// Opens a node's first port on a listening socket. Must be called inside a tokio runtime.
    pub fn new(
        listener: std::net::TcpListener,
        options: Options,
        shards: Arc<PortShards>,
        clock: Arc<dyn Clock>,
    ) -> io::Result<Self> {
        let (listener, address) = register(listener)?;
        let port = Handle::open(options, address, shards, clock).port;
        Ok(Self { listener, port, threads: Threads::default() })
    }

    /// Opens another port of the same node, which shares clients, channels, settings and statistics
    /// with the first.
    pub fn beside(
        first: &Handle,
        listener: std::net::TcpListener,
        options: Options,
    ) -> io::Result<Self> {
        let (listener, address) = register(listener)?;
        let port = Arc::new(first.port.beside(options, address));
        Ok(Self { listener, port, threads: Threads::default() })
    }

    /// Replaces the port's view of the shards, for example by one with other node addresses.
    #[must_use]
    pub fn with_shards(self, shards: Arc<PortShards>) -> Self {
        Self { port: Arc::new(PortState { shards, ..PortState::clone(&self.port) }), ..self }
    }

    /// Spreads the port's connections over these threads.
    #[must_use]
    pub fn on_threads(self, threads: Threads) -> Self {
        Self { threads, ..self }
    }

    /// A handle that stays usable while the port runs.
    pub fn handle(&self) -> Handle {
        Handle { port: Arc::clone(&self.port) }
    }

    /// Accepts connections until `stop` is cancelled, then waits until every connection has
    /// drained.
    pub async fn run(self, stop: CancellationToken) {
        let connections = TaskTracker::new();
        let access = &self.port.options.access;
        let mut revision = access.revision();
        let mut announcing = pin!(failover::announce(&self.port));
        let mut shedding = pin!(follow_subscribers(&self.port.shards, &self.port.clients));
        let is_sentinel = self.port.options.mode == PortMode::Standalone;
        loop {
            // Clients that connected before the stop are still served.
            tokio::select! {
                biased;
                () = access.newer_than(revision) => {
                    revision = access.revision();
                    self.port.clients.wake_all();
                }
                () = access.lapsed() => self.port.clients.wake_all(),
                () = &mut announcing, if is_sentinel => {}
                never = &mut shedding => match never {},
                accepted = self.listener.accept() => match accepted {
                    Ok((stream, address)) => {
                        self.serve(stream, address, &connections, stop.clone());
                    }
                    Err(error) => self.handle_accept_error(&error).await,
                },
                () = stop.cancelled() => break,
            }
        }
        drop(self.listener);
        connections.close();
        connections.wait().await;
    }

    fn serve(
        &self,
        stream: TcpStream,
        address: SocketAddr,
        connections: &TaskTracker,
        stop: CancellationToken,
    ) {
        let port = Arc::clone(&self.port);
        if !port.has_room_for_client() || !leaves_reserve(&stream, ConnectionKind::Client) {
            port.counters.connections_refused.add(1);
            metrics::observe_connection_refused(metrics::Port::Resp);
            refuse(stream);
            return;
        }
        // Replies are batched before they are written, so Nagle's algorithm would only delay them.
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(client = %address, %error, "cannot set TCP_NODELAY");
        }
        if let Err(error) = keep_alive(&stream) {
            tracing::debug!(client = %address, %error, "cannot set TCP keepalive");
        }
        let local_address = stream.local_addr().unwrap_or(port.address);
        let tls = port.options.tls.clone();
        // Boxed, so that it is no part of the connection's task afterwards.
        let opening = Box::pin(async move {
            // The socket's events must come to the thread that serves it.
            let stream = TcpStream::from_std(stream.into_std()?)?;
            tls.accept(stream, tls::Protocol::Resp).await
        });
        let serving = Handle { port }.serve_when_open(opening, address, local_address, stop);
        connections.spawn_on(serving, &self.threads.next());
    }

    /// Keeps the port open: in Redis, an error on one connection could stop all accepting
    /// (CVE-2025-48367).
    async fn handle_accept_error(&self, error: &io::Error) {
        let should_log = self.port.counters.accept_failed.add_and_should_log();
        if is_client_error(error) {
            tracing::debug!(%error, "a client disconnected before it was accepted");
            return;
        }
        // Descriptors or memory are exhausted: another attempt would fail at once.
        if should_log {
            tracing::warn!(%error, "cannot accept connections at the moment");
        }
        tokio::time::sleep(limits::ACCEPT_PAUSE).await;
    }
}

/// Registers a listening socket with the runtime, and returns its address, too.
fn register(listener: std::net::TcpListener) -> io::Result<(TcpListener, SocketAddr)> {
    listener.set_nonblocking(true)?;
    let listener = TcpListener::from_std(listener)?;
    let address = listener.local_addr()?;
    Ok((listener, address))
}

fn is_client_error(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::ConnectionAborted | ErrorKind::ConnectionReset | ErrorKind::Interrupted
    )
}

/// Replies with Redis's error, if the socket accepts it at once, and closes.
fn refuse(stream: TcpStream) {
    let sent = stream
        .into_std()
        .and_then(|mut stream| stream.write_all(b"-ERR max number of clients reached\r\n"));
    if let Err(error) = sent {
        tracing::debug!(%error, "a refused client disconnected");
    }
}

/// Registers a client while its connection exists; dropping it removes the client.
struct Registration {
    port: Arc<PortState>,
    client: Arc<Client>,
}

impl Registration {
    fn new(port: Arc<PortState>, client: Arc<Client>) -> Self {
        port.counters.connections.add(1);
        port.clients.insert(Arc::clone(&client));
        metrics::observe_connection_opened();
        Self { port, client }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.port.channels.unsubscribe_all(&self.client);
        self.port.clients.remove(&self.client);
        metrics::observe_connection_closed();
    }
}

/// A handle to a port.
#[derive(Clone)]
pub struct Handle {
    port: Arc<PortState>,
}

impl Handle {
    /// Opens a port without a listener. Connections are passed to [`Handle::serve`].
    pub fn open(
        options: Options,
        address: SocketAddr,
        shards: Arc<PortShards>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        let port =
            Arc::new(PortState::new(options, address, shards, clock, rows().map(|row| &row.spec)));
        if let Some(bus) = port.shards.bus() {
            let channels = Arc::downgrade(&port.channels);
            bus.attach(channels);
        }
        Self { port }
    }

    /// Registers a client at once, and returns the future that serves it until the connection ends.
    pub fn serve<S: Socket>(
        &self,
        socket: S,
        address: SocketAddr,
        local_address: SocketAddr,
        stop: CancellationToken,
    ) -> impl Future<Output = ()> + Send + use<S> {
        self.serve_when_open(std::future::ready(Ok(socket)), address, local_address, stop)
    }

    /// Serves a client after its TLS handshake. It counts against the limits from now on.
    fn serve_when_open<S: Socket, F: Future<Output = io::Result<S>> + Send>(
        &self,
        opening: F,
        address: SocketAddr,
        local_address: SocketAddr,
        stop: CancellationToken,
    ) -> impl Future<Output = ()> + Send + use<S, F> {
        let port = Arc::clone(&self.port);
        let id = port.clients.next_id();
        let client = Arc::new(Client::new(id, address, local_address, port.now_ms()));
        let registration = Registration::new(Arc::clone(&port), Arc::clone(&client));
        let session = ClientState::new(&port, client);
        async move {
            let ended = match opened(opening, &session, &stop).await {
                Ok(socket) => Connection::new(port, socket, session).run(stop).await,
                Err(ended) => Err(ended),
            };
            if let Err(reason) = ended {
                tracing::debug!(client = %address, %reason, "connection closed");
            }
            drop(registration);
        }
    }

    /// The address that the port listens on.
    pub fn address(&self) -> SocketAddr {
        self.port.address
    }

    /// Waits until a client sends SHUTDOWN.
    pub async fn shutdown_requested(&self) {
        self.port.shutdown.cancelled().await;
    }

    /// Counters of all RESP ports of the node.
    pub fn stats(&self) -> Stats {
        self.port.stats()
    }
}

/// Waits for a client's handshake, or for its first byte without TLS. A client that needs no
/// password may stay silent for any time, as those in a pool do.
async fn opened<S>(
    opening: impl Future<Output = io::Result<S>>,
    session: &ClientState,
    stop: &CancellationToken,
) -> Result<S, Ended> {
    let killed = async {
        while session.client.inbox.close_reason().is_none() {
            session.client.inbox.woken().await;
        }
    };
    tokio::select! {
        biased;
        socket = opening => Ok(socket?),
        () = killed => Err(Ended::Killed),
        () = stop.cancelled() => Err(Ended::NotDrained),
        () = tokio::time::sleep(limits::AUTHENTICATE_WITHIN), if !session.is_authenticated() => {
            Err(Ended::NotAuthenticated)
        }
    }
}
