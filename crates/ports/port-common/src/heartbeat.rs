//! Heartbeats on a response that waits for entries. A proxy answers pings itself, so behind one only missing heartbeats
//! tell a client that its node is gone.

use std::time::Duration;

use futures::{Stream, StreamExt, stream};
use tokio::time::timeout;

/// Passes `items` on, and adds a heartbeat whenever they are silent for `interval`. The wait for the next item is not
/// restarted, so it can still fail by a timeout of its own.
pub fn with_heartbeats<T>(
    items: impl Stream<Item = T> + Unpin,
    interval: Duration,
    heartbeat: impl Fn() -> T,
) -> impl Stream<Item = T> {
    stream::unfold((items, heartbeat), move |(mut items, heartbeat)| async move {
        let item = timeout(interval, items.next()).await.unwrap_or_else(|_| Some(heartbeat()))?;
        Some((item, (items, heartbeat)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_read_that_outlasts_several_heartbeats_still_ends() {
        let interval = Duration::from_secs(4);
        let slow = stream::once(tokio::time::sleep(interval * 5 / 2)).map(|()| "late").boxed();
        let items: Vec<_> = with_heartbeats(slow, interval, || "beat").take(4).collect().await;
        assert_eq!(items, ["beat", "beat", "late"]);
    }
}
