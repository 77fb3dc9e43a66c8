//! Finds the job that a request has appended or scheduled.

use base::EntryId;

use super::schedule::scheduling_producer;
use crate::api::command::Producer;
use crate::api::error::Fault;
use crate::api::jobs::JobName;
use crate::data::blocks::block::Blocks;
use crate::data::stream::Stream;
use crate::data::timetable::record::{Guard, Record};
use crate::shard::view::View;

/// What a stream has under the name of a job.
pub(crate) enum Named {
    Entry(EntryId),
    Scheduled(Record),
    /// The stream doesn't remember the request.
    Nothing,
}

impl View<'_> {
    pub(crate) fn find_named(
        &self,
        blocks: &dyn Blocks,
        stream: &Stream,
        job: &JobName,
    ) -> Result<Named, Fault> {
        let request = match job {
            JobName::Id(id) => return Ok(Named::Entry(*id)),
            JobName::Request(request) => request,
        };
        let window = stream.idempotence.window(self.settings());
        let producers = [
            Producer::new(request.producer.clone(), request.id.clone()),
            scheduling_producer(&request.scheduled_name),
        ];
        if let Some(earlier) =
            producers.iter().find_map(|it| stream.idempotence.find(it, window, self.now_ms()))
        {
            // No entry has the id 0-0. A request gets it if its entry is erased before it is due.
            let id = Some(earlier.first_id).filter(|id| *id > EntryId::MIN);
            return Ok(id.map_or(Named::Nothing, Named::Entry));
        }
        let Some(timetable) = &stream.timetable else { return Ok(Named::Nothing) };
        let record = timetable.find(blocks, &request.scheduled_name)?;
        Ok(record.filter(|it| it.guard == Guard::Request).map_or(Named::Nothing, Named::Scheduled))
    }
}
