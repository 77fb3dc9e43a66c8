//! State shared by shards, readers and the committer.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, RwLock};

use base::ShardId;

use crate::index::ShardLog;
use crate::logs::Logs;
use crate::options::Options;
use crate::queue::WriteQueue;
use crate::segment::Segments;
use crate::types::{LogId, Position};

/// A callback that wakes the committer. It must neither block nor call the journal.
pub type Hook = Arc<dyn Fn() + Send + Sync>;

/// Each shard's last checkpoint, as reported by the journal's owner.
pub(crate) type Checkpoints = Arc<Mutex<BTreeMap<ShardId, LogId>>>;

pub(crate) struct Shared {
    pub(crate) options: Options,
    pub(crate) queue: WriteQueue,
    logs: Logs,
    cache_share: AtomicUsize,
    pub(crate) segments: RwLock<Segments>,
    /// Batches below this number are in segments, though not necessarily synced.
    pub(crate) written: AtomicU64,
    /// Bytes that the committer has taken from the queue and not synced yet.
    pub(crate) in_flight: AtomicU64,
    pub(crate) synced: Mutex<Position>,
    pub(crate) checkpoints: Checkpoints,
    pub(crate) on_work: RwLock<Option<Hook>>,
}

impl Shared {
    pub(crate) fn new(
        options: Options,
        logs: BTreeMap<ShardId, ShardLog>,
        segments: Segments,
        synced: Position,
    ) -> Self {
        let first = segments.next_batch();
        let cache_share = options.cache_bytes / logs.len().max(1);
        Self {
            queue: WriteQueue::new(options.batch_bytes, first),
            options,
            logs: Logs::new(logs),
            cache_share: AtomicUsize::new(cache_share),
            segments: RwLock::new(segments),
            written: AtomicU64::new(first),
            in_flight: AtomicU64::new(0),
            synced: Mutex::new(synced),
            checkpoints: Checkpoints::default(),
            on_work: RwLock::new(None),
        }
    }

    /// Runs `with` on a shard's locked log, which is created empty if the shard is new. `with` must
    /// not access another log.
    pub(crate) fn with_log<R>(
        &self,
        shard: ShardId,
        with: impl FnOnce(MutexGuard<'_, ShardLog>) -> R,
    ) -> R {
        with(lock(self.logs.get_or_add(shard, |count| {
            self.cache_share.store(self.options.cache_bytes / count.max(1), Ordering::Relaxed);
        })))
    }

    /// Calls `ask` for each shard's log, one by one.
    pub(crate) fn map_logs<R>(&self, ask: impl Fn(ShardId, &ShardLog) -> R) -> Vec<R> {
        let all = self.logs.all();
        all.into_iter().map(|(shard, log)| ask(shard, &lock(log))).collect()
    }

    /// Bytes of recent entries that one shard may cache.
    pub(crate) fn cache_share(&self) -> usize {
        self.cache_share.load(Ordering::Relaxed)
    }

    pub(crate) fn synced(&self) -> Position {
        *self.synced.lock().expect(NO_PANIC)
    }

    /// Bytes submitted and not synced yet.
    pub(crate) fn unsynced_bytes(&self) -> u64 {
        self.queue.bytes() + self.in_flight.load(Ordering::Relaxed)
    }

    /// Calls the hook that wakes the committer.
    pub(crate) fn call_waker(&self) {
        let hook = self.on_work.read().expect(NO_PANIC).clone();
        if let Some(hook) = hook {
            hook();
        }
    }
}

/// Why `expect` can't fail on the journal's locks. If a thread does panic while it holds one, the
/// lock is poisoned and every other user panics as well: the node stops instead of continuing with
/// a half-changed log. So these are the standard library's locks, not `parking_lot`'s.
pub(crate) const NO_PANIC: &str = "no thread panics while it holds a lock of the journal";

fn lock(log: &Mutex<ShardLog>) -> MutexGuard<'_, ShardLog> {
    log.lock().expect(NO_PANIC)
}
