//! The node's one budget for the requests that it is receiving and the replies that it has yet to send, on all ports
//! and to its peers. Raft's traffic and `apply` never use it.
//!
//! Each [`Purpose`] may fill the budget up to its own ceiling, so that slow readers of large replies leave room for
//! everybody else. Only a caller that holds nothing may wait, so waits can't deadlock.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use bytes::Bytes;
use streams::limits::READ_BYTES_MAX;
use tokio::sync::{Mutex, Notify};
use tokio::time::Instant;

/// The budget is `limits.memory` divided by this.
const MEMORY_PART: u64 = 4;

/// A request or a reply of at most this size always gets its memory. The limits on connections bound their sum.
pub const SMALL_BYTES: usize = 16 << 10;

/// A reply of at most this size, such as a worker's batch of jobs, may pass the larger ones that wait.
const MEDIUM_BYTES: usize = 256 << 10;

/// What memory is reserved for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Replies that may turn out not to need it.
    Precaution,
    Reply,
    /// A request that begins to arrive, or a reply to a peer.
    Request,
    /// The rest of a request or a reply that holds memory already.
    Completion,
}

#[derive(Clone, Debug)]
pub struct ClientMemory(Arc<Budget>);

#[derive(Debug, Default)]
struct Budget {
    bytes_max: usize,
    used_bytes: AtomicUsize,
    waiters_count: AtomicUsize,
    /// Held by the first waiter. Tokio's mutex is fair, so waiters are served in order.
    turn: Mutex<()>,
    freed: Notify,
    /// When the first waiter began to wait.
    waiting_since: parking_lot::Mutex<Option<Instant>>,
}

impl ClientMemory {
    /// `node_memory_bytes` is the node's `limits.memory`.
    pub fn new(node_memory_bytes: u64) -> Self {
        let bytes_max = usize::try_from(node_memory_bytes / MEMORY_PART).unwrap_or(usize::MAX);
        Self(Arc::new(Budget { bytes_max, ..Budget::default() }))
    }

    pub fn bytes_max(&self) -> usize {
        self.0.bytes_max
    }

    pub fn used_bytes(&self) -> usize {
        self.0.used_bytes.load(SeqCst)
    }

    /// For how long the first of the waiting replies has waited.
    pub fn longest_wait(&self) -> Duration {
        let since = self.0.waiting_since.lock().filter(|_| self.waiters_count() > 0);
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    fn waiters_count(&self) -> usize {
        self.0.waiters_count.load(SeqCst)
    }

    /// Whether a large reply would have to wait. Clients that don't read are then disconnected soon.
    pub fn is_full(&self) -> bool {
        self.waiters_count() > 0 || self.used_bytes() > self.large_ceiling()
    }

    /// Whether replies of an unforeseen size, such as those of scripts, have exceeded the whole budget.
    pub fn is_overdrawn(&self) -> bool {
        self.used_bytes() > self.bytes_max()
    }

    /// The most bytes of entries in one reply of a shard; `None` if the shard's own limit is low enough.
    pub fn read_bytes_max(&self) -> Option<u64> {
        Some(self.eighths(2) as u64).filter(|bytes| *bytes < READ_BYTES_MAX)
    }

    /// Counts memory that is in use already, whether it fits or not.
    pub fn charge(&self, bytes: usize) -> Reservation {
        let mut reservation = Reservation { memory: self.clone(), bytes: 0 };
        reservation.set(bytes);
        reservation
    }

    /// Counts a buffer until its last slice is dropped.
    pub fn charged(&self, bytes: Bytes) -> Bytes {
        if bytes.len() <= SMALL_BYTES {
            return bytes;
        }
        let reservation = self.charge(bytes.len());
        attach(bytes, reservation)
    }

    /// Waits for the memory of a reply, behind all earlier waiters. The caller must hold no reservation.
    pub async fn reserve(&self, bytes: usize) -> Reservation {
        let mut reservation = self.charge(0);
        if reservation.try_grow_to(bytes, Purpose::Reply) {
            return reservation;
        }
        let _waiting = Waiting::begin(&self.0.waiters_count);
        let began = Instant::now();
        let _turn = self.0.turn.lock().await;
        *self.0.waiting_since.lock() = Some(began);
        while !reservation.grow_below(bytes, self.large_ceiling()) {
            self.0.freed.notified().await;
        }
        reservation
    }

    fn large_ceiling(&self) -> usize {
        self.eighths(4)
    }

    fn eighths(&self, count: usize) -> usize {
        self.bytes_max() / 8 * count
    }
}

/// Counts a waiter until it is served or gives up.
struct Waiting<'a>(&'a AtomicUsize);

impl<'a> Waiting<'a> {
    fn begin(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, SeqCst);
        Self(count)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, SeqCst);
    }
}

/// A part of the [`ClientMemory`]. Dropping it frees the part.
#[derive(Debug)]
pub struct Reservation {
    memory: ClientMemory,
    bytes: usize,
}

impl Reservation {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn memory(&self) -> &ClientMemory {
        &self.memory
    }

    /// Sets the size to what is really in use, whether that fits or not.
    pub fn set(&mut self, bytes: usize) {
        let budget = &self.memory.0;
        let before = std::mem::replace(&mut self.bytes, bytes);
        if bytes != before {
            // One addition, also for a decrease, so that nobody sees a sum that never was.
            budget.used_bytes.fetch_add(bytes.wrapping_sub(before), SeqCst);
        }
        if bytes < before && self.memory.waiters_count() > 0 {
            budget.freed.notify_one();
        }
    }

    /// Grows to at least `bytes` if there is room now. Growth of a reservation that isn't small counts as
    /// [`Purpose::Completion`].
    pub fn try_grow_to(&mut self, bytes: usize, purpose: Purpose) -> bool {
        if bytes <= self.bytes.max(SMALL_BYTES) {
            self.set(bytes.max(self.bytes));
            return true;
        }
        let memory = &self.memory;
        let ceiling = match if self.bytes > SMALL_BYTES { Purpose::Completion } else { purpose } {
            Purpose::Precaution => memory.eighths(2),
            Purpose::Reply if bytes <= MEDIUM_BYTES => memory.eighths(5),
            Purpose::Reply if memory.waiters_count() > 0 => return false,
            Purpose::Reply => memory.large_ceiling(),
            Purpose::Request => memory.eighths(7),
            Purpose::Completion => memory.bytes_max(),
        };
        self.grow_below(bytes, ceiling)
    }

    fn grow_below(&mut self, bytes: usize, ceiling: usize) -> bool {
        // An entry may be larger than the budget, and must stay readable. It counts in full for later callers.
        let needed_room = bytes.min(self.memory.eighths(2));
        let grown = self.memory.0.used_bytes.fetch_update(SeqCst, SeqCst, |used| {
            let of_others = used - self.bytes;
            (of_others + needed_room <= ceiling).then_some(of_others + bytes)
        });
        if grown.is_ok() {
            self.bytes = bytes;
        }
        grown.is_ok()
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// Keeps `guard` until the last slice of the returned buffer is dropped.
pub fn attach(bytes: Bytes, guard: impl Send + 'static) -> Bytes {
    struct Guarded<G> {
        bytes: Bytes,
        _guard: G,
    }
    impl<G> AsRef<[u8]> for Guarded<G> {
        fn as_ref(&self) -> &[u8] {
            &self.bytes
        }
    }
    Bytes::from_owner(Guarded { bytes, _guard: guard })
}

#[cfg(test)]
mod tests {
    use std::pin::{Pin, pin};
    use std::task::{Context, Poll, Waker};

    use super::*;

    const MIB: usize = 1 << 20;

    fn of_32_mib() -> ClientMemory {
        ClientMemory::new(128 << 20)
    }

    fn poll(waiter: Pin<&mut impl Future<Output = Reservation>>) -> Poll<Reservation> {
        waiter.poll(&mut Context::from_waker(Waker::noop()))
    }

    #[test]
    fn large_replies_leave_room_for_smaller_ones_and_for_requests() {
        let memory = of_32_mib();
        let _unread = memory.charge(16 * MIB);
        let fits = |bytes, purpose| memory.charge(0).try_grow_to(bytes, purpose);
        assert!(!fits(MIB, Purpose::Reply));
        assert!(fits(MEDIUM_BYTES, Purpose::Reply));
        assert!(fits(19 * MIB, Purpose::Request));
        let _unforeseen = memory.charge(100 * MIB);
        assert!(!fits(SMALL_BYTES + 1, Purpose::Completion));
        assert!(fits(SMALL_BYTES, Purpose::Reply));
    }

    #[test]
    fn a_reply_above_the_whole_budget_gets_its_turn_and_is_not_overtaken() {
        let memory = of_32_mib();
        let unread = memory.charged(vec![0; 10 * MIB].into()).slice(..1);
        let mut huge = pin!(memory.reserve(64 * MIB));
        let mut later = pin!(memory.reserve(MIB));
        assert!(poll(huge.as_mut()).is_pending() && poll(later.as_mut()).is_pending());
        drop(unread);
        let granted = poll(huge);
        assert!(granted.is_ready() && poll(later.as_mut()).is_pending());
        drop(granted);
        assert!(poll(later).is_ready());
        assert_eq!((memory.used_bytes(), memory.waiters_count()), (0, 0));
    }
}
