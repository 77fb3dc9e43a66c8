//! Limits the memory for the unsent replies of a node's Redis clients. A read reserves memory where
//! its reply is built or arrives from a peer. A reply for which there is no memory is not even built,
//! because that work would slow down the requests that can succeed.

use std::sync::Arc;

use parking_lot::Mutex;
use streams::query::Query;
use tokio::sync::oneshot;

use crate::answer::{Outcome, Pending, ProposeError};
use crate::memory::{MemoryShare, MemoryTotal};

/// The part of `limits.memory` that unsent replies may take. Above it, reads with large replies get
/// `-BUSY`, and clients that don't read are closed sooner: a thousand of them could otherwise take all
/// memory.
const MEMORY_PART: u64 = 8;

/// A reply of at most this size is sent even when the memory for replies is full.
const SMALL_BYTES: usize = 16 << 10;

/// The bytes that a node's unsent replies take, and the limit on those bytes.
#[derive(Clone, Debug)]
pub struct ReplyMemory {
    pub total: Arc<MemoryTotal>,
    bytes_max: u64,
}

impl ReplyMemory {
    /// Derives the limit for replies from `node_memory_bytes`, the node's `limits.memory`.
    pub fn new(node_memory_bytes: u64) -> Self {
        Self { total: Arc::default(), bytes_max: node_memory_bytes / MEMORY_PART }
    }

    pub fn is_full(&self) -> bool {
        self.total.bytes() > self.bytes_max
    }
}

/// Completes the [`Pending`] of a query.
#[derive(Debug)]
pub struct ReadAnswer {
    sender: oneshot::Sender<Outcome>,
    reservation: Option<Reservation>,
}

#[derive(Debug)]
struct Reservation {
    memory: ReplyMemory,
    /// The memory that the reply is charged. The pending reply holds this share, too, and frees it on drop.
    share: Arc<Mutex<MemoryShare>>,
    /// Whether the query was made to end early, so that a large reply lacks entries.
    is_cut: bool,
}

impl ReadAnswer {
    /// Creates the sending side and the pending reply of one query. The reply is charged to `memory`;
    /// without `memory`, the caller must limit its replies by itself.
    pub fn new(memory: Option<&ReplyMemory>) -> (Self, Pending) {
        let (sender, pending) = Pending::new();
        let Some(memory) = memory.cloned() else {
            return (Self { sender, reservation: None }, pending);
        };
        let share = Arc::new(Mutex::new(MemoryShare::of(&memory.total)));
        let pending = pending.holding(share.clone());
        (Self { sender, reservation: Some(Reservation { memory, share, is_cut: false }) }, pending)
    }

    /// Whether nobody waits for the reply.
    pub fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// The memory that the reply is charged to, if [`ReadAnswer::cut_if_full`] would shorten `query`
    /// when that memory is full; otherwise `None`.
    pub fn memory_for_large(&self, query: &Query) -> Option<&ReplyMemory> {
        let memory = &self.reservation.as_ref()?.memory;
        query.clone().limit_reply_to(SMALL_BYTES).then_some(memory)
    }

    /// Makes the query end early if a large reply would be refused. Call it right before the query is
    /// answered or sent.
    pub fn cut_if_full(&mut self, query: &mut Query) {
        if let Some(reservation) = self.reservation.as_mut().filter(|it| it.memory.is_full()) {
            reservation.is_cut |= query.limit_reply_to(SMALL_BYTES);
        }
    }

    /// Reserves the memory for a reply and sends it, or sends an error in its place.
    pub fn send(self, mut outcome: Outcome) {
        if let (Some(reservation), Ok(reply)) = (&self.reservation, &outcome) {
            let bytes = reply.approximate_bytes();
            if bytes > SMALL_BYTES && (reservation.is_cut || reservation.memory.is_full()) {
                outcome =
                    Err(ProposeError::Overloaded("memory for replies is exhausted on this node"));
            } else {
                reservation.share.lock().set(bytes);
            }
        }
        drop(self.sender.send(outcome));
    }
}
