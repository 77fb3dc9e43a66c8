//! For how long a leader may hold back what no client waits for: the news of a commit, and the log
//! entries for a follower that the majority does without.
//!
//! Holding back pays only if several log entries of a shard fall into the delay. The shards of a busy
//! node share its processors, so the entries of each are further apart than those of a single shard.

use std::time::Duration;

use base::ShardId;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::peers::wire::Append;

/// The delay while the node's log entries belong to one shard, or are far apart.
pub(crate) const DELAY: Duration = Duration::from_millis(5);

/// The delay while log entries of different shards follow each other within [`DELAY`].
const DELAY_AMONG_SHARDS: Duration = Duration::from_millis(25);

/// Chooses the delay from the log entries that this node sends and receives.
#[derive(Default)]
pub(crate) struct Batching(Mutex<Traffic>);

#[derive(Default)]
struct Traffic {
    last_entry: Option<(ShardId, Instant)>,
    /// When a log entry last followed one of another shard closely.
    shared_at: Option<Instant>,
}

impl Batching {
    /// Notes an append request that leaves or arrives now. Only one with log entries of a data shard counts.
    pub(crate) fn note_append(&self, shard: ShardId, append: &Append) {
        if !append.entries.is_empty() && !shard.is_meta() {
            self.note_entries(shard);
        }
    }

    fn note_entries(&self, shard: ShardId) {
        let now = Instant::now();
        let mut traffic = self.0.lock();
        let before = traffic.last_entry.replace((shard, now));
        if before.is_some_and(|(other, at)| other != shard && now < at + DELAY) {
            traffic.shared_at = Some(now);
        }
    }

    pub(crate) fn delay(&self) -> Duration {
        let shared_at = self.0.lock().shared_at;
        let is_shared = shared_at.is_some_and(|at| at.elapsed() < DELAY_AMONG_SHARDS);
        if is_shared { DELAY_AMONG_SHARDS } else { DELAY }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_delay_is_long_only_while_entries_of_different_shards_follow_closely() {
        let batching = Batching::default();
        let delay_after = async |pause, shard| {
            tokio::time::advance(pause).await;
            batching.note_entries(ShardId(shard));
            batching.delay()
        };
        assert_eq!(delay_after(DELAY / 2, 0).await, DELAY);
        assert_eq!(delay_after(DELAY / 2, 0).await, DELAY);
        assert_eq!(delay_after(DELAY, 1).await, DELAY);
        assert_eq!(delay_after(DELAY / 2, 0).await, DELAY_AMONG_SHARDS);
        assert_eq!(delay_after(DELAY_AMONG_SHARDS, 1).await, DELAY);
    }
}
