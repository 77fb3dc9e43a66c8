//! Shares a busy node's capacity for writes equally among pipelining connections. It does not decide
//! when a shard counts as crowded.
//!
//! Replies arrive in batches, and wake the connections in the same order each time. The first
//! connections find the shard's queue short, and would fill it again. So while any connection is held
//! back by its limit, each connection may have only an equal share of the pending writes.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::limits::{SHARE_BYTES_MIN, SHARE_COUNT_MIN, SHARED_BYTES, SHARED_COUNT};

/// The unanswered writes of a connection.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PendingWrites {
    pub(super) count: usize,
    pub(super) bytes: usize,
}

/// Limits one connection to its share of the node's pending writes.
pub(super) struct Share {
    /// The connections of the node that are held back.
    held_back_count: Arc<AtomicUsize>,
    is_held_back: bool,
}

impl Share {
    pub(super) fn of(held_back_count: &Arc<AtomicUsize>) -> Self {
        Self { held_back_count: Arc::clone(held_back_count), is_held_back: false }
    }

    /// Whether the connection must wait for replies before it starts another request.
    pub(super) fn is_used_up(&self, pending: PendingWrites, is_crowded: bool) -> bool {
        let sharers = match self.held_back_count.load(Ordering::Relaxed) {
            _ if is_crowded => usize::MAX,
            0 => return false,
            count => count + usize::from(!self.is_held_back),
        };
        pending.count >= (SHARED_COUNT / sharers).max(SHARE_COUNT_MIN)
            || pending.bytes >= (SHARED_BYTES / sharers).max(SHARE_BYTES_MIN)
    }

    pub(super) fn set_held_back(&mut self, is_held_back: bool) {
        match (std::mem::replace(&mut self.is_held_back, is_held_back), is_held_back) {
            (false, true) => self.held_back_count.fetch_add(1, Ordering::Relaxed),
            (true, false) => self.held_back_count.fetch_sub(1, Ordering::Relaxed),
            (false, false) | (true, true) => return,
        };
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.set_held_back(false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::IN_FLIGHT_COUNT_MAX;

    /// The writes with which the shard of these tests is crowded.
    const CROWDED_COUNT: usize = 3600;

    /// All replies have arrived, and each connection in turn starts as many writes as it may. Returns
    /// their numbers.
    fn round(shares: &mut [Share]) -> Vec<usize> {
        let mut queued = 0;
        let start = |share: &mut Share| {
            let mut pending = PendingWrites::default();
            let is_used_up = |pending, queued| share.is_used_up(pending, queued >= CROWDED_COUNT);
            while pending.count < IN_FLIGHT_COUNT_MAX && !is_used_up(pending, queued) {
                pending.count += 1;
                queued += 1;
            }
            share.set_held_back(is_used_up(pending, queued));
            pending.count
        };
        shares.iter_mut().map(start).collect()
    }

    fn after_some_rounds(shares: &mut [Share]) -> Vec<usize> {
        (0..5).map(|_| round(shares)).last().unwrap()
    }

    #[test]
    fn the_first_connections_to_wake_get_no_more_than_the_last() {
        for connections in [4, 10, 67, 200] {
            let held_back_count = Arc::default();
            let mut shares: Vec<_> =
                (0..connections).map(|_| Share::of(&held_back_count)).collect();
            let equal = (SHARED_COUNT / connections).max(SHARE_COUNT_MIN);
            assert_eq!(after_some_rounds(&mut shares), vec![equal; connections]);
        }
    }

    #[test]
    fn a_connection_has_its_whole_depth_again_once_the_others_have_left() {
        let held_back_count = Arc::default();
        let mut shares: Vec<_> = (0..10).map(|_| Share::of(&held_back_count)).collect();
        after_some_rounds(&mut shares);
        shares.truncate(1);
        assert_eq!(round(&mut shares), [IN_FLIGHT_COUNT_MAX]);
        assert_eq!(held_back_count.load(Ordering::Relaxed), 0);
    }
}
