//! Serves each connection with a tonic server of its own. tonic keeps all connections of a server on one
//! thread, and can shut them down gracefully only all together.

use std::pin::pin;

use futures::{Stream, StreamExt, stream};
use port_common::deadline::Deadline;
use tls::Policy;
use tokio::runtime::Handle;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::service::Routes;
use tonic::service::interceptor::InterceptorLayer;
use tonic::transport::Server;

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
    let routes = routes.prepare();
    let servers = TaskTracker::new();
    {
        let mut sockets = pin!(sockets.take_until(stopping.cancelled()));
        for thread in threads.iter().cycle() {
            let Some(socket) = sockets.next().await else { break };
            servers.spawn_on(serve(socket, tls.clone(), routes.clone(), stopping.clone()), thread);
        }
    }
    servers.close();
    servers.wait().await;
}

async fn serve(socket: Accepted, tls: Policy, routes: Routes, stopping: CancellationToken) {
    let connection = match stopping.run_until_cancelled(Connection::open(socket, tls)).await {
        Some(Ok(connection)) => connection,
        Some(Err(error)) => return tracing::debug!(%error, "refused a gRPC connection"),
        None => return,
    };
    let closed = connection.closed.token().clone();
    let sent_away = connection.sent_away.clone();
    let shut_down = async {
        tokio::select! {
            () = stopping.cancelled() => {}
            () = closed.cancelled() => {}
            _ = futures::future::join(sent_away.cancelled(), sleep(CUT_OFF_CONNECTION_AGE)) => {}
        }
    };
    // The end of this stream would shut the server down.
    let incoming =
        stream::iter([std::io::Result::Ok(AnyAuthority::new(connection))]).chain(stream::pending());
    // The deadline counts from here. Layers inside the router run only when the call gets its turn.
    let server = limits::apply(Server::builder()).layer(InterceptorLayer::new(Deadline::attach));
    if let Err(error) = server.serve_with_incoming_shutdown(routes, incoming, shut_down).await {
        tracing::warn!(%error, "cannot serve a gRPC connection");
    }
}
