//! Receives the bodies of HTTP requests. It limits the size of each body, the time that it may take to
//! arrive, and the memory of all bodies together.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use port_common::failure::{CallFailure, Code};
use port_common::limits::RETRY_AFTER;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

use super::limits::{BODY_BYTES_PER_SECOND_MIN, STALL_TIMEOUT};

/// The error reason for a request body that is too large. It maps to an HTTP status code of its own.
pub(super) const TOO_BIG: &str = "MESSAGE_TOO_BIG";

/// The memory budget that all request bodies share: a semaphore with one permit for each byte.
pub(super) struct Bodies(Arc<Semaphore>);

/// A request's body. It counts against the limit for all bodies until it is dropped.
#[derive(Debug)]
pub(super) struct Received {
    pub(super) bytes: Bytes,
    _permits: OwnedSemaphorePermit,
}

impl Bodies {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self(Arc::new(Semaphore::new(bytes_max)))
    }

    pub(super) async fn receive(
        &self,
        bytes_max: usize,
        mut body: Body,
    ) -> Result<Received, CallFailure> {
        let began = Instant::now();
        let mut bytes = BytesMut::new();
        let mut permits = self.reserve(0)?;
        while let Some(data) = next_data(&mut body, deadline(began, bytes.len())).await? {
            if bytes.len() + data.len() > bytes_max {
                let message = format!("a body may have at most {bytes_max} bytes");
                return Err(CallFailure::invalid(TOO_BIG, message));
            }
            permits.merge(self.reserve(data.len())?);
            bytes.extend_from_slice(&data);
        }
        Ok(Received { bytes: bytes.freeze(), _permits: permits })
    }

    fn reserve(&self, bytes: usize) -> Result<OwnedSemaphorePermit, CallFailure> {
        let count = u32::try_from(bytes).unwrap_or(u32::MAX);
        self.0.clone().try_acquire_many_owned(count).map_err(|_| {
            let message = "this node is receiving too many large requests; retry later";
            let failure = CallFailure::refused(Code::ResourceExhausted, "OVERLOADED", message);
            failure.retry_after(RETRY_AFTER)
        })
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
        let bodies = Bodies::new(ROOMY);
        bodies.receive(ROOMY, in_pieces(BODY_BYTES_PER_SECOND_MIN)).await.unwrap();
        let failure = bodies.receive(ROOMY, in_pieces(1)).await.unwrap_err();
        assert_eq!(failure.reason(), "TOO_SLOW");
    }

    #[tokio::test]
    async fn a_body_above_its_limit_is_refused() {
        let failure = Bodies::new(ROOMY).receive(3, "1234".into()).await.unwrap_err();
        assert_eq!(failure.reason(), TOO_BIG);
    }

    #[tokio::test]
    async fn a_body_occupies_memory_until_it_is_dropped() {
        let bodies = Bodies::new(5);
        let first = bodies.receive(5, "123".into()).await.unwrap();
        assert_eq!(bodies.receive(5, "456".into()).await.unwrap_err().reason(), "OVERLOADED");
        drop(first);
        assert_eq!(bodies.receive(5, "456".into()).await.unwrap().bytes, "456");
    }
}
