//! One scheduled entry as a timetable keeps it. Numbers are LEB128 unless noted otherwise.
//!
//! ```text
//! key      due ms u64 BE | seq u64 BE                  the position; bytes sort as positions do
//! value    given name? | 0 | fields                    or, if the fields are long:
//!          given name? | 1 | part number | its size | its checksum u64 LE
//!          a repeat has 2 | rule behind its name
//!          with NOOVERLAP, 3 | last appended id? | skipped times follow; a request id has 4
//!          with MAXWAIT, 5 | time of the first call ms
//! rule     3 | interval ms; or 4 | cron expression | zone
//! fields   count | length, bytes of each text
//! a part with long fields    version 1 u8 | kind 3 u8 | fields
//! ```

use base::{EntryId, Feature};
use bytes::Bytes;

use crate::api::error::Fault;
use crate::api::schedule::Repeat;
use crate::api::texts::Texts;
use crate::encoding::Encoded;
use crate::encoding::primitives::{Decoder, Put};
use crate::encoding::read_fields;

use super::outcome;
use super::page::{self, Kind, VERSION};
use super::parts::PartRef;

const INLINE: u8 = 0;
const APART: u8 = 1;
const REPEATS: u8 = 2;
const NO_OVERLAP: u8 = 3;
const REQUEST: u8 = 4;
const DEBOUNCE: u8 = 5;

/// A name that the shard makes is this, followed by the position.
const MADE_PREFIX: &str = "at-";

/// A scheduled entry.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(crate) position: EntryId,
    /// The name that the client gave the entry; `None` if the shard generated the name.
    pub(crate) given_name: Option<Bytes>,
    pub(crate) fields: Fields,
    pub(crate) repeat: Option<Repeat>,
    pub(crate) guard: Guard,
}

/// The condition that keeps a scheduled entry from being appended to the stream too often, or too late.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Guard {
    None,
    /// NOOVERLAP, with the id under which the repeat was last appended.
    NoOverlap {
        last_id: Option<EntryId>,
        skipped_count: u64,
    },
    /// The entry's name is a request id.
    Request,
    /// MAXWAIT, with the time at which the first of the entries that have replaced each other was scheduled.
    Debounce {
        first_ms: u64,
    },
}

/// Where the fields of a scheduled entry are.
#[derive(Clone, Debug)]
pub(crate) enum Fields {
    Inline(Texts),
    /// The fields are in a part of their own, so that a change of the entry's page doesn't write them
    /// again.
    Apart(PartRef),
}

impl Record {
    /// Decodes an item of the map of entries. The record shares the memory of `value`.
    pub(crate) fn decode(key: &[u8], value: Bytes) -> Result<Self, Fault> {
        let mut from = Decoder::new(value, "scheduled entry");
        let position = position_of(key).ok_or_else(|| from.damaged("position"))?;
        let given_name = from.option(Decoder::bytes)?;
        let (repeat, place) = match from.u8()? {
            REPEATS => (Some(Encoded::read(&mut from)?), from.u8()?),
            place => (None, place),
        };
        let (guard, place) = match place {
            NO_OVERLAP => {
                let last_id = from.option(Decoder::id)?;
                (Guard::NoOverlap { last_id, skipped_count: from.number()? }, from.u8()?)
            }
            DEBOUNCE => (Guard::Debounce { first_ms: from.number()? }, from.u8()?),
            REQUEST => (Guard::Request, from.u8()?),
            place => (Guard::None, place),
        };
        let fields = match place {
            INLINE => Fields::Inline(read_fields(&mut from)?),
            APART => Fields::Apart(PartRef::read(&mut from)?),
            _ => return Err(from.damaged("unknown place of the fields")),
        };
        from.finish()?;
        Ok(Self { position, given_name, fields, repeat, guard })
    }

    /// Encodes the scheduled entry as the value of an item in a timetable page.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut to = Vec::new();
        to.put_option(self.given_name.as_deref(), Put::put_bytes);
        if let Some(repeat) = &self.repeat {
            to.put_u8(REPEATS);
            repeat.put(&mut to);
        }
        match self.guard {
            Guard::None => {}
            Guard::NoOverlap { last_id, skipped_count } => {
                to.put_u8(NO_OVERLAP);
                to.put_option(last_id, Put::put_id);
                to.put_number(skipped_count);
            }
            Guard::Request => to.put_u8(REQUEST),
            Guard::Debounce { first_ms } => {
                to.put_u8(DEBOUNCE);
                to.put_number(first_ms);
            }
        }
        match &self.fields {
            Fields::Inline(fields) => {
                to.put_u8(INLINE);
                to.put_texts(fields);
            }
            Fields::Apart(part) => {
                to.put_u8(APART);
                part.put(&mut to);
            }
        }
        to
    }

    /// The entry's name: the one that the client gave, or else the one generated from its position.
    pub(crate) fn name(&self) -> Bytes {
        self.given_name.clone().unwrap_or_else(|| made_name(self.position))
    }

    pub(crate) fn fields_bytes(&self) -> usize {
        match &self.fields {
            Fields::Inline(fields) => fields.encoded_bytes(),
            Fields::Apart(part) => part.bytes,
        }
    }
}

pub(super) fn key_of(position: EntryId) -> [u8; 16] {
    (u128::from(position.ms) << u64::BITS | u128::from(position.seq)).to_be_bytes()
}

pub(crate) fn position_of(key: &[u8]) -> Option<EntryId> {
    let (ms, seq) = key.split_first_chunk()?;
    Some(EntryId::new(u64::from_be_bytes(*ms), u64::from_be_bytes(seq.try_into().ok()?)))
}

/// The name that the shard makes for the entry at a position.
pub(crate) fn made_name(position: EntryId) -> Bytes {
    Bytes::from(format!("{MADE_PREFIX}{}-{}", position.ms, position.seq))
}

/// The position for which the shard would make this name.
pub(super) fn position_in_name(name: &[u8]) -> Option<EntryId> {
    let numbers = str::from_utf8(name).ok()?.strip_prefix(MADE_PREFIX)?;
    let (ms, seq) = numbers.split_once('-')?;
    let position = EntryId::new(ms.parse().ok()?, seq.parse().ok()?);
    // "at-01-+2" is another name than "at-1-2".
    (made_name(position) == name).then_some(position)
}

pub(super) fn encode_fields(fields: &Texts) -> Bytes {
    let mut to = vec![VERSION, Kind::Fields as u8];
    to.put_texts(fields);
    Bytes::from(to)
}

pub(crate) fn decode_fields(part: &Bytes) -> Result<Texts, Fault> {
    Decoder::decode(part, "fields of a scheduled entry", VERSION, |from| {
        from.expect_tag(Kind::Fields as u8)?;
        read_fields(from)
    })
}

fn names_archivable_text(page: &Bytes) -> bool {
    let records =
        page::items(page).map(|it| outcome::Record::decode(it.key, page.slice_ref(it.value)));
    records.flatten().filter_map(|it| it.part()).any(PartRef::is_archivable)
}

/// The feature that a cluster must support to hold this part of a timetable.
pub(crate) fn feature_of(part: &Bytes) -> Feature {
    match Kind::of(part) {
        Some(Kind::Entries) => {}
        Some(Kind::Outcomes) if names_archivable_text(part) => return Feature::RulesV18,
        Some(Kind::Outcomes | Kind::Ages | Kind::Text) => return Feature::Jobs,
        Some(Kind::Names | Kind::Fields) | None => return Feature::Schedules,
    }
    let records =
        page::items(part).map(|item| Record::decode(item.key, part.slice_ref(item.value)));
    let of_record = |record: Record| match (record.guard, record.repeat) {
        (Guard::None, None) => Feature::Schedules,
        (Guard::None, Some(_)) => Feature::Repeats,
        (Guard::NoOverlap { .. } | Guard::Request, _) => Feature::ScheduleGuards,
        (Guard::Debounce { .. }, _) => Feature::LongestWaits,
    };
    records.flatten().map(of_record).max_by_key(|it| it.since()).unwrap_or(Feature::Schedules)
}
