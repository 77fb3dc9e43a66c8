//! Ends the waiting jobs that a read must not deliver: those that are late by STARTWITHIN, and those that a newer job
//! replaces by NEWESTWINS.

use base::EntryId;
use base::planted::{Bug, is_planted};
use bytes::Bytes;

use super::ReadingConsumer;
use crate::api::error::Fault;
use crate::api::rules::Behaviour;
use crate::data::groups::ending::Ending;
use crate::data::reading::budget::BlockBudget;

/// What programs write for a key that they don't know. Jobs with such a value have nothing to do with each other.
const UNSET_VALUES: [&[u8]; 2] = [b"", b"null"];

/// Whether a blocked job has been replaced.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Replacement {
    Done,
    /// The job has no successor, so it may be delivered.
    None,
    /// The read may not load the blocks that would tell.
    Undecided,
}

impl ReadingConsumer<'_> {
    /// Returns whether the job has ended.
    pub(super) fn expire_if_late(&mut self, id: EntryId) -> bool {
        let is_late = self.late.as_ref().is_some_and(|late| self.group.is_late(late, id));
        is_late && !is_planted(Bug::LateDelivered) && self.end(id, Ending::Expired)
    }

    /// Ends a blocked job if a later blocked one has the same ORDERBY value. `blocks` is charged for that later one.
    pub(super) fn replace_if_outdated(
        &mut self,
        id: EntryId,
        blocks: &mut BlockBudget,
    ) -> Result<Replacement, Fault> {
        let Some(successor) = self.group.successor_of(id) else { return Ok(Replacement::None) };
        if !self.stream.admits_entry(self.blocks, successor, blocks)? {
            return Ok(Replacement::Undecided);
        }
        // Different values may have the same hash.
        let value = self.key_value(id)?;
        let is_unset = |value: &Bytes| {
            UNSET_VALUES.contains(&&value[..]) && self.rules.has(Behaviour::UnsetValuesStay)
        };
        if value.as_ref().is_none_or(is_unset) || value != self.key_value(successor)? {
            return Ok(Replacement::None);
        }
        let (dropped, kept) =
            if is_planted(Bug::NewestReplaced) { (successor, id) } else { (id, successor) };
        self.end(dropped, Ending::Replaced { by: kept });
        self.keys_read += 1;
        Ok(Replacement::Done)
    }

    fn key_value(&self, id: EntryId) -> Result<Option<Bytes>, Fault> {
        let Some(field) = self.group.order_field() else { return Ok(None) };
        let value = self
            .stream
            .find(self.blocks, id, |entry| entry.value(field).map(Bytes::copy_from_slice))?;
        Ok(value.flatten())
    }

    fn end(&mut self, id: EntryId, ending: Ending) -> bool {
        self.group.end_job(self.rules, self.now_ms, id, ending, &mut self.effects)
    }
}
