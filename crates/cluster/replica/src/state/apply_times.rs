//! How long log entries have taken to apply, and may take. A leader sends no heartbeat while it applies one,
//! so elections allow for these times.

use std::time::Duration;

use openraft::EntryPayload;

use super::Replica;
use crate::runtime::types::decode_entry;

/// The most unapplied log entries that are examined. A leader has only a few in flight.
const EXAMINED_MAX: u64 = 32;

impl Replica {
    pub(crate) fn note_apply(&self, took: Duration) {
        let mut longest = self.longest_apply.lock();
        *longest = took.max(*longest);
    }

    /// The longest time that one log entry has taken since the last call.
    pub fn take_longest_apply(&self) -> Duration {
        std::mem::take(&mut self.longest_apply.lock())
    }

    /// How long the rare commands in the next log entries, up to `last_index`, may take.
    pub fn unapplied_time(&self, last_index: u64) -> Duration {
        let state = self.state.lock();
        let first = state.applied.map_or(0, |it| it.index + 1);
        // A read error is ignored here: the log reports it.
        let records = (first..=last_index.min(first + EXAMINED_MAX)).flat_map(|index| {
            self.journal.read(self.shard, index..index + 1, 1).unwrap_or_default()
        });
        let mut proposals = records.filter_map(|record| {
            match decode_entry(record.term, record.index, record.kind, record.payload).ok()?.payload
            {
                EntryPayload::Normal(proposal) => Some(proposal.0),
                EntryPayload::Blank | EntryPayload::Membership(_) => None,
            }
        });
        state.machine.rare_time(&mut proposals)
    }
}
