//! The responses that a gRPC or HTTP connection has yet to write to its socket. They count against the node's memory
//! for clients, so a response that its client doesn't take must end when others wait for that memory.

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
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

use crate::limits::STALLED_WHILE_FULL_MAX;

/// A message of at most this size, such as the response to an append, is not worth counting.
const UNCOUNTED_BYTES_MAX: usize = 1 << 10;

/// The connection gets a large message in slices of this size. Its asking for the next one shows that the client reads.
const SLICE_BYTES: usize = 64 << 10;

/// How long one message may take while memory is full. Other calls of its connection may progress meanwhile.
const MESSAGE_TIME_MAX: Duration = Duration::from_secs(60);

/// The unsent messages of one connection. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Sending {
    shared: Arc<Shared>,
    /// With HTTP/2, the response to which new messages belong. It can end without its connection.
    response: Option<Response>,
}

#[derive(Debug, Default)]
struct Shared {
    unsent: Mutex<Unsent>,
    added: Notify,
}

#[derive(Debug, Default)]
struct Unsent {
    /// Oldest first.
    messages: BTreeMap<u64, Message>,
    next_number: u64,
    has_progressed: bool,
}

#[derive(Debug)]
struct Message {
    reservation: Reservation,
    built_at: Instant,
    /// Ends the response of this message alone.
    give_up: Option<CancellationToken>,
}

#[derive(Clone, Debug, Default)]
struct Response {
    give_up: CancellationToken,
    /// Has a token for each unsent message.
    unsent: TaskTracker,
}

impl Sending {
    /// The same connection's messages, for a response that can be reset.
    pub(crate) fn of_response(&self) -> Self {
        Self { shared: self.shared.clone(), response: Some(Response::default()) }
    }

    /// Counts each message of a response until it is written.
    pub fn counted<B>(&self, body: B, memory: &ClientMemory) -> CountedBody<B> {
        CountedBody { body, rest: Bytes::new(), sending: self.clone(), memory: memory.clone() }
    }

    /// Completes when all messages of the response are written or dropped.
    pub(crate) async fn written(&self) {
        if let Some(response) = &self.response {
            response.unsent.close();
            response.unsent.wait().await;
        }
    }

    /// Completes when the response must be reset, because it holds memory that others wait for.
    pub(crate) async fn given_up(&self) {
        match &self.response {
            Some(response) => response.give_up.cancelled().await,
            None => std::future::pending().await,
        }
    }

    /// Gives up the responses that hold memory which others wait for. Completes when the connection must be closed, because
    /// such a response can't be reset, or its reset has not freed the memory.
    pub async fn stalled(self) {
        loop {
            while self.shared.unsent.lock().messages.is_empty() {
                self.shared.added.notified().await;
            }
            self.shared.unsent.lock().has_progressed = false;
            sleep(STALLED_WHILE_FULL_MAX).await;
            let Some(responses) = self.shared.unsent.lock().stuck_responses() else {
                return tracing::debug!(
                    "closing a connection that doesn't read while memory is full"
                );
            };
            responses.iter().for_each(CancellationToken::cancel);
        }
    }

    fn add(&self, message: Bytes, memory: &ClientMemory) -> Bytes {
        let mut unsent = self.shared.unsent.lock();
        let number = unsent.next_number;
        unsent.next_number += 1;
        let response = self.response.as_ref();
        let give_up = response.map(|it| it.give_up.clone());
        let reservation = memory.charge(message.len());
        unsent.messages.insert(number, Message { reservation, built_at: Instant::now(), give_up });
        self.shared.added.notify_one();
        let _of_response = response.map(|it| it.unsent.token());
        attach(message, Listed { shared: self.shared.clone(), number, _of_response })
    }
}

impl Unsent {
    /// The responses to give up. `None` if one of them ends only with its connection.
    fn stuck_responses(&self) -> Option<Vec<CancellationToken>> {
        let time_max = if self.has_progressed { MESSAGE_TIME_MAX } else { STALLED_WHILE_FULL_MAX };
        let is_stuck =
            |it: &&Message| it.reservation.memory().is_full() && it.built_at.elapsed() >= time_max;
        let stuck = self.messages.values().take_while(is_stuck);
        stuck.map(|it| it.give_up.clone().filter(|it| !it.is_cancelled())).collect()
    }
}

/// Removes a message from the unsent ones when it is dropped.
struct Listed {
    shared: Arc<Shared>,
    number: u64,
    _of_response: Option<TaskTrackerToken>,
}

impl Drop for Listed {
    fn drop(&mut self) {
        let mut unsent = self.shared.unsent.lock();
        unsent.messages.remove(&self.number);
        unsent.has_progressed = true;
    }
}

pub struct CountedBody<B> {
    body: B,
    /// The part of the current message that the connection has yet to take.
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
            self.sending.shared.unsent.lock().has_progressed = true;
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

    #[tokio::test(start_paused = true)]
    async fn an_unread_response_is_given_up_alone_unless_that_frees_nothing() {
        let memory = ClientMemory::new(64 << 20);
        let _of_others = memory.charge(16 << 20);
        let connection = Sending::default();
        let [unread, quiet] = [(); 2].map(|()| connection.of_response());
        let mut stalled = Box::pin(connection.stalled());
        let _message = unread.add(vec![0; 1 << 20].into(), &memory);
        tokio::select! {
            biased;
            () = &mut stalled => panic!("the connection is closed first"),
            () = quiet.given_up() => panic!("another response is given up"),
            () = unread.given_up() => {}
        }
        timeout(2 * STALLED_WHILE_FULL_MAX, stalled).await.unwrap();
    }
}
