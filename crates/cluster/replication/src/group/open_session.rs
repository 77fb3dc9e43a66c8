//! The leader's end of an append session, and a slot that keeps a heartbeat's session for the next one.

use std::sync::Arc;

use base::{NodeId, ShardId};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use transport::{Lane, Message, SendError};

use crate::peers::router::{Router, kind};
use crate::peers::wire::Appended;

/// An append session with one follower. Dropping it tells the follower that the session has ended.
pub(super) struct OpenSession {
    router: Arc<Router>,
    peer: NodeId,
    shard: ShardId,
    lane: Lane,
    id: u64,
    sent_count: u64,
    /// Closed once the connection is down, or the follower has ended the session.
    pub(super) answers: mpsc::UnboundedReceiver<Appended>,
}

impl OpenSession {
    pub(super) fn open(
        router: Arc<Router>,
        peer: NodeId,
        shard: ShardId,
        lane: Lane,
    ) -> Result<Self, SendError> {
        let (id, answers) = router.open_session(peer, shard)?;
        Ok(Self { router, peer, shard, lane, id, sent_count: 0, answers })
    }

    /// Sends an encoded append request, and returns the bytes that it counts against limits.
    pub(super) fn send(&mut self, head: Bytes, body: Vec<Bytes>) -> Result<usize, SendError> {
        let message = Message { number: self.sent_count, head, body, ..self.message(kind::APPEND) };
        let bytes = message.bytes();
        self.router.link.send(self.peer, self.lane, message)?;
        self.sent_count += 1;
        Ok(bytes)
    }

    fn message(&self, kind: u8) -> Message {
        Message { shard: self.shard, kind, session: self.id, ..Message::default() }
    }
}

impl Drop for OpenSession {
    fn drop(&mut self) {
        self.router.close_session(self.id);
        drop(self.router.link.send(self.peer, self.lane, self.message(kind::APPEND_END)));
    }
}

/// Keeps a session from one heartbeat to the next. openraft begins a new stream for each heartbeat, and a
/// new session would cost two further messages, and two tasks on the follower.
#[derive(Clone, Default)]
pub(super) struct IdleSession(Arc<Mutex<Option<OpenSession>>>);

impl IdleSession {
    /// Keeps a session in which every request was answered, so that no old reply can arrive in it.
    pub(super) fn keep(&self, session: OpenSession) {
        *self.0.lock() = Some(session);
    }

    /// Takes the kept session, unless it has ended meanwhile.
    pub(super) fn take(&self) -> Option<OpenSession> {
        self.0.lock().take().filter(|session| !session.answers.is_closed())
    }
}
