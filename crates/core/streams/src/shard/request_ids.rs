//! Changes the request ids of a stream together with what the shard derives from them, and finds the ids
//! that upkeep has to forget.

use super::early_drops::EarlyDrop;
use super::state::State;
use crate::api::command::{Command, Stamp, StreamCommand};
use crate::api::id::StreamNumber;
use crate::api::limits::{EXPIRED_IDS_MAX, REQUEST_ID_BYTES};
use crate::api::rules::Behaviour;
use crate::data::idempotence::IdChange;
use crate::data::idempotence::window::{Tier, Window};

/// A search for expired request ids ends when the streams that it found take this much memory. That bounds the
/// data that one log entry loads, and the ids that it removes.
const SEARCH_BYTES_MAX: usize = EXPIRED_IDS_MAX * REQUEST_ID_BYTES;

impl State {
    /// Calls `change` on the request ids of a stream, which must be in memory. Then updates the stream's timer
    /// and records any early drop.
    pub(crate) fn change_ids<T>(
        &mut self,
        number: StreamNumber,
        change: impl FnOnce(&mut IdChange<'_>) -> T,
    ) -> T {
        let Self { settings, rules, clock: Stamp { now_ms }, .. } = *self;
        let stream = self.numbered_mut(number).expect("the caller has found the stream");

        let timer_before = stream.idempotence.timer();

        let mut changing = IdChange::begin(stream.idempotence.change(), &settings, rules, now_ms);
        let result = change(&mut changing);
        let dropped = changing.end();
        let timer = stream.idempotence.timer();

        if dropped.count > 0 {
            let window = stream.idempotence.window(&settings);
            let drop = EarlyDrop {
                key: stream.key.clone(),
                age_ms: now_ms.saturating_sub(dropped.added_ms),
                is_expected: window.is_expired(Tier::Surplus, dropped.added_ms, now_ms),
                at_ms: now_ms,
            };
            self.local.early_drops.note(drop);
        }
        self.indexes.id_timers.replace(number, timer_before, timer);

        result
    }

    /// Whether any stream has ids that upkeep will have to forget.
    pub fn has_expiring_ids(&self) -> bool {
        self.rules.has(Behaviour::IdFingerprints) && !self.indexes.id_timers.is_empty()
    }

    /// The commands that forget the ids which have expired at the greater of the shard clock and `stamp`, as
    /// many as one log entry should have. None has expired while the shard clock is far ahead.
    pub fn search_expired_ids(&self, stamp: Stamp) -> Vec<Command> {
        let mut commands = Vec::new();
        if !self.has_expiring_ids() || self.clock_ahead_ms(stamp).is_some() {
            return commands;
        }
        let due =
            self.indexes.id_timers.due(Window::of(&self.settings), self.clock.max(stamp).now_ms);
        let mut bytes = 0;
        for stream in due.filter_map(|number| self.listed_as(number)) {
            commands.push(Command::Stream(StreamCommand::ExpireIds { key: stream.to_key() }));
            bytes += stream.outline().memory_bytes;
            if bytes >= SEARCH_BYTES_MAX {
                break;
            }
        }
        commands
    }

    /// The existing streams that have forgotten ids early in the last ten minutes, the worst first.
    pub fn early_drops(&self, stamp: Stamp) -> impl Iterator<Item = &EarlyDrop> {
        let recent = self.local.early_drops.recent(self.clock.max(stamp).now_ms);
        recent.filter(|drop| self.listed(&drop.key).is_some())
    }
}
