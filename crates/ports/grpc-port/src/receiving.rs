//! Limits the memory of the appends that a connection is receiving.
//!
//! A client may interleave the messages of all its calls. None is then complete for a long time, so
//! the gateway's limit does not see them.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use futures::StreamExt;
use port_common::failure::refusal_failure;
use streams::error::Refusal;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::Status;

use super::accept::ConnectionInfo;

/// The unary methods whose messages have entries.
const METHODS: [&str; 3] =
    ["/weir.v1.Streams/Append", "/weir.v1.Streams/AppendAll", "/weir.v1.Streams/Schedule"];

/// Middleware that counts the bytes of incoming messages with entries against their connection's budget.
pub(super) async fn charge(request: Request, next: Next) -> Response {
    match request.extensions().get::<ConnectionInfo>() {
        Some(connection) if METHODS.contains(&request.uri().path()) => {
            let room = Arc::clone(&connection.receiving_bytes);
            next.run(request.map(|body| charged(body, room))).await
        }
        _ => next.run(request).await,
    }
}

/// Wraps a request body so that each received byte holds a permit of `room` until the body is dropped. Reading
/// fails if too few permits are left.
fn charged(body: Body, room: Arc<Semaphore>) -> Body {
    let mut held: Option<OwnedSemaphorePermit> = None;
    Body::from_stream(body.into_data_stream().map(move |data| {
        let data = data?;
        let bytes = u32::try_from(data.len()).unwrap_or(u32::MAX);
        let Ok(permit) = Arc::clone(&room).try_acquire_many_owned(bytes) else {
            return Err(axum::Error::new(Status::from(refusal_failure(&Refusal::TooManyKept))));
        };
        match &mut held {
            Some(held) => held.merge(permit),
            None => held = Some(permit),
        }
        Ok(data)
    }))
}

#[cfg(test)]
mod tests {
    use tonic_types::StatusExt;

    use super::*;

    #[tokio::test]
    async fn incomplete_messages_above_the_limit_are_refused_until_others_have_ended() {
        let room = Arc::new(Semaphore::new(10));
        let message = || charged(Body::from("6bytes"), Arc::clone(&room)).into_data_stream();
        let mut first = message();
        first.next().await.unwrap().unwrap();
        let refused = Status::from_error(message().next().await.unwrap().unwrap_err().into());
        let info = refused.get_details_error_info().unwrap();
        assert_eq!(info.reason, "OVERLOADED");
        assert_eq!(info.metadata["outcome"], "NONE");
        drop(first);
        message().next().await.unwrap().unwrap();
    }
}
