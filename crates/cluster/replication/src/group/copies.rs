//! Counts the bytes of the checkpoints that this node receives, for its status.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use base::{NodeId, ShardId};
use parking_lot::Mutex;
use shard_api::problem::CopyStatus;
use tokio::time::Instant;

/// The transfer rate is averaged over a period of one to two times this duration.
const RATE_SPAN: Duration = Duration::from_secs(5);

/// Tracks the progress of the newest incoming checkpoint copy of each shard.
#[derive(Default)]
pub struct Copies {
    newest: Mutex<BTreeMap<ShardId, Weak<Mutex<CopyProgress>>>>,
    begun_count: AtomicU64,
}

/// Counts the bytes of one incoming checkpoint copy. The node's status lists the copy until this meter
/// is dropped.
pub struct CopyMeter(Arc<Mutex<CopyProgress>>);

struct CopyProgress {
    from: NodeId,
    bytes: u64,
    /// The rate is measured from `older`. After a span, `newer` takes its place.
    older: Sample,
    newer: Sample,
}

/// How many bytes had arrived at some time.
#[derive(Clone, Copy)]
struct Sample {
    at: Instant,
    bytes: u64,
}

impl Copies {
    pub fn begin(&self, shard: ShardId, from: NodeId) -> CopyMeter {
        let start = Sample { at: Instant::now(), bytes: 0 };
        let progress = CopyProgress { from, bytes: 0, older: start, newer: start };
        let progress = Arc::new(Mutex::new(progress));
        self.newest.lock().insert(shard, Arc::downgrade(&progress));
        self.begun_count.fetch_add(1, Ordering::SeqCst);
        CopyMeter(progress)
    }

    /// The number of copies that have begun in this process.
    pub fn begun_count(&self) -> u64 {
        self.begun_count.load(Ordering::SeqCst)
    }

    /// The copies that are under way, ordered by shard.
    pub fn status(&self) -> Vec<CopyStatus> {
        let of = |(shard, progress): (&ShardId, &Weak<Mutex<CopyProgress>>)| {
            Some(progress.upgrade()?.lock().status(*shard))
        };
        self.newest.lock().iter().filter_map(of).collect()
    }
}

impl CopyMeter {
    /// Adds the bytes that were already received before the copy was interrupted. They count towards
    /// the total, but not towards the transfer rate.
    pub fn resume(&self, bytes: u64) {
        let mut progress = self.0.lock();
        progress.bytes += bytes;
        progress.older.bytes += bytes;
        progress.newer.bytes += bytes;
    }

    pub(crate) fn add(&self, bytes: usize) {
        let mut progress = self.0.lock();
        progress.advance();
        progress.bytes += bytes as u64;
    }
}

impl CopyProgress {
    fn advance(&mut self) {
        if self.newer.at.elapsed() >= RATE_SPAN {
            self.older = self.newer;
            self.newer = Sample { at: Instant::now(), bytes: self.bytes };
        }
    }

    fn status(&mut self, shard: ShardId) -> CopyStatus {
        self.advance();
        // The first chunk arrives at once, and says nothing about the rate.
        let ms = self.older.at.elapsed().as_millis().max(1000);
        let rate = u128::from(self.bytes - self.older.bytes) * 1000 / ms;
        let bytes_per_second = u64::try_from(rate).unwrap_or(u64::MAX);
        CopyStatus { shard, from: self.from, bytes: self.bytes, bytes_per_second }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_rate_is_that_of_the_last_seconds_and_an_ended_copy_is_not_listed() {
        let copies = Copies::default();
        let meter = copies.begin(ShardId(3), NodeId(2));
        let after_twenty_seconds_at = async |bytes_per_second| {
            for _ in 0..20 {
                meter.add(bytes_per_second);
                tokio::time::advance(Duration::from_secs(1)).await;
            }
            let status = copies.status()[0];
            (status.bytes, status.bytes_per_second)
        };
        assert_eq!(after_twenty_seconds_at(1000).await, (20_000, 1000));
        assert_eq!(after_twenty_seconds_at(50).await, (21_000, 50));
        assert_eq!(after_twenty_seconds_at(0).await, (21_000, 0));
        drop(meter);
        assert_eq!(copies.status(), []);
    }
}
