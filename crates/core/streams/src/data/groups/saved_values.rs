//! Ties a group to its list of saved values in the stream's timetable. That list is like one of outcomes, with each
//! value in the place of a result. It never expires: the group's [marks](super::marks) say which values are stale.

use base::EntryId;
use bytes::Bytes;

use super::group::Group;
use crate::api::error::Fault;
use crate::data::blocks::block::Blocks;
use crate::data::stream::Stream;
use crate::data::timetable::outcome::ListNumber;

impl Stream {
    /// The list of a group's saved values, which the group gets at its first save.
    pub(crate) fn list_for_saving(&mut self, name: &[u8]) -> Option<ListNumber> {
        if let Some(list) = self.groups.get(name)?.meta.saved_values {
            return Some(list);
        }
        // Lists take their numbers from the counter of the groups.
        let list = ListNumber(self.meta.group_next);
        self.meta.change().group_next += 1;
        self.group_mut(name)?.meta.change().saved_values = Some(list);
        Some(list)
    }

    /// Reads nothing if the job has no value.
    pub(crate) fn saved_value(
        &self,
        blocks: &dyn Blocks,
        group: &Group,
        id: EntryId,
    ) -> Result<Option<Bytes>, Fault> {
        let list = group.last_save(id).and(group.meta.saved_values);
        let Some((timetable, list)) = self.timetable.as_ref().zip(list) else { return Ok(None) };
        let record = timetable.outcomes.record(&timetable.parts, blocks, list, id)?;
        record.map(|it| it.text(&timetable.parts, blocks)).transpose()
    }
}
