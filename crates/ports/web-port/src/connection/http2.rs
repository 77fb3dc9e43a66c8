//! Serves a connection with HTTP/2. A browser opens only six connections to a host, so with HTTP/1.1 a page could
//! follow only six streams. The limits are those of HTTP/1.1, with each open response in the place of a connection.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::{HeaderValue, Request, Response, header};
use bytes::Bytes;
use hyper::body::{Body as HttpBody, Frame, Incoming, SizeHint};
use hyper::server::conn::http2;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::service::TowerToHyperService;
use parking_lot::Mutex;
use port_common::sending::Sending;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep};

use super::{Admission, Peer, Socket};
use crate::limits::{BUFFER_BYTES_MAX, HTTP2_REQUESTS_MAX, IDLE_TIMEOUT, STALL_TIMEOUT};

const CHECK_EVERY: Duration = Duration::from_secs(5);

/// What the requests of one connection share.
struct Connection {
    peer: Peer,
    router: TowerToHyperService<Router>,
    sending: Sending,
    places: Arc<Semaphore>,
    responses: Mutex<Responses>,
    /// Tells the client to send no further request.
    closing: Notify,
}

struct Responses {
    /// By their numbers, each with the time since which it has waited for its client to read.
    open: BTreeMap<u64, Option<Instant>>,
    next_number: u64,
    last_ended_at: Instant,
}

pub(crate) async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    peer: Peer,
    router: Router,
    places: Arc<Semaphore>,
) {
    let connection = Arc::new(Connection {
        peer,
        router: TowerToHyperService::new(router),
        sending: Sending::default(),
        places,
        responses: Mutex::new(Responses {
            open: BTreeMap::new(),
            next_number: 0,
            last_ended_at: Instant::now(),
        }),
        closing: Notify::new(),
    });
    let serving = http2::Builder::new(TokioExecutor::new())
        .max_concurrent_streams(HTTP2_REQUESTS_MAX)
        .max_header_list_size(BUFFER_BYTES_MAX as u32)
        .max_send_buf_size(BUFFER_BYTES_MAX)
        .serve_connection(
            TokioIo::new(Socket::new(stream)),
            service_fn(|request| connection.clone().respond(request)),
        );
    let mut serving = pin!(serving);
    let mut timed_out = pin!(connection.timed_out());
    let mut stalled = pin!(connection.sending.clone().stalled());
    loop {
        tokio::select! {
            biased;
            () = connection.closing.notified() => serving.as_mut().graceful_shutdown(),
            _ = &mut serving => return,
            () = &mut timed_out => return,
            () = &mut stalled => return,
        }
    }
}

impl Connection {
    async fn respond(
        self: Arc<Self>,
        mut request: Request<Incoming>,
    ) -> Result<Response<OpenResponse>, Infallible> {
        let (mut open, admission) = self.open_response();
        name_host(&mut request);
        request.extensions_mut().insert(Peer { admission, ..self.peer });
        request.extensions_mut().insert(self.sending.clone());
        let (mut head, body) = self.router.call(request).await?.into_parts();
        if head.headers.remove(header::CONNECTION).is_some()
            || self.peer.admission == Admission::Spare
        {
            self.closing.notify_one();
        }
        open.body = body;
        self.responses.lock().open.insert(open.number, Some(Instant::now()));
        Ok(Response::from_parts(head, open))
    }

    /// The connection's own place covers one response.
    fn open_response(self: &Arc<Self>) -> (OpenResponse, Admission) {
        let mut responses = self.responses.lock();
        let further_place =
            (!responses.open.is_empty()).then(|| self.places.clone().try_acquire_owned());
        let (place, admission) = match further_place.transpose() {
            Ok(place) => (place, self.peer.admission),
            Err(_) => (None, Admission::Spare),
        };
        let number = responses.next_number;
        responses.next_number += 1;
        responses.open.insert(number, None);
        let open =
            OpenResponse { body: Body::empty(), connection: self.clone(), number, _place: place };
        (open, admission)
    }

    /// Completes when the client has long been idle, or has not read a response. It may refuse a response by flow
    /// control, which no timeout of the socket notices.
    async fn timed_out(&self) {
        loop {
            sleep(CHECK_EVERY).await;
            let Responses { open, last_ended_at, .. } = &*self.responses.lock();
            let idle_for = if open.is_empty() { last_ended_at.elapsed() } else { Duration::ZERO };
            if idle_for >= IDLE_TIMEOUT + CHECK_EVERY
                || open.values().flatten().any(|since| since.elapsed() >= STALL_TIMEOUT)
            {
                return;
            }
            if idle_for >= IDLE_TIMEOUT {
                self.closing.notify_one();
            }
        }
    }
}

/// Puts `:authority` into the header `Host`, which the guards read. A request that names no host gets an unknown one.
fn name_host(request: &mut Request<Incoming>) {
    let authority =
        request.uri().authority().and_then(|it| HeaderValue::from_str(it.as_str()).ok());
    let host = authority.or_else(|| request.headers().get(header::HOST).cloned());
    request.headers_mut().insert(header::HOST, host.unwrap_or(HeaderValue::from_static("")));
}

/// The body of a response, which counts as open until it is dropped.
struct OpenResponse {
    body: Body,
    connection: Arc<Connection>,
    number: u64,
    _place: Option<OwnedSemaphorePermit>,
}

impl HttpBody for OpenResponse {
    type Data = Bytes;
    type Error = axum::Error;

    /// hyper asks for the next frame once the client has room for it.
    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = Pin::new(&mut self.body).poll_frame(context);
        let waits_since = frame.is_ready().then(Instant::now);
        self.connection.responses.lock().open.insert(self.number, waits_since);
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for OpenResponse {
    fn drop(&mut self) {
        let mut responses = self.connection.responses.lock();
        responses.open.remove(&self.number);
        responses.last_ended_at = Instant::now();
    }
}

#[cfg(test)]
mod tests {
    use axum::Extension;
    use axum::http::HeaderMap;
    use axum::routing::get;
    use hyper::client::conn::http2::handshake;
    use tokio::time::timeout;

    use super::*;

    /// Sends requests to a port with one free place, and reads no body. Returns how each was admitted, and how long
    /// the connection lasts.
    async fn ask(paths: &[&str]) -> (Vec<HeaderValue>, Option<Duration>) {
        let quiet = async |Extension(peer): Extension<Peer>, headers: HeaderMap| {
            let seen =
                format!("{:?} at {}", peer.admission, headers[header::HOST].to_str().unwrap());
            (
                [("seen", seen)],
                Body::from_stream(futures::stream::pending::<Result<String, Infallible>>()),
            )
        };
        let endless = async || {
            Body::from_stream(futures::stream::repeat(Ok::<_, Infallible>("x".repeat(10_000))))
        };
        let router = Router::new().route("/quiet", get(quiet)).route("/endless", get(endless));
        let peer = Peer { address: ([127, 0, 0, 1], 1).into(), admission: Admission::Regular };
        let (client, stream) = tokio::io::duplex(4096);
        let began = Instant::now();
        let server = tokio::spawn(serve(stream, peer, router, Arc::new(Semaphore::new(1))));
        let (mut client, connection) =
            handshake(TokioExecutor::new(), TokioIo::new(client)).await.unwrap();
        tokio::spawn(connection);
        let mut responses = Vec::new();
        for path in paths {
            let request =
                Request::get(format!("https://weir.test{path}")).header(header::HOST, "localhost");
            responses
                .push(client.send_request(request.body(Body::empty()).unwrap()).await.unwrap());
        }
        let lifetime = timeout(10 * IDLE_TIMEOUT, server)
            .await
            .ok()
            .map(|_| Duration::from_secs(began.elapsed().as_secs()));
        (responses.iter().filter_map(|it| it.headers().get("seen").cloned()).collect(), lifetime)
    }

    #[tokio::test(start_paused = true)]
    async fn each_open_response_takes_a_place_and_has_the_authority_as_its_host() {
        let (seen, lifetime) = ask(&["/quiet"; 3]).await;
        assert_eq!(seen, ["Regular at weir.test", "Regular at weir.test", "Spare at weir.test"]);
        assert_eq!(lifetime, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_is_idle_or_does_not_read_is_disconnected() {
        assert_eq!(ask(&["/missing"]).await.1, Some(IDLE_TIMEOUT));
        assert_eq!(ask(&["/endless"]).await.1, Some(STALL_TIMEOUT));
    }
}
