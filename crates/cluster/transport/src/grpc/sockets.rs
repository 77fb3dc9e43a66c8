//! The sockets between peers, and their TLS. A node with a certificate dials with TLS first. Unless
//! TLS is required, it dials again without, because the peer may have no certificate yet.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use base::{NodeId, TimeoutScale};
use futures::{Stream, StreamExt};
use socket2::SockRef;
use tls::{Connector, PeerCertificate, Policy, Protocol};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tonic::transport::server::{Connected, TcpIncoming};

use super::threads::Thread;

/// A connection whose packets are not acknowledged for this long is closed, even if the other one
/// of the pair works: a firewall may drop the state of a single one. Unlike a ping, an
/// acknowledgement doesn't wait behind queued entries.
const UNACKNOWLEDGED_MAX: Duration = Duration::from_secs(8);

/// Timeout for the TCP connection to a peer.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

const ACCEPT_AGAIN: Duration = Duration::from_millis(100);

/// Handshakes that run at once, and how long one may take. A further connection ends the
/// oldest handshake: otherwise silent connections could keep peers out.
const HANDSHAKES_MAX: usize = 256;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(4);

pub(super) async fn open(at: SocketAddr, scale: TimeoutScale) -> io::Result<TcpStream> {
    let socket = timeout(scale.apply(CONNECT_TIMEOUT), TcpStream::connect(at)).await??;
    prepare(&socket, scale)?;
    Ok(socket)
}

/// Connects to a peer, with TLS if there is a connector.
pub(super) async fn dial(
    peer: NodeId,
    at: SocketAddr,
    tls: Option<Connector>,
    scale: TimeoutScale,
) -> io::Result<tls::Stream> {
    let socket = open(at, scale).await?;
    match tls {
        Some(tls) => tls.connect(&tls::peer_name(peer), socket).await,
        None => Ok(tls::Stream::plain(socket)),
    }
}

/// The stream of incoming connections on `listener` that the TLS `policy` accepts. The events of each
/// socket go to the thread that `choose_thread` returns for it.
pub(super) fn incoming(
    listener: TcpListener,
    policy: Policy,
    scale: TimeoutScale,
    choose_thread: impl Fn() -> Thread,
) -> impl Stream<Item = Socket> {
    let sockets = TcpIncoming::from(listener).filter_map(|accepted| async {
        if accepted.is_err() {
            // Usually no file descriptor is left, and an immediate retry would fail again.
            tokio::time::sleep(ACCEPT_AGAIN).await;
        }
        accepted.ok()
    });
    let handshakes =
        sockets.map(move |socket| accept(socket, choose_thread(), policy.clone(), scale));
    run_newest(handshakes).filter_map(|accepted| async {
        match accepted {
            Ok(socket) => Some(socket),
            Err(error) => {
                // A refused node logs the reason itself.
                tracing::debug!(%error, "refused a connection at the port for peers");
                None
            }
        }
    })
}

/// Runs handshakes side by side, and gives one up once [`HANDSHAKES_MAX`] later ones have begun.
fn run_newest<F: Future>(handshakes: impl Stream<Item = F>) -> impl Stream<Item = F::Output> {
    let mut begun = VecDeque::new();
    let handshakes = handshakes.map(move |handshake| {
        let (handshake, handle) = futures::future::abortable(handshake);
        begun.push_back(handle);
        if begun.len() > HANDSHAKES_MAX
            && let Some(oldest) = begun.pop_front()
        {
            oldest.abort();
        }
        handshake
    });
    handshakes
        .buffer_unordered(HANDSHAKES_MAX + 1)
        .filter_map(|ended| std::future::ready(ended.ok()))
}

async fn accept(
    socket: TcpStream,
    thread: Thread,
    policy: Policy,
    scale: TimeoutScale,
) -> io::Result<Socket> {
    prepare(&socket, scale)?;
    let socket = {
        let _entered = thread.enter();
        TcpStream::from_std(socket.into_std()?)?
    };
    let handshake = policy.accept(socket, Protocol::Grpc);
    let stream = timeout(scale.apply(HANDSHAKE_TIMEOUT), handshake).await??;
    Ok(Socket { stream, thread, received: ByteCount::default() })
}

fn prepare(socket: &TcpStream, scale: TimeoutScale) -> io::Result<()> {
    socket.set_nodelay(true)?;
    SockRef::from(socket).set_tcp_user_timeout(Some(scale.apply(UNACKNOWLEDGED_MAX)))
}

/// A socket, and the thread that serves it.
pub(super) struct Socket {
    pub(super) stream: tls::Stream,
    pub(super) thread: Thread,
    pub(super) received: ByteCount,
}

pub(super) type ByteCount = Arc<AtomicU64>;

/// tonic attaches the peer's certificate to each call.
impl Connected for Socket {
    type ConnectInfo = Option<PeerCertificate>;

    fn connect_info(&self) -> Self::ConnectInfo {
        self.stream.peer_certificate()
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        self.received.fetch_add((buffer.filled().len() - before) as u64, Ordering::Relaxed);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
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
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn silent_connections_do_not_keep_a_peer_out() {
        let handshake = |number| async move {
            if number < 3 * HANDSHAKES_MAX {
                std::future::pending::<()>().await;
            }
        };
        let handshakes = futures::stream::iter(0..=3 * HANDSHAKES_MAX).map(handshake);
        let mut accepted = std::pin::pin!(run_newest(handshakes));
        assert_eq!(timeout(HANDSHAKE_TIMEOUT, accepted.next()).await, Ok(Some(())));
    }
}
