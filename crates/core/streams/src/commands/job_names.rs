//! Finds the jobs that a request has appended or scheduled, and keeps a request id from making a second job.

use base::EntryId;
use bytes::Bytes;

use super::context::ApplyContext;
use crate::api::command::Producer;
use crate::api::content::ContentHash;
use crate::api::error::{Fault, Refusal, Stop};
use crate::api::jobs::{JobName, JobRequest};
use crate::api::rules::{Behaviour, Rules};
use crate::api::schedule::{Naming, Schedule, When};
use crate::api::texts::Texts;
use crate::data::blocks::block::Blocks;
use crate::data::idempotence::request::{Earlier, Request};
use crate::data::stream::Stream;
use crate::data::timetable::record::{Guard, Record};
use crate::shard::dirty;
use crate::shard::view::View;

/// What a stream has under the name of a job.
pub(crate) enum Named {
    /// Entries with consecutive ids. Only the request id of an atomic append names more than one.
    Entries {
        first: EntryId,
        count: usize,
    },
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
            JobName::Id(id) => return Ok(Named::Entries { first: *id, count: 1 }),
            JobName::Request(request) => request,
        };
        if let Some(earlier) = self
            .appended_by(stream, request)
            .or_else(|| self.once_scheduled(stream, &request.scheduled_name))
        {
            let count = earlier.entries.map_or(1, |it| it.count.get() as usize);
            // No entry has the id 0-0. A request gets it if its entry is cancelled or erased before it is due.
            let is_withdrawn = earlier.first_id == EntryId::MIN;
            return Ok(if is_withdrawn {
                Named::Nothing
            } else {
                Named::Entries { first: earlier.first_id, count }
            });
        }
        Ok(stream
            .scheduled_by(blocks, &request.scheduled_name)?
            .map_or(Named::Nothing, Named::Scheduled))
    }

    /// Refuses a new append if a schedule has used its request id. Only an id that a user has chosen over gRPC or HTTP has a hash.
    pub(super) fn check_not_scheduled(
        &self,
        blocks: &dyn Blocks,
        stream: &Stream,
        producer: &Producer,
    ) -> Result<(), Stop> {
        if stream.timetable.is_none()
            || producer.content.is_none()
            || !self.rules().has(Behaviour::OneJobPerRequest)
        {
            return Ok(());
        }
        let name = producer.scheduled_name();
        let is_scheduled = self.once_scheduled(stream, &name).is_some()
            || stream.scheduled_by(blocks, &name)?.is_some();
        let is_new = self.remembered(stream, producer).is_none();
        if is_scheduled && is_new { Err(Refusal::RequestIdOfOtherKind.into()) } else { Ok(()) }
    }

    /// Refuses a schedule whose request id has made another job, and one that would replace the entry of a request which has
    /// been appended.
    pub(super) fn check_one_job(
        &self,
        blocks: &dyn Blocks,
        stream: &Stream,
        schedule: &Schedule,
    ) -> Result<(), Stop> {
        let Some(name) =
            schedule.naming.name().filter(|_| self.rules().has(Behaviour::OneJobPerRequest))
        else {
            return Ok(());
        };
        let at_ms = if let When::AtMs(at_ms) = schedule.when { Some(at_ms) } else { None };
        let is_repeat = |earlier: &Earlier| {
            let content = earlier.entries.and_then(|it| it.content);
            schedule.naming.request_name().is_some()
                && content.is_none_or(|it| it.is_of_scheduled(&schedule.fields, at_ms))
        };
        match (self.once_scheduled(stream, name), &schedule.naming) {
            (Some(earlier), _) if !is_repeat(&earlier) => {
                Err(Refusal::RequestIdReused { first_id: earlier.first_id, entries_count: 1 }
                    .into())
            }
            (None, Naming::SharedRequest(request))
                if self.appended_by(stream, request).is_some()
                    && stream.scheduled_by(blocks, name)?.is_none() =>
            {
                Err(Refusal::RequestIdOfOtherKind.into())
            }
            _ => Ok(()),
        }
    }

    fn appended_by(&self, stream: &Stream, request: &JobRequest) -> Option<Earlier> {
        self.remembered(stream, &Producer::new(request.producer.clone(), request.id.clone()))
    }

    /// The request whose entry has waited under this name, and has left the timetable since.
    fn once_scheduled(&self, stream: &Stream, name: &Bytes) -> Option<Earlier> {
        self.remembered(stream, &scheduling_producer(name))
    }

    fn remembered(&self, stream: &Stream, producer: &Producer) -> Option<Earlier> {
        stream.idempotence.find(producer, stream.idempotence.window(self.settings()), self.now_ms())
    }
}

impl Stream {
    /// The entry that waits under this name, if a request has scheduled it.
    fn scheduled_by(&self, blocks: &dyn Blocks, name: &[u8]) -> Result<Option<Record>, Fault> {
        let record = self.timetable.as_ref().map(|it| it.find(blocks, name)).transpose()?;
        Ok(record.flatten().filter(|it| it.guard == Guard::Request))
    }
}

impl ApplyContext<'_> {
    pub(super) fn check_not_scheduled(
        &mut self,
        key: &[u8],
        producer: Option<&Producer>,
    ) -> Result<(), Stop> {
        let Some(producer) = producer.filter(|it| it.content.is_some()) else { return Ok(()) };
        self.state.load_key(self.blocks, key)?;
        let view = self.state.at(self.now_ms);
        view.find_stream(key)
            .map_or(Ok(()), |it| view.check_not_scheduled(self.blocks, it, producer))
    }

    /// Removes a scheduled entry that is cancelled or erased.
    pub(super) fn withdraw_scheduled(&mut self, key: &Bytes, record: &Record) -> Result<(), Stop> {
        // While the entry waits, its name stands for its request. Without it, a repeat would schedule the entry again.
        if let Some(name) = record.given_name.as_ref().filter(|_| record.guard == Guard::Request)
            && let Some(stream) = self.state.find_stream(key)
            && let Some(timetable) = &stream.timetable
        {
            let number = stream.number;
            let producer =
                request_of(name, &timetable.fields(self.blocks, record)?, record, self.state.rules);
            let request = Request::single(&producer);
            if self.added_before(key, Some(request)) == Ok(None) {
                // The request has no entry, so it must not name that of another one.
                let id_bytes =
                    self.state.change_ids(number, |ids| ids.remember(request, EntryId::MIN));
                self.state.note_dirty_bytes(dirty::PRODUCER_ID_BYTES + id_bytes);
            }
        }
        Ok(self.change_timetable(key, |timetable, blocks| timetable.remove(blocks, record))?)
    }
}

/// The producer under which a stream remembers the request that has scheduled an entry, once that leaves the timetable.
pub(super) fn request_of(name: &Bytes, fields: &Texts, record: &Record, rules: Rules) -> Producer {
    if rules.has(Behaviour::OneJobPerRequest) {
        Producer {
            content: Some(ContentHash::of_scheduled(fields, record.position.ms)),
            ..scheduling_producer(name)
        }
    } else {
        repeat_of(name, fields, rules)
    }
}

/// The producer by which a schedule is found to repeat a request. [`View::check_one_job`] compares the two under newer rules.
pub(super) fn repeat_of(name: &Bytes, fields: &Texts, rules: Rules) -> Producer {
    let compares =
        rules.has(Behaviour::ComparedRequests) && !rules.has(Behaviour::OneJobPerRequest);
    Producer { content: compares.then(|| ContentHash::of([fields])), ..scheduling_producer(name) }
}

fn scheduling_producer(name: &Bytes) -> Producer {
    Producer::new(name.clone(), Bytes::from_static(b"scheduled"))
}
