//! Reads the keys of a group's unfinished jobs from the stream. They are unknown after a change of ORDERBY, FAIRBY or
//! PRIORITYBY, and after a redrive or FORCE. A known key takes up to four times the memory.

use base::EntryId;

use super::order::{Key, Stage};
use crate::api::error::Fault;
use crate::api::limits::{PENDING_KEYS_IN_SHORTAGE, READY_IN_SHORTAGE};
use crate::data::blocks::block::Blocks;
use crate::data::groups::group::Group;
use crate::data::reading::budget::BlockBudget;
use crate::data::stream::Stream;

impl Group {
    /// Whether the key of any entry in the order has yet to be read from the stream. Until all are read,
    /// the group can't tell which keys are free.
    pub(crate) fn has_unknown_keys(&self) -> bool {
        self.first_unknown_key().is_some()
    }

    /// The first entry whose key is unknown.
    pub(crate) fn first_unknown_key(&self) -> Option<EntryId> {
        self.order.as_ref()?.unknown().next()
    }

    pub(crate) fn unknown_keys_count(&self) -> u64 {
        self.order.as_ref().map_or(0, |order| order.unknown_count() as u64)
    }

    pub(crate) fn has_unknown_key(&self, id: EntryId) -> bool {
        self.order.as_ref().is_some_and(|order| order.keys.get(&id) == Some(&Key::Unknown))
    }

    pub(crate) fn knows_pending_keys(&self) -> bool {
        self.order.as_ref().is_none_or(|order| order.unknown_pending_count() == 0)
    }

    /// The unknown keys that the next deliveries need while memory is short: those of the pending entries, those of the
    /// first blocked ones, and those that lie before the entry whose turn it is. There are none until workers have
    /// settled all but a few of the pending entries with unknown keys.
    pub(crate) fn needed_keys(&self) -> Vec<EntryId> {
        let order = self.order.as_ref();
        let Some(order) = order.filter(|it| it.unknown_pending_count() <= PENDING_KEYS_IN_SHORTAGE)
        else {
            return Vec::new();
        };
        let running = self.cancelled_runs().map(|(id, _)| id);
        let holding = self.pending.iter().map(|(id, _)| *id).chain(running);
        let holding = holding.filter(|id| self.has_unknown_key(*id));
        let mut ids = Vec::from_iter(holding.take(order.unknown_pending_count()));

        let blocked = order.unknown().filter(|id| self.stage_of(*id) == Stage::Blocked);
        let next = order.first_ready();
        let needed = blocked
            .zip(order.ready_count()..)
            .take_while(|(id, ready_count)| *ready_count < READY_IN_SHORTAGE || Some(*id) < next);
        ids.extend(needed.map(|(id, _)| id).take(PENDING_KEYS_IN_SHORTAGE));
        ids
    }

    /// Reads up to `entries_max` unknown keys from the stream. Returns their number.
    pub(crate) fn read_unknown_keys(
        &mut self,
        stream: &Stream,
        blocks: &dyn Blocks,
        budget: &mut BlockBudget,
        entries_max: u64,
    ) -> Result<u64, Fault> {
        if !self.has_keys() {
            return Ok(0);
        }
        let ids = Vec::from_iter(self.order_mut().unknown().take(entries_max as usize));
        self.read_keys(stream, blocks, budget, ids.into_iter())
    }

    /// Reads the keys of these entries, as far as the budget allows. Returns their number.
    pub(crate) fn read_keys(
        &mut self,
        stream: &Stream,
        blocks: &dyn Blocks,
        budget: &mut BlockBudget,
        ids: impl Iterator<Item = EntryId>,
    ) -> Result<u64, Fault> {
        let mut count = 0;
        for id in ids {
            let key = match stream.locate(blocks, id)? {
                Some(span) if !budget.admit(&span) => break,
                Some(span) => stream.find_in(blocks, &span, id, |it| self.key_of(it))?,
                None => None,
            };
            let stage = self.stage_of(id);
            self.order_mut().remove(id, stage);
            self.order_mut().insert(id, key.unwrap_or(Key::Missing), stage);
            count += 1;
        }
        Ok(count)
    }
}
