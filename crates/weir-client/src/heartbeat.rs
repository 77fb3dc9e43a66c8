//! Notices that the node of a `Tail` or `Consume` call is gone, by its missing heartbeats. Behind a proxy, pings
//! don't show that.

use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};
use tonic::{Status, Streaming};

use crate::limits::MISSED_HALF_BEATS_MAX;

/// The watch over the calls of one follower or consumer, one after the other.
#[derive(Debug, Default)]
pub(crate) struct Heartbeats {
    /// What the node of the current call has confirmed; `None` if it sends no heartbeats.
    interval: Option<Duration>,
    /// Each call that was given up doubles the limit, until responses come in time again. On a slow line, a large response
    /// may take longer than several heartbeats.
    given_up_count: u32,
    /// When the current wait reaches its next step, and how many it has taken. A cancelled wait goes on from there.
    silence: Option<(Instant, u32)>,
}

impl Heartbeats {
    /// Begins to watch a call, with the `heartbeat_ms` of its first response.
    pub(crate) fn begin(&mut self, interval_ms: u32) {
        self.interval = (interval_ms > 0).then(|| Duration::from_millis(interval_ms.into()));
        self.silence = None;
    }

    /// Whether a node has lately been silent. A proxy may not know that yet.
    pub(crate) fn has_given_up(&self) -> bool {
        self.given_up_count > 0
    }

    /// The call's next response. Fails if the node is silent for too long.
    pub(crate) async fn next<T>(
        &mut self,
        responses: &mut Streaming<T>,
    ) -> Result<Option<T>, Status> {
        self.watch(responses.message()).await?
    }

    /// The time is counted in steps, so that a pause of this process counts only as one.
    async fn watch<T>(&mut self, response: impl Future<Output = T>) -> Result<T, Status> {
        let Some(step) = self.interval.map(|it| it / 2) else { return Ok(response.await) };
        let mut response = pin!(response);
        loop {
            let (step_ends_at, count) = *self.silence.get_or_insert((Instant::now() + step, 0));
            if count >= MISSED_HALF_BEATS_MAX << self.given_up_count {
                self.given_up_count += 1;
                let seconds = (step * count).as_secs();
                return Err(Status::unavailable(format!("no heartbeat has come for {seconds} s")));
            }
            let Ok(response) = timeout_at(step_ends_at, &mut response).await else {
                self.silence = Some((Instant::now() + step, count + 1));
                continue;
            };
            if count < MISSED_HALF_BEATS_MAX {
                self.given_up_count = 0;
            }
            self.silence = None;
            return Ok(response);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    /// Whether a response is received that takes so many seconds, on a new call.
    async fn receives(heartbeats: &mut Heartbeats, interval_ms: u32, seconds: u64) -> bool {
        heartbeats.begin(interval_ms);
        heartbeats.watch(sleep(Duration::from_secs(seconds))).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn silence_ends_a_call_only_after_a_confirmation_and_never_starves_a_slow_line() {
        let mut heartbeats = Heartbeats::default();
        assert!(receives(&mut heartbeats, 0, 3600).await);
        for (seconds, is_received) in
            [(9, true), (25, false), (25, false), (25, true), (25, true), (4, true), (11, false)]
        {
            assert_eq!(receives(&mut heartbeats, 4000, seconds).await, is_received, "{seconds}");
        }
    }
}
