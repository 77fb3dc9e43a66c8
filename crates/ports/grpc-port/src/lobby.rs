//! The gRPC port of a node that is waiting to be enrolled in its cluster. It refuses every call, and
//! says why.

use port_common::failure::{CallFailure, Code};
use tls::Policy;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::service::Routes;
use tonic::transport::Server;
use transport::enrolment::Obstacle;

use super::cut_off::CutOff;
use super::{Error, accept, limits};

/// The error reason with which a node that is not yet enrolled in its cluster refuses calls. The error's
/// metadata has `cause` and `next_step`.
pub const NOT_ENROLLED: &str = "NOT_ENROLLED";

/// Nobody has logged in, and no call lasts.
const CONNECTIONS_MAX: usize = 256;

/// Serves until `stopping` is cancelled, and then asks the clients to connect anew.
pub async fn serve_lobby(
    listener: TcpListener,
    tls: Policy,
    obstacle: watch::Receiver<Option<Obstacle>>,
    stopping: CancellationToken,
) -> Result<(), Error> {
    let sockets = accept::sockets(listener, CONNECTIONS_MAX);
    let incoming = accept::connections(sockets, tls, CutOff::default());
    let refuse = move || {
        let status = Status::from(refusal(obstacle.borrow().clone()));
        std::future::ready(status.into_http::<axum::body::Body>())
    };
    let routes = Routes::from(axum::Router::new().fallback(refuse));
    let router = limits::apply(Server::builder()).add_routes(routes);
    Ok(router.serve_with_incoming_shutdown(incoming, stopping.cancelled()).await?)
}

fn refusal(obstacle: Option<Obstacle>) -> CallFailure {
    let Some(obstacle) = obstacle else {
        return CallFailure::refused(Code::Unavailable, "OPENING", "the node is starting; retry");
    };
    CallFailure::refused(Code::Unavailable, NOT_ENROLLED, format!("the node waits: {obstacle}"))
        .with("cause", obstacle.cause)
        .with("next_step", obstacle.next_step)
}
