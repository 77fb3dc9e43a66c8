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
use streams::limits::{READ_BYTES_MAX, UNRESERVED_BYTES_MAX};
use tokio::sync::{Mutex, Notify};
use tokio::time::Instant;

/// The budget is `limits.memory` divided by this.
const MEMORY_PART: u64 = 4;

/// A request or a reply of at most this size always gets its memory.
pub const SMALL_BYTES: usize = UNRESERVED_BYTES_MAX as usize;

/// A reply of at most this size, such as a worker's batch of jobs, may pass the larger ones that wait.
const MEDIUM_BYTES: usize = 256 << 10;

/// What memory is reserved for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Replies that may turn out not to need it.
    Precaution,
    Reply,
    /// A request that begins to arrive, or the reply to a peer's query.
    Request,
    /// The rest of a request or a reply that holds memory already, here or at the peer that has sent the command.
    Completion,
}

#[derive(Clone, Debug)]
pub struct ClientMemory(Arc<Budget>);

#[derive(Debug, Default)]
struct Budget {
    bytes_max: usize,
    used_bytes: AtomicUsize,
    waiters_count: AtomicUsize,
    /// The replies that are not built yet.
    unbuilt: Queue,
    /// The replies that leaders have withheld. Their commands are applied, so they don't wait behind the others.
    withheld: Queue,
    /// The size of the withheld replies that their gateways have set aside.
    set_aside_bytes: AtomicUsize,
}

/// Replies that wait for memory.
#[derive(Debug, Default)]
struct Queue {
    /// Held by the first waiter. Tokio's mutex is fair, so waiters are served in order.
    turn: Mutex<()>,
    freed: Notify,
    /// When the first waiter began to wait.
    waiting_since: parking_lot::Mutex<Option<Instant>>,
}

impl Budget {
    fn queues(&self) -> [&Queue; 2] {
        [&self.withheld, &self.unbuilt]
    }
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
        let has_waiter = |queue: &&Queue| queue.turn.try_lock().is_err();
        let queues = self.0.queues().into_iter().filter(has_waiter);
        let since = queues.filter_map(|queue| *queue.waiting_since.lock()).min();
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    fn waiters_count(&self) -> usize {
        self.0.waiters_count.load(SeqCst)
    }

    /// Whether a large reply would have to wait. Clients that don't read are then disconnected soon.
    pub fn is_full(&self) -> bool {
        self.waiters_count() > 0 || self.used_bytes() > self.large_ceiling()
    }

    /// The most bytes of entries in one reply of a shard; `None` if the shard's own limit is low enough.
    pub fn read_bytes_max(&self) -> Option<u64> {
        Some(self.eighths(2) as u64).filter(|bytes| *bytes < READ_BYTES_MAX)
    }

    /// The largest reply to a command. Like a large entry, it may exceed the budget, and is then the only large one.
    pub fn reply_bytes_max(&self) -> usize {
        self.bytes_max().saturating_add(self.eighths(4))
    }

    /// The size of a reply without a reservation above which the shard should refuse its command; `None` if the
    /// shard's own limits are low enough. Replicas hold the replies that are set aside, so while there are many, only
    /// small ones are made.
    pub fn unreserved_bytes_max(&self) -> Option<u64> {
        if self.0.set_aside_bytes.load(SeqCst) >= self.eighths(2) {
            return Some(UNRESERVED_BYTES_MAX);
        }
        // A transaction ends after the step that crosses its limit.
        Some(self.reply_bytes_max() as u64).filter(|bytes| *bytes < 2 * READ_BYTES_MAX)
    }

    /// Counts a withheld reply that its gateway has set aside, until the result is dropped.
    pub fn set_aside(&self, bytes: usize) -> SetAside {
        self.0.set_aside_bytes.fetch_add(bytes, SeqCst);
        SetAside { memory: self.clone(), bytes }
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
        self.wait_in(&self.0.unbuilt, bytes, self.large_ceiling()).await
    }

    /// Waits for the memory of a withheld reply, behind the earlier ones. The later replies of its connection may hold
    /// memory meanwhile, so its ceiling is above theirs. It leaves enough for the leader on this node to send one reply.
    pub async fn reserve_withheld(&self, bytes: usize) -> Reservation {
        self.wait_in(&self.0.withheld, bytes, self.eighths(6)).await
    }

    async fn wait_in(&self, queue: &Queue, bytes: usize, ceiling: usize) -> Reservation {
        let mut reservation = self.charge(0);
        let _waiting = Waiting::begin(&self.0.waiters_count);
        let began = Instant::now();
        let _turn = queue.turn.lock().await;
        *queue.waiting_since.lock() = Some(began);
        while !reservation.grow_below(bytes, ceiling) {
            queue.freed.notified().await;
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

/// See [`ClientMemory::set_aside`].
#[derive(Debug)]
pub struct SetAside {
    memory: ClientMemory,
    bytes: usize,
}

impl Drop for SetAside {
    fn drop(&mut self) {
        self.memory.0.set_aside_bytes.fetch_sub(self.bytes, SeqCst);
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

    /// Whether the reservation is larger than the room that it needed, and so may exceed its ceiling.
    pub(crate) fn is_oversized(&self) -> bool {
        self.bytes > self.memory.eighths(2)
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
            budget.queues().into_iter().for_each(|queue| queue.freed.notify_one());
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
