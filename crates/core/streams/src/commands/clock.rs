//! Lowers a shard clock that has run ahead, and clamps, in bounded steps, the future times that the
//! clock has left in the state.

use std::sync::Arc;

use crate::api::error::{Fault, Refusal};
use crate::api::id::StreamNumber;
use crate::api::reply::Reply;
use crate::api::rules::Behaviour;
use crate::data::clamp::{Clamp, Lowering};
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};

/// The most units of work in one step of clamping, which limits the step to a few milliseconds. Each clamped
/// time is one unit.
const WORK_MAX: usize = 2000;

/// The work charged for each stream, whether it is evicted or not: some replicas have to load it, and all
/// replicas must stop at the same stream.
const STREAM_WORK: usize = 20;

impl ApplyContext<'_> {
    /// Sets a shard clock that is far ahead back to the leader's time. The reply is the number of
    /// milliseconds by which the clock has gone back.
    pub(super) fn lower_clock(&mut self) -> Outcome {
        let state = &mut *self.state;
        let Some(ahead_ms) = state.clock_ahead_ms(self.stamp) else { return Ok(Reply::Count(0)) };
        state.lowering = Some(Lowering { from_ms: self.now_ms, unclamped: Some(StreamNumber(0)) });
        state.clock = self.stamp;
        // The last id of a stream no longer tells when it was last used.
        state.defaults = Arc::new(state.defaults.restarted_at(self.stamp.now_ms));
        state.end_defaults_search();
        // Their times are spread over their stored pieces, and their clients can start again.
        state.discard_restoring(|_| true);
        state.note_dirty_parts(1);
        Ok(Reply::Count(ahead_ms))
    }

    /// One bounded step after the shard clock was set back: sets stored times that lie in the future to
    /// the present. The reply is 1 if further steps are needed.
    pub(super) fn clamp_times(&mut self) -> Outcome {
        let Some(mut lowering) = self.state.lowering else { return Ok(Reply::Count(0)) };
        let mut work = 0;
        while work < WORK_MAX
            && let Some(from) = lowering.unclamped
        {
            let Some(number) = self.state.listed_from(from).next().map(|it| it.number()) else {
                lowering.unclamped = None;
                break;
            };
            let times_max = WORK_MAX - work;
            let clamped_count = self.clamp_stream(number, times_max)?;
            let is_finished = clamped_count < times_max;
            lowering.unclamped = Some(StreamNumber(number.0 + u64::from(is_finished)));
            work += STREAM_WORK + clamped_count;
        }
        self.state.lowering = Some(lowering);
        self.state.note_dirty_parts(1);
        Ok(Reply::Count(lowering.unclamped.is_some().into()))
    }

    /// Clamps up to `times_max` stored times of a stream, and returns how many. If no time needs clamping, the
    /// stream does not count as changed.
    fn clamp_stream(&mut self, number: StreamNumber, times_max: usize) -> Result<usize, Fault> {
        let Some(key) = self.state.listed_as(number).map(|it| it.to_key()) else { return Ok(0) };
        self.state.load_key(self.blocks, &key)?;
        let Some(stream) = self.state.for_local_change(&key) else { return Ok(0) };
        stream.forget_sightings_after(self.now_ms);
        let clamp = Clamp::after_lowering(self.now_ms);
        let times: Vec<_> = stream.times_ahead(clamp).take(times_max).collect();
        if !times.is_empty()
            && let Some(stream) = self.state.numbered_mut(number)
        {
            let timer_before = stream.idempotence.timer();
            times.iter().for_each(|time| stream.clamp(time, clamp));
            let timer = stream.idempotence.timer();
            self.state.indexes.id_timers.replace(number, timer_before, timer);
            self.state.note_dirty_bytes(times.len() * dirty::RECORD_BYTES);
        }
        Ok(times.len())
    }

    /// Refuses an expiry time that is in the future by the leader's clock, but has passed by a shard
    /// clock that is far ahead: the key would be gone at once.
    pub(super) fn check_expiry(&self, at_ms: u64) -> Result<(), Refusal> {
        let is_between = self.stamp.now_ms < at_ms && at_ms <= self.now_ms;
        let is_ahead = self.state.clock_ahead_ms(self.stamp).is_some();
        if is_between && is_ahead && self.state.rules.has(Behaviour::ClockAheadGuards) {
            Err(Refusal::ClockAhead)
        } else {
            Ok(())
        }
    }
}
