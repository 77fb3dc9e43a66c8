//! CLIENT PAUSE: for a while, new requests to this node wait. Requests that have started continue.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Which requests a pause of clients holds back: only writes, or all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PauseMode {
    /// Pauses the commands that change something or send messages to other clients.
    Writes,
    All,
}

/// The pause of one node.
#[derive(Debug, Default)]
pub(crate) struct Pause {
    /// Lets every request skip the lock while there is no pause.
    is_set: AtomicBool,
    /// When the pause ends, and which requests wait until then.
    current: Mutex<Option<(Instant, PauseMode)>>,
}

impl Pause {
    /// Pauses from now on. If a pause is in force, the later end and the stronger mode apply.
    pub(crate) fn set(&self, length: Duration, mode: PauseMode) {
        let mut current = self.current.lock();
        let end = Instant::now() + length;
        let in_force = current.filter(|(end, _)| *end > Instant::now());
        *current = Some(
            in_force.map_or((end, mode), |(other, paused)| (other.max(end), paused.max(mode))),
        );
        self.is_set.store(true, Ordering::Relaxed);
    }

    pub(crate) fn end(&self) {
        self.clear(&mut self.current.lock());
    }

    /// Ends the pause. The caller holds the lock, so no other thread can set a pause between the updates of
    /// `current` and `is_set`.
    fn clear(&self, current: &mut Option<(Instant, PauseMode)>) {
        *current = None;
        self.is_set.store(false, Ordering::Relaxed);
    }

    /// The end of the pause, if there is one.
    pub(crate) fn current(&self) -> Option<(Instant, PauseMode)> {
        if !self.is_set.load(Ordering::Relaxed) {
            return None;
        }
        let mut current = self.current.lock();
        if current.is_some_and(|(end, _)| end <= Instant::now()) {
            self.clear(&mut current);
        }
        *current
    }
}
