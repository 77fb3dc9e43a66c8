//! Limits the memory of the values that readers hold outside the cache, from their fetch until the
//! reply.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The bytes that one permit stands for.
const PERMIT_BYTES: usize = 1 << 10;

/// The memory that all readers of a node share.
#[derive(Debug)]
pub(super) struct Reservations {
    permits: Arc<Semaphore>,
    permits_max: u32,
}

/// The share of the node's memory for fetched values that one reader has reserved from the
/// [`Reservations`]. A new reservation is empty.
#[derive(Debug)]
pub(crate) struct Reservation {
    permits: Arc<Semaphore>,
    permits_max: u32,
    held: Option<OwnedSemaphorePermit>,
}

impl Reservations {
    pub(super) fn new(bytes: usize) -> Self {
        let permits_max = permits_for(bytes).max(1);
        Self { permits: Arc::new(Semaphore::new(permits_max as usize)), permits_max }
    }

    pub(super) fn begin(&self) -> Reservation {
        Reservation { permits: self.permits.clone(), permits_max: self.permits_max, held: None }
    }
}

impl Reservation {
    /// Grows the reservation to `bytes` if that much memory is free now. A reader that needs more than
    /// all readers share gets the whole of it.
    pub(crate) fn try_grow_to(&mut self, bytes: usize) -> bool {
        let held = self.held.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        let held = u32::try_from(held).expect("no more is held than exists");
        let missing = permits_for(bytes).min(self.permits_max).saturating_sub(held);
        let Ok(more) = self.permits.clone().try_acquire_many_owned(missing) else { return false };
        match &mut self.held {
            Some(held) => held.merge(more),
            None => self.held = Some(more),
        }
        true
    }

    /// Releases the whole reservation, then waits until `bytes` can be reserved. No reader waits while
    /// it holds memory, so readers can't deadlock.
    pub(crate) async fn renew(&mut self, bytes: usize) {
        self.held = None;
        let wanted = permits_for(bytes).min(self.permits_max);
        let granted = self.permits.clone().acquire_many_owned(wanted).await;
        self.held = Some(granted.expect("the semaphore is never closed"));
    }
}

fn permits_for(bytes: usize) -> u32 {
    u32::try_from(bytes.div_ceil(PERMIT_BYTES)).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn two_readers_that_both_need_more_than_is_left_take_turns() {
        let all = Reservations::new(100 * PERMIT_BYTES);
        let mut first = all.begin();
        let mut second = all.begin();
        assert!(first.try_grow_to(40 * PERMIT_BYTES) && second.try_grow_to(40 * PERMIT_BYTES));
        assert!(!first.try_grow_to(usize::MAX));
        let mut waiting = Box::pin(first.renew(usize::MAX));
        assert!(waiting.as_mut().now_or_never().is_none());
        let mut behind = Box::pin(second.renew(70 * PERMIT_BYTES));
        assert!(behind.as_mut().now_or_never().is_none());
        waiting.await;
        drop(first);
        behind.await;
    }
}
