//! Receives the bodies of HTTP requests. It limits the size of each body, the time that it may take to
//! arrive, and the memory of all bodies together.

use std::time::Duration;

use axum::body::{Body, HttpBody};
use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use port_common::failure::CallFailure;
use shard_api::ClientMemory;
use shard_api::client_memory::{Purpose, Reservation};
use tokio::time::{Instant, timeout_at};

use super::limits::{BODY_BYTES_PER_SECOND_MIN, STALL_TIMEOUT};

/// The error reason for a request body that is too large. It maps to an HTTP status code of its own.
pub(super) const TOO_BIG: &str = "MESSAGE_TOO_BIG";

/// Receives bodies within the node's memory for clients.
pub(super) struct Bodies(pub(super) ClientMemory);

/// A request's body. It counts against that memory until it is dropped.
#[derive(Debug)]
pub(super) struct Received {
    pub(super) bytes: Bytes,
    _memory: Reservation,
}

impl Bodies {
    pub(super) async fn receive(
        &self,
        bytes_max: usize,
        mut body: Body,
    ) -> Result<Received, CallFailure> {
        let began = Instant::now();
        let mut bytes = BytesMut::new();
        let mut memory = self.0.charge(0);
        // Otherwise many bodies could each get a part of their memory, and all be refused.
        let announced_bytes = body.size_hint().lower().min(bytes_max as u64) as usize;
        while let Some(data) = next_data(&mut body, deadline(began, bytes.len())).await? {
            if bytes.len() + data.len() > bytes_max {
                let message = format!("a body may have at most {bytes_max} bytes");
                return Err(CallFailure::invalid(TOO_BIG, message));
            }
            if !memory.try_grow_to(announced_bytes.max(bytes.len() + data.len()), Purpose::Request)
            {
                return Err(CallFailure::no_request_memory());
            }
            bytes.extend_from_slice(&data);
        }
        Ok(Received { bytes: bytes.freeze(), _memory: memory })
    }
}

/// When the next bytes of a body must have arrived.
fn deadline(began: Instant, received_bytes: usize) -> Instant {
    let earned = Duration::from_secs((received_bytes / BODY_BYTES_PER_SECOND_MIN) as u64);
    Instant::now().min(began + earned) + STALL_TIMEOUT
}

/// `None` at the end of the body.
async fn next_data(body: &mut Body, deadline: Instant) -> Result<Option<Bytes>, CallFailure> {
    match timeout_at(deadline, body.frame()).await {
        Ok(None) => Ok(None),
        // Trailers have no data.
        Ok(Some(Ok(frame))) => Ok(Some(frame.into_data().unwrap_or_default())),
        Ok(Some(Err(_))) => Err(CallFailure::invalid("MALFORMED", "the body is incomplete")),
        Err(_) => Err(CallFailure::invalid("TOO_SLOW", "the body has not arrived in time")),
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use futures::{StreamExt, stream};

    use super::*;

    const ROOMY: usize = 1 << 30;

    /// A body of a hundred pieces, one each second.
    fn in_pieces(piece_bytes: usize) -> Body {
        Body::from_stream(stream::iter(0..100).then(move |_| async move {
            tokio::time::sleep(Duration::from_secs(1)).await;
            Ok::<_, Infallible>(vec![0; piece_bytes])
        }))
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_may_be_slow_but_must_not_trickle() {
        let bodies = Bodies(ClientMemory::new(u64::MAX));
        bodies.receive(ROOMY, in_pieces(BODY_BYTES_PER_SECOND_MIN)).await.unwrap();
        let failure = bodies.receive(ROOMY, in_pieces(1)).await.unwrap_err();
        assert_eq!(failure.reason(), "TOO_SLOW");
    }

    #[tokio::test]
    async fn a_body_above_its_limit_is_refused() {
        let failure =
            Bodies(ClientMemory::new(u64::MAX)).receive(3, "1234".into()).await.unwrap_err();
        assert_eq!(failure.reason(), TOO_BIG);
    }

    #[tokio::test]
    async fn a_body_occupies_memory_until_it_is_dropped() {
        let bodies = Bodies(ClientMemory::new(4 << 20));
        let large = || Body::from(vec![0; 1 << 20]);
        let first = bodies.receive(ROOMY, large()).await.unwrap();
        assert_eq!(bodies.receive(ROOMY, large()).await.unwrap_err().reason(), "OVERLOADED");
        drop(first);
        assert_eq!(bodies.receive(ROOMY, large()).await.unwrap().bytes.len(), 1 << 20);
    }
}
