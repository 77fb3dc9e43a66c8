//! Measures this node's lag as a standby. It asks every leader what it has committed, and waits until that
//! is on disk here. So the figure needs no write, and compares no two clocks.

use std::sync::Arc;
use std::time::Duration;

use base::Clock;
use futures::future::try_join_all;
use parking_lot::Mutex;
use replication::peers::router::Router;
use replication::requests::replica_acks::catch_up;
use tokio::time::sleep;

use crate::common::CommonParts;
use crate::local::groups::Groups;

/// The pause between two measurements. Each costs every leader a round of heartbeats.
const PAUSE: Duration = Duration::from_millis(200);

/// Tracks the point in time up to which this standby has every acknowledged write.
pub(crate) struct LagMeter {
    groups: Arc<Groups>,
    router: Arc<Router>,
    clock: Arc<dyn Clock>,
    /// When the last successful measurement began.
    complete: Mutex<Option<Moment>>,
}

#[derive(Clone, Copy)]
struct Moment {
    monotonic: Duration,
    wall_ms: u64,
}

/// The wall clock is considered to have been adjusted if it has moved by more than this relative to the
/// monotonic clock. A smaller difference comes from reading the two clocks one after the other.
const CLOCKS_APART_MS: u64 = 100;

impl LagMeter {
    pub(crate) fn new(parts: &CommonParts, groups: Arc<Groups>) -> Self {
        Self {
            groups,
            router: parts.router.clone(),
            clock: parts.environment.clock.clone(),
            complete: Mutex::default(),
        }
    }

    /// This standby's lag: it has every write that was acknowledged more than this long ago. `None`
    /// unless this node is a standby and has caught up since its start.
    pub(crate) fn lag(&self) -> Option<Duration> {
        let complete = (*self.complete.lock())?;
        Some(self.clock.monotonic().saturating_sub(complete.monotonic))
    }

    /// The wall-clock time in milliseconds up to which this standby has every acknowledged write.
    /// Between measurements the value changes only if the clock is set, so that no needless reports
    /// are sent.
    pub(crate) fn complete_ms(&self) -> Option<u64> {
        let mut complete = self.complete.lock();
        let complete = complete.as_mut()?;
        let lag = self.clock.monotonic().saturating_sub(complete.monotonic);
        let wall_ms = self.clock.wall_ms().saturating_sub(u64::try_from(lag.as_millis()).ok()?);
        if wall_ms.abs_diff(complete.wall_ms) > CLOCKS_APART_MS {
            complete.wall_ms = wall_ms;
        }
        Some(complete.wall_ms)
    }

    /// Measures the lag repeatedly while this node is a standby, until the node stops.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            sleep(PAUSE).await;
            let began = Moment { monotonic: self.clock.monotonic(), wall_ms: self.clock.wall_ms() };
            if !self.router.is_standby(self.router.me().node) {
                *self.complete.lock() = None;
            } else if self.catch_up_with_all().await && self.sync().await {
                *self.complete.lock() = Some(began);
            }
        }
    }

    /// Waits until every replica on this node has caught up with its leader. Returns false if a leader does not
    /// answer, or if this node lacks a shard.
    async fn catch_up_with_all(&self) -> bool {
        let groups = self.groups.all();
        let asked = try_join_all(groups.iter().map(|group| catch_up(&self.router, group))).await;
        // Only now is the map known to be current.
        let map = self.groups.meta().and_then(|meta| meta.map());
        let was_asked = |shard| groups.iter().any(|group| group.shard == shard);
        asked.is_ok() && map.is_some_and(|map| map.shards().all(was_asked))
    }

    /// Syncs the journal, because a follower applies log entries before it has synced them. Returns whether
    /// that succeeded. A failed sync ends the node.
    async fn sync(&self) -> bool {
        let Some(storage) = self.groups.storage() else { return false };
        replica::log::sync(storage.journal()).await.is_ok()
    }
}
