//! The responses that a gRPC or HTTP connection has yet to write to its socket. They count against the node's memory
//! for clients, so a connection that doesn't take them must end when others wait for that memory.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use parking_lot::Mutex;
use shard_api::ClientMemory;
use shard_api::client_memory::{Reservation, attach};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::limits::STALLED_WHILE_FULL_MAX;

/// A message of at most this size, such as the response to an append, is not worth counting.
const UNCOUNTED_BYTES_MAX: usize = 1 << 10;

/// hyper gets a large message in slices of this size. Its asking for the next one shows that the client reads.
const SLICE_BYTES: usize = 64 << 10;

/// How long one message may take while memory is full. Other calls of its connection may progress meanwhile.
const MESSAGE_TIME_MAX: Duration = Duration::from_secs(60);

/// The unsent messages of one connection. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Sending(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    unsent: Mutex<Unsent>,
    added: Notify,
}

#[derive(Debug, Default)]
struct Unsent {
    /// Each message's memory and the time at which it was built, oldest first.
    messages: BTreeMap<u64, (Reservation, Instant)>,
    next_number: u64,
    has_progressed: bool,
}

impl Sending {
    /// Counts each message of a response until it is written.
    pub fn counted<B>(&self, body: B, memory: &ClientMemory) -> CountedBody<B> {
        CountedBody { body, rest: Bytes::new(), sending: self.clone(), memory: memory.clone() }
    }

    /// Completes when the connection must be closed, because it holds memory that others wait for.
    pub async fn stalled(self) {
        loop {
            while self.0.unsent.lock().messages.is_empty() {
                self.0.added.notified().await;
            }
            self.0.unsent.lock().has_progressed = false;
            sleep(STALLED_WHILE_FULL_MAX).await;
            let unsent = self.0.unsent.lock();
            if let Some((reservation, built_at)) = unsent.messages.values().next()
                && reservation.memory().is_full()
                && (!unsent.has_progressed || built_at.elapsed() > MESSAGE_TIME_MAX)
            {
                return tracing::debug!(
                    "closing a connection that doesn't read while memory is full"
                );
            }
        }
    }

    fn add(&self, message: Bytes, memory: &ClientMemory) -> Bytes {
        let mut unsent = self.0.unsent.lock();
        let number = unsent.next_number;
        unsent.next_number += 1;
        unsent.messages.insert(number, (memory.charge(message.len()), Instant::now()));
        self.0.added.notify_one();
        attach(message, Listed { sending: self.clone(), number })
    }
}

/// Removes a message from the unsent ones when it is dropped.
struct Listed {
    sending: Sending,
    number: u64,
}

impl Drop for Listed {
    fn drop(&mut self) {
        let mut unsent = self.sending.0.unsent.lock();
        unsent.messages.remove(&self.number);
        unsent.has_progressed = true;
    }
}

pub struct CountedBody<B> {
    body: B,
    /// The part of the current message that hyper has yet to take.
    rest: Bytes,
    sending: Sending,
    memory: ClientMemory,
}

impl<B: Body<Data = Bytes> + Unpin> Body for CountedBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        if self.rest.is_empty() {
            let frame = ready!(Pin::new(&mut self.body).poll_frame(context)?);
            let Some(message) = frame
                .as_ref()
                .and_then(Frame::data_ref)
                .filter(|it| it.len() > UNCOUNTED_BYTES_MAX)
            else {
                return Poll::Ready(frame.map(Ok));
            };
            self.rest = self.sending.add(message.clone(), &self.memory);
        } else {
            self.sending.0.unsent.lock().has_progressed = true;
        }
        let slice = if self.rest.len() > SLICE_BYTES {
            self.rest.split_to(SLICE_BYTES)
        } else {
            std::mem::take(&mut self.rest)
        };
        Poll::Ready(Some(Ok(Frame::data(slice))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let exact = self.body.size_hint().exact();
        exact.map(|bytes| SizeHint::with_exact(bytes + self.rest.len() as u64)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_client_that_reads_nothing_while_memory_is_full_is_disconnected() {
        let memory = ClientMemory::new(64 << 20);
        let sending = Sending::default();
        let mut body = sending.counted("x".repeat(1 << 20), &memory);
        let mut stalled = Box::pin(sending.stalled());
        let mut survives_pause = async |seconds| {
            poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await;
            timeout(Duration::from_secs(seconds), &mut stalled).await.is_err()
        };
        assert!(survives_pause(20).await);
        assert_eq!(memory.used_bytes(), 1 << 20);
        let of_others = memory.charge(8 << 20);
        for _ in 0..4 {
            assert!(survives_pause(4).await);
        }
        assert!(!survives_pause(11).await);
        drop((body, of_others));
        assert_eq!(memory.used_bytes(), 0);
    }
}
