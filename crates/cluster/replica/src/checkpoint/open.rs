//! Writes one checkpoint of one replica, step by step. The caller decides when a checkpoint begins.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use base::planted::{Bug, is_planted};
use bytes::Bytes;
use store::{CheckpointNumber, PARTS_PER_SWEEP, PUT_PARTS_MAX, Part, Switch};

use super::CheckpointerHandle;
use crate::machine::{Broken, JournalFault};
use crate::runtime::types::LogId;
use crate::state::{FrozenCheckpoint, Replica};

/// A checkpoint that is being written to the store.
pub(super) struct OpenCheckpoint {
    /// The index of this checkpoint's replica in the checkpointer's list of watched replicas.
    pub(super) at: usize,
    pub(super) replica: Arc<Replica>,
    number: CheckpointNumber,
    meta: Bytes,
    applied: LogId,
    parts: Vec<Part>,
    /// How many of the parts are in the store.
    written: usize,
    switch: Switch,
    synced: Option<Arc<AtomicU8>>,
}

pub(super) enum StepOutcome {
    Continues,
    Waiting,
    Done,
}

/// Sweeping steps after every checkpoint, however small it is.
const SWEEPS_MIN: usize = 16;

const SYNC_WAITS: u8 = 0;
const SYNC_DONE: u8 = 1;
const SYNC_FAILED: u8 = 2;

impl OpenCheckpoint {
    pub(super) fn begin(replica: Arc<Replica>) -> Option<Self> {
        let FrozenCheckpoint { number, meta, applied, contents } = replica.freeze()?;
        let parts = contents.put.into_iter().map(|(key, value)| Part { key, value }).collect();
        let switch = Switch {
            number,
            meta: meta.clone(),
            removed: contents.removed,
            dropped_prefixes: contents.dropped_prefixes,
        };
        Some(Self {
            at: 0,
            replica,
            number,
            meta,
            applied,
            parts,
            written: 0,
            switch,
            synced: None,
        })
    }

    /// Number of sweeping steps to do after this checkpoint.
    pub(super) fn sweeps(&self) -> usize {
        SWEEPS_MIN + (self.parts.len() + self.switch.removed.len()) / PARTS_PER_SWEEP
    }

    pub(super) fn of_shard(self, at: usize) -> Self {
        Self { at, ..self }
    }

    pub(super) fn step(&mut self, handle: &CheckpointerHandle) -> Result<StepOutcome, Broken> {
        let Some(synced) = &self.synced else {
            self.synced = Some(self.sync(handle));
            return Ok(StepOutcome::Continues);
        };
        if self.written < self.parts.len() {
            return self.put();
        }
        match synced.load(Ordering::Acquire) {
            SYNC_WAITS if !is_planted(Bug::CheckpointAhead) => Ok(StepOutcome::Waiting),
            SYNC_WAITS => self.switch(),
            SYNC_DONE => self.switch(),
            _ => Err(JournalFault::SyncForCheckpoint.into()),
        }
    }

    fn sync(&self, handle: &CheckpointerHandle) -> Arc<AtomicU8> {
        let synced = Arc::new(AtomicU8::new(SYNC_WAITS));
        let flag = synced.clone();
        let handle = handle.clone();
        self.replica.journal.sync(Box::new(move |result| {
            flag.store(if result.is_ok() { SYNC_DONE } else { SYNC_FAILED }, Ordering::Release);
            handle.wake();
        }));
        synced
    }

    fn put(&mut self) -> Result<StepOutcome, Broken> {
        let _writing = self.replica.writing.lock();
        if !self.replica.is_in_progress(self.number) {
            return Ok(StepOutcome::Done);
        }
        let end = self.parts.len().min(self.written + PUT_PARTS_MAX);
        self.replica.store.put(
            self.replica.shard(),
            self.number,
            &self.parts[self.written..end],
        )?;
        self.written = end;
        Ok(StepOutcome::Continues)
    }

    fn switch(&mut self) -> Result<StepOutcome, Broken> {
        let mut writing = self.replica.writing.lock();
        if !self.replica.is_in_progress(self.number) {
            return Ok(StepOutcome::Done);
        }
        if let Some(fork) = &mut writing.fork {
            fork.follow(std::mem::take(&mut self.parts), &self.switch);
        }
        self.replica.store.switch(self.replica.shard(), std::mem::take(&mut self.switch))?;
        self.replica.switched(self.number, &self.meta)?;
        tracing::debug!(shard = %self.replica.shard(), applied = %self.applied, "checkpoint");
        Ok(StepOutcome::Done)
    }
}
