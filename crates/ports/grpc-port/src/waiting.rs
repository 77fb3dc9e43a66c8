//! Keeps the calls that may wait without end from filling their connection.
//!
//! At HTTP/2's own limit a client queues new calls silently. Behind calls that never end, they would
//! hang. So before that limit the client gets a `GOAWAY`: clients and proxies then open another connection.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use http_body_util::BodyExt;
use port_common::metrics::{self, Port};
use tokio::time::Instant;
use tonic::Status;

use super::accept::ConnectionInfo;
use super::methods::Method;

/// Middleware that counts a waiting call until its response has ended or is dropped.
pub(super) async fn admit(request: Request, next: Next) -> Response {
    if !Method::of(&request).waits {
        return next.run(request).await;
    }
    let Some(connection) = request.extensions().get::<ConnectionInfo>() else {
        return next.run(request).await;
    };
    // Calls that the client began before it got the `GOAWAY` are served without a place.
    let place = Arc::clone(&connection.waiting_places).try_acquire_owned();
    if connection.waiting_places.available_permits() == 0 {
        connection.filled.cancel();
    }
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
    let began = (!Method::of(&request).waits).then(Instant::now);
    let response = next.run(request).await;
    metrics::observe_request(Port::Grpc, began.map(|began| began.elapsed()));
    response
}
