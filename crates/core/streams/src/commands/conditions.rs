//! Whether an append or a scheduled entry would be refused for its IFLAST, its request id or its name. A transaction
//! asks before its first step. Nothing here changes the state.

use std::collections::BTreeSet;

use base::EntryId;
use bytes::Bytes;

use super::job_names::repeat_of;
use super::schedule::check_same;
use crate::api::command::properties::Role;
use crate::api::command::{Command, ScheduleCommand};
use crate::api::error::{Refusal, Stop};
use crate::api::schedule::Schedule;
use crate::data::blocks::block::Blocks;
use crate::data::idempotence::request::Request;
use crate::data::stream::Stream;
use crate::shard::state::State;

/// The conditions of an append to one stream.
#[derive(Clone, Copy)]
struct Append<'a> {
    key: &'a Bytes,
    last_id: Option<EntryId>,
    request: Option<Request<'a>>,
}

fn appends_of(command: &Command) -> impl Iterator<Item = Append<'_>> {
    command.with_parts().filter_map(|part| match part {
        Command::Add(add) => {
            Some(Append { key: &add.key, last_id: add.last_id, request: add.request() })
        }
        Command::AddAll(all) => {
            Some(Append { key: &all.key, last_id: all.last_id, request: all.request() })
        }
        _ => None,
    })
}

impl Command {
    /// Whether [`State::check_condition`] may refuse the command.
    pub(crate) fn has_condition(&self) -> bool {
        match self {
            Self::Schedule(ScheduleCommand::Add(schedule)) => schedule.naming.kept_name().is_some(),
            _ => appends_of(self).any(|it| it.last_id.is_some() || it.request.is_some()),
        }
    }
}

/// What the earlier steps of a transaction may have changed, as far as conditions depend on it.
#[derive(Default)]
pub(crate) struct EarlierSteps<'a> {
    /// The keys that they may have appended to. That changes the last id, and no other request's id.
    appended: BTreeSet<&'a Bytes>,
    /// Their request ids.
    request_ids: BTreeSet<&'a Bytes>,
    /// The keys that they may have changed in any other way.
    changed: BTreeSet<&'a Bytes>,
    /// Whether they may have made dead letters or redriven some. Both append to streams that no step names.
    may_append_to_any_key: bool,
    may_change_any_key: bool,
}

impl<'a> EarlierSteps<'a> {
    pub(crate) fn add(&mut self, command: &'a Command) {
        match command {
            Command::Add(_) | Command::AddAll(_) | Command::AddMulti(_) => {
                self.appended.extend(command.keys());
                self.request_ids
                    .extend(appends_of(command).filter_map(|it| Some(&it.request?.producer.id)));
            }
            Command::Settlement(_) if command.role() == Role::Acknowledgement => {}
            Command::Settlement(_) | Command::Delivery(_) => self.may_append_to_any_key = true,
            Command::Group(_) => {}
            Command::Script(_) | Command::Shard(_) => self.may_change_any_key = true,
            _ => self.changed.extend(command.keys()),
        }
    }

    /// Whether these steps may decide if the condition of a later command holds.
    pub(crate) fn may_decide(&self, command: &Command) -> bool {
        let follows_append = |it: Append<'_>| {
            it.last_id.is_some() && (self.may_append_to_any_key || self.appended.contains(it.key))
                || it.request.is_some_and(|request| self.request_ids.contains(&request.producer.id))
        };
        command.has_condition()
            && (self.may_change_any_key
                || command.keys().any(|key| self.changed.contains(key))
                || appends_of(command).any(follows_append))
    }
}

impl State {
    /// Refuses a command whose condition fails in the present state. A repeated request passes. The streams must be
    /// loaded.
    pub(crate) fn check_condition(
        &self,
        blocks: &dyn Blocks,
        command: &Command,
    ) -> Result<(), Stop> {
        if let Command::Schedule(ScheduleCommand::Add(schedule)) = command {
            return self.check_schedule(blocks, schedule);
        }
        let check = |append: Append<'_>| match (self.check_append(append), command) {
            (Err(refusal), Command::AddMulti(_)) => Err(refusal.in_stream(append.key)),
            (checked, _) => checked,
        };
        let are_repeats: Vec<bool> = appends_of(command).map(check).collect::<Result<_, _>>()?;
        if are_repeats.contains(&true) && are_repeats.contains(&false) {
            return Err(Refusal::PartlyRepeated.into());
        }
        Ok(())
    }

    /// Returns whether the append is a repeat.
    fn check_append(&self, append: Append<'_>) -> Result<bool, Refusal> {
        let stream = self.find_stream(append.key);
        if let Some((stream, request)) = stream.zip(append.request)
            && self.earlier_id(stream, request, self.clock.now_ms)?.is_some()
        {
            return Ok(true);
        }
        let last_id = stream.map_or(EntryId::MIN, |it| it.meta.last_id);
        if append.last_id.is_none_or(|it| it == last_id) {
            Ok(false)
        } else {
            Err(Refusal::LastIdDiffers(last_id))
        }
    }

    fn check_schedule(&self, blocks: &dyn Blocks, schedule: &Schedule) -> Result<(), Stop> {
        if let Some(stream) = self.find_stream(&schedule.key) {
            self.at(self.clock.now_ms).check_one_job(blocks, stream, schedule)?;
        }
        if let Some(name) = schedule.naming.kept_name()
            && let Some(timetable) =
                self.find_stream(&schedule.key).and_then(|it| it.timetable.as_deref())
            && let Some(present) = timetable.find(blocks, name)?
        {
            check_same(timetable, blocks, &present, schedule)?;
        }
        Ok(())
    }

    /// Whether a stream remembers the request id of a command, which therefore adds nothing.
    pub(super) fn is_repeated(&self, stream: &Stream, command: &Command, now_ms: u64) -> bool {
        let is_known = |request: Request<'_>| self.earlier_id(stream, request, now_ms) != Ok(None);
        match command {
            Command::Add(add) => add.request().is_some_and(is_known),
            Command::AddAll(all) => all.request().is_some_and(is_known),
            Command::Schedule(ScheduleCommand::Add(Schedule { naming, fields, .. })) => {
                naming.request_name().is_some_and(|name| {
                    is_known(Request::single(&repeat_of(name, fields, self.rules)))
                })
            }
            _ => false,
        }
    }

    /// The id of the first entry that the same request has added before, if any.
    fn earlier_id(
        &self,
        stream: &Stream,
        request: Request<'_>,
        now_ms: u64,
    ) -> Result<Option<EntryId>, Refusal> {
        let window = stream.idempotence.window(&self.settings);
        request.earlier_id(self.rules, |producer| stream.idempotence.find(producer, window, now_ms))
    }
}
