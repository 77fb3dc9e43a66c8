//! Decides when to run a step of shrinking the store's file ([`Store::shrink`]). The store decides
//! whether there is anything to do.

use std::sync::Arc;
use std::time::Duration;

use base::Clock;
use parking_lot::Mutex;
use store::{Demand, Error, Obstacle, ShrinkStep, ShrinkTerms, Shrinking, Store};

/// The interval between steps that find no work.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// After a step of shrinking, other work gets this multiple of the step's duration, if it needs the time.
const OTHERS_SHARE: u32 = 2;

/// The longest time that the next checkpoint waits for the store's smaller copy to catch up with the previous
/// checkpoint.
const CATCH_UP_MAX: Duration = Duration::from_secs(3);

/// The archive needs a moment to find out that it has history to move.
const START_DELAY: Duration = Duration::from_secs(2);

/// After a copy, successful or not, the next copy waits `REST_SHARE` times as long as that copy took, and at
/// least `REST_MIN`.
const REST_SHARE: u32 = 4;
const REST_MIN: Duration = Duration::from_secs(10);

/// The store's file may waste half of the store's budget, within these bounds. A starting node reads
/// `SLACK_BYTES_MAX` in less than a second, and even an empty store needs a part of `SLACK_BYTES_MIN`.
const SLACK_BYTES_MIN: u64 = 4 << 20;
const SLACK_BYTES_MAX: u64 = 256 << 20;

/// The node's current conditions that bear on shrinking the store's file.
pub struct Conditions {
    /// Disk space that a copy of the store may take.
    pub room_bytes: u64,
    /// Whether the archive is moving history out of the store.
    pub is_emptying: bool,
}

/// A callback that reads the current `Conditions`. It returns `None` while the cluster's format allows
/// no shrinking, or if the store has no file.
pub(crate) type ReadConditions = Box<dyn Fn() -> Option<Conditions> + Send>;

/// Tells other threads the progress of shrinking after the last step, and takes their demands. It never waits for the disk.
#[derive(Clone, Default)]
pub struct ShrinkerHandle(Arc<Mutex<Shared>>);

#[derive(Default)]
struct Shared {
    last_step: ShrinkStep,
    demand: Demand,
}

impl ShrinkerHandle {
    pub fn get(&self) -> Shrinking {
        self.0.lock().last_step.state
    }

    /// Demands a copy of the store, however little of it is wasted.
    pub fn demand_copy(&self) -> Demand {
        let mut shared = self.0.lock();
        shared.demand.0 += 1;
        shared.demand
    }

    pub fn has_met(&self, demand: Demand) -> bool {
        self.0.lock().last_step.met >= demand
    }
}

pub struct Shrinker {
    store: Arc<dyn Store>,
    clock: Arc<dyn Clock>,
    conditions: ReadConditions,
    slack_bytes: u64,
    handle: ShrinkerHandle,
    /// The latest demand that a step has seen.
    demand: Demand,
    /// When the next step is due, although there is other work.
    due_at: Duration,
    /// While the store's smaller copy is behind, the next checkpoint waits, at most until this time.
    catch_up_until: Duration,
    was_in_checkpoint: bool,
    copying_since: Option<Duration>,
    may_begin_at: Duration,
    /// Whether the operator has been told why the file stays large.
    has_warned: bool,
}

impl Shrinker {
    /// Creates the shrinker of `store`. `budget_bytes` is how much data the archive leaves in the
    /// store; `None` if it leaves everything there.
    pub fn new(
        store: Arc<dyn Store>,
        clock: Arc<dyn Clock>,
        budget_bytes: Option<u64>,
        conditions: ReadConditions,
    ) -> Self {
        let slack_bytes = budget_bytes.unwrap_or(u64::MAX) / 2;
        Self {
            store,
            may_begin_at: clock.monotonic() + START_DELAY,
            clock,
            conditions,
            slack_bytes: slack_bytes.clamp(SLACK_BYTES_MIN, SLACK_BYTES_MAX),
            handle: ShrinkerHandle::default(),
            demand: Demand::default(),
            due_at: Duration::ZERO,
            catch_up_until: Duration::ZERO,
            was_in_checkpoint: false,
            copying_since: None,
            has_warned: false,
        }
    }

    pub fn handle(&self) -> ShrinkerHandle {
        self.handle.clone()
    }

    /// Whether the next step of shrinking the store's file should run before the checkpointer's other
    /// work. A step is due after each checkpoint, because on a busy node that is the only time at which
    /// no part is staged.
    pub(super) fn is_due(&mut self, is_in_checkpoint: bool) -> bool {
        let now = self.clock.monotonic();
        let was_in_checkpoint = std::mem::replace(&mut self.was_in_checkpoint, is_in_checkpoint);
        if was_in_checkpoint && !is_in_checkpoint {
            self.catch_up_until = now + CATCH_UP_MAX;
        }
        now >= self.due_at || now < self.catch_up_until
    }

    /// Whether shrinking the store's file is in progress, so that an otherwise idle checkpointer should
    /// run a step.
    pub(super) fn is_working(&self) -> bool {
        self.handle.get().is_working()
    }

    /// Runs one step of shrinking the store's file, and schedules the next. Returns whether shrinking is
    /// in progress.
    pub(super) fn step(&mut self) -> Result<bool, Error> {
        let began = self.clock.monotonic();
        let result = self.step_store(began);
        let now = self.clock.monotonic();
        let step = result.as_ref().copied().unwrap_or_default();
        self.handle.0.lock().last_step = step;
        let ShrinkStep { state, is_behind, .. } = step;
        if !is_behind {
            self.catch_up_until = Duration::ZERO;
        }
        let pause = if state.is_working() { (now - began) * OTHERS_SHARE } else { LOOK_EVERY };
        self.due_at = now + pause;
        self.warn_once(state);
        self.plan_rest(state, result.is_err(), now);
        result.map(|_| state.is_working())
    }

    fn step_store(&mut self, now: Duration) -> Result<ShrinkStep, Error> {
        let demand = self.handle.0.lock().demand;
        if std::mem::replace(&mut self.demand, demand) < demand {
            self.may_begin_at = now;
        }
        let Some(Conditions { room_bytes, is_emptying }) = (self.conditions)() else {
            self.may_begin_at = now + START_DELAY;
            return Ok(ShrinkStep { met: demand, ..ShrinkStep::default() });
        };
        self.store.shrink(ShrinkTerms {
            slack_bytes: self.slack_bytes,
            room_bytes,
            is_emptying,
            may_begin: now >= self.may_begin_at,
            demand,
        })
    }

    fn warn_once(&mut self, state: Shrinking) {
        match state {
            Shrinking::Copying { .. } => self.has_warned = false,
            Shrinking::Postponed(Obstacle::NoRoom { needed_bytes }) if !self.has_warned => {
                self.has_warned = true;
                tracing::warn!(needed_bytes, "no disk space to copy the store into a smaller file");
            }
            Shrinking::Postponed(Obstacle::Mounted) if !self.has_warned => {
                self.has_warned = true;
                tracing::warn!(
                    "the store's file stays large: its directory is a mount point or a link"
                );
            }
            Shrinking::Postponed(Obstacle::NameTaken) if !self.has_warned => {
                self.has_warned = true;
                tracing::warn!(
                    "the store's file stays large until store.old and store.copy are out of the way"
                );
            }
            Shrinking::Idle
            | Shrinking::Postponed(_)
            | Shrinking::Measuring
            | Shrinking::Deleting => {}
        }
    }

    fn plan_rest(&mut self, state: Shrinking, has_failed: bool, now: Duration) {
        match state {
            Shrinking::Copying { .. } => drop(self.copying_since.get_or_insert(now)),
            // A copy that fails at once is deleted, too.
            Shrinking::Deleting => self.rest(now),
            Shrinking::Idle if has_failed => self.rest(now),
            Shrinking::Idle | Shrinking::Postponed(_) | Shrinking::Measuring => {}
        }
    }

    fn rest(&mut self, now: Duration) {
        let took = now - self.copying_since.take().unwrap_or(now);
        self.may_begin_at = self.may_begin_at.max(now + REST_MIN.max(took * REST_SHARE));
    }
}
