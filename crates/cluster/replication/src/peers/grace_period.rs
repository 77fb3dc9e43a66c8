//! The time for which this node takes no silent leader for lost, because a long log entry is being applied.
//! That holds up every group of its thread, on one replica after the other, so an election would help nobody.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

#[derive(Default)]
pub(crate) struct GracePeriod {
    until: Mutex<Option<Instant>>,
}

impl GracePeriod {
    /// Makes this node tolerate a silent leader for at least `by` from now.
    pub(crate) fn extend(&self, by: Duration) {
        let mut until = self.until.lock();
        *until = Some(Instant::now() + by).max(*until);
    }

    pub(crate) fn lasts(&self) -> bool {
        self.until.lock().is_some_and(|until| Instant::now() < until)
    }
}
