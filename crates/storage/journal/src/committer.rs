//! Writes the journal. Each step takes every queued record, writes all of them, syncs once and runs
//! the callbacks. There are no timers: the next batch gathers while a sync runs.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use base::{Clock, Disk};

use crate::error::{DiskError, IoContext, WriteError};
use crate::format::{SegmentHead, ShardStates, seal_batch};
use crate::limits::{FREE_EARLY_MIN, SPARES_MAX, WITNESS_INTERVAL};
use crate::queue::{Batch, Change, Wake};
use crate::recovery::{Recovered, oldest_needed};
use crate::replay::LastIndexes;
use crate::segment::{ActiveSegment, Segment};
use crate::shared::{NO_PANIC, Shared};
use crate::types::{Done, LogEnds, Position};
use crate::witness_writer::WitnessWriter;

/// How long queued records wait at most if no callback depends on them.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// Writes the journal: on a thread of its own in production, stepped by a task in simulation.
pub struct Committer {
    shared: Arc<Shared>,
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    active: ActiveSegment,
    /// Recycled segment files, to be reused.
    spares: Vec<Arc<Segment>>,
    /// State of each shard as of the last batch written, for the next segment's header.
    states: ShardStates,
    /// Last entry of each shard as of the last batch written.
    ends: LogEnds,
    last_indexes: LastIndexes,
    oldest: u64,
    /// The segments with lower numbers are retired.
    retired_below: u64,
    /// Whether entries were purged since the last search for unneeded segments.
    purged: bool,
    /// The position up to which the journal is synced.
    synced: Position,
    /// An empty buffer to reuse.
    spare: Option<Batch>,
    /// Callbacks being run. Kept to reuse its memory.
    callbacks: Vec<Done>,
    /// The batches of the next step, and the number of the first one.
    taken: VecDeque<Batch>,
    first_taken: u64,
    witness: Option<WitnessWriter>,
    make_room: Option<MakeRoom>,
    failed: Option<WriteError>,
}

/// Called when the disk is full. True if there is room afterwards.
pub type MakeRoom = Box<dyn FnMut() -> bool + Send>;

impl Committer {
    pub(crate) fn new(
        shared: Arc<Shared>,
        disk: Arc<dyn Disk>,
        dir: PathBuf,
        recovered: CommitterParts,
    ) -> Self {
        let CommitterParts { active, spares, states, ends, last_indexes, oldest } = recovered;
        let synced = active.position();
        let mut committer = Self {
            shared,
            disk,
            dir,
            active,
            spares,
            states,
            ends,
            last_indexes,
            oldest,
            retired_below: 0,
            purged: true,
            synced,
            spare: None,
            callbacks: Vec::new(),
            taken: VecDeque::new(),
            first_taken: 0,
            witness: None,
            make_room: None,
            failed: None,
        };
        committer.report_spares();
        committer
    }

    /// Maintains the witness in the data directory `dir` from now on: writes it at once, then
    /// before each vote is acknowledged, and otherwise at most every 100 ms, after the callbacks.
    ///
    /// # Errors
    /// The operating system reported an error.
    pub fn keep_witness(&mut self, dir: &Path, clock: Arc<dyn Clock>) -> Result<(), DiskError> {
        let checkpoints = Arc::clone(&self.shared.checkpoints);
        let disk = Arc::clone(&self.disk);
        let witness = WitnessWriter::new(disk, dir.to_owned(), clock, checkpoints);
        witness.write(self.synced, &self.states, &self.ends)?;
        self.witness = Some(witness);
        Ok(())
    }

    /// Sets the function that frees disk space, by deleting the ballast file. The committer calls it
    /// when the disk is full, before it treats that as a failure.
    pub fn when_full(&mut self, make_room: MakeRoom) {
        self.make_room = Some(make_room);
    }

    /// Fixes the records of the next step, and returns whether there are any. A simulation lets the time of a sync
    /// pass between this call and [`Committer::step`].
    pub fn take_queued(&mut self) -> bool {
        if self.taken.is_empty() {
            self.first_taken = self.shared.queue.take(&mut self.taken, self.spare.take());
            let bytes = self.taken.iter().map(|batch| batch.bytes.len() as u64).sum();
            self.shared.in_flight.store(bytes, Ordering::Relaxed);
        }
        !self.taken.is_empty()
    }

    /// Takes every queued record, writes and syncs them, and runs the callbacks. False if nothing
    /// was queued.
    ///
    /// # Errors
    /// A write or a sync failed, in this step or before. Every waiting callback has received the
    /// error, and later submissions fail with it. The process must end.
    pub fn step(&mut self) -> Result<bool, WriteError> {
        if let Some(failed) = &self.failed {
            return Err(failed.clone());
        }
        if !self.take_queued() {
            let kept = self.upkeep();
            return kept.map(|()| false).map_err(|error| self.fail(error, VecDeque::new()));
        }
        let mut taken = std::mem::take(&mut self.taken);
        if let Err(error) = self.commit(self.first_taken, &mut taken) {
            return Err(self.fail(error, taken));
        }
        self.shared.in_flight.store(0, Ordering::Relaxed);
        self.complete_all(taken);
        let kept = self.upkeep();
        kept.map(|()| true).map_err(|error| self.fail(error, VecDeque::new()))
    }

    /// Work that can wait until the callbacks have run.
    fn upkeep(&mut self) -> Result<(), DiskError> {
        self.free_early()?;
        let has_room = self.active.fill_ahead(&self.shared.options)?;
        // A used-up quota often shows here first. The store can't continue once it meets the quota,
        // so this must stop further appends.
        if !has_room && let Some(make_room) = &mut self.make_room {
            make_room();
        }
        self.remove_spare()?;
        match &self.witness {
            Some(witness) => witness.offer_if_due(self.synced, &self.states, &self.ends),
            None => Ok(()),
        }
    }

    /// Steps until the last handle of the journal is dropped and everything is written.
    ///
    /// # Errors
    /// As [`Committer::step`].
    pub fn run(mut self) -> Result<(), WriteError> {
        if let Some(witness) = &mut self.witness {
            witness.start_thread();
        }
        loop {
            let is_stale =
                self.witness.as_ref().is_some_and(|witness| witness.is_stale(self.synced));
            let is_soon = is_stale || self.spare_to_remove().is_some();
            match self.shared.queue.wait(if is_soon { WITNESS_INTERVAL } else { IDLE_INTERVAL }) {
                Wake::Work | Wake::Time => {
                    self.step()?;
                }
                Wake::Closed => return self.finish(),
            }
        }
    }

    /// Writes what is left after the queue was closed.
    fn finish(&mut self) -> Result<(), WriteError> {
        while self.step()? {}
        let written = self.write_witness();
        written.map_err(|error| self.fail(error, VecDeque::new()))
    }

    fn commit(&mut self, first: u64, taken: &mut VecDeque<Batch>) -> Result<(), DiskError> {
        let needs_witness = taken.iter().any(|batch| batch.needs_witness);
        for (number, batch) in (first..).zip(taken.iter_mut()) {
            let position = self.write(batch)?;
            let mut segments = self.shared.segments.write().expect(NO_PANIC);
            debug_assert_eq!(segments.next_batch(), number, "batches are written in order");
            segments.push(position);
            drop(segments);
            self.shared.written.store(number + 1, Ordering::Release);
        }
        self.active.sync()?;
        if taken.iter().any(|batch| batch.retires_segments) {
            self.retired_below = self.active.segment.number + 1;
            self.with_room(Self::next_segment)?;
        }
        self.synced = self.active.position();
        *self.shared.synced.lock().expect(NO_PANIC) = self.synced;
        if needs_witness { self.with_room(Self::write_witness) } else { Ok(()) }
    }

    fn write_witness(&mut self) -> Result<(), DiskError> {
        match &self.witness {
            Some(witness) => witness.write(self.synced, &self.states, &self.ends),
            None => Ok(()),
        }
    }

    /// Writes one batch and returns its position.
    fn write(&mut self, batch: &mut Batch) -> Result<Position, DiskError> {
        if batch.records == 0 {
            return Ok(self.active.position());
        }
        let end = self.active.offset + batch.bytes.len() as u64;
        if end > self.shared.options.segment_bytes && self.active.offset > self.active.start {
            self.with_room(Self::next_segment)?;
        }
        let position = self.active.position();
        let seed = self.active.seed;
        seal_batch(&mut batch.bytes, batch.records, self.synced, seed, position.offset);
        self.with_room(|committer| committer.active.write(&batch.bytes))?;
        let last_indexes = self.last_indexes.entry(position.segment).or_default();
        for (shard, last) in batch.ends.drain(..) {
            match last {
                Some(last) => {
                    last_indexes.insert(shard, last.index);
                    self.ends.insert(shard, last);
                }
                None => drop(self.ends.remove(&shard)),
            }
        }
        for (shard, change) in batch.changes.drain(..) {
            let state = self.states.entry(shard).or_default();
            match change {
                Change::Vote(vote) => state.vote = Some(vote),
                Change::Committed(id) => state.committed = Some(id),
                Change::Purged(id) => {
                    self.purged = true;
                    state.purged = Some(id);
                    let end = self.ends.entry(shard).or_insert(id);
                    // Installing a snapshot discards a log that ended before it.
                    if end.index < id.index {
                        *end = id;
                    }
                }
            }
        }
        Ok(position)
    }

    /// Runs `what`, and once more if the disk was full and room was made. That is safe: nothing was
    /// acknowledged, and the retry writes the same bytes to the same position.
    fn with_room(
        &mut self,
        mut what: impl FnMut(&mut Self) -> Result<(), DiskError>,
    ) -> Result<(), DiskError> {
        match what(self) {
            Err(error) if error.is_full() => match &mut self.make_room {
                Some(make_room) => {
                    make_room();
                    what(self)
                }
                None => Err(error),
            },
            done => done,
        }
    }

    /// Continues in a new segment. Everything in the old one is synced first, and the new one gets
    /// its name only when its header is durable.
    fn next_segment(&mut self) -> Result<(), DiskError> {
        self.active.sync()?;
        let end = self.active.position();
        let number = end.segment + 1;
        let logs = (&self.states, &self.ends);
        self.oldest = oldest_needed(&self.last_indexes, logs, self.oldest, number);
        let head = SegmentHead {
            number,
            salt: self.shared.options.salt,
            previous_end: end.offset,
            oldest: self.oldest,
            shards: self.states.clone(),
        };
        let spare = self.usable_spare();
        let disk = &*self.disk;
        let mut next = ActiveSegment::prepare(disk, &self.dir, &head, spare)?;
        next.publish(disk, &self.dir)?;
        self.active = next;
        self.synced = self.active.position();
        self.reclaim();
        Ok(())
    }

    /// Starts the next segment before this one is full, if that frees many older ones, or all retired ones.
    fn free_early(&mut self) -> Result<(), DiskError> {
        let needs_retired = self.oldest < self.retired_below;
        if !std::mem::take(&mut self.purged) && !needs_retired {
            return Ok(());
        }
        let logs = (&self.states, &self.ends);
        let next = self.active.segment.number + 1;
        let oldest = oldest_needed(&self.last_indexes, logs, self.oldest, next);
        if oldest >= self.oldest + FREE_EARLY_MIN || needs_retired && oldest >= self.retired_below {
            self.with_room(Self::next_segment)
        } else {
            Ok(())
        }
    }

    /// A recycled file that no reader has open.
    fn usable_spare(&mut self) -> Option<Arc<Segment>> {
        let is_usable = |spare: &Arc<Segment>| {
            Arc::strong_count(spare) == 1 && spare.number >= self.retired_below
        };
        let at = self.spares.iter().position(is_usable)?;
        Some(self.spares.swap_remove(at))
    }

    /// Recycles the segments that the newest header declares unneeded.
    fn reclaim(&mut self) {
        let mut segments = self.shared.segments.write().expect(NO_PANIC);
        let active = &self.active.segment;
        segments.live.insert(active.number, Arc::clone(active));
        let freed = segments.reclaim(self.oldest);
        drop(segments);
        self.last_indexes = self.last_indexes.split_off(&self.oldest);
        self.spares.extend(freed);
        self.report_spares();
    }

    /// The position of a recycled file that is retired, or of the last one if more than [`SPARES_MAX`] are kept.
    fn spare_to_remove(&self) -> Option<usize> {
        let retired = self.spares.iter().position(|spare| spare.number < self.retired_below);
        retired.or_else(|| (self.spares.len() > SPARES_MAX).then(|| self.spares.len() - 1))
    }

    /// Deletes one recycled file that is not to be kept.
    fn remove_spare(&mut self) -> Result<(), DiskError> {
        if let Some(at) = self.spare_to_remove() {
            let spare = self.spares.remove(at);
            self.disk.remove(&spare.path).doing("removing", &spare.path)?;
            if spare.number < self.retired_below {
                self.disk.sync_dir(&self.dir).syncing(&self.dir)?;
            }
            self.report_spares();
        }
        Ok(())
    }

    fn report_spares(&mut self) {
        let bytes = self.spares.iter().map(|spare| spare.bytes.load(Ordering::Relaxed)).sum();
        let oldest_file = self.spares.iter().map(|spare| spare.number).fold(self.oldest, u64::min);
        let mut segments = self.shared.segments.write().expect(NO_PANIC);
        segments.spare_bytes = bytes;
        segments.has_retired = oldest_file < self.retired_below;
    }

    /// Runs the callbacks of all batches, in order.
    fn complete_all(&mut self, mut taken: VecDeque<Batch>) {
        let newest = taken.pop_back();
        for batch in &mut taken {
            complete(&mut batch.callbacks);
        }
        taken.clear();
        self.taken = taken;
        let Some(mut batch) = newest else { return };
        std::mem::swap(&mut self.callbacks, &mut batch.callbacks);
        batch.clear(self.shared.options.batch_bytes);
        self.spare = Some(self.shared.queue.recycle(batch));
        complete(&mut self.callbacks);
    }

    fn fail(&mut self, error: DiskError, taken: VecDeque<Batch>) -> WriteError {
        let failed = WriteError::Disk(Arc::new(error));
        tracing::error!(error = %failed, "cannot write the journal");
        self.failed = Some(failed.clone());
        let waiting = self.shared.queue.fail(&failed);
        let taken = taken.into_iter().flat_map(|batch| batch.callbacks);
        for done in taken.chain(waiting) {
            done(Err(failed.clone()));
        }
        failed
    }
}

impl Drop for Committer {
    /// Fails the callbacks still waiting: nothing will be written any more.
    fn drop(&mut self) {
        let failed = self.failed.take().unwrap_or(WriteError::Stopped);
        let taken = self.taken.drain(..).flat_map(|batch| batch.callbacks);
        for done in taken.chain(self.shared.queue.fail(&failed)) {
            done(Err(failed.clone()));
        }
    }
}

fn complete(callbacks: &mut Vec<Done>) {
    for done in callbacks.drain(..) {
        done(Ok(()));
    }
}

/// The committer's part of a recovered journal.
pub(crate) struct CommitterParts {
    active: ActiveSegment,
    spares: Vec<Arc<Segment>>,
    states: ShardStates,
    ends: LogEnds,
    last_indexes: LastIndexes,
    oldest: u64,
}

impl CommitterParts {
    /// Splits a recovered journal into the parts of the committer and of the readers.
    pub(crate) fn split(
        recovered: Recovered,
    ) -> (Self, crate::replay::Replay, crate::segment::Segments) {
        let Recovered { mut replay, active, segments, spares } = recovered;
        let states = replay.states();
        let ends = replay.ends();
        let last_indexes = std::mem::take(&mut replay.last_indexes);
        let oldest = *segments.live.keys().next().expect("the active segment is live");
        (Self { active, spares, states, ends, last_indexes, oldest }, replay, segments)
    }
}
