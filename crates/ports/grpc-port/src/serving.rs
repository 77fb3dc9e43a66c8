//! Gives each connection to a thread, and its calls to the routes.

use std::pin::pin;

use axum::Router;
use axum::extract::Request;
use futures::{FutureExt, Stream, StreamExt};
use port_common::deadline::Deadline;
use port_common::http2::{self, RequestBody};
use tls::Policy;
use tokio::runtime::Handle;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::service::Routes;
use tower::ServiceExt;

use super::accept::{Accepted, Connection};
use super::authority::AnyAuthority;
use super::limits::{self, CUT_OFF_CONNECTION_AGE};

/// Gives the sockets to the `threads` in turn, until `stopping` is cancelled. Returns once their calls have ended.
pub(super) async fn serve_all(
    sockets: impl Stream<Item = Accepted>,
    threads: &[Handle],
    tls: &Policy,
    routes: Routes,
    stopping: &CancellationToken,
) {
    let router = routes.prepare().into_axum_router();
    let servers = TaskTracker::new();
    {
        let mut sockets = pin!(sockets.take_until(stopping.cancelled()));
        for thread in threads.iter().cycle() {
            let Some(socket) = sockets.next().await else { break };
            servers.spawn_on(serve(socket, tls.clone(), router.clone(), stopping.clone()), thread);
        }
    }
    servers.close();
    servers.wait().await;
}

async fn serve(socket: Accepted, tls: Policy, router: Router, stopping: CancellationToken) {
    let connection = match stopping.run_until_cancelled(Connection::open(socket, tls)).await {
        Some(Ok(connection)) => connection,
        Some(Err(error)) => return tracing::debug!(%error, "refused a gRPC connection"),
        None => return,
    };
    let info = connection.info();
    let go_away = async {
        tokio::select! {
            () = stopping.cancelled() => {}
            () = info.filled.cancelled() => {}
            _ = futures::future::join(info.sent_away.cancelled(), sleep(CUT_OFF_CONNECTION_AGE)) => {}
        }
    };
    let respond = |mut request: Request<RequestBody>| {
        // The deadline counts from here. Layers inside the router run only when the call gets its turn.
        Deadline::attach(&mut request);
        request.extensions_mut().insert(info.clone());
        router.clone().oneshot(request).map(|Ok(response)| response)
    };
    let limits = limits::of_connection();
    if let Err(error) = http2::serve(AnyAuthority::new(connection), &limits, go_away, respond).await
    {
        tracing::debug!(%error, "a gRPC connection has failed");
    }
}
