//! The gRPC port of a node that is waiting to be enrolled in its cluster. It refuses every call, and
//! says why.

use port_common::failure::{CallFailure, Code};
use tls::Policy;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::service::Routes;
use transport::enrolment::Obstacle;

use super::{accept, serving};

/// The error reason with which a node that is not yet enrolled in its cluster refuses calls. The error's
/// metadata has `cause` and `next_step`.
pub const NOT_ENROLLED: &str = "NOT_ENROLLED";

/// A low limit is enough: no client is authenticated here, and every call is refused at once.
const CONNECTIONS_MAX: usize = 256;

/// Serves until `stopping` is cancelled, and then asks the clients to connect anew.
pub async fn serve_unenrolled(
    listener: TcpListener,
    tls: Policy,
    obstacle: watch::Receiver<Option<Obstacle>>,
    stopping: CancellationToken,
) {
    let sockets = accept::sockets(listener, CONNECTIONS_MAX);
    let refuse = move || {
        let status = Status::from(refusal(obstacle.borrow().clone()));
        std::future::ready(status.into_http::<axum::body::Body>())
    };
    let routes = Routes::from(axum::Router::new().fallback(refuse));
    serving::serve_all(sockets, &[tokio::runtime::Handle::current()], &tls, routes, &stopping)
        .await;
}

fn refusal(obstacle: Option<Obstacle>) -> CallFailure {
    let Some(obstacle) = obstacle else {
        return CallFailure::refused(Code::Unavailable, "OPENING", "the node is starting; retry");
    };
    CallFailure::refused(Code::Unavailable, NOT_ENROLLED, format!("the node waits: {obstacle}"))
        .with("cause", obstacle.cause)
        .with("next_step", obstacle.next_step)
}
