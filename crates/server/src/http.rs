//! The HTTP port: `/healthz`, `/readyz` and `/metrics`, and if they are turned on, the API under `/v1/`
//! and the console.
//!
//! It starts first and answers while the node still opens its data, so that a monitor can tell a
//! long replay from a dead process.

mod api;
mod console;
mod guard;
mod listener;
mod monitoring;
mod pages;
mod params;
mod site;

use std::thread::JoinHandle;
use std::time::Duration;

use axum::Router;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use tls::Policy;
use tokio::net::TcpListener;
use tokio::runtime::Builder;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::failure::ServerFailure;
use crate::metrics::{self, Port};
use listener::{Listener, Peer};
pub(crate) use pages::Pages;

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
pub(crate) struct Server {
    thread: JoinHandle<()>,
    stop: oneshot::Sender<()>,
}

impl Server {
    /// Starts the server.
    pub(crate) fn start(
        listener: std::net::TcpListener,
        tls: Policy,
        pages: Pages,
    ) -> Result<Self, ServerFailure> {
        let cannot = |error| ServerFailure::cannot("serve HTTP", error);
        let runtime = Builder::new_current_thread().enable_all().build().map_err(cannot)?;
        let (stop, stopped) = oneshot::channel();
        let serve = move || {
            if let Err(error) = runtime.block_on(serve(listener, tls, pages, stopped)) {
                tracing::error!(%error, "the HTTP server failed");
            }
            runtime.shutdown_background();
        };
        let thread =
            std::thread::Builder::new().name("http".to_owned()).spawn(serve).map_err(cannot)?;
        Ok(Self { thread, stop })
    }

    /// Stops the server.
    pub(crate) fn stop(self) {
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
    let listener = Listener::new(TcpListener::from_std(listener)?, tls);
    let service = router(pages.clone()).into_make_service_with_connect_info::<Peer>();
    let served = axum::serve(listener, service).into_future();
    tokio::select! {
        served = served => served,
        () = watch_groups(pages) => Ok(()),
        _ = stopped => Ok(()),
    }
}

fn router(pages: Pages) -> Router {
    Router::new()
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(monitoring::ready))
        .route("/metrics", get(monitoring::show_metrics))
        .fallback(web)
        .with_state(pages)
}

/// Serves the API and the console.
async fn web(
    State(pages): State<Pages>,
    ConnectInfo(Peer(from)): ConnectInfo<Peer>,
    request: Request,
) -> Response {
    if pages.web.is_none() {
        return (StatusCode::NOT_FOUND, TURNED_OFF).into_response();
    }
    let began = Instant::now();
    let is_api = request.uri().path().starts_with(api::PREFIX);
    let mut response = match pages.console() {
        None if is_api => api::opening(),
        None => monitoring::OPENING.into_response(),
        Some(console) if is_api => api::serve(console.site(), from, request).await,
        Some(console) => console.serve(from, request).await,
    };
    metrics::observe_request(Port::Http, Some(began.elapsed()));
    let headers = response.headers_mut();
    for (name, value) in guard::HEADERS {
        headers.insert(name, HeaderValue::from_static(value));
    }
    headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

async fn watch_groups(pages: Pages) {
    loop {
        tokio::time::sleep(GROUPS_INTERVAL).await;
        pages.refresh().await;
    }
}
