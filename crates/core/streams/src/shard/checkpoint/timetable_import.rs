//! Puts the timetable of a backup together again. A backup has only the pages, the long fields and the long
//! texts of outcomes. They come from a client, so what does not fit is a reason to refuse, never a fault.
//!
//! Each part is checked when it arrives, and leaves memory with the next checkpoint. The restore
//! keeps a *digest* of each page, from which the last piece builds the timetable. The restore's
//! running hash checks that entries, names and long fields refer to each other, and so do outcomes, their ages and
//! their texts.
//!
//! ```text
//! digest   1 | kind u8 | summary | last key | greatest seq | greatest part number | size with fields
//!          2 | the same | number of archivable parts up to its last one, if it names any
//! ```

use base::EntryId;
use bytes::Bytes;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::api::error::Fault;
use crate::api::limits::{
    SCHEDULED_INLINE_BYTES_MAX, SCHEDULED_NAME_BYTES_MAX, SCHEDULED_PAGE_BYTES_MAX,
};
use crate::data::timetable::Timetable;
use crate::data::timetable::map::Summary;
use crate::data::timetable::outcome::{self, Age, list_of};
use crate::data::timetable::page::{self, Item, Kind};
use crate::data::timetable::parts::{FIRST_ARCHIVABLE, PartRef};
use crate::data::timetable::record::{self, Fields, Record, position_of};
use crate::encoding::primitives::{Decoder, Put};
use crate::shard::restoring::Restoring;

use super::timetable::{put_summary, read_summary};
use super::values::COUNTER_MAX;

const VERSION: u8 = 1;
const VERSION_ARCHIVABLE: u8 = 2;

const PAGE_KINDS: [Kind; 4] = [Kind::Entries, Kind::Names, Kind::Outcomes, Kind::Ages];

/// The metadata that a restore keeps for one timetable page, to assemble the timetable later.
struct Digest {
    kind: Kind,
    summary: Summary,
    last: Bytes,
    sequence_max: u64,
    /// The greatest part number among the page and the parts that hold its entries' long fields. `bytes` is the
    /// total size of the page and these parts.
    number_max: u64,
    bytes: u64,
    /// The number of archivable parts up to the last one that the page names.
    archivable_count: u64,
}

impl Restoring {
    /// Adds a timetable part to the restore: a page, or an entry's long fields. Returns `None` if the part is
    /// invalid. The inner value is the encoded digest, if the part is a page.
    pub(super) fn add_timetable_part(
        &mut self,
        number: u64,
        value: &Bytes,
    ) -> Option<Option<Bytes>> {
        let balance = &mut self.progress.as_mut()?.balance;
        let part = PartRef::of(number, value);
        let digest = match Kind::of(value)? {
            Kind::Fields => {
                record::decode_fields(value).ok()?;
                *balance = balance.wrapping_add(part.hash());
                None
            }
            Kind::Text => {
                *balance = balance.wrapping_add(part.hash());
                None
            }
            kind @ (Kind::Entries | Kind::Names | Kind::Outcomes | Kind::Ages) => {
                Some(Digest::of(kind, part, value, balance)?.encode())
            }
        };
        // A copy: the value is a slice of a whole batch.
        self.blocks.timetable_mut().parts.hold(number, Bytes::copy_from_slice(value));
        Some(digest)
    }

    /// The timetable that the digests describe; `None` if its pages overlap. Takes the parts that are
    /// still in memory out of the restore.
    pub(super) fn assemble_timetable(&mut self, digests: &[Bytes]) -> Option<Box<Timetable>> {
        let digests: Vec<_> = digests.iter().map(Digest::decode).collect::<Result<_, _>>().ok()?;
        if !PAGE_KINDS.into_iter().all(|kind| are_apart(&digests, kind)) {
            return None;
        }
        let timetable = self.blocks.timetable_mut();
        timetable.parts.unsaved.counters = true;
        for digest in digests {
            timetable.sequence_max = timetable.sequence_max.max(digest.sequence_max);
            timetable.parts.number_next = timetable.parts.number_next.max(digest.number_max + 1);
            timetable.parts.archivable_count =
                timetable.parts.archivable_count.max(digest.archivable_count);
            timetable.parts.bytes += digest.bytes;
            match digest.kind {
                Kind::Entries => timetable.entries.restore(digest.summary),
                Kind::Names => timetable.names.restore(digest.summary),
                kind @ (Kind::Outcomes | Kind::Ages) => {
                    let number = list_of(&digest.summary.first)
                        .filter(|it| list_of(&digest.last) == Some(*it))?;
                    timetable
                        .outcomes
                        .change(number, |list| list.map_mut(kind).restore(digest.summary));
                }
                Kind::Fields | Kind::Text => return None,
            }
        }
        self.blocks.timetable.take()
    }
}

/// Whether no two pages of a kind overlap.
fn are_apart(digests: &[Digest], kind: Kind) -> bool {
    let mut pages: Vec<_> = digests.iter().filter(|digest| digest.kind == kind).collect();
    pages.sort_unstable_by(|one, other| one.summary.first.cmp(&other.summary.first));
    pages.is_sorted_by(|one, next| one.last[..] < next.summary.first[..])
}

impl Digest {
    /// Checks a page and returns its digest. A page of names adds the hashes of its names to `balance`. A
    /// page of entries subtracts the hashes of the names and parts that its entries refer to. Ages and outcomes
    /// do the same.
    fn of(kind: Kind, part: PartRef, page: &Bytes, balance: &mut u64) -> Option<Self> {
        if page.len() > SCHEDULED_PAGE_BYTES_MAX {
            return None;
        }
        let items: Vec<_> = page::items(page).collect();
        let is_ascending = items.is_sorted_by(|one, next| one.key < next.key);
        if !is_ascending || page::encode(kind, &items) != page {
            return None;
        }
        let mut digest = Self {
            kind,
            summary: Summary { first: items.first()?.key.into(), count: items.len(), part },
            last: page.slice_ref(items.last()?.key),
            sequence_max: 0,
            number_max: part.number,
            bytes: part.bytes as u64,
            archivable_count: 0,
        };
        for item in items {
            *balance = match kind {
                Kind::Entries => balance.wrapping_sub(digest.add_entry(page, item)?),
                Kind::Names => balance.wrapping_add(name_hash(item.key, position_of(item.value)?)?),
                Kind::Outcomes => balance.wrapping_sub(digest.add_outcome(page, item)?),
                Kind::Ages if item.value.is_empty() => {
                    balance.wrapping_add(age_hash(Age::of(item.key)?))
                }
                Kind::Ages | Kind::Fields | Kind::Text => return None,
            };
        }
        let counters = [digest.sequence_max, digest.number_max, digest.archivable_count];
        counters.iter().all(|it| *it < COUNTER_MAX).then_some(digest)
    }

    /// Checks and counts an entry. Returns the hashes of the name and the part that it refers to.
    fn add_entry(&mut self, page: &Bytes, item: Item<'_>) -> Option<u64> {
        let record = Record::decode(item.key, page.slice_ref(item.value)).ok()?;
        self.sequence_max = self.sequence_max.max(record.position.seq);
        let name_hash = match &record.given_name {
            Some(name) => name_hash(name, record.position)?,
            None => 0,
        };
        match record.fields {
            Fields::Inline(fields) => {
                (fields.encoded_bytes() <= SCHEDULED_INLINE_BYTES_MAX).then_some(name_hash)
            }
            Fields::Apart(part) => {
                self.number_max = self.number_max.max(part.number);
                self.bytes += part.bytes as u64;
                Some(name_hash.wrapping_add(part.hash()))
            }
        }
    }

    /// Checks and counts an outcome. Returns the hashes of the age and the part that it refers to.
    fn add_outcome(&mut self, page: &Bytes, item: Item<'_>) -> Option<u64> {
        let record = outcome::Record::decode(item.key, page.slice_ref(item.value)).ok()?;
        let part = record.part();
        // The sequence of an outcome is the number of a part.
        self.number_max = self.number_max.max(record.age.sequence);
        match part.map_or(0, |it| it.number) {
            number @ FIRST_ARCHIVABLE.. => {
                self.archivable_count = self.archivable_count.max(number - FIRST_ARCHIVABLE + 1)
            }
            number => self.number_max = self.number_max.max(number),
        }
        self.bytes += part.map_or(0, |it| it.bytes as u64);
        Some(age_hash(record.age).wrapping_add(part.map_or(0, PartRef::hash)))
    }

    fn encode(&self) -> Bytes {
        let mut to = vec![if self.archivable_count > 0 { VERSION_ARCHIVABLE } else { VERSION }];
        to.put_choice(&PAGE_KINDS, &self.kind);
        put_summary(&mut to, &self.summary);
        to.put_bytes(&self.last);
        to.put_number(self.sequence_max);
        to.put_number(self.number_max);
        to.put_number(self.bytes);
        if self.archivable_count > 0 {
            to.put_number(self.archivable_count);
        }
        Bytes::from(to)
    }

    fn decode(value: &Bytes) -> Result<Self, Fault> {
        let has_archivable = value.starts_with(&[VERSION_ARCHIVABLE]);
        let version = if has_archivable { VERSION_ARCHIVABLE } else { VERSION };
        Decoder::decode(value, "digest of a page", version, |from| {
            Ok(Self {
                kind: from.choice(&PAGE_KINDS)?,
                summary: read_summary(from)?,
                last: from.bytes()?,
                sequence_max: from.number()?,
                number_max: from.number()?,
                bytes: from.number()?,
                archivable_count: if has_archivable { from.number()? } else { 0 },
            })
        })
    }
}

/// The hash of a scheduled entry's name and position; `None` if no client can give this name.
fn name_hash(name: &[u8], position: EntryId) -> Option<u64> {
    let is_possible = (1..=SCHEDULED_NAME_BYTES_MAX).contains(&name.len());
    let text = [&position.ms.to_le_bytes(), name].concat();
    is_possible.then(|| xxh3_64_with_seed(&text, position.seq))
}

fn age_hash(age: Age) -> u64 {
    xxh3_64(age.key().as_flattened())
}
