//! `Outbox`: takes the settlements of a consumer's deliveries to its task.
//!
//! If the runtime ends first, as when `main` returns after a `select!` has dropped a worker, the outbox sends what is left
//! by itself. Otherwise those deliveries would time out, and count as failed.

use std::fmt;
use std::panic::RefUnwindSafe;

use parking_lot::Mutex;
use tokio::sync::mpsc::UnboundedSender;
use weir_proto::v1;

use crate::delivery::Settlement;

pub(crate) struct Outbox {
    to_task: UnboundedSender<Settlement>,
    /// `None` unless the runtime has ended the task.
    left: Mutex<Option<Vec<v1::Settlement>>>,
    /// Sends those settlements, once no delivery can add another.
    settle_left: Box<dyn Fn(Vec<v1::Settlement>) + Send + Sync>,
}

// No panic can leave it half changed. Programs may use a `Delivery`, which has one, in `catch_unwind`.
impl RefUnwindSafe for Outbox {}

impl Outbox {
    pub(super) fn new(
        to_task: UnboundedSender<Settlement>,
        settle_left: impl Fn(Vec<v1::Settlement>) + Send + Sync + 'static,
    ) -> Self {
        Self { to_task, left: Mutex::default(), settle_left: Box::new(settle_left) }
    }

    /// If the consumer has failed, this drops the settlement, which tells whoever waits for its result.
    pub(crate) fn send(&self, settlement: Settlement) {
        if let Err(unsent) = self.to_task.send(settlement)
            && let Some(left) = &mut *self.left.lock()
        {
            left.push(unsent.0.message);
        }
    }

    /// Takes over from a task that its runtime ends. `close` returns the settlements that the task has not completed.
    pub(super) fn take_over(&self, close: impl FnOnce() -> Vec<v1::Settlement>) {
        let mut left = self.left.lock();
        *left = Some(close());
    }
}

impl Drop for Outbox {
    fn drop(&mut self) {
        if let Some(left) = self.left.get_mut().take().filter(|it| !it.is_empty()) {
            (self.settle_left)(left);
        }
    }
}

impl fmt::Debug for Outbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outbox").finish_non_exhaustive()
    }
}
