//! Runs the archive's background work between checkpoints, for one shard after another.

use std::collections::VecDeque;
use std::sync::Arc;

use archive::Archive;

use crate::machine::Broken;
use crate::state::Replica;

/// Archiving steps for each MiB that a checkpoint writes. A step moves about a MiB, so two steps keep up with
/// any load, and also work off a backlog.
const STEPS_PER_MIB: usize = 2;

/// Archiving steps that are due for every checkpoint, however small, so that compaction and the scrub
/// advance.
const STEPS_MIN: usize = 2;

/// The replicas for which the archive may have work.
pub(super) struct Archiving {
    archive: Arc<Archive>,
    queue: VecDeque<Arc<Replica>>,
    /// Steps to do before the next checkpoint begins.
    steps_due: usize,
}

impl Archiving {
    pub(super) fn new(archive: Arc<Archive>) -> Self {
        Self { archive, queue: VecDeque::new(), steps_due: 0 }
    }

    pub(super) fn is_due(&self) -> bool {
        self.steps_due > 0 && !self.queue.is_empty()
    }

    /// Sets how many archiving steps are due before the next checkpoint, from the size in bytes of the
    /// checkpoint that begins now.
    pub(super) fn earn_steps(&mut self, bytes: usize) {
        self.steps_due = STEPS_MIN + STEPS_PER_MIB * (bytes >> 20);
    }

    /// Cancels the archiving steps that are still due, so that the next checkpoint can begin at once.
    pub(super) fn waive_steps(&mut self) {
        self.steps_due = 0;
    }

    /// Queues these replicas for the next archiving steps. Skips the meta group's replica and those that
    /// are already queued.
    pub(super) fn visit<'a>(&mut self, replicas: impl Iterator<Item = &'a Arc<Replica>>) {
        for replica in replicas.filter(|replica| !replica.shard().is_meta()) {
            if !self.queue.iter().any(|queued| Arc::ptr_eq(queued, replica)) {
                self.queue.push_back(replica.clone());
            }
        }
    }

    /// Does one bounded piece of archiving work for a queued replica. Returns whether there was any
    /// work.
    pub(super) fn step(&mut self) -> Result<bool, Broken> {
        while let Some(replica) = self.queue.pop_front() {
            if replica.is_closed() {
                continue;
            }
            let stepped = self.archive.step(replica.shard()).map_err(Broken::Store);
            let has_worked = stepped.inspect_err(|broken| drop(replica.break_with(broken)))?;
            let is_newly_due =
                self.archive.wants_switch(replica.shard()) && replica.force_checkpoint();
            if has_worked {
                self.queue.push_back(replica);
            }
            if has_worked || is_newly_due {
                self.steps_due = self.steps_due.saturating_sub(1);
                return Ok(true);
            }
        }
        Ok(false)
    }
}
