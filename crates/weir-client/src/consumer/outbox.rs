//! `Outbox`: takes the settlements of a consumer's deliveries to its task.
//!
//! If the runtime ends first, as when `main` returns after a `select!` has dropped a worker, the outbox sends what is left
//! by itself. Otherwise those deliveries would time out, and count as failed.

use std::fmt;
use std::panic::RefUnwindSafe;

use parking_lot::Mutex;
use tokio::sync::mpsc::UnboundedSender;
use weir_proto::v1;

use crate::call::method;
use crate::delivery::Settlement;
use crate::groups::about;
use crate::warning::warn;
use crate::{ConsumerGroup, Detail, Error, limits};

pub(crate) struct Outbox {
    group: ConsumerGroup,
    to_task: UnboundedSender<Settlement>,
    /// `None` unless the runtime has ended the task.
    left: Mutex<Option<Vec<v1::Settlement>>>,
}

// No panic can leave it half changed. Programs may use a `Delivery`, which has one, in `catch_unwind`.
impl RefUnwindSafe for Outbox {}

impl Outbox {
    pub(super) fn new(group: ConsumerGroup, to_task: UnboundedSender<Settlement>) -> Self {
        Self { group, to_task, left: Mutex::default() }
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

    async fn settle(&self, settlements: Vec<v1::Settlement>) -> Result<(), Error> {
        let client = self.group.client.on_this_runtime()?;
        let mut unsent = settlements.into_iter().peekable();
        while unsent.peek().is_some() {
            let settlements = super::task::next_request(&mut unsent);
            let message = about!(self.group, SettleRequest { settlements });
            client.idempotent(message, method!(groups, settle)).await?;
        }
        Ok(())
    }

    /// Blocks, and needs a thread that is outside any runtime.
    fn settle_on_new_runtime(&self, settlements: Vec<v1::Settlement>) -> Result<(), Error> {
        let unknown = |why: &dyn fmt::Display| Error::Unknown(Detail::new(why.to_string()));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|why| unknown(&why))?;
        let settled = runtime.block_on(async {
            tokio::time::timeout(limits::LAST_SETTLING_TIME, self.settle(settlements)).await
        });
        runtime.shutdown_background();
        settled.map_err(|why| unknown(&why))?
    }
}

impl Drop for Outbox {
    fn drop(&mut self) {
        let Some(left) = self.left.get_mut().take().filter(|it| !it.is_empty()) else { return };
        let settle = || {
            if let Err(error) = self.settle_on_new_runtime(left) {
                warn(format_args!(
                    "the last settlements have failed, so their entries may come again: {error}"
                ));
            }
        };
        std::thread::scope(|scope| drop(std::thread::Builder::new().spawn_scoped(scope, settle)));
    }
}

impl fmt::Debug for Outbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outbox").finish_non_exhaustive()
    }
}
