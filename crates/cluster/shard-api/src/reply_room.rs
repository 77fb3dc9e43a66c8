//! The memory of one reply, from the place where it is built to the port that sends it. Whoever builds a reply asks
//! its [`ReplyRoom`] first, so no large reply is built only to be refused.

use std::sync::Arc;

use parking_lot::Mutex;
use streams::reply::Reply;
use tokio::sync::oneshot;

use crate::answer::{Outcome, Pending, ProposeError};
use crate::client_memory::{ClientMemory, Purpose, Reservation, SMALL_BYTES};

/// The error for a request whose reply has got no memory. The request has changed nothing.
pub const NO_REPLY_MEMORY: ProposeError =
    ProposeError::Overloaded("memory for replies is exhausted on this node");

/// What a reply is to its reader. That decides what happens while memory is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplyKind {
    /// The whole reply to a request. It waits for half of the request timeout at most.
    Whole,
    /// A page with about this many bytes of entries at most. It waits for as long as its reader does.
    Page(u64),
    /// A part with about this many bytes of entries at most. Its reader holds other parts, so it never waits.
    Part(u64),
    /// A reply to a peer, which does the waiting.
    Forwarded(ReplyBounds),
}

/// How large a reply may be. A node sends this to the leader with each query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplyBounds {
    /// The memory that the node has for the reply. `None` if it takes a reply of any size.
    pub reserved_bytes: Option<u32>,
    /// The size at which a read of entries ends, and leaves the rest for the next query.
    pub read_bytes_max: Option<u32>,
}

impl ReplyBounds {
    pub const NONE: Self = Self { reserved_bytes: None, read_bytes_max: None };
}

/// The memory of one reply. Clones share it. The default admits any reply, and counts nothing.
#[derive(Clone, Debug, Default)]
pub struct ReplyRoom(Option<Arc<Room>>);

#[derive(Debug)]
struct Room {
    kind: ReplyKind,
    reservation: Mutex<Reservation>,
}

impl ReplyRoom {
    pub fn new(memory: &ClientMemory, kind: ReplyKind) -> Self {
        Self(Some(Arc::new(Room { kind, reservation: Mutex::new(memory.charge(0)) })))
    }

    /// `None` if the reply is not counted.
    pub fn kind(&self) -> Option<ReplyKind> {
        Some(self.0.as_ref()?.kind)
    }

    fn with<T>(&self, act: impl FnOnce(&mut Reservation) -> T) -> Option<T> {
        Some(act(&mut self.0.as_ref()?.reservation.lock()))
    }

    pub fn reserved_bytes(&self) -> usize {
        self.with(|it| it.bytes()).unwrap_or(0)
    }

    /// The size at which a read of entries ends; `None` if only the shard's own limit applies.
    pub fn read_bytes_max(&self) -> Option<u64> {
        let of_reader = match self.kind()? {
            ReplyKind::Whole => None,
            ReplyKind::Page(bytes) | ReplyKind::Part(bytes) => Some(bytes),
            ReplyKind::Forwarded(bounds) => bounds.read_bytes_max.map(u64::from),
        };
        of_reader.into_iter().chain(self.with(|it| it.memory().read_bytes_max())?).min()
    }

    /// Whether a reply of this size is larger than the node's whole budget.
    pub fn exceeds_budget(&self, bytes: usize) -> bool {
        self.with(|it| bytes > it.memory().bytes_max()).unwrap_or(false)
    }

    /// Whether this reservation may keep the leaders on this node from sending replies to their peers.
    pub fn leaves_no_room_for_peers(&self) -> bool {
        self.with(|it| it.is_oversized()).unwrap_or(false)
    }

    /// The size that a leader may send for this reservation. A reservation follows an estimate, and may grow when the
    /// reply has arrived.
    pub fn tolerated_bytes(&self) -> usize {
        self.reserved_bytes() + self.reserved_bytes() / 2
    }

    /// The bounds for the leader, if the caller has reserved `spare_bytes` more for this reply.
    pub fn bounds(&self, spare_bytes: usize) -> ReplyBounds {
        let reserved_bytes =
            self.kind().map(|_| SMALL_BYTES.max(self.tolerated_bytes() + spare_bytes));
        ReplyBounds {
            reserved_bytes: reserved_bytes.and_then(|bytes| bytes.try_into().ok()),
            read_bytes_max: self.read_bytes_max().and_then(|bytes| bytes.try_into().ok()),
        }
    }

    /// Reserves the memory for a reply of this size, if there is room now.
    pub fn admit(&self, bytes: usize) -> bool {
        let purpose = match self.kind() {
            _ if bytes <= SMALL_BYTES => return true,
            None => return true,
            Some(ReplyKind::Whole | ReplyKind::Page(_)) => Purpose::Reply,
            Some(ReplyKind::Part(_)) => Purpose::Request,
            Some(ReplyKind::Forwarded(bounds)) => match bounds.reserved_bytes {
                None => return true,
                Some(reserved) if bytes > reserved as usize => return false,
                Some(_) => Purpose::Request,
            },
        };
        self.with(|it| it.try_grow_to(bytes, purpose)).unwrap_or(true)
    }

    /// Gives up what is reserved.
    pub fn release(&self) {
        self.with(|it| it.set(0));
    }
}

/// Completes a [`Pending`], and counts the reply until that is dropped.
#[derive(Debug)]
pub struct ReplySender {
    sender: oneshot::Sender<Outcome>,
    pub room: ReplyRoom,
    /// Whether the reply to a command may be large, although nothing could be reserved for it beforehand.
    pub has_unknown_size: bool,
}

impl ReplySender {
    pub fn new(room: ReplyRoom) -> (Self, Pending) {
        let (sender, pending) = Pending::new();
        (Self { sender, room: room.clone(), has_unknown_size: false }, pending.holding(room))
    }

    /// Whether nobody waits for the reply.
    pub fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Gives up what is reserved, and waits for the memory of a reply of this size. Returns early once nobody waits
    /// for the reply.
    pub async fn reserve(&mut self, bytes: usize) {
        self.await_reservation(|memory| async move { memory.reserve(bytes).await }).await;
    }

    /// As [`ReplySender::reserve`], for a reply that a leader has withheld.
    pub async fn reserve_withheld(&mut self, bytes: usize) {
        self.await_reservation(|memory| async move { memory.reserve_withheld(bytes).await }).await;
    }

    async fn await_reservation<F: Future<Output = Reservation>>(
        &mut self,
        reserve: impl FnOnce(ClientMemory) -> F,
    ) {
        self.room.release();
        let Some(memory) = self.room.with(|it| it.memory().clone()) else { return };
        tokio::select! {
            biased;
            () = self.sender.closed() => {}
            granted = reserve(memory) => {
                self.room.with(|it| *it = granted);
            }
        }
    }

    pub fn send(self, outcome: Outcome) {
        self.room.with(|it| it.set(outcome.as_ref().map_or(0, Reply::approximate_bytes)));
        drop(self.sender.send(outcome));
    }
}

/// For a reply that is not counted.
impl From<oneshot::Sender<Outcome>> for ReplySender {
    fn from(sender: oneshot::Sender<Outcome>) -> Self {
        Self { sender, room: ReplyRoom::default(), has_unknown_size: false }
    }
}
