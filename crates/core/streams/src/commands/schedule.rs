//! XSCHEDULE, XUNSCHEDULE, and the leader's tick that appends what is due. An entry leaves the
//! timetable in the command that appends it, so it is appended exactly once. The same command
//! schedules a repeat anew.

use std::collections::BTreeSet;

use base::EntryId;
use base::planted::{Bug, is_planted};
use bytes::Bytes;

use crate::api::command::{Add, Stamp};
use crate::api::content::ContentHash;
use crate::api::error::{Fault, Refusal, Stop};
use crate::api::limits::{
    SCHEDULED_NAME_BYTES_MAX, SCHEDULED_PAGE_BYTES_MAX, SCHEDULED_STEP_BYTES,
    SCHEDULED_STEP_ENTRIES_MAX,
};
use crate::api::reply::Reply;
use crate::api::rules::Behaviour;
use crate::api::schedule::{Cron, CronTime, Naming, Repeat, Schedule, When};
use crate::data::blocks::block::Blocks;
use crate::data::idempotence::request::Request;
use crate::data::timetable::Timetable;
use crate::data::timetable::record::{Guard, Record, made_name};

use super::context::{ApplyContext, Outcome};
use super::job_names::{repeat_of, request_of};

/// How early the planted defect [`Bug::ScheduledEarly`] appends entries.
const PLANTED_EARLY_MS: u64 = 500;

/// How long an entry with CRON is postponed if the leader can't compute its next due time. A later leader may
/// be able to.
const CRON_RETRY_MS: u64 = 60_000;

/// What a step does with an entry that is due.
#[derive(Clone, Copy)]
enum Handling {
    Append,
    /// Appends the entry, and schedules it again for the given time.
    Repeat(u64),
    /// Postpones the entry to the given time, without appending it.
    PutOff(u64),
}

/// The time up to which scheduled entries are due: the leader's time in `stamp`. The shard clock is not
/// used: once it has run ahead it stays ahead, and entries would be appended early until the real time
/// has caught up with it.
pub(crate) fn reached_ms(stamp: Stamp) -> u64 {
    if is_planted(Bug::ScheduledEarly) {
        stamp.now_ms.saturating_add(PLANTED_EARLY_MS)
    } else {
        stamp.now_ms
    }
}

impl ApplyContext<'_> {
    pub(super) fn schedule(&mut self, schedule: &Schedule) -> Outcome {
        let Schedule { key, when, naming, fields, .. } = schedule;
        let mut due_ms = when.due_ms(self.now_ms)?;
        let repeat = when.repeat();
        let given_name = naming.name();
        if given_name.is_some_and(|name| !(1..=SCHEDULED_NAME_BYTES_MAX).contains(&name.len())) {
            return Err(Refusal::ScheduledNameInvalid.into());
        }
        if let Some(name) = self.repeated_request(schedule)? {
            return Ok(Reply::Text(name));
        }
        let replaced = match given_name {
            Some(name) => self.find_scheduled(key, name)?,
            None if repeat.is_some() => return Err(Refusal::ScheduledNameInvalid.into()),
            None => None,
        };
        if let Some(present) = &replaced {
            let is_same_repeat = repeat.is_some() && present.repeat == repeat;
            // Only a clock that was ahead leaves a later time than the rule gives. A time up to the
            // shard's clock may have been served already.
            let comes_back = is_same_repeat && self.now_ms < due_ms && due_ms < present.position.ms;
            if let Some(name) = naming.kept_name() {
                if let Some(timetable) = self
                    .timetable(key)
                    .filter(|_| self.state.rules.has(Behaviour::ComparedSchedules))
                {
                    check_same(timetable, self.blocks, present, schedule)?;
                }
                if comes_back {
                    self.reschedule(key, present, due_ms)?;
                }
                return Ok(Reply::Text(Bytes::copy_from_slice(name)));
            }
            if is_same_repeat && !comes_back {
                due_ms = present.position.ms;
            }
        }
        let keeps_request = replaced.as_ref().is_some_and(|it| it.guard == Guard::Request)
            && self.state.rules.has(Behaviour::OneJobPerRequest);
        match self.state.stream(key)? {
            Some(stream) if stream.meta.last_id == EntryId::MAX => {
                return Err(Refusal::IdsExhausted.into());
            }
            Some(_) => {}
            None => drop(self.state.add_stream(key)),
        }
        let guard = match guard_of(schedule, replaced.as_ref(), self.now_ms) {
            guard if !keeps_request => guard,
            Guard::None if repeat.is_none() => Guard::Request,
            _ => return Err(Refusal::RequestRepeats.into()),
        };
        if let (Naming::Debouncing { wait_ms_max, .. }, Guard::Debounce { first_ms }) =
            (naming, guard)
        {
            due_ms = due_ms.min(first_ms.saturating_add(*wait_ms_max));
        }
        let (position, name) = match given_name {
            // A copy: the name is a slice of a whole batch, and the reply may be kept for long.
            Some(name) => (self.take_position(due_ms), Bytes::copy_from_slice(name)),
            None => self.make_name(key, due_ms)?,
        };
        self.change_timetable(key, |timetable, blocks| {
            if let Some(replaced) = &replaced {
                timetable.remove(blocks, replaced)?;
            }
            timetable.insert(blocks, position, given_name, fields, repeat, guard)
        })?;
        Ok(Reply::Text(name))
    }

    /// The name of the entry that the same request has scheduled, if that was appended meanwhile. Refuses a request id that is
    /// in use for another job.
    fn repeated_request(&mut self, schedule: &Schedule) -> Result<Option<Bytes>, Stop> {
        let Schedule { key, naming, fields, .. } = schedule;
        if let Some(stream) = self.state.find_stream(key) {
            self.state.at(self.now_ms).check_one_job(self.blocks, stream, schedule)?;
        }
        let Some(name) = naming.request_name() else { return Ok(None) };
        let producer = repeat_of(name, fields, self.state.rules);
        let earlier = self.added_before(key, Some(Request::single(&producer)))?;
        Ok(earlier.map(|_| Bytes::copy_from_slice(name)))
    }

    pub(super) fn unschedule(&mut self, key: &Bytes, name: &Bytes) -> Outcome {
        let Some(record) = self.find_scheduled(key, name)? else { return Ok(Reply::Count(0)) };
        self.change_timetable(key, |timetable, blocks| timetable.remove(blocks, &record))?;
        Ok(Reply::Count(1))
    }

    /// Appends the earliest due entries, up to the limit of one step. Stops at an entry whose CRON expression
    /// is missing from `times`.
    pub(super) fn schedule_due(&mut self, key: &Bytes, times: &[CronTime]) -> Outcome {
        let due = self.due_records(key)?;
        let mut finished = Vec::new();
        let mut handled = 0;
        let mut needed = Vec::new();
        for (at, record) in due.iter().enumerate() {
            let Some(handling) = self.handling_of(record, times) else {
                needed = crons_of(&due[at..]);
                break;
            };
            let mut record = record.clone();
            if matches!(handling, Handling::PutOff(_)) {
                // It is neither appended nor skipped.
            } else if self.skip_overlap(key, &mut record)? {
                handled += 1;
            } else if self.append_scheduled(key, &mut record)? {
                self.state.count(|it| it.repeated_count += u64::from(record.repeat.is_some()));
                handled += 1;
            } else {
                break;
            }
            match handling {
                Handling::Append => finished.push(record),
                Handling::Repeat(next_ms) | Handling::PutOff(next_ms) => {
                    self.reschedule(key, &record, next_ms)?;
                }
            }
        }
        let keeps_them = is_planted(Bug::ScheduledTwice) && self.now_ms.is_multiple_of(2);
        if !finished.is_empty() && !keeps_them {
            // The repeats among them have moved behind all that is due.
            self.change_timetable(key, |timetable, blocks| {
                timetable.remove_first(blocks, &finished)
            })?;
        }
        // Stops the timer of a stream whose ids are exhausted.
        self.state.update_timer(key);
        Ok(if needed.is_empty() { Reply::Count(handled) } else { Reply::Crons(needed) })
    }

    /// Decides how to handle a due entry. `None` if its CRON expression is missing from `times`, so that the
    /// leader must first supply the next due time.
    fn handling_of(&self, record: &Record, times: &[CronTime]) -> Option<Handling> {
        let reached_ms = reached_ms(self.stamp);
        Some(match &record.repeat {
            None => Handling::Append,
            Some(_) if is_planted(Bug::RepeatTwice) && reached_ms.is_multiple_of(2) => {
                Handling::Repeat(reached_ms + 1)
            }
            Some(Repeat::EveryMs(interval_ms)) => {
                let late_ms = (reached_ms - record.position.ms) % interval_ms;
                Handling::Repeat((reached_ms - late_ms).saturating_add(*interval_ms))
            }
            Some(Repeat::Cron(cron)) => match times.iter().find(|it| it.cron == *cron)?.next_ms {
                Some(next_ms) if next_ms > reached_ms => Handling::Repeat(next_ms),
                Some(_) | None => Handling::PutOff(reached_ms.saturating_add(CRON_RETRY_MS)),
            },
        })
    }

    fn reschedule(&mut self, key: &[u8], record: &Record, due_ms: u64) -> Result<(), Fault> {
        let position = self.take_position(due_ms);
        self.change_timetable(key, |timetable, blocks| {
            let fields = timetable.fields(blocks, record)?;
            timetable.remove(blocks, record)?;
            timetable.insert(
                blocks,
                position,
                record.given_name.as_ref(),
                &fields,
                record.repeat.clone(),
                record.guard,
            )
        })
    }

    fn due_records(&self, key: &[u8]) -> Result<Vec<Record>, Fault> {
        let Some(timetable) = self.timetable(key) else { return Ok(Vec::new()) };
        let due = EntryId::MIN..=EntryId::new(reached_ms(self.stamp), u64::MAX);
        let mut count = 0;
        let mut bytes = 0;
        let listing = timetable.list(self.blocks, &due, |record| {
            let has_room = count < SCHEDULED_STEP_ENTRIES_MAX && bytes < SCHEDULED_STEP_BYTES;
            // Removing a given name may read and write a page of its own.
            let name_bytes = record.given_name.as_ref().map_or(0, |_| SCHEDULED_PAGE_BYTES_MAX);
            count += 1;
            bytes += record.fields_bytes() + name_bytes;
            has_room
        })?;
        Ok(listing.records)
    }

    /// Whether to skip this occurrence of an entry with NOOVERLAP, because a group has not finished the
    /// previously appended entry. If so, increments the record's `skipped_count`.
    fn skip_overlap(&self, key: &[u8], record: &mut Record) -> Result<bool, Fault> {
        let Guard::NoOverlap { last_id: Some(last_id), skipped_count } = &mut record.guard else {
            return Ok(false);
        };
        let Some(stream) = self.state.find_stream(key) else { return Ok(false) };
        let is_open = if self.state.rules.has(Behaviour::CancelledMeansEnded) {
            stream.is_open_in_any_group(*last_id)
        } else {
            stream.is_referenced(*last_id)
        };
        let overlaps = is_open && stream.still_contains(self.blocks, *last_id)?;
        *skipped_count += u64::from(overlaps);
        Ok(overlaps)
    }

    /// Returns `false` if the stream refuses the entry, which then stays scheduled.
    fn append_scheduled(&mut self, key: &Bytes, record: &mut Record) -> Result<bool, Fault> {
        let Some(timetable) = self.timetable(key) else { return Ok(false) };
        let fields = timetable.fields(self.blocks, record)?;
        let request_name = record.given_name.as_ref().filter(|_| record.guard == Guard::Request);
        let producer = request_name.map(|name| request_of(name, &fields, record, self.state.rules));
        let add = Add { key: key.clone(), fields, must_exist: true, producer, ..Add::default() };
        // Bounds the bytes that the steps of many streams append in one log entry.
        self.state.running.copied_bytes += record.fields_bytes() as u64;
        match self.add(&add) {
            Ok(reply) => {
                if let (Guard::NoOverlap { last_id, .. }, Reply::Added(id)) =
                    (&mut record.guard, reply)
                {
                    *last_id = Some(id);
                }
                Ok(true)
            }
            // The stream has an entry of the same request, so this one is dropped, like any repeat.
            Err(Stop::Refused(Refusal::RequestIdReused { .. })) => Ok(true),
            Err(Stop::Refused(_)) => Ok(false),
            Err(Stop::Fault(fault)) => Err(fault),
        }
    }

    /// Allocates a timetable position after all entries that are due at `due_ms`. Its `seq` comes from the
    /// shard's counter, so a name generated from the position is never reused, not even after DEL.
    fn take_position(&mut self, due_ms: u64) -> EntryId {
        EntryId::new(due_ms, self.state.take_number().0)
    }

    /// Allocates a timetable position and generates an entry name from it. Skips names that a client has
    /// already given to another entry.
    fn make_name(&mut self, key: &[u8], due_ms: u64) -> Result<(EntryId, Bytes), Fault> {
        loop {
            let position = self.take_position(due_ms);
            let name = made_name(position);
            let is_taken = match self.timetable(key) {
                Some(timetable) => timetable.has_given_name(self.blocks, &name)?,
                None => false,
            };
            if !is_taken {
                return Ok((position, name));
            }
        }
    }

    fn timetable(&self, key: &[u8]) -> Option<&Timetable> {
        self.state.find_stream(key)?.timetable.as_deref()
    }

    fn find_scheduled(&self, key: &[u8], name: &[u8]) -> Result<Option<Record>, Fault> {
        self.timetable(key).map_or(Ok(None), |timetable| timetable.find(self.blocks, name))
    }
}

/// Refuses a request for a name under which a different entry waits. A delay is not compared: when a request is
/// repeated, the same delay ends later.
pub(super) fn check_same(
    timetable: &Timetable,
    blocks: &dyn Blocks,
    present: &Record,
    schedule: &Schedule,
) -> Result<(), Stop> {
    let is_same = present.repeat == schedule.when.repeat()
        && matches!(present.guard, Guard::NoOverlap { .. }) == is_no_overlap(schedule)
        && !matches!(schedule.when, When::AtMs(at_ms) if at_ms != present.position.ms)
        && ContentHash::of([&timetable.fields(blocks, present)?])
            == ContentHash::of([&schedule.fields]);
    if is_same { Ok(()) } else { Err(Refusal::ScheduledDiffers.into()) }
}

/// The guard of a new scheduled entry. A repeating entry with NOOVERLAP inherits the last appended id and the
/// count of skipped times from the entry that it replaces. An entry with MAXWAIT inherits the time of the first call.
fn guard_of(schedule: &Schedule, replaced: Option<&Record>, now_ms: u64) -> Guard {
    let no_overlap = is_no_overlap(schedule);
    let debounces =
        matches!(schedule.naming, Naming::Debouncing { .. }) && schedule.when.repeat().is_none();
    match replaced.map(|record| record.guard) {
        Some(guard @ Guard::NoOverlap { .. }) if no_overlap => guard,
        _ if no_overlap => Guard::NoOverlap { last_id: None, skipped_count: 0 },
        // Only a clock that was ahead leaves a time in the future.
        Some(Guard::Debounce { first_ms }) if debounces => {
            Guard::Debounce { first_ms: first_ms.min(now_ms) }
        }
        _ if debounces => Guard::Debounce { first_ms: now_ms },
        _ if schedule.naming.request_name().is_some() => Guard::Request,
        _ => Guard::None,
    }
}

fn is_no_overlap(schedule: &Schedule) -> bool {
    schedule.no_overlap && schedule.when.repeat().is_some()
}

/// The cron expressions of these entries, each once.
fn crons_of(records: &[Record]) -> Vec<Cron> {
    let crons = records.iter().filter_map(|record| match &record.repeat {
        Some(Repeat::Cron(cron)) => Some(cron),
        Some(Repeat::EveryMs(_)) | None => None,
    });
    BTreeSet::from_iter(crons).into_iter().cloned().collect()
}
