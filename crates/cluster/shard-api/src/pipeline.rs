//! Keeps the order of the appends that a client sends without waiting for replies.
//!
//! A client retries a write that was refused for the moment. If later appends had succeeded meanwhile, the
//! retry would land behind them. So a shard that has refused one write of a pipeline refuses its further
//! appends, too, until the pipeline has ended.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use base::ShardId;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::answer::ProposeError;

/// For how long a pause in the requests doesn't count as the end of a refused pipeline. No protocol marks
/// that end, and a client may be slow to send the rest.
const REFUSING_MIN: Duration = Duration::from_secs(1);

/// A refused pipeline that continues for this long after `refuses_until` must be ended. The limit is needed
/// because a connection that many threads share may never pause.
const OVERDUE_AFTER: Duration = Duration::from_secs(2);

/// Tracks the order and the failures of the writes of one connection or call. It is shared with the
/// gateways that hold some of those writes.
#[derive(Clone, Debug, Default)]
pub struct Pipeline(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    /// The writes so far. It stays below 2 while the client waits for each reply.
    writes_count: AtomicUsize,
    is_crowded: AtomicBool,
    /// Whether `refusals` has any entries. Appends check this flag first, so that they usually need not take
    /// the lock.
    is_refusing: AtomicBool,
    refusals: Mutex<BTreeMap<ShardId, FirstFailure>>,
}

/// The earliest write to a shard that has failed.
#[derive(Debug)]
struct FirstFailure {
    position: usize,
    error: ProposeError,
    at: Instant,
}

impl Pipeline {
    /// Whether the pipeline's last write has joined a long queue. If so, the caller can avoid almost
    /// all refusals by waiting for its replies before it sends more.
    pub fn is_crowded(&self) -> bool {
        self.0.is_crowded.load(Ordering::Relaxed)
    }

    /// The time from which [`Pipeline::note_caught_up`] stops the refusal of this pipeline's appends;
    /// `None` if no appends are being refused.
    pub fn refuses_until(&self) -> Option<Instant> {
        if !self.0.is_refusing.load(Ordering::Acquire) {
            return None;
        }
        let since = self.0.refusals.lock().values().map(|failure| failure.at).max()?;
        // A client that waits for each reply has no pipeline.
        let is_single = self.0.writes_count.load(Ordering::Relaxed) <= 1;
        Some(if is_single { since } else { since + REFUSING_MIN })
    }

    /// Whether the pipeline's appends have been refused for too long because the client never pauses.
    /// The caller must then end the pipeline, so that the client begins a new one.
    pub fn is_overdue(&self) -> bool {
        self.refuses_until().is_some_and(|until| until.elapsed() >= OVERDUE_AFTER)
    }

    /// Notes that all writes are answered and no further request has arrived. This ends the refusal of
    /// appends, unless the last failure is so recent that the client may still be sending the
    /// pipeline.
    pub fn note_caught_up(&self) {
        if let Some(until) = self.refuses_until() {
            if Instant::now() < until {
                return;
            }
            self.0.refusals.lock().clear();
            self.0.is_refusing.store(false, Ordering::Release);
        }
        if self.0.writes_count.load(Ordering::Relaxed) == 1 {
            self.0.writes_count.store(0, Ordering::Relaxed);
        }
    }

    /// Adds `count` writes that share one command, and returns their position in the pipeline.
    /// `is_append` says that the command may add data to the shard, as a transaction or script may.
    pub fn add(&self, count: usize, shard: ShardId, is_append: bool) -> Turn {
        let position = self.0.writes_count.fetch_add(count, Ordering::Relaxed);
        Turn(Some(PipelinePosition { shared: Arc::clone(&self.0), position, shard, is_append }))
    }
}

/// The position of a write in its [`Pipeline`]. The default value stands for a write that belongs to
/// no pipeline.
#[derive(Clone, Debug, Default)]
pub struct Turn(Option<PipelinePosition>);

#[derive(Clone, Debug)]
struct PipelinePosition {
    shared: Arc<Shared>,
    position: usize,
    shard: ShardId,
    is_append: bool,
}

impl Turn {
    pub fn is_in_pipeline(&self) -> bool {
        self.0.is_some()
    }

    /// The error with which this append must be refused because an earlier write of its pipeline to
    /// the same shard has failed; `None` if the write may proceed.
    pub fn refusal(&self) -> Option<ProposeError> {
        let PipelinePosition { shared, position, shard, is_append } = self.0.as_ref()?;
        if !is_append || !shared.is_refusing.load(Ordering::Acquire) {
            return None;
        }
        let refusals = shared.refusals.lock();
        refusals.get(shard).filter(|it| it.position < *position).map(|it| it.error.clone())
    }

    /// Records that this write has failed, so that the pipeline's later appends to the same shard are
    /// refused with `error`. `Unknown` becomes `Expired`, because those appends certainly don't
    /// happen.
    pub fn note_failed(&self, error: &ProposeError) {
        let Some(PipelinePosition { shared, position, shard, .. }) = &self.0 else { return };
        // They certainly don't happen.
        let error =
            if *error == ProposeError::Unknown { ProposeError::Expired } else { error.clone() };
        let mut refusals = shared.refusals.lock();
        if refusals.get(shard).is_none_or(|it| it.position > *position) {
            refusals
                .insert(*shard, FirstFailure { position: *position, error, at: Instant::now() });
        }
        shared.is_refusing.store(true, Ordering::Release);
    }

    pub fn note_crowded(&self, is_crowded: bool) {
        if let Some(place) = &self.0 {
            place.shared.is_crowded.store(is_crowded, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARD: ShardId = ShardId(0);
    const BUSY: ProposeError = ProposeError::Overloaded("test");

    #[tokio::test(start_paused = true)]
    async fn a_refusal_holds_for_later_appends_to_its_shard_until_the_pipeline_has_ended() {
        let pipeline = Pipeline::default();
        let earlier = pipeline.add(1, SHARD, true);
        pipeline.add(1, SHARD, true).note_failed(&BUSY);
        assert_eq!(earlier.refusal(), None);
        assert_eq!(pipeline.add(1, SHARD, false).refusal(), None);
        assert_eq!(pipeline.add(1, ShardId(1), true).refusal(), None);
        pipeline.note_caught_up();
        tokio::time::advance(REFUSING_MIN).await;
        assert_eq!(pipeline.add(1, SHARD, true).refusal(), Some(BUSY));
        assert!(!pipeline.is_overdue());
        tokio::time::advance(OVERDUE_AFTER).await;
        assert!(pipeline.is_overdue());
        pipeline.note_caught_up();
        assert_eq!(pipeline.add(1, SHARD, true).refusal(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_waits_for_each_reply_may_retry_at_once() {
        let pipeline = Pipeline::default();
        pipeline.add(1, SHARD, true).note_failed(&BUSY);
        pipeline.note_caught_up();
        assert_eq!(pipeline.add(1, SHARD, true).refusal(), None);
    }
}
