//! Accepts gRPC connections up to a limit, and closes those that stay silent after connecting.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt, Stream};
use port_common::descriptors::{ConnectionKind, leaves_reserve};
use port_common::linger::Linger;
use port_common::sending::Sending;
use tls::{Policy, Protocol};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Sleep;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::transport::server::Connected;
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
                _ => warn!(%from, "too many gRPC connections: closed a new one"),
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
    sending: Sending,
    /// `None` once the connection has stalled.
    stalled: Option<BoxFuture<'static, ()>>,
    /// Cancelled to ask the client to reconnect. Shared with [`ConnectionInfo::sent_away`].
    pub(super) sent_away: CancellationToken,
    /// Cancels its token when the connection is dropped.
    pub(super) closed: DropGuard,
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
        let sending = Sending::default();
        Ok(Self {
            stalled: Some(sending.clone().stalled().boxed()),
            sending,
            stream,
            linger: Linger::default(),
            sent_away: CancellationToken::new(),
            closed: CancellationToken::new().drop_guard(),
            first_byte_deadline,
            _place: place,
        })
    }

    /// Fails a read or a write that has to wait, once the connection has stalled. A graceful shutdown would wait for
    /// the very responses that the client doesn't take.
    fn unless_stalled<T>(
        &mut self,
        context: &mut Context<'_>,
        io: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if io.is_ready() {
            return io;
        }
        if let Some(stalled) = &mut self.stalled {
            ready!(stalled.poll_unpin(context));
        }
        self.stalled = None;
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

/// The state that all gRPC calls on one connection share. Each request carries it as an extension.
#[derive(Clone, Debug)]
pub(super) struct ConnectionInfo {
    /// The client's address.
    pub(super) from: Option<SocketAddr>,
    /// Limits the connection's calls that may wait indefinitely. Each such call holds one permit.
    pub(super) waiting_places: Arc<Semaphore>,
    pub(super) sending: Sending,
    /// Cancel this to ask the client to connect anew. Its open calls go on.
    pub(super) sent_away: CancellationToken,
}

impl Connected for Connection {
    type ConnectInfo = ConnectionInfo;

    /// tonic calls this once for a connection.
    fn connect_info(&self) -> ConnectionInfo {
        ConnectionInfo {
            from: self.stream.socket().peer_addr().ok(),
            waiting_places: Arc::new(Semaphore::new(WAITING_CALLS_MAX as usize)),
            sending: self.sending.clone(),
            sent_away: self.sent_away.clone(),
        }
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        match &mut self.first_byte_deadline {
            Some(deadline) if read.is_pending() => {
                ready!(deadline.as_mut().poll(context));
                Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
            }
            _ => {
                self.first_byte_deadline = None;
                self.unless_stalled(context, read)
            }
        }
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
        let write = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.unless_stalled(context, write)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flush = Pin::new(&mut self.stream).poll_flush(context);
        self.unless_stalled(context, flush)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { stream, linger, .. } = &mut *self;
        linger.poll(stream, context)
    }
}
