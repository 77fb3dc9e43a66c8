//! The references from the earlier ids of a job to the copy that a redrive has appended for it.
//!
//! The job's first id leads to its newest copy, and the id of each older copy leads to the first id. So no chain is longer than two,
//! however often the job is appended again.
//!
//! ```text
//! key of a reference    ms of the earlier id | hash of the group's number and that id's seq
//! ```

use base::EntryId;

use super::list::Reference;
use super::{Copies, ReferenceList};
use crate::api::error::Fault;
use crate::data::blocks::block::Blocks;
use crate::data::containers::checksum::hash_of;
use crate::data::groups::group::Group;
use crate::data::stream::Stream;

/// No event says that the last trace of a job is gone, so a sweep looks for such jobs this often.
const SWEEP_EVERY_MS: u64 = 3_600_000;

/// The most references between an id of a job and its newest entry.
pub(crate) const CHAIN_MAX: usize = 2;

impl Copies {
    pub(crate) fn sweep_due_ms(&self) -> u64 {
        self.swept_ms.saturating_add(SWEEP_EVERY_MS)
    }
}

pub(crate) fn key_of(group: &Group, id: EntryId) -> EntryId {
    EntryId::new(id.ms, hash_of([group.number.0, id.seq]))
}

/// The reference that leads from one id of a group's job to another.
pub(crate) fn reference(group: &Group, from: EntryId, to: EntryId) -> (EntryId, Reference) {
    (key_of(group, from), Reference { target: to, group: group.number.0 })
}

impl Stream {
    pub(crate) fn copies(&self) -> Option<&Copies> {
        self.links()?.copies.as_ref()
    }

    /// The list for a new reference to a copy.
    pub(crate) fn list_for_copies(&mut self, now_ms: u64) -> ReferenceList {
        let list = self.copies().map(|it| it.list).unwrap_or_else(|| self.new_reference_list());
        self.links_mut().copies.get_or_insert(Copies { list, swept_ms: now_ms }).list
    }

    /// The id to which an earlier id of a job leads.
    pub(crate) fn next_id_of(
        &self,
        blocks: &dyn Blocks,
        group: &Group,
        id: EntryId,
    ) -> Result<Option<EntryId>, Fault> {
        let Some(copies) = self.copies() else { return Ok(None) };
        let key = key_of(group, id);
        Ok(copies.list.within(self, blocks, key..=key, 1)?.pop().map(|(_, it)| it.target))
    }
}
