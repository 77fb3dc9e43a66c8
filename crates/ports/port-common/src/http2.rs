//! Serves one HTTP/2 connection, for gRPC and for the HTTP port. A proxy puts many clients on one connection, so the
//! trouble of one request must end only that request.
//!
//! It uses h2 without hyper, which offers neither a way to reset a response that its client doesn't read, nor one to
//! slow down a client that sends many small frames.

mod request;
mod response;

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
pub use request::RequestBody;

/// How long a client may take for the preface of HTTP/2.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The limits of a port's connections.
pub struct Limits {
    pub of_h2: Builder,
    pub keepalive: Option<Keepalive>,
    /// How long a client may take nothing of a response before that is reset. Without a limit, it is reset only while
    /// the node's memory for clients is full.
    pub unread_time_max: Option<Duration>,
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
    let Ok(connection) = timeout(HANDSHAKE_TIMEOUT, limits.of_h2.handshake(socket)).await else {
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
            accepted = connection.accept() => {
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
