//! The *timetable* of a stream: its scheduled entries, in two ordered maps whose pages are in the
//! store. Nothing here reads a clock, and nothing depends on which pages are in memory.
//!
//! ```text
//! entries   position -> name?, fields or the part that has them
//! names     name     -> position
//! ```
//! A name that the shard makes spells out its entry's position, so it needs no place in `names`.
//!
//! The [`outcomes`] of jobs, which expire at their times, are in further maps of the same kind. They share the
//! timetable's parts, and so its way into checkpoints, caches and backups.

pub(crate) mod map;
pub(crate) mod outcome;
pub(crate) mod outcomes;
pub(crate) mod page;
pub(crate) mod parts;
pub(crate) mod record;

use std::ops::RangeInclusive;

use base::EntryId;
use bytes::Bytes;

use crate::api::error::Fault;
use crate::api::id::StreamNumber;
use crate::api::limits::SCHEDULED_INLINE_BYTES_MAX;
use crate::api::schedule::Repeat;
use crate::api::texts::Texts;
use crate::data::heap::HeapBytes;

use super::blocks::block::Blocks;
use map::{PagedMap, Summary};
use outcomes::Outcomes;
use page::{Item, Kind};
use parts::{Parts, damaged};
use record::{Fields, Guard, Record, key_of, position_in_name, position_of};

/// The scheduled entries of one stream, and the outcomes of its jobs.
#[derive(Clone, Debug)]
pub(crate) struct Timetable {
    pub(crate) parts: Parts,
    pub(crate) entries: PagedMap,
    pub(crate) names: PagedMap,
    /// An upper bound of the `seq` in the position of every entry that was ever scheduled.
    pub(crate) sequence_max: u64,
    pub(crate) outcomes: Outcomes,
}

/// Consecutive scheduled entries.
#[derive(Debug, Default)]
pub(crate) struct Listing {
    pub(crate) records: Vec<Record>,
    /// Whether the requested range has more entries after `records`.
    pub(crate) has_more: bool,
}

impl Timetable {
    pub(crate) fn new(stream: StreamNumber) -> Self {
        Self {
            parts: Parts::new(stream),
            entries: PagedMap::new(Kind::Entries),
            names: PagedMap::new(Kind::Names),
            sequence_max: 0,
            outcomes: Outcomes::default(),
        }
    }

    /// The number of pages in all maps.
    pub(crate) fn pages_count(&self) -> usize {
        self.entries.summaries.len() + self.names.summaries.len() + self.outcomes.pages_count()
    }

    /// Removes all entries and outcomes of a timetable that is being restored. Reads none of them.
    pub(crate) fn clear(&mut self) {
        self.entries = PagedMap::new(Kind::Entries);
        self.names = PagedMap::new(Kind::Names);
        self.outcomes = Outcomes::default();
        self.parts.remove_all();
    }

    /// When the first entry is due.
    pub(crate) fn first_due_ms(&self) -> Option<u64> {
        let first = self.entries.pages_from(&[]).next()?;
        Some(position_of(&first.first)?.ms)
    }

    /// The scheduled entry with this name, whether a client gave the name or the shard generated it.
    pub(crate) fn find(&self, blocks: &dyn Blocks, name: &[u8]) -> Result<Option<Record>, Fault> {
        if let Some(key) = self.names.get(&self.parts, blocks, name)? {
            let position = position_of(&key).ok_or_else(|| damaged("position of a name"))?;
            let record = self.at(blocks, position)?;
            return record.map(Some).ok_or_else(|| damaged("name without its entry"));
        }
        let Some(position) = position_in_name(name) else { return Ok(None) };
        Ok(self.at(blocks, position)?.filter(|record| record.given_name.is_none()))
    }

    /// Whether a client has given this name to an entry.
    pub(crate) fn has_given_name(&self, blocks: &dyn Blocks, name: &[u8]) -> Result<bool, Fault> {
        Ok(self.names.get(&self.parts, blocks, name)?.is_some())
    }

    pub(crate) fn at(
        &self,
        blocks: &dyn Blocks,
        position: EntryId,
    ) -> Result<Option<Record>, Fault> {
        let key = key_of(position);
        let value = self.entries.get(&self.parts, blocks, &key)?;
        value.map(|value| Record::decode(&key, value)).transpose()
    }

    /// The pages that may have entries in a range of positions.
    pub(crate) fn pages_within(
        &self,
        range: &RangeInclusive<EntryId>,
    ) -> impl Iterator<Item = &Summary> + use<'_> {
        let last = key_of(*range.end());
        let pages = self.entries.pages_from(&key_of(*range.start()));
        pages.take_while(move |page| *page.first <= last[..])
    }

    /// The entries in a range of positions, for as long as `admit` accepts them.
    pub(crate) fn list(
        &self,
        blocks: &dyn Blocks,
        range: &RangeInclusive<EntryId>,
        mut admit: impl FnMut(&Record) -> bool,
    ) -> Result<Listing, Fault> {
        let first = key_of(*range.start());
        let last = key_of(*range.end());
        let mut records = Vec::new();
        for summary in self.pages_within(range) {
            let page = self.parts.get(blocks, summary.part)?;
            let items = page::items(&page).skip_while(|item| item.key < &first[..]);
            for item in items.take_while(|item| item.key <= &last[..]) {
                let record = Record::decode(item.key, page.slice_ref(item.value))?;
                if !admit(&record) {
                    return Ok(Listing { records, has_more: true });
                }
                records.push(record);
            }
        }
        Ok(Listing { records, has_more: false })
    }

    /// The fields of an entry, which may have to be fetched.
    pub(crate) fn fields(&self, blocks: &dyn Blocks, record: &Record) -> Result<Texts, Fault> {
        match &record.fields {
            Fields::Inline(fields) => Ok(fields.clone()),
            Fields::Apart(part) => record::decode_fields(&self.parts.get(blocks, *part)?),
        }
    }

    /// Adds an entry. No other one may have its position or its name.
    pub(crate) fn insert(
        &mut self,
        blocks: &dyn Blocks,
        position: EntryId,
        given_name: Option<&Bytes>,
        fields: &Texts,
        repeat: Option<Repeat>,
        guard: Guard,
    ) -> Result<(), Fault> {
        let fields = if fields.encoded_bytes() <= SCHEDULED_INLINE_BYTES_MAX {
            Fields::Inline(fields.clone())
        } else {
            Fields::Apart(self.parts.add(record::encode_fields(fields)))
        };
        let key = key_of(position);
        let value =
            Record { position, given_name: given_name.cloned(), fields, repeat, guard }.encode();
        self.entries.insert(&mut self.parts, blocks, Item { key: &key, value: &value })?;
        if let Some(name) = given_name {
            self.names.insert(&mut self.parts, blocks, Item { key: name, value: &key })?;
        }
        self.sequence_max = self.sequence_max.max(position.seq);
        Ok(())
    }

    /// Removes an entry that [`Timetable::find`] has returned.
    pub(crate) fn remove(&mut self, blocks: &dyn Blocks, record: &Record) -> Result<(), Fault> {
        self.entries.remove(&mut self.parts, blocks, &key_of(record.position))?;
        self.remove_name_and_fields(blocks, record)
    }

    /// Removes the first entries, which [`Timetable::list`] has returned.
    pub(crate) fn remove_first(
        &mut self,
        blocks: &dyn Blocks,
        records: &[Record],
    ) -> Result<(), Fault> {
        self.entries.remove_first(&mut self.parts, blocks, records.len())?;
        records.iter().try_for_each(|record| self.remove_name_and_fields(blocks, record))
    }

    fn remove_name_and_fields(
        &mut self,
        blocks: &dyn Blocks,
        record: &Record,
    ) -> Result<(), Fault> {
        if let Fields::Apart(part) = record.fields {
            self.parts.remove(part);
        }
        match &record.given_name {
            Some(name) => self.names.remove(&mut self.parts, blocks, name),
            None => Ok(()),
        }
    }
}

impl HeapBytes for Timetable {
    fn heap_bytes(&self) -> usize {
        self.entries.heap_bytes() + self.names.heap_bytes()
    }
}
