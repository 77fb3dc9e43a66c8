//! XSCHEDULE, XUNSCHEDULE, and the leader's tick that appends what is due. An entry leaves the
//! timetable in the command that appends it, so it is appended exactly once.

use base::EntryId;
use base::planted::{Bug, is_planted};
use bytes::Bytes;

use crate::api::command::{Add, AddId, Stamp};
use crate::api::error::{Fault, Refusal, Stop};
use crate::api::limits::{
    SCHEDULED_AHEAD_MS_MAX, SCHEDULED_NAME_BYTES_MAX, SCHEDULED_PAGE_BYTES_MAX,
    SCHEDULED_STEP_BYTES, SCHEDULED_STEP_ENTRIES_MAX,
};
use crate::api::reply::Reply;
use crate::api::schedule::{Naming, Schedule, When};
use crate::data::block::Blocks;
use crate::data::timetable::Timetable;
use crate::data::timetable::record::{Record, made_name};
use crate::shard::dirty::{self, Dirty};

use super::context::{ApplyContext, Outcome};

/// How early the planted defect [`Bug::ScheduledEarly`] appends entries.
const PLANTED_EARLY_MS: u64 = 500;

/// The latest due time that a stamp has reached. The shard's clock has no say: once it has run
/// ahead it stays ahead, and entries would be early until the time has caught up with it.
pub(crate) fn reached_ms(stamp: Stamp) -> u64 {
    if is_planted(Bug::ScheduledEarly) {
        stamp.now_ms.saturating_add(PLANTED_EARLY_MS)
    } else {
        stamp.now_ms
    }
}

impl ApplyContext<'_> {
    pub(super) fn schedule(&mut self, schedule: &Schedule) -> Outcome {
        let Schedule { key, when, naming, fields } = schedule;
        let due_ms = self.due_ms(*when)?;
        let given_name = naming.name();
        if given_name.is_some_and(|name| !(1..=SCHEDULED_NAME_BYTES_MAX).contains(&name.len())) {
            return Err(Refusal::ScheduledNameInvalid.into());
        }
        let replaced = match naming {
            Naming::Made => None,
            Naming::Given(name) if self.find_scheduled(key, name)?.is_some() => {
                return Ok(Reply::Text(Bytes::copy_from_slice(name)));
            }
            Naming::Given(_) => None,
            Naming::Replacing(name) => self.find_scheduled(key, name)?,
        };
        match self.state.stream(key) {
            Some(stream) if stream.last_id == EntryId::MAX => {
                return Err(Refusal::IdsExhausted.into());
            }
            Some(_) => {}
            None => drop(self.state.add_stream(key)),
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
            timetable.insert(blocks, position, given_name, fields)
        })?;
        Ok(Reply::Text(name))
    }

    pub(super) fn unschedule(&mut self, key: &Bytes, name: &Bytes) -> Outcome {
        let Some(record) = self.find_scheduled(key, name)? else { return Ok(Reply::Count(0)) };
        self.change_timetable(key, |timetable, blocks| timetable.remove(blocks, &record))?;
        Ok(Reply::Count(1))
    }

    /// Appends the first entries that are due, as many as one step may. The reply is their number.
    pub(super) fn schedule_due(&mut self, key: &Bytes) -> Outcome {
        let due = self.due_records(key)?;
        let mut appended = 0;
        while appended < due.len() && self.append_scheduled(key, &due[appended])? {
            appended += 1;
        }
        let keeps_them = is_planted(Bug::ScheduledTwice) && self.now_ms.is_multiple_of(2);
        if appended > 0 && !keeps_them {
            let appended = &due[..appended];
            self.change_timetable(key, |timetable, blocks| {
                timetable.remove_first(blocks, appended)
            })?;
        }
        // Stops the timer of a stream whose ids are exhausted.
        self.state.update_timer(key);
        Ok(Reply::Count(appended as u64))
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

    /// Returns `false` if the stream refuses the entry, which then stays scheduled.
    fn append_scheduled(&mut self, key: &Bytes, record: &Record) -> Result<bool, Fault> {
        let Some(timetable) = self.timetable(key) else { return Ok(false) };
        let add = Add {
            key: key.clone(),
            id: AddId::Auto,
            fields: timetable.fields(self.blocks, record)?,
            must_exist: true,
            trim: None,
            producer: None,
        };
        // Bounds the bytes that the steps of many streams append in one log entry.
        self.state.copied_bytes += record.fields_bytes() as u64;
        match self.add(&add) {
            Ok(_) => Ok(true),
            Err(Stop::Refused(_)) => Ok(false),
            Err(Stop::Fault(fault)) => Err(fault),
        }
    }

    fn due_ms(&self, when: When) -> Result<u64, Refusal> {
        let due_ms = match when {
            When::InMs(ms) => self.now_ms.saturating_add(ms),
            When::AtMs(ms) => ms,
        };
        if due_ms.saturating_sub(self.now_ms) <= SCHEDULED_AHEAD_MS_MAX {
            Ok(due_ms)
        } else {
            Err(Refusal::ScheduledTooFarAhead)
        }
    }

    /// A position behind all entries that are due at the same time. Its `seq` comes from the shard's
    /// counter, so a made name never names a later entry, not even after DEL.
    fn take_position(&mut self, due_ms: u64) -> EntryId {
        EntryId::new(due_ms, self.state.take_number().0)
    }

    /// A position, and its name, which no client has given to another entry.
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
        self.state.stream(key)?.timetable.as_deref()
    }

    fn find_scheduled(&self, key: &[u8], name: &[u8]) -> Result<Option<Record>, Fault> {
        self.timetable(key).map_or(Ok(None), |timetable| timetable.find(self.blocks, name))
    }

    /// Changes the timetable of a stream that exists, charges what the next checkpoint has to write
    /// for that, and sets the stream's timer.
    fn change_timetable(
        &mut self,
        key: &[u8],
        change: impl FnOnce(&mut Timetable, &dyn Blocks) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let Some(stream) = self.state.stream_mut(key) else { return Ok(()) };
        let timetable = stream.timetable_mut();
        let before = charge_of(timetable);
        change(timetable, self.blocks)?;
        let after = charge_of(timetable);
        let estimate = &mut self.state.dirty;
        estimate.bytes += dirty::KEY_BYTES + after.bytes.saturating_sub(before.bytes);
        estimate.parts += after.parts.saturating_sub(before.parts);
        estimate.freed_bytes += after.freed_bytes - before.freed_bytes;
        self.state.update_timer(key);
        Ok(())
    }
}

/// What the next checkpoint would write of a timetable. A page counts once, however often it changes.
fn charge_of(timetable: &Timetable) -> Dirty {
    let unsaved = &timetable.parts.unsaved;
    let parts = unsaved.added.len() + unsaved.removed.len();
    Dirty { bytes: unsaved.added_bytes, parts, freed_bytes: unsaved.removed_bytes }
}
