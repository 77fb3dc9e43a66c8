//! Scheduled entries as bytes, in commands and replies.

use crate::api::error::Fault;
use crate::api::schedule::{Naming, Schedule, Scheduled, ScheduledPage, When};

use super::arguments::read_fields;
use super::primitives::{Put, Reader};

const IN: u8 = 1;
const AT: u8 = 2;

const MADE: u8 = 1;
const GIVEN: u8 = 2;
const REPLACING: u8 = 3;

pub(super) fn put_schedule(to: &mut Vec<u8>, schedule: &Schedule) {
    to.put_bytes(&schedule.key);
    let (tag, ms) = match schedule.when {
        When::InMs(ms) => (IN, ms),
        When::AtMs(ms) => (AT, ms),
    };
    to.put_u8(tag);
    to.put_number(ms);
    match &schedule.naming {
        Naming::Made => to.put_u8(MADE),
        Naming::Given(name) => to.put_tagged(GIVEN, &[name]),
        Naming::Replacing(name) => to.put_tagged(REPLACING, &[name]),
    }
    to.put_texts(&schedule.fields);
}

pub(super) fn read_schedule(from: &mut Reader) -> Result<Schedule, Fault> {
    let key = from.bytes()?;
    let when = match from.u8()? {
        IN => When::InMs(from.number()?),
        AT => When::AtMs(from.number()?),
        _ => return Err(from.damaged("unknown form of a due time")),
    };
    let naming = match from.u8()? {
        MADE => Naming::Made,
        GIVEN => Naming::Given(from.bytes()?),
        REPLACING => Naming::Replacing(from.bytes()?),
        _ => return Err(from.damaged("unknown form of a name")),
    };
    Ok(Schedule { key, when, naming, fields: read_fields(from)? })
}

pub(super) fn put_scheduled_page(to: &mut impl Put, page: &ScheduledPage) {
    to.put_list(&page.entries, |to, entry| {
        to.put_id(entry.position);
        to.put_bytes(&entry.name);
        to.put_texts(&entry.fields);
    });
    to.put_option(page.next, Put::put_id);
    to.put_number(page.total);
}

pub(super) fn read_scheduled_page(from: &mut Reader) -> Result<ScheduledPage, Fault> {
    let entry = |from: &mut Reader| {
        Ok(Scheduled { position: from.id()?, name: from.bytes()?, fields: read_fields(from)? })
    };
    Ok(ScheduledPage {
        entries: from.list(entry)?,
        next: from.option(Reader::id)?,
        total: from.number()?,
    })
}
