//! Limits the calls of a connection that may wait without end.
//!
//! At HTTP/2's own limit a client queues new calls silently. Behind calls that never end, they would
//! hang. So such calls are refused before they reach that limit.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use http_body_util::BodyExt;
use port_common::failure::{CallFailure, Code};
use port_common::metrics::{self, Port};
use tokio::time::Instant;
use tonic::Status;

use super::accept::ConnectionInfo;
use super::limits::WAITING_CALLS_MAX;

/// The methods whose calls last as long as their client likes.
pub(super) const METHODS: [&str; 5] = [
    "/weir.v1.Streams/AppendMany",
    "/weir.v1.Streams/Tail",
    "/weir.v1.Groups/Fetch",
    "/weir.v1.Groups/Consume",
    "/grpc.health.v1.Health/Watch",
];

/// Middleware that counts a waiting call until its response has ended or is dropped.
pub(super) async fn admit(request: Request, next: Next) -> Response {
    if !METHODS.contains(&request.uri().path()) {
        return next.run(request).await;
    }
    let Some(connection) = request.extensions().get::<ConnectionInfo>() else {
        return next.run(request).await;
    };
    let Ok(place) = Arc::clone(&connection.waiting_places).try_acquire_owned() else {
        return Status::from(too_many()).into_http();
    };
    let response = next.run(request).await;
    // A call that has failed has its status in the headers, which must stay its last frame.
    if response.headers().contains_key(Status::GRPC_STATUS) {
        return response;
    }
    response.map(|body| {
        Body::new(body.map_frame(move |frame| {
            let _held = &place;
            frame
        }))
    })
}

/// Middleware that counts each call, and times those that don't wait for their client or for entries.
pub(super) async fn time(request: Request, next: Next) -> Response {
    let began = (!METHODS.contains(&request.uri().path())).then(Instant::now);
    let response = next.run(request).await;
    metrics::observe_request(Port::Grpc, began.map(|began| began.elapsed()));
    response
}

fn too_many() -> CallFailure {
    let message = format!(
        "this connection has {WAITING_CALLS_MAX} open calls of Tail, Consume, Fetch and AppendMany; \
         end some, or open another connection"
    );
    CallFailure::refused(Code::ResourceExhausted, "TOO_MANY_CALLS", message)
}
