//! One outcome as a timetable keeps it. Numbers in keys are u64 BE, so that they sort. All others are LEB128.
//!
//! ```text
//! by job    list | id ms | id seq                        -> sequence | ended ms | form u8 | text
//! by age    list | sequence | ended ms | id ms | id seq  -> nothing
//! form      0: done; 1: done with a result; 2: done, its result dropped; 3: dead; 4: cancelled
//! text      0 | length | bytes, or 1 | part number | its size | its checksum u64 LE
//! a part with a long text    version 1 u8 | kind 6 u8 | bytes
//! ```

use base::EntryId;
use bytes::Bytes;

use super::page::{Kind, VERSION};
use super::parts::{PartRef, Parts};
use crate::api::error::Fault;
use crate::api::jobs::{End, JobResult};
use crate::api::limits::OUTCOME_INLINE_BYTES_MAX;
use crate::data::blocks::block::Blocks;
use crate::encoding::primitives::{Decoder, Put};

const TEXT_HEADER: [u8; 2] = [VERSION, Kind::Text as u8];

/// Names the outcomes of one group, from the moment at which it got KEEPOUTCOMES. A stream never reuses a number, so
/// a group that gets the option again doesn't find outcomes that later ends have outdated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ListNumber(pub(crate) u64);

/// An [`End`] without its text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Done,
    WithResult,
    ResultDropped,
    Dead,
    Cancelled,
}

const FORMS: [Form; 5] =
    [Form::Done, Form::WithResult, Form::ResultDropped, Form::Dead, Form::Cancelled];

/// A result or a reason.
#[derive(Clone, Debug)]
enum Text {
    Inline(Bytes),
    Apart(PartRef),
}

/// The kind of part that a long text gets.
#[derive(Clone, Copy)]
pub(crate) enum LongTexts {
    /// It stays in the store.
    Stored,
    /// It may go to the archive, which suits only texts that leave in the order in which they came.
    Archivable,
}

/// When a job has ended. The order of its fields is that of the keys by age.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Age {
    pub(crate) list: ListNumber,
    /// Ascends from one command to the next, whatever the clock does.
    pub(crate) sequence: u64,
    pub(crate) ended_ms: u64,
    pub(crate) id: EntryId,
}

#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(crate) age: Age,
    form: Form,
    text: Text,
}

/// The key of a job's outcome.
pub(super) fn job_key(list: ListNumber, id: EntryId) -> [[u8; 8]; 3] {
    [list.0, id.ms, id.seq].map(u64::to_be_bytes)
}

/// The list that a key of either map belongs to.
pub(crate) fn list_of(key: &[u8]) -> Option<ListNumber> {
    Some(ListNumber(u64::from_be_bytes(*key.first_chunk()?)))
}

fn numbers_of<const N: usize>(key: &[u8]) -> Option<[u64; N]> {
    let (numbers, []) = key.as_chunks() else { return None };
    Some(<[_; N]>::try_from(numbers).ok()?.map(u64::from_be_bytes))
}

impl Age {
    pub(super) fn job_key(self) -> [[u8; 8]; 3] {
        job_key(self.list, self.id)
    }

    pub(crate) fn key(self) -> [[u8; 8]; 5] {
        [self.list.0, self.sequence, self.ended_ms, self.id.ms, self.id.seq].map(u64::to_be_bytes)
    }

    pub(crate) fn of(key: &[u8]) -> Option<Self> {
        let [list, sequence, ended_ms, ms, seq] = numbers_of(key)?;
        Some(Self { list: ListNumber(list), sequence, ended_ms, id: EntryId::new(ms, seq) })
    }
}

impl Record {
    /// Adds a long text to `parts`.
    pub(super) fn new(parts: &mut Parts, long_texts: LongTexts, age: Age, end: &End) -> Self {
        let form = match end {
            End::Done(JobResult::None) => Form::Done,
            End::Done(JobResult::Value(_)) => Form::WithResult,
            End::Done(JobResult::Dropped) => Form::ResultDropped,
            End::Dead { .. } => Form::Dead,
            End::Cancelled { .. } => Form::Cancelled,
        };
        let text = match end.text().cloned().unwrap_or_default() {
            short if short.len() <= OUTCOME_INLINE_BYTES_MAX => Text::Inline(short),
            long => {
                let add = match long_texts {
                    LongTexts::Archivable => Parts::add_archivable,
                    LongTexts::Stored => Parts::add,
                };
                Text::Apart(add(parts, [&TEXT_HEADER, &long[..]].concat().into()))
            }
        };
        Self { age, form, text }
    }

    /// The part with the text, if that is long.
    pub(crate) fn part(&self) -> Option<PartRef> {
        match self.text {
            Text::Inline(_) => None,
            Text::Apart(part) => Some(part),
        }
    }

    /// Whether the outcome has a result or a reason.
    pub(crate) fn has_text(&self) -> bool {
        !matches!(&self.text, Text::Inline(text) if text.is_empty())
    }

    /// Fetches a long text.
    pub(crate) fn text(&self, parts: &Parts, blocks: &dyn Blocks) -> Result<Bytes, Fault> {
        Ok(match &self.text {
            // A copy, so that a reply doesn't keep the whole page in memory.
            Text::Inline(text) => Bytes::copy_from_slice(text),
            Text::Apart(part) => parts.get(blocks, *part)?.slice(TEXT_HEADER.len()..),
        })
    }

    pub(super) fn end(&self, parts: &Parts, blocks: &dyn Blocks) -> Result<End, Fault> {
        let text = self.text(parts, blocks)?;
        Ok(match self.form {
            Form::Done => End::DONE,
            Form::WithResult => End::Done(JobResult::Value(text)),
            Form::ResultDropped => End::Done(JobResult::Dropped),
            Form::Dead => End::Dead { reason: text },
            Form::Cancelled => End::Cancelled { reason: text },
        })
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut to = Vec::new();
        to.put_number(self.age.sequence);
        to.put_number(self.age.ended_ms);
        to.put_choice(&FORMS, &self.form);
        to.put_bool(self.part().is_some());
        match &self.text {
            Text::Inline(text) => to.put_bytes(text),
            Text::Apart(part) => part.put(&mut to),
        }
        to
    }

    /// Decodes an item of the map by job.
    pub(crate) fn decode(key: &[u8], value: Bytes) -> Result<Self, Fault> {
        let mut from = Decoder::new(value, "outcome");
        let [list, ms, seq] = numbers_of(key).ok_or_else(|| from.damaged("job"))?;
        let age = Age {
            list: ListNumber(list),
            sequence: from.number()?,
            ended_ms: from.number()?,
            id: EntryId::new(ms, seq),
        };
        let form = from.choice(&FORMS)?;
        let text = if from.bool()? {
            Text::Apart(PartRef::read(&mut from)?)
        } else {
            Text::Inline(from.bytes()?)
        };
        if matches!(&text, Text::Inline(text) if text.len() > OUTCOME_INLINE_BYTES_MAX) {
            return Err(from.damaged("length of a text"));
        }
        from.finish()?;
        Ok(Self { age, form, text })
    }
}
