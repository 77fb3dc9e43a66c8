//! The HTTP port: `/healthz`, `/readyz` and `/metrics`, and if they are turned on, the API under `/v1/`
//! and the console.
//!
//! It starts first and answers while the node still opens its data, so that a monitor can tell a
//! long replay from a dead process.

mod api;
mod bodies;
mod connection;
mod console;
mod cors;
mod guard;
mod holders;
mod limits;
mod listener;
mod monitoring;
mod pages;
mod params;
mod readiness;
mod site;

use std::convert::Infallible;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use port_common::failure::{CallFailure, Code};
use port_common::metrics::{self, Port};
use port_common::sending::Sending;
use tls::Policy;
use tokio::net::TcpListener;
use tokio::runtime::Builder;
use tokio::sync::oneshot;
use tokio::time::Instant;

use connection::{Admission, CloseWhenIdle, Peer};
use console::Console;
use listener::Listener;
pub use pages::Pages;

/// How often the lag of consumer groups is read. The metrics are at most this old.
const GROUPS_INTERVAL: Duration = Duration::from_secs(5);

const TURNED_OFF: &str = "try /healthz, /readyz or /metrics

The console and the HTTP API are off. To turn them on, add this to the node's configuration file, and
restart the node:

[web]
enabled = true
";

/// The running server. It has a thread of its own, so that it answers while the main thread is
/// busy.
pub struct Server {
    thread: JoinHandle<()>,
    stop: oneshot::Sender<()>,
}

impl Server {
    /// Starts the server.
    pub fn start(
        listener: std::net::TcpListener,
        tls: Policy,
        pages: Pages,
    ) -> std::io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = oneshot::channel();
        let serve = move || {
            if let Err(error) = runtime.block_on(serve(listener, tls, pages, stopped)) {
                tracing::error!(%error, "the HTTP server failed");
            }
            runtime.shutdown_background();
        };
        let thread = std::thread::Builder::new().name("http".to_owned()).spawn(serve)?;
        Ok(Self { thread, stop })
    }

    /// Stops the server.
    pub fn stop(self) {
        drop(self.stop);
        drop(self.thread.join());
    }
}

async fn serve(
    listener: std::net::TcpListener,
    tls: Policy,
    pages: Pages,
    stopped: oneshot::Receiver<()>,
) -> std::io::Result<()> {
    let listener = TcpListener::from_std(listener)?;
    let listener = Listener::new(listener, tls, router(pages.clone()), pages.connections_max);
    tokio::select! {
        never = listener.run() => match never {},
        never = watch_groups(pages) => match never {},
        _ = stopped => Ok(()),
    }
}

fn router(pages: Pages) -> Router {
    Router::new()
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(monitoring::ready))
        .route("/readyz/node", get(readiness::of_node))
        .route("/readyz/stop", get(readiness::to_stop))
        .route("/metrics", get(monitoring::show_metrics))
        .fallback(web)
        .with_state(pages)
}

/// Serves the API and the console.
async fn web(
    State(pages): State<Pages>,
    Extension(peer): Extension<Peer>,
    Extension(sending): Extension<Sending>,
    request: Request,
) -> Response {
    let Some(settings) = &pages.web else {
        return (StatusCode::NOT_FOUND, TURNED_OFF).into_response();
    };
    let began = Instant::now();
    // Before `admit`, so that a stopping node either refuses the request or waits for it.
    let _running = pages.begin_request();
    let is_api = request.uri().path().starts_with(api::PREFIX);
    let origin = cors::listed_origin(request.headers(), &settings.origins).filter(|_| is_api);
    let holds_token = is_api && api::has_token(&request);
    let mut response = match admit(&pages, peer) {
        _ if origin.is_some() && request.method() == Method::OPTIONS => {
            cors::preflight(request.headers())
        }
        Ok(console) if is_api => api::serve(console.site(), peer.address, request).await,
        Ok(console) => console.serve(peer.address, request).await,
        Err(failure) if is_api => api::refuse(&request.into_parts().0, &failure),
        Err(failure) => {
            (site::counted_status_of(&failure), format!("{}\n", failure.message())).into_response()
        }
    };
    if let Some(console) = pages.console() {
        response =
            response.map(|body| Body::new(sending.counted(body, console.site().client_memory())));
    }
    metrics::observe_request(Port::Http, Some(began.elapsed()));
    let is_unserved =
        matches!(response.status(), StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT);
    let is_sent_away = is_unserved && pages.console().is_some_and(|it| it.site().sheds_clients());
    // The idle connections of browsers must not keep other clients out.
    let must_not_idle = holds_token && peer.admission == Admission::Crowded;
    if must_not_idle && !is_sent_away {
        response.extensions_mut().insert(CloseWhenIdle);
    }
    let headers = response.headers_mut();
    if is_sent_away || must_not_idle {
        headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    if let Some(origin) = origin {
        cors::allow(origin, headers);
    }
    for (name, value) in guard::HEADERS {
        headers.insert(name, HeaderValue::from_static(value));
    }
    headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

/// Fails if the node is too full for this client, or doesn't serve clients at the moment.
fn admit(pages: &Pages, peer: Peer) -> Result<&Arc<Console>, CallFailure> {
    if peer.admission == Admission::Spare {
        metrics::observe_connection_refused(Port::Http);
        let message = "this node has too many HTTP connections; retry later, or raise \
                       limits.connections_max and the limit of open files";
        return Err(CallFailure::refused(Code::ResourceExhausted, "TOO_MANY_CONNECTIONS", message));
    }
    if pages.stopping.is_cancelled() {
        return Err(CallFailure::stopping());
    }
    pages.console().ok_or_else(|| {
        let message = "the node is opening its data directory; retry, or try another node";
        CallFailure::refused(Code::Unavailable, "OPENING", message)
    })
}

async fn watch_groups(pages: Pages) -> Infallible {
    loop {
        tokio::time::sleep(GROUPS_INTERVAL).await;
        pages.refresh().await;
    }
}
