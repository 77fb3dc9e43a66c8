//! The requests of other threads to the checkpointer's thread.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use base::ShardId;
use parking_lot::{Condvar, Mutex};
use shard_api::DiskSpace;
use store::Store;

use crate::state::Replica;

/// Controls the thread of a [`Checkpointer`](super::Checkpointer): wakes it, adds replicas, reports low disk space, and
/// stops it.
#[derive(Clone, Default)]
pub struct CheckpointerHandle(Arc<SharedSignals>);

#[derive(Default)]
struct SharedSignals {
    signals: Mutex<Signals>,
    /// Notified when [`Signals::is_due`] becomes true.
    due: Condvar,
}

/// Requests to the thread, until its next step.
#[derive(Default)]
struct Signals {
    work: bool,
    stop: bool,
    watch: Vec<Arc<Replica>>,
    refill: Vec<Refilled>,
    jobs: VecDeque<Job>,
    space: DiskSpace,
}

impl Signals {
    /// Whether the thread must run: it has work, or must stop.
    fn is_due(&self) -> bool {
        self.work || self.stop
    }
}

/// A bounded change of the store that must not overlap a checkpoint.
pub(crate) type Job = Box<dyn FnOnce() + Send>;

/// A shard that has no Raft group while its store is refilled.
pub(super) type Refilled = (ShardId, Arc<dyn Store>);

impl CheckpointerHandle {
    /// Wakes the checkpointer's thread, because there may be work.
    pub fn wake(&self) {
        self.change(|signals| signals.work = true);
    }

    /// Adds a replica to those that the checkpointer saves. It replaces any earlier replica of the same
    /// shard, which must have been closed ([`Replica::close`]) before the new one was opened.
    pub fn watch(&self, replica: Arc<Replica>) {
        self.change(|signals| {
            signals.watch.push(replica);
            signals.work = true;
        });
    }

    /// Sweeps a shard until a Raft group runs for it: its old data is deleted while it is refilled.
    pub fn refill(&self, store: Arc<dyn Store>, shard: ShardId) {
        self.change(|signals| {
            signals.watch.retain(|replica| replica.shard() != shard);
            signals.refill.push((shard, store));
        });
    }

    /// Runs a job on the checkpointer's thread, before its next checkpoint.
    pub(crate) fn between_checkpoints(&self, job: Job) {
        self.change(|signals| {
            signals.jobs.push_back(job);
            signals.work = true;
        });
    }

    pub(super) fn take_job(&self) -> Option<Job> {
        self.0.signals.lock().jobs.pop_front()
    }

    /// Sets the disk space. If it is not enough, the journal keeps nothing for followers that were away,
    /// and keeps log entries for a snapshot transfer for ten minutes at most.
    pub fn set_disk_space(&self, space: DiskSpace) {
        self.0.signals.lock().space = space;
    }

    pub(super) fn disk_space(&self) -> DiskSpace {
        self.0.signals.lock().space
    }

    /// Stops the checkpointer's thread after its current step.
    pub fn stop(&self) {
        self.change(|signals| signals.stop = true);
    }

    fn change(&self, change: impl FnOnce(&mut Signals)) {
        let mut signals = self.0.signals.lock();
        change(&mut signals);
        if signals.is_due() {
            self.0.due.notify_all();
        }
    }

    /// The shards added since the last call.
    pub(super) fn take_shards(&self) -> (Vec<Arc<Replica>>, Vec<Refilled>) {
        let mut signals = self.0.signals.lock();
        (std::mem::take(&mut signals.watch), std::mem::take(&mut signals.refill))
    }

    /// Waits until the thread is woken or `at_most` has passed. Returns `false` if the thread must
    /// stop.
    pub(super) fn wait(&self, at_most: Duration) -> bool {
        let mut signals = self.0.signals.lock();
        if !signals.is_due() {
            self.0.due.wait_for(&mut signals, at_most);
        }
        signals.work = false;
        !signals.stop
    }
}
