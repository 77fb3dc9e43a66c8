//! Lets a port finish a write before its node stops, even if no client waits for that write.

use tokio::sync::watch;

/// Tracks the `StopDelay` guards for which a planned shutdown of the node waits.
#[derive(Default)]
pub struct StopDelays(watch::Sender<()>);

/// Delays a planned stop, for a bounded time, until it is dropped.
pub struct StopDelay(#[expect(dead_code, reason = "only its drop matters")] watch::Receiver<()>);

impl StopDelays {
    pub fn add(&self) -> StopDelay {
        StopDelay(self.0.subscribe())
    }

    /// Waits until every `StopDelay` has been dropped.
    pub async fn ended(&self) {
        self.0.closed().await;
    }
}
