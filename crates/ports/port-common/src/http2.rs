//! Serves one HTTP/2 connection, for gRPC and for the HTTP port. A proxy puts many clients on one connection, so the
//! trouble of one request must end only that request.
//!
//! It uses h2 without hyper, which offers neither a way to reset a response that its client doesn't read, nor one to
//! slow down a client that sends many small frames.

mod rationed;
mod request;
mod response;

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use h2::server::Builder;
use h2::{Ping, PingPong};
use http::{Request, Response};
use http_body::Body;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, sleep_until, timeout};

use crate::sending::Sending;
use rationed::{Ration, Rationed};
pub use request::RequestBody;

/// How long a client may take for the preface of HTTP/2.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The most requests of a connection that its client has cancelled before this node accepted them. One
/// more closes the connection.
///
/// A node that pauses finds all requests that were cancelled meanwhile: with deadlines of 100 ms, 128
/// concurrent callers reach this limit in 0.8 s. h2's default of 20 would close their connection
/// with every other request on it. With twice this limit, one of six floods of cancelled requests was not
/// stopped within ten seconds.
const CANCELLED_REQUESTS_MAX: usize = 1024;

/// The most requests that this node resets because of protocol errors during a connection's life. One
/// more closes the connection.
///
/// A client that still sends after its request was refused also counts. h2's default of 1,024 would
/// therefore close a connection that is used for months.
const PROTOCOL_ERRORS_MAX: usize = 16 << 10;

/// The window of a connection is that of so many requests. The requests of a proxy go on while a few of them are slowed
/// down.
const WINDOWS_PER_CONNECTION: u32 = 16;

/// The memory that h2 may spend on small frames that no request has taken yet. It counts up to 255 bytes for each, and
/// closes the connection above this limit.
const SMALL_FRAMES_BYTES_MAX: usize = 4 << 20;

/// The limits in which the ports differ.
pub struct Limits {
    /// The most concurrent requests. Clients queue further ones.
    pub requests_max: u32,
    pub header_bytes_max: u32,
    /// How many bytes of a request's body may arrive before they are read.
    pub window_bytes: u32,
    /// How many bytes of a response may wait for the socket.
    pub send_buffer_bytes: usize,
    pub keepalive: Option<Keepalive>,
    /// How long a client may take nothing of a response before that is reset. Without a limit, it is reset only while
    /// the node's memory for clients is full.
    pub unread_time_max: Option<Duration>,
}

impl Limits {
    fn of_h2(&self) -> Builder {
        let mut builder = Builder::new();
        builder
            .max_concurrent_streams(self.requests_max)
            .max_header_list_size(self.header_bytes_max)
            .max_send_buffer_size(self.send_buffer_bytes)
            .initial_window_size(self.window_bytes)
            .initial_connection_window_size(WINDOWS_PER_CONNECTION * self.window_bytes)
            .max_pending_accept_reset_streams(CANCELLED_REQUESTS_MAX)
            .max_local_error_reset_streams(Some(PROTOCOL_ERRORS_MAX))
            .data_frame_budget(SMALL_FRAMES_BYTES_MAX);
        builder
    }
}

#[derive(Clone, Copy)]
pub struct Keepalive {
    /// How long the client may send no request and no data before it gets a ping.
    pub interval: Duration,
    /// How long it may take for its answer before the connection is closed.
    pub timeout: Duration,
}

/// When the client last sent a request or data.
type HeardAt = Arc<Mutex<Instant>>;

/// Serves the connection until it ends. Each request gets a task of its own, and its [`Sending`] as an extension.
///
/// When `go_away` completes, the client is told to use another connection for new requests. Open ones go on.
pub async fn serve<F, B>(
    socket: impl AsyncRead + AsyncWrite + Unpin,
    limits: &Limits,
    go_away: impl Future<Output = ()>,
    mut respond: impl FnMut(Request<RequestBody>) -> F,
) -> Result<(), h2::Error>
where
    F: Future<Output = Response<B>> + Send + 'static,
    B: Body<Data = Bytes, Error: Send> + Unpin + Send + 'static,
{
    let ration = Ration::default();
    let handshake = limits.of_h2().handshake(Rationed { socket, ration: &ration });
    let Ok(connection) = timeout(HANDSHAKE_TIMEOUT, handshake).await else {
        return Ok(());
    };
    let mut connection = connection?;
    let sending = Sending::default();
    let heard_at = Arc::new(Mutex::new(Instant::now()));
    let mut gone = pin!(client_gone(connection.ping_pong(), limits.keepalive, heard_at.clone()));
    let mut stalled = pin!(sending.clone().stalled());
    let mut go_away = pin!(go_away.fuse());
    loop {
        tokio::select! {
            biased;
            () = &mut go_away => connection.graceful_shutdown(),
            accepted = poll_fn(|context| {
                let accepted = connection.poll_accept(context);
                ration.renew_if_pending(context, accepted)
            }) => {
                let Some((request, responder)) = accepted.transpose()? else { return Ok(()) };
                *heard_at.lock() = Instant::now();
                let sending = sending.of_response();
                let (mut request, receiver) = request::split(request, heard_at.clone());
                request.extensions_mut().insert(sending.clone());
                // Boxed, so that the task doesn't hold the future twice, and frees it when the response begins.
                let response = Box::pin(respond(request));
                let unread_time_max = limits.unread_time_max;
                tokio::spawn(async move {
                    tokio::select! {
                        biased;
                        never = receiver.run() => match never {},
                        () = response::send(response, responder, sending, unread_time_max) => {}
                    }
                });
            }
            () = &mut gone => return Ok(()),
            () = &mut stalled => return Ok(()),
        }
    }
}

/// Completes when a silent client has not answered a ping in time.
async fn client_gone(pings: Option<PingPong>, keepalive: Option<Keepalive>, heard_at: HeardAt) {
    if let Some((mut pings, keepalive)) = pings.zip(keepalive) {
        loop {
            let silent_since = *heard_at.lock();
            sleep_until(silent_since + keepalive.interval).await;
            if *heard_at.lock() > silent_since {
                continue;
            }
            match timeout(keepalive.timeout, pings.ping(Ping::opaque())).await {
                Ok(Ok(_)) => *heard_at.lock() = Instant::now(),
                // The connection has failed, and reports that itself.
                Ok(Err(_)) => break,
                Err(_) => return,
            }
        }
    }
    std::future::pending().await
}
