//! The checkpointer: writes the changes of a node's shards to the store, one shard at a time, and
//! decides how far each log may be purged. A step is one bounded piece of work. In production a
//! thread runs the steps; a simulation calls them from a task. The checkpointer never changes a
//! shard's state, and waits only for the disk.
//!
//! ```text
//! freeze   the contents and position are determined, between two log entries
//! put      parts are written in small batches; meanwhile the journal syncs up to the position
//! switch   one atomic batch of the store; after it, a restart begins at the position
//! mark     openraft records the position (nothing is copied); the log before it may be purged
//! sweep    unreferenced parts are deleted, a few at a time
//! archive  blocks move to files, which are compacted and scrubbed
//! shrink   a store's file that is mostly waste is replaced by a copy
//! fork     during a split, every other step copies parts for the new shard
//! ```

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use archive::Archive;
use base::{Clock, Format, ShardId};
use journal::Journal;
use shard_api::DiskSpace;
use shard_api::format::InUse;
use store::Store;

use crate::fork::{self, Fork};
use crate::limits::{CHECKPOINT_AGE, CHECKPOINT_DIRTY_BYTES, CHECKPOINT_DIRTY_PARTS};
use crate::machine::Broken;
use crate::state::Replica;

mod archiving;
mod handle;
mod open;
pub mod shrinker;

use archiving::Archiving;
pub use handle::CheckpointerHandle;
use open::{OpenCheckpoint, StepOutcome};
use shrinker::Shrinker;

/// How long the thread sleeps if nothing wakes it.
const IDLE: Duration = Duration::from_millis(100);

/// Interval between updates of the purge positions.
const PURGE_EVERY: Duration = Duration::from_secs(1);

/// How long disk space may be low before snapshot transfers are cancelled, and the interval at
/// which later ones are. A transfer holds the journal and old parts of the store. Without this
/// limit a slow follower could fill the leader's disk until it refuses appends.
const SHORT_TIMEOUT: Duration = Duration::from_secs(600);

/// The most sweeping steps that may wait behind checkpoints. They free about 256 MB.
const SWEEPS_DEFERRED_MAX: usize = 1024;

/// A follower that is at most this many log entries behind has caught up: some are always in
/// transit.
const CAUGHT_UP_ENTRIES: u64 = 64;

/// Conditions under which a shard is checkpointed. One is enough.
#[derive(Clone, Debug)]
pub struct Options {
    /// The shard has this many dirty bytes, or has deleted as many.
    pub dirty_bytes: usize,
    /// This many parts have changed.
    pub dirty_parts: usize,
    /// The shard has changes, and its last checkpoint is this old.
    pub age: Duration,
    /// The journal is larger than this, and the shard keeps its oldest segment.
    pub journal_bytes: u64,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            dirty_bytes: CHECKPOINT_DIRTY_BYTES,
            dirty_parts: CHECKPOINT_DIRTY_PARTS,
            age: CHECKPOINT_AGE,
            journal_bytes: 256 * 1024 * 1024,
        }
    }
}

/// The result of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// The step did some work; there may be more.
    Worked,
    /// The step did nothing: the journal must sync first.
    Waiting,
    /// There was nothing to do.
    Idle,
}

/// A shard to sweep: a watched one by its index, or one that is being refilled.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sweeping {
    Watched(usize),
    Refilled(ShardId),
}

/// Writes the shards of a node to the store.
pub struct Checkpointer {
    journal: Journal,
    clock: Arc<dyn Clock>,
    options: Options,
    handle: CheckpointerHandle,
    shards: Vec<Watched>,
    refilled: BTreeMap<ShardId, Arc<dyn Store>>,
    in_progress: Option<OpenCheckpoint>,
    purged_at: Duration,
    /// When disk space became low, or when holds were last released because of it.
    short_since: Option<Duration>,
    sweeping: VecDeque<Sweeping>,
    /// Sweeping steps to do before the next checkpoint begins, so that replaced parts don't
    /// accumulate while the next checkpoints are written.
    sweeps_due: usize,
    /// Whether the next step belongs to the copy for a split.
    is_forks_turn: bool,
    archiving: Option<Archiving>,
    /// Whether the next spare step belongs to the archive instead of sweeping.
    is_archives_turn: bool,
    shrinker: Option<Shrinker>,
    /// The checkpointer does nothing until this format is confirmed.
    format: InUse,
}

/// A shard, and when its last checkpoint began.
struct Watched {
    replica: Arc<Replica>,
    checkpointed_at: Duration,
}

impl Checkpointer {
    /// A checkpointer for the replicas of one node.
    pub fn new(
        journal: Journal,
        clock: Arc<dyn Clock>,
        options: Options,
        replicas: impl IntoIterator<Item = Arc<Replica>>,
    ) -> Self {
        let now = clock.monotonic();
        let watched = |replica| Watched { replica, checkpointed_at: now };
        let shards: Vec<Watched> = replicas.into_iter().map(watched).collect();
        let sweeping = (0..shards.len()).map(Sweeping::Watched).collect();
        Self {
            journal,
            clock,
            options,
            handle: CheckpointerHandle::default(),
            shards,
            refilled: BTreeMap::new(),
            in_progress: None,
            purged_at: now,
            short_since: None,
            sweeping,
            sweeps_due: 0,
            is_forks_turn: false,
            archiving: None,
            is_archives_turn: false,
            shrinker: None,
            format: InUse::confirmed_as(Format::NEWEST),
        }
    }

    /// Makes the checkpointer also do the background work of `archive`, which must be the replicas'
    /// store.
    pub fn with_archive(self, archive: Arc<Archive>) -> Self {
        Self { archiving: Some(Archiving::new(archive)), ..self }
    }

    /// Makes the checkpointer also shrink the store's file when much of that file is wasted space.
    pub fn with_shrinker(self, shrinker: Shrinker) -> Self {
        Self { shrinker: Some(shrinker), ..self }
    }

    /// Makes the checkpointer leave the store as it is until the cluster's format is confirmed.
    pub fn with_format(self, format: InUse) -> Self {
        Self { format, ..self }
    }

    /// A handle with which other threads control [`Checkpointer::run`].
    pub fn handle(&self) -> CheckpointerHandle {
        self.handle.clone()
    }

    /// Runs steps until the handle stops it or a replica is broken, which has then been reported.
    pub fn run(mut self) {
        let mut at_most = Duration::ZERO;
        while self.handle.wait(at_most) {
            at_most = match self.step() {
                Ok(Step::Worked) => Duration::ZERO,
                Ok(Step::Waiting | Step::Idle) => IDLE,
                Err(_) => return,
            };
        }
    }

    /// Does one bounded piece of work.
    pub fn step(&mut self) -> Result<Step, Broken> {
        let (watch, refill) = self.handle.take_shards();
        self.refilled.extend(refill);
        watch.into_iter().for_each(|replica| self.watch(replica));
        if self.format.confirmed().is_none() {
            return Ok(Step::Idle);
        }
        let is_in_checkpoint = self.in_progress.is_some();
        if self.shrinker.as_mut().is_some_and(|it| it.is_due(is_in_checkpoint)) && self.shrink()? {
            return Ok(Step::Worked);
        }
        let step = self.step_shards()?;
        let has_time =
            step != Step::Worked && self.shrinker.as_ref().is_some_and(Shrinker::is_working);
        Ok(if has_time && self.shrink()? { Step::Worked } else { step })
    }

    /// Runs one step of shrinking the store's file, and returns whether there was work. Damage is reported to
    /// the damaged shard's replica. Any other error is reported to the first open replica.
    fn shrink(&mut self) -> Result<bool, Broken> {
        let error = match self.shrinker.as_mut().map_or(Ok(false), Shrinker::step) {
            Ok(has_worked) => return Ok(has_worked),
            Err(error) => error,
        };
        let is_concerned = |replica: &&Arc<Replica>| match &error {
            store::Error::Damaged { shard, .. } => replica.shard() == *shard,
            _ => true,
        };
        let mut open =
            self.shards.iter().map(|watched| &watched.replica).filter(|it| !it.is_closed());
        let Some(replica) = open.find(is_concerned) else {
            // No group runs for the shard: it is about to be refilled or removed.
            tracing::warn!(%error, "cannot copy the store into a smaller file");
            return Ok(false);
        };
        let broken = Broken::Store(error);
        replica.break_with(&broken);
        Err(broken)
    }

    /// Does one bounded piece of a split's copy, or of [`Checkpointer::step_checkpoints`].
    fn step_shards(&mut self) -> Result<Step, Broken> {
        let forking = self.shards.iter().find(|it| it.replica.fork_status().is_some());
        let Some(forking) = forking.map(|watched| watched.replica.clone()) else {
            return self.step_checkpoints();
        };
        // No checkpoint begins while the copy is behind the last one, which bounds its memory.
        let is_behind = forking.writing.lock().fork.as_ref().is_some_and(Fork::has_changes);
        self.is_forks_turn = !self.is_forks_turn || is_behind;
        let space = self.handle.disk_space();
        let step_fork = || {
            let worked = fork::step(&forking, space);
            worked.inspect_err(|broken| drop(forking.break_with(broken)))
        };
        if self.is_forks_turn && step_fork()? {
            return Ok(Step::Worked);
        }
        // Clients of the new shard wait for this checkpoint.
        if forking.fork_status().is_some_and(|it| it.is_awaited) {
            self.sweeps_due = 0;
            self.archiving.iter_mut().for_each(Archiving::waive_steps);
        }
        let step = self.step_checkpoints()?;
        if step == Step::Worked {
            return Ok(step);
        }
        let has_fork_worked = step_fork()?;
        Ok(if has_fork_worked { Step::Worked } else { step })
    }

    /// Does one bounded piece of a checkpoint, of purging, of sweeping or of the archive's work.
    fn step_checkpoints(&mut self) -> Result<Step, Broken> {
        if let Some(open) = &mut self.in_progress {
            let step = open.step(&self.handle);
            return self.note_progress(step);
        }
        self.drop_released();
        if self.sweeping.is_empty() {
            self.sweeps_due = 0;
        }
        if self.sweeps_due > self.sweeps_deferred_max() {
            self.sweeps_due -= 1;
            return self.sweep();
        }
        if self.archiving.as_ref().is_some_and(Archiving::is_due) && self.archive()? {
            return Ok(Step::Worked);
        }
        let job = self.handle.take_job().map(|job| job());
        if let Some(at) = self.next_due() {
            self.shards[at].checkpointed_at = self.clock.monotonic();
            let replica = self.shards[at].replica.clone();
            self.archiving.iter_mut().for_each(|it| it.earn_steps(replica.dirty().bytes));
            self.in_progress = OpenCheckpoint::begin(replica).map(|open| open.of_shard(at));
            self.sweeps_due += self.in_progress.as_ref().map_or(0, OpenCheckpoint::sweeps);
            return Ok(Step::Worked);
        }
        if self.clock.monotonic() >= self.purged_at + PURGE_EVERY {
            self.purge();
            // An interrupted snapshot transfer leaves its parts behind, whether or not the shard
            // has changes.
            (0..self.shards.len()).for_each(|at| self.sweep_later(Sweeping::Watched(at)));
        }
        if job.is_some() {
            return Ok(Step::Worked);
        }
        self.is_archives_turn = !self.is_archives_turn || self.sweeping.is_empty();
        if self.is_archives_turn && self.archive()? {
            return Ok(Step::Worked);
        }
        self.sweep()
    }

    /// How many sweeping steps may be put off now. Under back-pressure the next checkpoint goes first, because writes
    /// wait for it, and sweeping takes several times as long.
    fn sweeps_deferred_max(&self) -> usize {
        let is_urgent = self.shards.iter().any(|watched| watched.replica.is_pressed());
        if is_urgent && self.handle.disk_space() == DiskSpace::Enough {
            SWEEPS_DEFERRED_MAX
        } else {
            0
        }
    }

    fn archive(&mut self) -> Result<bool, Broken> {
        self.archiving.as_mut().map_or(Ok(false), Archiving::step)
    }

    /// Lets go of replicas whose state the store has forgotten, which frees their memory. The
    /// places of the others change, so no checkpoint may be in progress; the next purge queues
    /// their sweeps again.
    fn drop_released(&mut self) {
        let before = self.shards.len();
        self.shards.retain(|watched| !self.refilled.contains_key(&watched.replica.shard()));
        if self.shards.len() < before {
            self.sweeping.retain(|it| matches!(it, Sweeping::Refilled(_)));
        }
    }

    fn watch(&mut self, replica: Arc<Replica>) {
        let watched = Watched { replica, checkpointed_at: self.clock.monotonic() };
        let shard = watched.replica.shard();
        self.refilled.remove(&shard);
        match self.shards.iter().position(|watched| watched.replica.shard() == shard) {
            Some(at) => self.shards[at] = watched,
            None => {
                self.sweep_later(Sweeping::Watched(self.shards.len()));
                self.shards.push(watched);
            }
        }
    }

    fn note_progress(&mut self, step: Result<StepOutcome, Broken>) -> Result<Step, Broken> {
        let open = self.in_progress.as_ref().expect("one was stepped");
        match step {
            Ok(StepOutcome::Continues) => Ok(Step::Worked),
            Ok(StepOutcome::Waiting) => Ok(Step::Waiting),
            Ok(StepOutcome::Done) => {
                let at = open.at;
                self.sweep_later(Sweeping::Watched(at));
                self.in_progress = None;
                self.purge();
                Ok(Step::Worked)
            }
            Err(broken) => {
                open.replica.break_with(&broken);
                Err(broken)
            }
        }
    }

    /// The shard that needs a checkpoint most.
    fn next_due(&self) -> Option<usize> {
        let now = self.clock.monotonic();
        let oldest = self.shard_pinning_journal();
        let due = |watched: &Watched| {
            let dirty = watched.replica.dirty();
            dirty.bytes >= self.options.dirty_bytes
                || dirty.freed_bytes >= self.options.dirty_bytes as u64
                || watched.replica.is_checkpoint_requested()
                || dirty.parts >= self.options.dirty_parts
                || Some(watched.replica.shard()) == oldest
                || now >= watched.checkpointed_at + self.options.age
        };
        let mut candidates: Vec<usize> = (0..self.shards.len())
            .filter(|at| due(&self.shards[*at]) && self.shards[*at].replica.has_changes())
            .collect();
        candidates.sort_by_key(|at| self.shards[*at].checkpointed_at);
        candidates.first().copied().or_else(|| self.fullest())
    }

    /// The index of the shard with the most dirty data. `None` unless all shards together hold too much dirty
    /// data.
    fn fullest(&self) -> Option<usize> {
        if !self.shards.iter().any(|watched| watched.replica.is_filling()) {
            return None;
        }
        let changed = (0..self.shards.len()).filter(|at| self.shards[*at].replica.has_changes());
        changed.max_by_key(|at| self.shards[*at].replica.dirty().bytes)
    }

    /// The shard that keeps the oldest segment of a journal that is too large. `None` if the
    /// segment is kept for followers and not because of the shard's checkpoint.
    fn shard_pinning_journal(&self) -> Option<ShardId> {
        let usage = self.journal.usage();
        if usage.bytes <= self.options.journal_bytes {
            return None;
        }
        let oldest = usage.pins.first()?.shard;
        let watched = self.shards.iter().find(|watched| watched.replica.shard() == oldest)?;
        let done = watched.replica.checkpoint().and_then(|checkpoint| checkpoint.meta.last_log_id);
        let done = done.map_or(0, |log_id| log_id.index);
        let kept = self.journal.kept_from(oldest).unwrap_or(u64::MAX);
        (done < kept.saturating_sub(1)).then_some(oldest)
    }

    /// Sets each shard's purge position, and schedules the archive's work and the sweeping of the
    /// shards that are being refilled.
    fn purge(&mut self) {
        self.purged_at = self.clock.monotonic();
        let refilled: Vec<ShardId> = self.refilled.keys().copied().collect();
        refilled.into_iter().for_each(|shard| self.sweep_later(Sweeping::Refilled(shard)));
        let space = self.handle.disk_space();
        if let Some(archiving) = &mut self.archiving {
            archiving.visit(self.shards.iter().map(|watched| &watched.replica));
        }
        let short = space != DiskSpace::Enough;
        let short_since = self.short_since.unwrap_or(self.purged_at);
        let too_long = short && self.purged_at >= short_since + SHORT_TIMEOUT;
        self.short_since = if short && !too_long { Some(short_since) } else { None };
        for watched in &self.shards {
            if too_long {
                watched.replica.holds.release_all();
            }
            watched.replica.set_purge(purge_upto(&watched.replica, &self.journal, short));
        }
    }

    /// Schedules a shard for sweeping, unless it is scheduled already.
    fn sweep_later(&mut self, one: Sweeping) {
        if !self.sweeping.contains(&one) {
            self.sweeping.push_back(one);
        }
    }

    fn sweep(&mut self) -> Result<Step, Broken> {
        let Some(next) = self.sweeping.pop_front() else { return Ok(Step::Idle) };
        let at = match next {
            Sweeping::Watched(at) => at,
            Sweeping::Refilled(shard) => {
                // The task that refills the shard gets the same error.
                let swept = self.refilled.get(&shard).map(|store| store.sweep(shard));
                if let Some(Ok(true)) = swept {
                    self.sweeping.push_back(next);
                }
                return Ok(Step::Worked);
            }
        };
        let replica = &self.shards[at].replica;
        let writing = replica.writing.lock();
        let more = replica.store.sweep(replica.shard());
        drop(writing);
        match more {
            Ok(true) => self.sweeping.push_back(next),
            Ok(false) => {}
            Err(error) => {
                let broken = Broken::Store(error);
                replica.break_with(&broken);
                return Err(broken);
            }
        }
        Ok(Step::Worked)
    }
}

/// The last log entry that may be purged: the checkpoint contains it, the journal doesn't keep it
/// for followers (it keeps nothing when disk space is `short`), and no follower that receives a
/// snapshot needs it.
fn purge_upto(replica: &Replica, journal: &Journal, short: bool) -> Option<u64> {
    let checkpoint = replica.checkpoint()?.meta.last_log_id?.index;
    let kept = journal.kept_from(replica.shard()).filter(|_| !short);
    let kept = kept.map_or(checkpoint, |kept| kept.saturating_sub(1));
    let free = checkpoint.min(kept);
    // If nothing is kept beyond the checkpoint, a follower that has only caught up to it would lack
    // log entries at the next one.
    let near = if short { replica.last_index().saturating_sub(CAUGHT_UP_ENTRIES) } else { free };
    Some(replica.holds.purge_upto(free, near))
}

/// Creates a checkpoint of one replica now, if it has changes. Used only where openraft insists on
/// a snapshot; the checkpointer creates all others.
pub async fn create(replica: &Arc<Replica>) -> Result<(), Broken> {
    let Some(mut open) = OpenCheckpoint::begin(replica.clone()) else { return Ok(()) };
    let offload = replica.offload.bulk();
    loop {
        let step = move || open.step(&CheckpointerHandle::default()).map(|step| (open, step));
        let (stepped, progress) = offload.run(step).await?;
        open = stepped;
        match progress {
            StepOutcome::Continues => {}
            StepOutcome::Waiting => crate::log::sync(&replica.journal).await?,
            StepOutcome::Done => return Ok(()),
        }
    }
}

/// Has the checkpointer save everything that a replica has applied. Returns false if that takes
/// longer than a checkpoint of a busy store does.
pub async fn save_applied(replica: &Replica) -> bool {
    let applied = replica.applied();
    let mut positions = replica.positions();
    replica.request_checkpoint();
    let saved = positions.wait_for(|positions| positions.checkpoint >= applied);
    matches!(tokio::time::timeout(CHECKPOINT_AGE, saved).await, Ok(Ok(_)))
}

#[cfg(test)]
mod tests;
