//! A connection and its lanes' outgoing streams, each drained from a queue.

use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};

use base::NodeId;
use futures::Stream;
use peer_proto::peer::Frame as WireFrame;
use tokio::sync::watch;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

use super::limits::BEAT_EVERY;
use super::queue::Queue;
use super::sockets::ByteCount;
use crate::frames;
use crate::link::{Lane, LinkHandler};

pub(super) struct Connection {
    pub(super) peer: NodeId,
    pub(super) id: u64,
    queues: [Queue; 3],
    /// The bytes that each socket has received, indexed by [`Lane::socket_number`].
    received: [OnceLock<ByteCount>; 2],
    lanes_open: AtomicUsize,
    closed: watch::Sender<bool>,
}

impl Connection {
    pub(super) fn new(peer: NodeId, id: u64) -> Self {
        Self {
            peer,
            id,
            queues: Lane::ALL.map(Queue::new),
            received: Default::default(),
            lanes_open: AtomicUsize::new(0),
            closed: watch::Sender::new(false),
        }
    }

    pub(super) fn queue(&self, lane: Lane) -> &Queue {
        &self.queues[lane.number()]
    }

    /// Registers `received` as the counter of received bytes for the socket that carries `lane`.
    pub(super) fn count_with(&self, lane: Lane, received: &ByteCount) {
        self.received[lane.socket_number()].get_or_init(|| received.clone());
    }

    pub(super) fn received_bytes(&self) -> [u64; 2] {
        self.received.each_ref().map(|it| it.get().map_or(0, |count| count.load(Ordering::Relaxed)))
    }

    /// Counts a lane as open. Returns the number of open lanes.
    pub(super) fn lane_opened(&self) -> usize {
        self.lanes_open.fetch_add(1, Ordering::SeqCst) + 1
    }

    pub(super) fn close(&self) {
        self.queues.iter().for_each(Queue::close);
        self.closed.send_replace(true);
    }

    pub(super) fn is_closed(&self) -> bool {
        *self.closed.borrow()
    }

    pub(super) async fn closed(&self) {
        let mut watch = self.closed.subscribe();
        // The sender lives as long as `self`.
        drop(watch.wait_for(|closed| *closed).await);
    }
}

/// The outgoing frames of one lane: a greeting, then the queued messages, several to a frame. The urgent
/// lane also sends empty frames as keep-alive beats, so that it is never silent.
pub(super) struct Outgoing {
    connection: Arc<Connection>,
    lane: Lane,
    handler: Arc<dyn LinkHandler>,
    greeting: Option<WireFrame>,
    beat: Option<Interval>,
}

impl Outgoing {
    pub(super) fn new(
        connection: Arc<Connection>,
        lane: Lane,
        handler: Arc<dyn LinkHandler>,
        greeting: WireFrame,
    ) -> Self {
        let beat = (lane == Lane::Urgent).then(|| {
            let mut beat = interval_at(Instant::now() + BEAT_EVERY, BEAT_EVERY);
            // Late beats are not made up for: other frames were sent instead.
            beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
            beat
        });
        Self { connection, lane, handler, greeting: Some(greeting), beat }
    }
}

impl Stream for Outgoing {
    type Item = WireFrame;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<WireFrame>> {
        if let Some(greeting) = self.greeting.take() {
            return Poll::Ready(Some(greeting));
        }
        let messages = match self.connection.queue(self.lane).poll_take(context) {
            Poll::Ready(Some(messages)) => messages,
            Poll::Ready(None) => return Poll::Ready(None),
            Poll::Pending => {
                let Some(beat) = &mut self.beat else { return Poll::Pending };
                ready!(beat.poll_tick(context));
                Vec::new()
            }
        };
        let envelope = self.handler.envelope(self.connection.peer);
        Poll::Ready(Some(frames::encode(&envelope, messages)))
    }
}
