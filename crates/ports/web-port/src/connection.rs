//! Serves one connection of the HTTP port, and ends it when its client is idle or doesn't read.

pub(super) mod http2;

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use axum::{Extension, Router};
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use port_common::linger::Linger;
use port_common::sending::Sending;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

use super::limits::{BUFFER_BYTES_MAX, IDLE_TIMEOUT, STALL_TIMEOUT};

/// The client of an HTTP connection. Every request on the connection carries this value as an extension.
#[derive(Clone, Copy, Debug)]
pub(super) struct Peer {
    pub(super) address: SocketAddr,
    pub(super) admission: Admission,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Regular,
    /// So many connections are open that the holder of a token may not keep this one for later requests.
    Crowded,
    /// The port is full. The connection serves one request, and only for monitoring.
    Spare,
}

/// An extension of a response with `Connection: close`: an HTTP/2 connection need only end once it is idle. It carries
/// many requests at a time, and Chromium fails those whose connections keep closing under them.
#[derive(Clone, Copy, Debug)]
pub(super) struct CloseWhenIdle;

pub(super) async fn serve(stream: impl AsyncRead + AsyncWrite + Unpin, peer: Peer, router: Router) {
    let socket = Socket::new(stream);
    let sending = Sending::default();
    let service =
        TowerToHyperService::new(router.layer((Extension(peer), Extension(sending.clone()))));
    let serving = http1::Builder::new()
        .timer(TokioTimer::new())
        // hyper also counts the time between two requests.
        .header_read_timeout(IDLE_TIMEOUT)
        .max_buf_size(BUFFER_BYTES_MAX)
        .keep_alive(peer.admission != Admission::Spare)
        .serve_connection(TokioIo::new(socket), service);
    let served = tokio::select! {
        biased;
        served = serving => served,
        () = sending.stalled() => return,
    };
    if let Err(error) = served {
        tracing::debug!(client = %peer.address, %error, "an HTTP connection has failed");
    }
}

/// A socket with a write timeout and a lingering close. Lingering lets an error response reach a client that is
/// still sending its request body.
struct Socket<S> {
    stream: S,
    /// The timer for the write timeout. It runs while a write waits for the client to read.
    stall: Option<Pin<Box<Sleep>>>,
    linger: Linger,
}

impl<S> Socket<S> {
    fn new(stream: S) -> Self {
        Self { stream, stall: None, linger: Linger::default() }
    }

    fn unless_stalled<T>(
        &mut self,
        context: &mut Context<'_>,
        write: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if write.is_ready() {
            self.stall = None;
            return write;
        }
        let stall = self.stall.get_or_insert_with(|| Box::pin(sleep(STALL_TIMEOUT)));
        ready!(stall.as_mut().poll(context));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Socket<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Socket<S> {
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

    /// Without vectored writes, hyper copies each response into a buffer, which stays as large as the largest
    /// response.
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

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::time::Duration;

    use axum::body::Body;
    use axum::routing::get;
    use tokio::io::{AsyncWriteExt, duplex};
    use tokio::time::{Instant, timeout};

    use super::*;

    const DAY: Duration = Duration::from_secs(86_400);

    /// How long the connection of a client lasts that sends `request` and reads nothing. `None` if it
    /// stays open.
    async fn lifetime(request: &str) -> Option<Duration> {
        let quiet = || Body::from_stream(futures::stream::pending::<Result<String, Infallible>>());
        let router = Router::new()
            .route("/small", get(async || "ok"))
            .route("/large", get(async || "x".repeat(1 << 20)))
            .route("/quiet", get(async move || quiet()));
        let peer = Peer { address: ([127, 0, 0, 1], 1).into(), admission: Admission::Regular };
        let (mut client, stream) = duplex(4096);
        client.write_all(request.as_bytes()).await.unwrap();
        let began = Instant::now();
        timeout(DAY, serve(stream, peer, router)).await.ok()?;
        Some(Duration::from_secs(began.elapsed().as_secs()))
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_never_completes_a_request_is_disconnected() {
        assert_eq!(lifetime("GET /small HTTP/1.1\r\nHo").await, Some(IDLE_TIMEOUT));
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_sends_no_further_request_is_disconnected() {
        assert_eq!(lifetime("GET /small HTTP/1.1\r\n\r\n").await, Some(IDLE_TIMEOUT));
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_does_not_read_its_response_is_disconnected() {
        assert_eq!(lifetime("GET /large HTTP/1.1\r\n\r\n").await, Some(STALL_TIMEOUT));
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_waits_for_its_response_stays_connected() {
        assert_eq!(lifetime("GET /quiet HTTP/1.1\r\n\r\n").await, None);
    }
}
