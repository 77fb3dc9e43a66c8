//! Decides when the committer writes the witness: before a vote is acknowledged, and otherwise at
//! most every 100 ms, after the callbacks. On a slow disk it is written less often, so that it
//! takes at most a fiftieth of the committer's time.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use base::{Clock, Disk, ShardId};

use crate::error::DiskError;
use crate::format::ShardStates;
use crate::guard::{Witness, save_witness};
use crate::limits::{WITNESS_INTERVAL, WITNESS_PAUSE_FACTOR};
use crate::shared::{Checkpoints, NO_PANIC};
use crate::types::{LogEnds, Position};

/// Writes the witness file, which records the journal's progress so that lost journal data is detected.
pub(crate) struct WitnessWriter {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: PathBuf,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) checkpoints: Checkpoints,
    /// Contents of the file.
    written: Witness,
    /// The next write is due at this time, unless a vote needs one earlier.
    next: Duration,
}

impl WitnessWriter {
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        dir: PathBuf,
        clock: Arc<dyn Clock>,
        checkpoints: Checkpoints,
    ) -> Self {
        let next = clock.monotonic();
        Self { disk, dir, clock, checkpoints, written: Witness::default(), next }
    }

    /// Writes the current state to the file.
    pub(crate) fn write(
        &mut self,
        synced: Position,
        states: &ShardStates,
        ends: &LogEnds,
    ) -> Result<(), DiskError> {
        let vote = |(shard, state): (&ShardId, &crate::format::ShardState)| {
            Some((*shard, state.vote.clone()?))
        };
        let checkpoints = self.checkpoints.lock().expect(NO_PANIC).clone();
        let votes = states.iter().filter_map(vote).collect();
        let witness = Witness { synced: Some(synced), votes, ends: ends.clone(), checkpoints };
        let start = self.clock.monotonic();
        save_witness(&*self.disk, &self.dir, &witness)?;
        self.written = witness;
        let end = self.clock.monotonic();
        self.next = end + WITNESS_INTERVAL.max((end - start) * WITNESS_PAUSE_FACTOR);
        Ok(())
    }

    /// Writes the file if it is stale and a write is due. A full disk is no failure: the old
    /// contents stay true.
    pub(crate) fn write_if_due(
        &mut self,
        synced: Position,
        states: &ShardStates,
        ends: &LogEnds,
    ) -> Result<(), DiskError> {
        if !self.is_stale(synced) || self.clock.monotonic() < self.next {
            return Ok(());
        }
        match self.write(synced, states, ends) {
            Err(error) if error.is_full() => {
                tracing::warn!(error = %error, "the disk is full: the witness is written later");
                self.next = self.clock.monotonic() + WITNESS_INTERVAL;
                Ok(())
            }
            written => written,
        }
    }

    /// Whether the witness file is out of date: it records a position other than `synced`, or not the
    /// shards' latest checkpoints.
    pub(crate) fn is_stale(&self, synced: Position) -> bool {
        self.written.synced != Some(synced)
            || self.written.checkpoints != *self.checkpoints.lock().expect(NO_PANIC)
    }
}
