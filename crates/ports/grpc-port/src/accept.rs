//! Accepts gRPC connections up to a limit, and closes those that stay silent after connecting.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::Stream;
use port_common::descriptors::{ConnectionKind, leaves_reserve};
use port_common::linger::Linger;
use port_common::metrics::{self, Port};
use tls::{Policy, Protocol};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Sleep;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::limits::{FIRST_BYTE_TIMEOUT, WAITING_CALLS_MAX};

/// The pause after a failed `accept`. Usually no file descriptor is left, and an immediate retry
/// would fail again.
const PAUSE: Duration = Duration::from_millis(100);

/// An accepted socket that is not yet registered with a thread's runtime, and its permit under the port's
/// connection limit.
pub(super) struct Accepted {
    socket: std::net::TcpStream,
    place: OwnedSemaphorePermit,
}

/// An endless stream of accepted sockets. A connection that would exceed `connections_max` is closed at once.
pub(super) fn sockets(
    listener: TcpListener,
    connections_max: usize,
) -> impl Stream<Item = Accepted> {
    let places = Arc::new(Semaphore::new(connections_max));
    futures::stream::unfold((listener, places), |(listener, places)| async move {
        Some((next(&listener, &places).await, (listener, places)))
    })
}

async fn next(listener: &TcpListener, places: &Arc<Semaphore>) -> Accepted {
    loop {
        let accepted = listener.accept().await;
        match accepted.and_then(|(socket, from)| Ok((socket.into_std()?, from))) {
            Ok((socket, from)) => match Arc::clone(places).try_acquire_owned() {
                Ok(place) if leaves_reserve(&socket, ConnectionKind::Grpc) => {
                    return Accepted { socket, place };
                }
                _ => {
                    metrics::observe_connection_refused(Port::Grpc);
                    warn!(%from, "too many gRPC connections: closed a new one");
                }
            },
            Err(error) => {
                warn!(%error, "cannot accept a gRPC connection");
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

/// A client's connection, which counts against the limit until it is dropped.
pub(super) struct Connection {
    stream: tls::Stream,
    linger: Linger,
    /// When the client must have sent its first byte; `None` once it has.
    first_byte_deadline: Option<Pin<Box<Sleep>>>,
    _place: OwnedSemaphorePermit,
}

impl Connection {
    /// Registers the socket with the calling thread's runtime, and runs the TLS handshake if there is one.
    pub(super) async fn open(accepted: Accepted, tls: Policy) -> io::Result<Self> {
        let Accepted { socket, place } = accepted;
        let stream = TcpStream::from_std(socket)?;
        if let Err(error) = stream.set_nodelay(true) {
            warn!(%error, "cannot set TCP_NODELAY");
        }
        let first_byte_deadline = Some(Box::pin(tokio::time::sleep(FIRST_BYTE_TIMEOUT)));
        let stream =
            tokio::time::timeout(FIRST_BYTE_TIMEOUT, tls.accept(stream, Protocol::Grpc)).await??;
        Ok(Self { stream, linger: Linger::default(), first_byte_deadline, _place: place })
    }

    /// The state for the connection's calls. Call this once.
    pub(super) fn info(&self) -> ConnectionInfo {
        ConnectionInfo {
            from: self.stream.socket().peer_addr().ok(),
            waiting_places: Arc::new(Semaphore::new(WAITING_CALLS_MAX as usize)),
            filled: CancellationToken::new(),
            sent_away: CancellationToken::new(),
        }
    }
}

/// The state that all gRPC calls on one connection share. Each request carries it as an extension.
#[derive(Clone, Debug)]
pub(super) struct ConnectionInfo {
    /// The client's address.
    pub(super) from: Option<SocketAddr>,
    /// Counts the connection's calls that may wait indefinitely. Each such call holds one permit.
    pub(super) waiting_places: Arc<Semaphore>,
    /// Cancel this to ask the client at once to open another connection. Its open calls go on.
    pub(super) filled: CancellationToken,
    /// As `filled`, for a client that should try another node. A new connection is asked only after a while.
    pub(super) sent_away: CancellationToken,
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        if read.is_ready() {
            self.first_byte_deadline = None;
        } else if let Some(deadline) = &mut self.first_byte_deadline {
            ready!(deadline.as_mut().poll(context));
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        read
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[io::IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { stream, linger, .. } = &mut *self;
        linger.poll(stream, context)
    }
}
