//! Sends log entries in batches to *spare* followers: those that the majority does without, because
//! others acknowledge first. A message and a sync cost the same for one log entry as for several.
//!
//! A spare follower gets everything, at most [`INTERVAL`] later than the others. If one of those
//! stalls, the spare's acknowledgement commits the log entries, and the two change roles. No
//! follower is spare unless log entries overlap, so a single client never waits for this timer.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Context;
use std::time::Duration;

use base::NodeId;
use parking_lot::Mutex;
use tokio::time::{Instant, Sleep};

/// The shortest time between two batches for a spare follower. A stall of another follower delays
/// commits by this much. Log entries that are further apart are never delayed.
pub(super) const INTERVAL: Duration = Duration::from_millis(5);

/// For how many log entries a shard counts as busy after two were in flight at once.
const BUSY_ENTRIES: u64 = 32;

/// The followers of one shard that are sent each log entry at once instead of in batches, with the last
/// index that each has acknowledged.
#[derive(Clone, Default)]
pub(crate) struct EagerFollowers(Arc<Mutex<BTreeMap<NodeId, u64>>>);

/// Tracks whether the follower of one append session is spare (not needed for the majority, so it gets
/// log entries in batches), and when its next batch is due.
pub(super) struct Spare {
    eager: EagerFollowers,
    peer: NodeId,
    acknowledged: u64,
    /// The index up to which the shard counts as busy.
    busy_until: u64,
    is_spare: bool,
    is_paused: bool,
    due: Pin<Box<Sleep>>,
}

impl Spare {
    /// Creates the state for a follower that starts as eager: it is sent each log entry at once.
    pub(super) fn new(eager: EagerFollowers, peer: NodeId) -> Self {
        let due = Box::pin(tokio::time::sleep(Duration::ZERO));
        Self { eager, peer, acknowledged: 0, busy_until: 0, is_spare: false, is_paused: false, due }
    }

    /// Notes the indexes of the leader's last log entry and of its last applied one.
    pub(super) fn note_load(&mut self, last: u64, applied: u64) {
        if last > applied + 1 {
            self.busy_until = last + BUSY_ENTRIES;
        }
    }

    /// Notes that the follower has the log entries up to `index`. It is spare if eager followers
    /// that make a majority with the leader have the first new one already. Only the first one
    /// counts: the last of a batch left for all followers at about the same time.
    pub(super) fn acknowledged(&mut self, index: u64, is_quorum: impl FnOnce(&[NodeId]) -> bool) {
        if index <= self.acknowledged {
            return;
        }
        let before = self.acknowledged;
        self.acknowledged = index;
        let mut eager = self.eager.0.lock();
        eager.remove(&self.peer);
        let faster: Vec<NodeId> =
            eager.iter().filter(|(_, has)| **has > before).map(|(node, _)| *node).collect();
        self.is_spare = index <= self.busy_until && !faster.is_empty() && is_quorum(&faster);
        if !self.is_spare {
            eager.insert(self.peer, index);
            self.is_paused = false;
        }
    }

    /// Notes that the follower has been sent all log entries.
    pub(super) fn sent_all(&mut self) {
        if self.is_spare {
            self.is_paused = true;
            self.due.as_mut().reset(Instant::now() + INTERVAL);
        }
    }

    /// Whether further log entries for this follower must wait for its next batch. The task is woken
    /// when that batch is due.
    pub(super) fn is_paused(&mut self, context: &mut Context<'_>) -> bool {
        if self.is_paused {
            self.is_paused = self.due.as_mut().poll(context).is_pending();
        }
        self.is_paused
    }
}

impl Drop for Spare {
    fn drop(&mut self) {
        self.eager.0.lock().remove(&self.peer);
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    /// The followers of a busy group with `N + 1` voters.
    fn followers<const N: usize>() -> [Spare; N] {
        let eager = EagerFollowers::default();
        let mut all = std::array::from_fn(|at| Spare::new(eager.clone(), NodeId(at as u64 + 2)));
        all.iter_mut().for_each(|follower: &mut Spare| follower.note_load(2, 0));
        all
    }

    /// Whether a follower pauses after it has acknowledged `index` and got the next log entry.
    fn pauses_after(follower: &mut Spare, index: u64, voters: usize) -> bool {
        follower.acknowledged(index, |faster| 2 * (faster.len() + 1) > voters);
        follower.sent_all();
        follower.is_paused(&mut Context::from_waker(Waker::noop()))
    }

    #[tokio::test(start_paused = true)]
    async fn the_followers_that_complete_the_majority_never_pause() {
        let mut all = followers::<4>();
        for index in 1..4 {
            let pauses = all.each_mut().map(|follower| pauses_after(follower, index, 5));
            assert_eq!(pauses, [false, false, true, true]);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_ends_after_the_interval() {
        let [mut fast, mut slow] = followers();
        assert!(!pauses_after(&mut fast, 1, 3) && pauses_after(&mut slow, 1, 3));
        tokio::time::sleep(INTERVAL).await;
        assert!(!slow.is_paused(&mut Context::from_waker(Waker::noop())));
    }

    #[tokio::test(start_paused = true)]
    async fn a_spare_follower_takes_the_place_of_one_that_stalls() {
        let [mut first, mut second] = followers();
        assert!(!pauses_after(&mut first, 1, 3) && pauses_after(&mut second, 1, 3));
        assert!(!pauses_after(&mut first, 8, 3));
        assert!(pauses_after(&mut second, 9, 3), "it is ahead by the last of a batch only");
        assert!(!pauses_after(&mut second, 10, 3));
        assert!(pauses_after(&mut first, 10, 3));
    }

    #[tokio::test(start_paused = true)]
    async fn no_follower_pauses_for_a_single_client() {
        let [mut first, mut second] = followers();
        for index in 1..2 * BUSY_ENTRIES {
            second.note_load(index + 1, index);
            assert!(!pauses_after(&mut first, index, 3));
            assert_eq!(pauses_after(&mut second, index, 3), index <= 2 + BUSY_ENTRIES);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn nobody_counts_on_a_follower_whose_session_has_ended() {
        let [mut first, mut second] = followers();
        assert!(!pauses_after(&mut first, 5, 3));
        drop(first);
        assert!(!pauses_after(&mut second, 1, 3));
    }
}
