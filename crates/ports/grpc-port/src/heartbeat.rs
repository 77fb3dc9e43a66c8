//! The heartbeats that a client of `Tail` or `Consume` may ask for.

use std::time::Duration;

use futures::StreamExt;
use port_common::heartbeat::with_heartbeats;

use super::framing::Responses;
use super::limits::HEARTBEAT_MS_MIN;

/// The interval of a call's heartbeats.
#[derive(Clone, Copy)]
pub(super) struct Heartbeats {
    /// 0 if the client has asked for none.
    pub(super) interval_ms: u32,
}

impl Heartbeats {
    pub(super) fn asked_for(interval_ms: u32) -> Self {
        Self { interval_ms: if interval_ms == 0 { 0 } else { interval_ms.max(HEARTBEAT_MS_MIN) } }
    }

    /// Adds a copy of `heartbeat` to the responses whenever they are silent.
    pub(super) fn add_to<T: Clone + Send + 'static>(
        self,
        responses: Responses<T>,
        heartbeat: T,
    ) -> Responses<T> {
        if self.interval_ms == 0 {
            return responses;
        }
        let interval = Duration::from_millis(self.interval_ms.into());
        with_heartbeats(responses, interval, move || Ok(heartbeat.clone())).boxed()
    }
}
