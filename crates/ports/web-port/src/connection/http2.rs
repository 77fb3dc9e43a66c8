//! Serves a connection with HTTP/2. A browser opens only six connections to a host, so with HTTP/1.1 a page could
//! follow only six streams. The limits are those of HTTP/1.1, with each open response in the place of a connection.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use axum::Router;
use axum::body::Body;
use axum::http::{HeaderValue, Request, Response, header};
use base::{Clock, SystemClock};
use http_body_util::BodyExt;
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use parking_lot::Mutex;
use port_common::http2::{self, RequestBody};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::{Admission, CloseWhenIdle, Peer, Socket};
use crate::limits::{
    BUFFER_BYTES_MAX, CROWDED_IDLE_TIMEOUT, HTTP2_REQUESTS_MAX, HTTP2_WINDOW_BYTES, IDLE_TIMEOUT,
    STALL_TIMEOUT,
};

const CHECK_EVERY: Duration = Duration::from_secs(5);

/// What the requests of one connection share.
struct Connection {
    peer: Peer,
    router: TowerToHyperService<Router>,
    places: Arc<Semaphore>,
    responses: Mutex<Responses>,
    /// Cancel this to tell the client to send no further request.
    closing: CancellationToken,
}

struct Responses {
    open_count: usize,
    last_ended_at: Instant,
    idle_timeout: Duration,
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
        places,
        responses: Mutex::new(Responses {
            open_count: 0,
            last_ended_at: Instant::now(),
            idle_timeout: IDLE_TIMEOUT,
        }),
        closing: CancellationToken::new(),
    });
    let limits = http2::Limits {
        requests_max: HTTP2_REQUESTS_MAX,
        header_bytes_max: BUFFER_BYTES_MAX as u32,
        window_bytes: HTTP2_WINDOW_BYTES,
        send_buffer_bytes: BUFFER_BYTES_MAX,
        keepalive: None,
        unread_time_max: Some(STALL_TIMEOUT),
    };
    let respond = |request| connection.clone().respond(request);
    tokio::select! {
        biased;
        _ = http2::serve(Socket::new(stream), &limits, connection.closing.cancelled(), respond) => {}
        () = connection.timed_out() => {}
    }
}

impl Connection {
    async fn respond(self: Arc<Self>, mut request: Request<RequestBody>) -> Response<Body> {
        let (open, admission) = self.open_response();
        name_host(&mut request);
        request.extensions_mut().insert(Peer { admission, ..self.peer });
        let Ok(mut response) = self.router.call(request).await;
        let says_close = response.headers_mut().remove(header::CONNECTION).is_some();
        if response.extensions().get::<CloseWhenIdle>().is_some() {
            self.responses.lock().idle_timeout = CROWDED_IDLE_TIMEOUT;
        } else if says_close || self.peer.admission == Admission::Spare {
            self.closing.cancel();
        }
        response.headers_mut().insert(header::DATE, date());
        // The body owns this closure, and with it the open response.
        response.map(|body| {
            Body::new(body.map_err(move |error| {
                let _kept = &open;
                error
            }))
        })
    }

    /// The connection's own place covers one response.
    fn open_response(self: &Arc<Self>) -> (OpenResponse, Admission) {
        let mut responses = self.responses.lock();
        let further_place =
            (responses.open_count > 0).then(|| self.places.clone().try_acquire_owned());
        let (place, admission) = match further_place.transpose() {
            Ok(place) => (place, self.peer.admission),
            Err(_) => (None, Admission::Spare),
        };
        responses.open_count += 1;
        (OpenResponse { connection: self.clone(), _place: place }, admission)
    }

    /// Asks a client that has long been idle to leave. Completes if it doesn't.
    async fn timed_out(&self) {
        loop {
            sleep(CHECK_EVERY).await;
            let Responses { open_count, last_ended_at, idle_timeout } = *self.responses.lock();
            let idle_for = if open_count == 0 { last_ended_at.elapsed() } else { Duration::ZERO };
            if idle_for >= IDLE_TIMEOUT + CHECK_EVERY {
                return;
            }
            if idle_for >= idle_timeout {
                self.closing.cancel();
            }
        }
    }
}

fn date() -> HeaderValue {
    let now = UNIX_EPOCH + Duration::from_millis(SystemClock.wall_ms());
    HeaderValue::try_from(httpdate::fmt_http_date(now)).expect("a date is ASCII")
}

/// Puts `:authority` into the header `Host`, which the guards read. A request that names no host gets an unknown one.
fn name_host(request: &mut Request<RequestBody>) {
    let authority =
        request.uri().authority().and_then(|it| HeaderValue::from_str(it.as_str()).ok());
    let host = authority.or_else(|| request.headers().get(header::HOST).cloned());
    request.headers_mut().insert(header::HOST, host.unwrap_or(HeaderValue::from_static("")));
}

/// A response counts as open until this is dropped.
struct OpenResponse {
    connection: Arc<Connection>,
    _place: Option<OwnedSemaphorePermit>,
}

impl Drop for OpenResponse {
    fn drop(&mut self) {
        let mut responses = self.connection.responses.lock();
        responses.open_count -= 1;
        responses.last_ended_at = Instant::now();
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use axum::Extension;
    use axum::http::HeaderMap;
    use axum::routing::{get, post};
    use hyper::body::Incoming;
    use hyper::client::conn::http2::{SendRequest, handshake};
    use hyper_util::rt::{TokioExecutor, TokioIo};
    use tokio::task::JoinHandle;
    use tokio::time::timeout;

    use super::*;

    /// The client of a port with one free place.
    struct Client {
        requests: SendRequest<Body>,
        server: JoinHandle<()>,
    }

    impl Client {
        async fn connect() -> Self {
            let quiet = async |Extension(peer): Extension<Peer>, headers: HeaderMap| {
                let host = headers[header::HOST].to_str().unwrap();
                (
                    [("seen", format!("{:?} at {host}", peer.admission))],
                    Body::from_stream(futures::stream::pending::<Result<String, Infallible>>()),
                )
            };
            let endless = async || {
                Body::from_stream(futures::stream::repeat(Ok::<_, Infallible>("x".repeat(10_000))))
            };
            let crowded = async || ([(header::CONNECTION, "close")], Extension(CloseWhenIdle));
            let router = Router::new()
                .route("/quiet", get(quiet))
                .route("/endless", get(endless))
                .route("/crowded", get(crowded));
            let peer = Peer { address: ([127, 0, 0, 1], 1).into(), admission: Admission::Regular };
            let (client, stream) = tokio::io::duplex(4096);
            let server = tokio::spawn(serve(stream, peer, router, Arc::new(Semaphore::new(1))));
            let (requests, connection) =
                handshake(TokioExecutor::new(), TokioIo::new(client)).await.unwrap();
            tokio::spawn(connection);
            Self { requests, server }
        }

        async fn get(&mut self, path: &str) -> Response<Incoming> {
            let request =
                Request::get(format!("https://weir.test{path}")).header(header::HOST, "localhost");
            self.requests.send_request(request.body(Body::empty()).unwrap()).await.unwrap()
        }

        /// How long the connection lasts from now on; `None` if it stays open.
        async fn time_left(&mut self) -> Option<Duration> {
            let began = Instant::now();
            timeout(10 * IDLE_TIMEOUT, &mut self.server).await.ok()?.unwrap();
            Some(Duration::from_secs(began.elapsed().as_secs()))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn each_open_response_takes_a_place_and_has_the_authority_as_its_host() {
        let mut client = Client::connect().await;
        let responses =
            [client.get("/quiet").await, client.get("/quiet").await, client.get("/quiet").await];
        let seen = responses.each_ref().map(|it| &it.headers()["seen"]);
        assert_eq!(seen, ["Regular at weir.test", "Regular at weir.test", "Spare at weir.test"]);
        assert_eq!(client.time_left().await, None);
    }

    #[tokio::test]
    async fn the_trouble_of_one_request_ends_or_blocks_no_other() {
        let lasting =
            async || Body::from_stream(futures::stream::pending::<Result<String, Infallible>>());
        let router = Router::new()
            .route("/lasting", post(lasting))
            .route("/quick", post(async |_: String| ()));
        let connect = async || {
            let peer = Peer { address: ([127, 0, 0, 1], 1).into(), admission: Admission::Regular };
            let (client, stream) = tokio::io::duplex(4 << 20);
            tokio::spawn(serve(stream, peer, router.clone(), Arc::new(Semaphore::new(1000))));
            client
        };
        http2_cases::run_all(connect, http2_cases::Paths { lasting: "/lasting", quick: "/quick" })
            .await;
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_client_is_disconnected() {
        let mut client = Client::connect().await;
        client.get("/missing").await;
        assert_eq!(client.time_left().await, Some(IDLE_TIMEOUT));
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_that_is_not_read_ends_alone() {
        let mut client = Client::connect().await;
        let mut quiet = client.get("/quiet").await.into_body();
        let unread = client.get("/endless").await.into_body();
        assert_eq!(client.time_left().await, None);
        assert!(unread.collect().await.is_err());
        assert!(timeout(IDLE_TIMEOUT, quiet.frame()).await.is_err(), "the other one has ended");
        assert_eq!(client.get("/quiet").await.headers()["seen"], "Regular at weir.test");
    }

    #[tokio::test(start_paused = true)]
    async fn a_crowded_node_closes_the_connection_of_a_page_only_when_it_is_idle() {
        let mut client = Client::connect().await;
        for _ in 0..100 {
            client.get("/crowded").await;
            sleep(CROWDED_IDLE_TIMEOUT / 2).await;
        }
        assert!(client.time_left().await.unwrap() <= CROWDED_IDLE_TIMEOUT + CHECK_EVERY);
    }
}
