//! Writes the witness. Before a vote is acknowledged, the committer writes it and waits. Otherwise the committer only
//! *offers* new contents, at most every 100 ms, and another thread writes them, so that no append waits for the file's
//! two syncs. On a slow disk the witness is written less often, and takes at most a fiftieth of the disk's time.

use std::path::PathBuf;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use base::{Clock, Disk};

use crate::error::DiskError;
use crate::format::ShardStates;
use crate::guard::{Witness, save_witness};
use crate::limits::{WITNESS_INTERVAL, WITNESS_PAUSE_FACTOR};
use crate::shared::{Checkpoints, NO_PANIC};
use crate::types::{LogEnds, Position};

/// Maintains the witness file, which records the journal's progress so that lost journal data is detected.
pub(crate) struct WitnessWriter {
    file: Arc<Mutex<WitnessFile>>,
    checkpoints: Checkpoints,
    /// Without a thread, as in a simulation, offered contents are written at once.
    thread: Option<(SyncSender<()>, JoinHandle<()>)>,
}

/// Locked during each write, so that older contents never replace newer ones.
struct WitnessFile {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    clock: Arc<dyn Clock>,
    written: Witness,
    offered: Option<Witness>,
    /// Why offered contents could not be written. The committer stops at it.
    failure: Option<DiskError>,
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
        let file = WitnessFile {
            disk,
            dir,
            clock,
            written: Witness::default(),
            offered: None,
            failure: None,
            next,
        };
        Self { file: Arc::new(Mutex::new(file)), checkpoints, thread: None }
    }

    pub(crate) fn start_thread(&mut self) {
        let (waker, wake_ups) = sync_channel(1);
        let file = Arc::clone(&self.file);
        let thread = std::thread::Builder::new().name("witness".into()).spawn(move || {
            for () in wake_ups {
                file.lock().expect(NO_PANIC).write_offered();
            }
        });
        self.thread = Some((waker, thread.expect("a process may start a few threads")));
    }

    /// Returns once the current state is durable in the file.
    pub(crate) fn write(
        &self,
        synced: Position,
        states: &ShardStates,
        ends: &LogEnds,
    ) -> Result<(), DiskError> {
        let mut file = self.file.lock().expect(NO_PANIC);
        file.check()?;
        file.offered = None;
        file.write(self.contents(synced, states, ends))
    }

    /// Offers the current state if the file is stale and a write is due. Never waits for the thread.
    pub(crate) fn offer_if_due(
        &self,
        synced: Position,
        states: &ShardStates,
        ends: &LogEnds,
    ) -> Result<(), DiskError> {
        let Ok(mut file) = self.file.try_lock() else { return Ok(()) };
        file.check()?;
        if file.clock.monotonic() < file.next || !self.differs(&file.written, synced) {
            return Ok(());
        }
        file.offered = Some(self.contents(synced, states, ends));
        match &self.thread {
            // If the channel is full, the thread is about to wake anyway.
            Some((waker, _)) => _ = waker.try_send(()),
            None => file.write_offered(),
        }
        file.check()
    }

    /// Whether the file is out of date, or is being written.
    pub(crate) fn is_stale(&self, synced: Position) -> bool {
        self.file.try_lock().map_or(true, |file| self.differs(&file.written, synced))
    }

    fn differs(&self, written: &Witness, synced: Position) -> bool {
        written.synced != Some(synced)
            || written.checkpoints != *self.checkpoints.lock().expect(NO_PANIC)
    }

    fn contents(&self, synced: Position, states: &ShardStates, ends: &LogEnds) -> Witness {
        let votes = states.iter().filter_map(|(shard, state)| Some((*shard, state.vote.clone()?)));
        Witness {
            synced: Some(synced),
            votes: votes.collect(),
            ends: ends.clone(),
            checkpoints: self.checkpoints.lock().expect(NO_PANIC).clone(),
        }
    }
}

impl Drop for WitnessWriter {
    /// No write may outlive the committer: the directory may be opened again.
    fn drop(&mut self) {
        if let Some((waker, thread)) = self.thread.take() {
            drop(waker);
            drop(thread.join());
        }
    }
}

impl WitnessFile {
    fn check(&mut self) -> Result<(), DiskError> {
        self.failure.take().map_or(Ok(()), Err)
    }

    fn write(&mut self, witness: Witness) -> Result<(), DiskError> {
        let start = self.clock.monotonic();
        save_witness(&*self.disk, &self.dir, &witness)?;
        self.written = witness;
        let end = self.clock.monotonic();
        self.next = end + WITNESS_INTERVAL.max((end - start) * WITNESS_PAUSE_FACTOR);
        Ok(())
    }

    /// A full disk is no failure: the old contents stay true.
    fn write_offered(&mut self) {
        let Some(witness) = self.offered.take() else { return };
        match self.write(witness) {
            Ok(()) => {}
            Err(error) if error.is_full() => {
                tracing::warn!(error = %error, "the disk is full: the witness is written later");
                self.next = self.clock.monotonic() + WITNESS_INTERVAL;
            }
            Err(error) => self.failure = Some(error),
        }
    }
}
