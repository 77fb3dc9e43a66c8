//! Scheduled entries as bytes, in commands and replies.

use crate::api::error::Fault;
use crate::api::limits::CRON_BYTES_MAX;
use crate::api::schedule::{
    Cron, CronTime, Naming, Repeat, Schedule, Scheduled, ScheduledPage, When,
};

use super::arguments::read_fields;
use super::encoded::{Encoded, records};
use super::primitives::{Decoder, Put};
use super::tags::ReplyTag;

const IN: u8 = 1;
const AT: u8 = 2;
const EVERY: u8 = 3;
const CRON: u8 = 4;

const MADE: u8 = 1;
const GIVEN: u8 = 2;
const REPLACING: u8 = 3;
const REQUEST: u8 = 4;
/// With NOOVERLAP, this byte precedes the byte that gives the form of the entry's name.
const NO_OVERLAP: u8 = 5;
const DEBOUNCING: u8 = 6;
const SHARED_REQUEST: u8 = 7;

impl Encoded for Schedule {
    fn put(&self, to: &mut impl Put) {
        to.put_bytes(&self.key);
        match &self.when {
            When::InMs(ms) => put_ms(to, IN, *ms),
            When::AtMs(ms) => put_ms(to, AT, *ms),
            When::EveryMs(ms) => put_ms(to, EVERY, *ms),
            When::Cron(time) => {
                to.put_u8(CRON);
                time.put(to);
            }
        }
        if self.no_overlap {
            to.put_u8(NO_OVERLAP);
        }
        match &self.naming {
            Naming::Made => to.put_u8(MADE),
            Naming::Given(name) => to.put_tagged(GIVEN, &[name]),
            Naming::Replacing(name) => to.put_tagged(REPLACING, &[name]),
            Naming::Debouncing { name, wait_ms_max } => {
                to.put_tagged(DEBOUNCING, &[name]);
                to.put_number(*wait_ms_max);
            }
            Naming::Request(name) => to.put_tagged(REQUEST, &[name]),
            Naming::SharedRequest(request) => {
                to.put_u8(SHARED_REQUEST);
                request.put(to);
            }
        }
        to.put_texts(&self.fields);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        let key = from.bytes()?;
        let when = match from.u8()? {
            IN => When::InMs(from.number()?),
            AT => When::AtMs(from.number()?),
            EVERY => When::EveryMs(from.positive()?),
            CRON => When::Cron(Encoded::read(from)?),
            _ => return Err(from.damaged("unknown form of a due time")),
        };
        let (no_overlap, form) = match from.u8()? {
            NO_OVERLAP => (true, from.u8()?),
            form => (false, form),
        };
        let naming = match form {
            MADE => Naming::Made,
            GIVEN => Naming::Given(from.bytes()?),
            REPLACING => Naming::Replacing(from.bytes()?),
            DEBOUNCING => Naming::Debouncing { name: from.bytes()?, wait_ms_max: from.number()? },
            REQUEST => Naming::Request(from.bytes()?),
            SHARED_REQUEST => Naming::SharedRequest(Encoded::read(from)?),
            _ => return Err(from.damaged("unknown form of a name")),
        };
        Ok(Schedule { key, when, naming, no_overlap, fields: read_fields(from)? })
    }
}

pub(super) fn put_scheduled_page(to: &mut impl Put, page: &ScheduledPage) {
    let has_repeats = page.entries.iter().any(|entry| entry.repeat.is_some());
    to.put_tag(match (has_skips(page), has_repeats) {
        (true, _) => ReplyTag::ScheduledWithSkips,
        (false, true) => ReplyTag::ScheduledWithRepeats,
        (false, false) => ReplyTag::Scheduled,
    });
    to.put_list(&page.entries, |to, entry| {
        to.put_id(entry.position);
        to.put_bytes(&entry.name);
        to.put_texts(&entry.fields);
    });
    to.put_option(page.next, Put::put_id);
    to.put_number(page.total);
    if has_repeats {
        page.entries.iter().for_each(|entry| entry.repeat.put(to));
    }
    if has_skips(page) {
        page.entries.iter().for_each(|entry| to.put_option(entry.skipped_count, Put::put_number));
    }
}

fn has_skips(page: &ScheduledPage) -> bool {
    page.entries.iter().any(|entry| entry.repeat.is_some() && entry.skipped_count.is_some())
}

pub(super) fn read_scheduled_page(from: &mut Decoder) -> Result<ScheduledPage, Fault> {
    let entry = |from: &mut Decoder| {
        Ok(Scheduled {
            position: from.id()?,
            name: from.bytes()?,
            fields: read_fields(from)?,
            repeat: None,
            skipped_count: None,
        })
    };
    Ok(ScheduledPage {
        entries: from.list(entry)?,
        next: from.option(Decoder::id)?,
        total: from.number()?,
    })
}

pub(super) fn read_page_with_repeats(from: &mut Decoder) -> Result<ScheduledPage, Fault> {
    let mut page = read_scheduled_page(from)?;
    for entry in &mut page.entries {
        entry.repeat = Encoded::read(from)?;
    }
    let has_repeats = page.entries.iter().any(|entry| entry.repeat.is_some());
    if has_repeats { Ok(page) } else { Err(from.damaged("a page without repeats")) }
}

pub(super) fn read_page_with_skips(from: &mut Decoder) -> Result<ScheduledPage, Fault> {
    let mut page = read_page_with_repeats(from)?;
    for entry in &mut page.entries {
        entry.skipped_count = from.option(Decoder::number)?;
    }
    if has_skips(&page) { Ok(page) } else { Err(from.damaged("a page without NOOVERLAP")) }
}

fn put_ms(to: &mut impl Put, tag: u8, ms: u64) {
    to.put_u8(tag);
    to.put_number(ms);
}

impl Encoded for Repeat {
    fn put(&self, to: &mut impl Put) {
        match self {
            Repeat::EveryMs(ms) => put_ms(to, EVERY, *ms),
            Repeat::Cron(cron) => {
                to.put_u8(CRON);
                cron.put(to);
            }
        }
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        match from.u8()? {
            EVERY => from.positive().map(Repeat::EveryMs),
            CRON => Cron::read(from).map(Repeat::Cron),
            _ => Err(from.damaged("unknown form of a repeat")),
        }
    }
}

impl Encoded for Cron {
    fn put(&self, to: &mut impl Put) {
        to.put_bytes(self.expression.as_bytes());
        to.put_bytes(self.zone.as_bytes());
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        let mut text =
            || String::from_utf8(from.bytes()?.into()).map_err(|_| from.damaged("text of CRON"));
        let cron = Cron { expression: text()?, zone: text()? };
        if cron.bytes() <= CRON_BYTES_MAX { Ok(cron) } else { Err(from.damaged("length of CRON")) }
    }
}

records! {
    CronTime { cron, next_ms }
}
