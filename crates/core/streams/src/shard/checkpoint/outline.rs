//! What the pieces of a backup say about their key, without its entries.

use base::EntryId;
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::collection::read_elements;
use super::export::part_named;
use super::{index_values, values};
use crate::api::error::Fault;
use crate::api::key::KeyType;
use crate::api::policy::Retention;
use crate::api::restore::Piece;
use crate::data::blocks::index_entry::IndexEntry;
use crate::data::blocks::index_page::IndexPage;
use crate::data::part_key::PartKey;
use crate::data::retention::times_around;

/// A summary of a key as it was backed up, without its entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outline {
    /// The summary of a string or a collection; `None` for a stream.
    pub value: Option<ValueOutline>,
    pub length: u64,
    pub last_id: EntryId,
    pub entries_added: u64,
    /// The stream's own retention, not that of its prefix.
    pub retention: Option<Retention>,
    /// The last millisecond at which the key exists.
    pub expires_ms: Option<u64>,
    described: Described,
}

/// The blocks that the pieces describe. A reader may have left out the pages of the index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Described {
    entries_count: u64,
    bytes: u64,
    first_ms: Option<u64>,
}

impl Described {
    fn add(&mut self, first: EntryId, live: u16, bytes: u64) {
        self.entries_count += u64::from(live);
        self.bytes += bytes;
        self.first_ms = Some(self.first_ms.map_or(first.ms, |ms| ms.min(first.ms)));
    }

    fn add_sealed(&mut self, entry: IndexEntry) {
        self.add(entry.first(), entry.meta.live, entry.meta.bytes.into());
    }
}

/// A string or a collection. Keys with the same value have the same outline, except for two lists whose
/// items came there by different pushes and pops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValueOutline {
    key_type: KeyType,
    /// For a collection, the sum of its elements' hashes. The hash of a list's item covers its position.
    hash: u64,
}

impl Outline {
    /// Adds one more piece of the key to the outline. Ignores parts that can't be decoded.
    pub fn add(&mut self, piece: &Piece) {
        for (name, value) in &piece.parts {
            drop(part_named(name).map(|part| self.add_part(part, value)));
        }
    }

    fn add_part(&mut self, part: PartKey, value: &Bytes) -> Result<(), Fault> {
        match part {
            PartKey::Stream(number) => {
                let key = values::read_key(number, value)?;
                let Some(stream) = key.stream() else {
                    let hash = key.string().map_or(0, |value| xxh3_64(value));
                    self.value = Some(ValueOutline { key_type: key.key_type(), hash });
                    return Ok(());
                };
                self.length = stream.meta.length;
                self.last_id = stream.meta.last_id;
                self.entries_added = stream.meta.entries_added;
                self.retention = Some(stream.meta.retention).filter(Retention::is_set);
            }
            PartKey::Elements(..) => {
                if let Some(outline) = &mut self.value
                    && let KeyType::Collection(of_type) = outline.key_type
                {
                    let elements = read_elements(of_type, value)?;
                    let hashes = elements.iter().map(|(name, it)| it.content.hash_with(name));
                    outline.hash = hashes.fold(outline.hash, u64::wrapping_add);
                }
            }
            PartKey::Expiry(_) => {
                self.expires_ms = values::read_lone_number(value, "expiry")?.get()
            }
            PartKey::Tail(_) => {
                let tail = values::read_tail(value)?;
                let first = tail.deletions.map_or(tail.open.base(), |it| it.first);
                self.described.add(first, tail.live, tail.listpack_bytes.into());
            }
            PartKey::IndexChunk(..) => {
                let entries = index_values::read_index_chunk(value)?;
                entries.into_iter().for_each(|entry| self.described.add_sealed(entry));
            }
            PartKey::IndexPage(..) => {
                IndexPage::decode(value)?.entries().for_each(|it| self.described.add_sealed(it));
            }
            _ => {}
        }
        Ok(())
    }

    /// Whether the stream may have an entry whose id is a time before `time_ms`.
    pub fn may_be_older_than(&self, time_ms: u64) -> bool {
        let has_times = self.last_id.ms >= *times_around(time_ms).start();
        let is_young = self.all_blocks().and_then(|it| it.first_ms) >= Some(time_ms);
        self.length > 0 && has_times && !is_young
    }

    /// An approximate upper bound of the size of the stream's entries; `u64::MAX` if the pieces so far
    /// don't describe all entries.
    pub fn bytes_max(&self) -> u64 {
        self.all_blocks().map_or(u64::MAX, |it| it.bytes)
    }

    fn all_blocks(&self) -> Option<Described> {
        Some(self.described).filter(|it| it.entries_count >= self.length)
    }
}
