//! Saving and loading the timetable of a stream. Numbers are LEB128 unless noted otherwise.
//! `data::timetable` has the bytes of pages and of long fields, which a start doesn't read.
//!
//! ```text
//! timetable       1 | next part number | size of all parts | greatest seq | entries | names
//!                 2 | the same | number of archivable parts, if there have been any
//! summary chunk   1 | count | (slot | summary) ...
//!   summary       first key | items | part number | its size | its checksum u64 LE
//! ```

use bytes::Bytes;

use crate::api::error::Fault;
use crate::api::id::StreamNumber;
use crate::data::part_key::{PartKey, TimetablePart, timetable_parts_prefixes};
use crate::data::stream::Stream;
use crate::data::timetable::Timetable;
use crate::data::timetable::map::{PagedMap, Summary};
use crate::data::timetable::parts::PartRef;
use crate::encoding::primitives::{Decoder, Put};

use super::write::{CheckpointParts, Released};

const VERSION: u8 = 1;
const VERSION_ARCHIVABLE: u8 = 2;

impl Stream {
    pub(super) fn checkpoint_timetable(&mut self, parts: &mut CheckpointParts) {
        let stream = self.number;
        let Some(timetable) = &mut self.timetable else { return };
        let key = |part| PartKey::Timetable(stream, part).encode();
        let mut unsaved = std::mem::take(&mut timetable.parts.unsaved);
        if unsaved.removes_all {
            parts.dropped_prefixes.extend(timetable_parts_prefixes(stream));
        }
        if unsaved.counters {
            parts.put.push((key(TimetablePart::Counters), put_counters(timetable)));
        }
        checkpoint_map(&mut timetable.entries, |it| key(TimetablePart::EntrySummaries(it)), parts);
        checkpoint_map(&mut timetable.names, |it| key(TimetablePart::NameSummaries(it)), parts);
        timetable.outcomes.checkpoint(|number, list| {
            checkpoint_map(
                &mut list.by_job,
                |it| key(TimetablePart::OutcomeSummaries(number, it)),
                parts,
            );
            checkpoint_map(
                &mut list.by_age,
                |it| key(TimetablePart::AgeSummaries(number, it)),
                parts,
            );
        });
        for (number, value) in &unsaved.added {
            parts.put.push((key(TimetablePart::Fetched(*number)), value.clone()));
        }
        parts.removed.extend(unsaved.removed.iter().map(|it| key(TimetablePart::Fetched(*it))));
        timetable.parts.frozen_bytes += unsaved.added_bytes;
        timetable.parts.frozen.append(&mut unsaved.added);
    }

    /// Moves the timetable parts that the last checkpoint contains from the stream into `released`.
    pub(super) fn release_timetable(&mut self, released: &mut Released) {
        let Some(timetable) = &mut self.timetable else { return };
        timetable.parts.frozen_bytes = 0;
        for (number, value) in std::mem::take(&mut timetable.parts.frozen) {
            let key = timetable.parts.key(PartRef::of(number, &value));
            released.timetable_parts.push((key, value));
        }
    }
}

fn checkpoint_map(map: &mut PagedMap, key: impl Fn(u64) -> Bytes, parts: &mut CheckpointParts) {
    let changes = map.summaries.take_changes();
    for (chunk, summaries) in changes.put {
        let mut to = vec![VERSION];
        to.put_list(summaries, |to, (slot, summary)| {
            to.put_number(*slot);
            put_summary(to, summary);
        });
        parts.put.push((key(chunk), Bytes::from(to)));
    }
    parts.removed.extend(changes.removed.into_iter().map(key));
}

/// Loads a timetable from its parts, in the order of their keys.
#[derive(Debug)]
pub(super) struct TimetableLoader {
    timetable: Timetable,
    /// The saved numbers of entries and (`names_count`) of names. The loaded page summaries must add up to
    /// them.
    entries_count: u64,
    names_count: u64,
}

impl TimetableLoader {
    /// Adds a timetable part to `loader`. The first part must be the counters, which create the loader.
    pub(super) fn add(
        loader: &mut Option<Self>,
        stream: StreamNumber,
        part: TimetablePart,
        value: &Bytes,
    ) -> Result<(), Fault> {
        let fits = match (part, loader.as_mut().map(|it| &mut it.timetable)) {
            (TimetablePart::Counters, None) => {
                *loader = Some(read_counters(stream, value)?);
                true
            }
            (TimetablePart::EntrySummaries(chunk), Some(timetable)) => {
                timetable.entries.load(chunk, read_summaries(value)?)
            }
            (TimetablePart::NameSummaries(chunk), Some(timetable)) => {
                timetable.names.load(chunk, read_summaries(value)?)
            }
            (TimetablePart::OutcomeSummaries(number, chunk), Some(timetable)) => {
                let summaries = read_summaries(value)?;
                timetable.outcomes.change(number, |list| list.by_job.load(chunk, summaries))
            }
            (TimetablePart::AgeSummaries(number, chunk), Some(timetable)) => {
                let summaries = read_summaries(value)?;
                timetable.outcomes.change(number, |list| list.by_age.load(chunk, summaries))
            }
            (TimetablePart::Fetched(_), _) => true,
            (TimetablePart::Counters, Some(_)) | (_, None) => false,
        };
        if fits { Ok(()) } else { Err(damaged("parts out of order")) }
    }

    /// Returns the loaded timetable. Fails if its page summaries don't add up to its saved counts of
    /// entries and names.
    pub(super) fn finish(self) -> Result<Box<Timetable>, Fault> {
        let Self { timetable, entries_count, names_count } = self;
        if timetable.entries.len() == entries_count && timetable.names.len() == names_count {
            Ok(Box::new(timetable))
        } else {
            Err(damaged("number of entries"))
        }
    }
}

fn damaged(detail: &str) -> Fault {
    Fault::Damaged { what: "timetable", detail: detail.to_owned() }
}

fn put_counters(timetable: &Timetable) -> Bytes {
    let has_archivable = timetable.parts.archivable_count > 0;
    let mut to = vec![if has_archivable { VERSION_ARCHIVABLE } else { VERSION }];
    to.put_number(timetable.parts.number_next);
    to.put_number(timetable.parts.bytes);
    to.put_number(timetable.sequence_max);
    to.put_number(timetable.entries.len());
    to.put_number(timetable.names.len());
    if has_archivable {
        to.put_number(timetable.parts.archivable_count);
    }
    Bytes::from(to)
}

fn read_counters(stream: StreamNumber, value: &Bytes) -> Result<TimetableLoader, Fault> {
    let has_archivable = value.starts_with(&[VERSION_ARCHIVABLE]);
    let version = if has_archivable { VERSION_ARCHIVABLE } else { VERSION };
    Decoder::decode(value, "timetable", version, |from| {
        let mut timetable = Timetable::new(stream);
        timetable.parts.number_next = from.number()?;
        timetable.parts.bytes = from.number()?;
        timetable.sequence_max = from.number()?;
        let entries_count = from.number()?;
        let names_count = from.number()?;
        if has_archivable {
            timetable.parts.archivable_count = from.number()?;
        }
        Ok(TimetableLoader { timetable, entries_count, names_count })
    })
}

/// Adds a timetable to the bytes from which the state's hash is computed.
pub(super) fn put_hashed(to: &mut Vec<u8>, timetable: &Timetable) {
    to.put_raw(b"scheduled");
    to.put_raw(&put_counters(timetable));
    to.put_u64_le(timetable.entries.hash());
    to.put_u64_le(timetable.names.hash());
    for (number, list) in timetable.outcomes.lists() {
        to.put_raw(b"outcomes");
        to.put_number(number.0);
        to.put_u64_le(list.by_job.hash());
        to.put_u64_le(list.by_age.hash());
    }
}

pub(super) fn put_summary(to: &mut Vec<u8>, summary: &Summary) {
    to.put_bytes(&summary.first);
    to.put_size(summary.count);
    summary.part.put(to);
}

pub(super) fn read_summary(from: &mut Decoder) -> Result<Summary, Fault> {
    let first = from.bytes()?[..].into();
    Ok(Summary { first, count: from.u16()?.into(), part: PartRef::read(from)? })
}

fn read_summaries(value: &Bytes) -> Result<Vec<(u64, Summary)>, Fault> {
    Decoder::decode(value, "summaries of a timetable", VERSION, |from| {
        from.list(|from| Ok((from.number()?, read_summary(from)?)))
    })
}
