//! Tells whether the shard clock has run ahead of the leader's clock, and whether stored times still
//! have to be clamped after the shard clock was lowered.

use crate::api::command::Stamp;
use crate::api::limits::CLOCK_AHEAD_MS_MAX;

use super::state::State;

impl State {
    /// How far the shard clock is ahead of `stamp`; `None` unless the lead exceeds
    /// `CLOCK_AHEAD_MS_MAX`, which is more than the clocks of leaders ever differ.
    pub fn clock_ahead_ms(&self, stamp: Stamp) -> Option<u64> {
        let ahead_ms = self.clock.now_ms.saturating_sub(stamp.now_ms);
        (ahead_ms > CLOCK_AHEAD_MS_MAX).then_some(ahead_ms)
    }

    /// Whether [`ShardCommand::ClampTimes`](crate::command::ShardCommand::ClampTimes) has work to do.
    pub fn is_clamping(&self) -> bool {
        self.lowering.is_some_and(|lowering| lowering.unclamped.is_some())
    }
}
