//! Blocks: the unit in which entries are stored, cached, trimmed with `~` and counted by XINFO. A
//! sealed block's live entries never change; the stream's index records which of its entries were deleted.
//!
//! ```text
//! block:  version u8 | entries u16 | base ms u64 | base seq u64 | last ms u64 | last seq u64
//!         | entry ...                                               (fixed numbers little-endian)
//! entry:  length of the rest | ms − base's | seq (− base's where ms is base's) | texts count
//!         | length, bytes of each text: name, value, name, value    (numbers LEB128)
//! ```
//! `base` is the id of the first entry that the block ever had.
//!
//! A *blank* entry has zeros in place of its count and its texts. The version is a [`Form`]. A block that was blanked
//! after it was sealed ends with two more numbers: its checksum when it was sealed, and that of all bytes before the last.

mod blank;

use std::ops::Range;
use std::sync::Arc;

use base::{EntryId, Fields};
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use crate::api::error::Fault;
use crate::api::id::{BlockKey, PageKey, StreamNumber};
use crate::api::limits::BLOCK_ENTRIES_MAX;
use crate::api::number::{number_len, read_number};
use crate::api::schedule::TimetableKey;
use crate::api::texts::{Texts, each_text, value_of};
use crate::encoding::primitives::Put;

use super::index_page::IndexPage;
use crate::data::reading::resp_size;
use crate::data::steps;

/// Fetches what is no longer in memory: sealed blocks, pages of indexes, scheduled entries and
/// streams.
pub trait Blocks {
    /// The block with this key: always the same one. `None` if it can't be fetched; the state that
    /// needs it is then unusable.
    fn block(&self, key: BlockKey) -> Option<Arc<Block>>;

    /// The page that is stored under [`page_part_key`](crate::page_part_key). `None` if it can't be
    /// fetched. The state checks that it has the content that the key names.
    fn index_page(&self, key: PageKey) -> Option<Arc<IndexPage>>;

    /// The value that is stored under [`timetable_part_key`](crate::timetable_part_key): always the
    /// same one. `None` if it can't be fetched.
    fn timetable_part(&self, key: TimetableKey) -> Option<Bytes>;

    /// The keys and values of the parts under [`stream_prefix`](crate::stream_prefix), in the order
    /// of their keys. Sealed blocks and pages may be left out. `None` if the parts can't be
    /// fetched.
    fn stream_parts(&self, stream: StreamNumber) -> Option<Vec<(Bytes, Bytes)>>;
}

/// The blocks of a state that was never stored: there are none to fetch.
#[derive(Clone, Copy, Debug)]
pub struct NoBlocks;

impl Blocks for NoBlocks {
    fn block(&self, _: BlockKey) -> Option<Arc<Block>> {
        None
    }

    fn index_page(&self, _: PageKey) -> Option<Arc<IndexPage>> {
        None
    }

    fn timetable_part(&self, _: TimetableKey) -> Option<Bytes> {
        None
    }

    fn stream_parts(&self, _: StreamNumber) -> Option<Vec<(Bytes, Bytes)>> {
        None
    }
}

/// The version of a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Whole = 1,
    /// Entries were blanked while the block was open, by a command. The block is the same on all replicas.
    WithBlanks = 2,
    /// Entries were blanked after the block was sealed, which each node does by itself.
    Blanked = 3,
}

impl Form {
    fn of(version: u8) -> Option<Self> {
        [Self::Whole, Self::WithBlanks, Self::Blanked].into_iter().find(|it| *it as u8 == version)
    }
}

/// The size of the two checksums at the end of a blanked block.
const TRAILER_BYTES: usize = 16;

/// The size of the header, which precedes the first entry.
const HEADER_BYTES: usize = 35;

/// The most bytes preallocated for an open block: enough for a full block with the default settings.
const ROOM_BYTES_MAX: usize = 5 << 10;

/// What is wrong with the bytes of a block.
#[derive(Clone, Copy, Debug, thiserror::Error)]
enum Damage {
    #[error("too short")]
    TooShort,
    #[error("unknown version")]
    Version,
    #[error("count of entries")]
    Count,
    #[error("ids out of order")]
    Order,
    #[error("first id")]
    FirstId,
    #[error("texts")]
    Texts,
    #[error("entries")]
    Entries,
    #[error("checksum")]
    Checksum,
}

/// A sealed block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Block {
    bytes: Bytes,
    entries: u16,
    base: EntryId,
    last: EntryId,
}

impl Block {
    /// The ids of the first and the last entry.
    pub(crate) fn ids(&self) -> (EntryId, EntryId) {
        (self.base, self.last)
    }

    /// Decodes the result of [`Block::bytes`]; any other bytes are a [`Fault`]. Checks everything
    /// and copies nothing.
    pub fn decode(bytes: &Bytes) -> Result<Self, Fault> {
        Self::read(bytes)
            .map_err(|damage| Fault::Damaged { what: "block", detail: damage.to_string() })
    }

    fn read(bytes: &Bytes) -> Result<Self, Damage> {
        let header = Fields::new(bytes, Damage::TooShort).take(HEADER_BYTES)?;
        let mut header = Fields::new(header, Damage::TooShort);
        if Form::of(header.u8()?).ok_or(Damage::Version)? == Form::Blanked {
            let split =
                bytes.split_last_chunk().filter(|_| bytes.len() > HEADER_BYTES + TRAILER_BYTES);
            let (summed, sum) = split.ok_or(Damage::TooShort)?;
            if xxh3_64(summed) != u64::from_le_bytes(*sum) {
                return Err(Damage::Checksum);
            }
        }
        let block = Self {
            bytes: bytes.clone(),
            entries: header.u16()?,
            base: EntryId { ms: header.u64()?, seq: header.u64()? },
            last: EntryId { ms: header.u64()?, seq: header.u64()? },
        };
        block.check()?;
        Ok(block)
    }

    /// Checks that the entries are complete and in order, and as many as the header says.
    fn check(&self) -> Result<(), Damage> {
        if self.entries == 0 || usize::from(self.entries) > BLOCK_ENTRIES_MAX {
            return Err(Damage::Count);
        }
        let mut entries = self.entries();
        let mut previous = None;
        for entry in entries.by_ref() {
            if previous.is_some_and(|previous| entry.id <= previous) {
                return Err(Damage::Order);
            }
            if previous.is_none() && entry.id != self.base {
                return Err(Damage::FirstId);
            }
            let is_valid = if entry.is_blank() {
                Self::has_blanks(&self.bytes)
            } else {
                texts_are_whole(entry.texts, entry.texts_count)
            };
            if !is_valid {
                return Err(Damage::Texts);
            }
            previous = Some(entry.id);
        }
        let whole = entries.at == self.content().len() && entries.position == self.entries;
        if whole && previous == Some(self.last) { Ok(()) } else { Err(Damage::Entries) }
    }

    /// The encoded block.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The number of entries, including those deleted since.
    pub fn entries_count(&self) -> usize {
        usize::from(self.entries)
    }

    /// The header and the entries. Their size is that of the block when it was sealed.
    pub(crate) fn content(&self) -> &[u8] {
        let trailer_bytes = if Self::is_blanked(&self.bytes) { TRAILER_BYTES } else { 0 };
        &self.bytes[..self.bytes.len() - trailer_bytes]
    }

    /// A checksum of the block as it was sealed.
    pub(crate) fn checksum(&self) -> u64 {
        let original = self.bytes[self.content().len()..].first_chunk();
        original.map_or_else(|| xxh3_64(&self.bytes), |sum| u64::from_le_bytes(*sum))
    }

    pub(crate) fn entries(&self) -> Entries<'_> {
        let bytes = self.content();
        let sealed = Some(&self.bytes);
        Entries { bytes, sealed, at: HEADER_BYTES, base: self.base, position: 0 }
    }
}

/// An entry inside a block, whose names and values are not decoded yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RawEntry<'a> {
    pub(crate) id: EntryId,
    /// The entry's position in the block, from 0; deleted entries count.
    pub(crate) position: u16,
    pub(crate) texts_count: usize,
    texts: &'a [u8],
    /// The block, if it is sealed.
    sealed: Option<&'a Bytes>,
}

impl RawEntry<'_> {
    /// Whether the entry's fields were overwritten, after it was deleted.
    pub(crate) fn is_blank(&self) -> bool {
        self.texts_count == 0 && !self.texts.is_empty()
    }

    /// The entry's field names and values: a slice of a sealed block, or a copy from an open one.
    pub(crate) fn texts(&self) -> Texts {
        let encoded = match self.sealed {
            // Only a forged backup has a live entry that is blank.
            _ if self.is_blank() => Bytes::new(),
            Some(block) => block.slice_ref(self.texts),
            None => Bytes::copy_from_slice(self.texts),
        };
        Texts::of_encoded(self.texts_count, encoded)
    }

    /// The value of the entry's first field with this name.
    pub(crate) fn value(&self, name: &[u8]) -> Option<&[u8]> {
        value_of(self.texts, name)
    }

    /// The entry's size in a RESP2 reply.
    pub(crate) fn resp_bytes(&self) -> u64 {
        let lengths = each_text(self.texts).map(|text| text.len() as u64);
        resp_size::entry(self.id, self.texts_count as u64, lengths)
    }
}

/// The entries of a block in order, deleted ones included. Ends early if the block is damaged.
#[derive(Clone, Debug)]
pub(crate) struct Entries<'a> {
    bytes: &'a [u8],
    /// `bytes` as a shared buffer, if the block is sealed.
    sealed: Option<&'a Bytes>,
    at: usize,
    base: EntryId,
    position: u16,
}

impl<'a> Iterator for Entries<'a> {
    type Item = RawEntry<'a>;

    #[inline]
    fn next(&mut self) -> Option<RawEntry<'a>> {
        steps::count();
        let (length, used) = read_number(self.bytes.get(self.at..)?)?;
        let start = self.at + used;
        let end = start.checked_add(usize::try_from(length).ok()?)?;
        let mut rest = self.bytes.get(start..end)?;
        let mut number = || {
            let (value, used) = read_number(rest)?;
            rest = &rest[used..];
            Some(value)
        };
        let ms = number()?;
        let seq = number()?;
        let texts_count = number()?;
        let base_seq = if ms == 0 { self.base.seq } else { 0 };
        let entry = RawEntry {
            id: EntryId { ms: self.base.ms.checked_add(ms)?, seq: base_seq.checked_add(seq)? },
            position: self.position,
            texts_count: usize::try_from(texts_count).ok()?,
            texts: rest,
            sealed: self.sealed,
        };
        self.at = end;
        self.position = self.position.checked_add(1)?;
        Some(entry)
    }
}

/// The initial capacity of `Search::seen`: enough for a block of 4,096 bytes with entries of 100 bytes.
const SEEN_AHEAD: usize = 40;

/// Finds entries of one block. However many are searched for, each entry is decoded only once.
#[derive(Clone, Debug, Default)]
pub(crate) struct Search {
    /// The entries decoded so far, by position.
    seen: Vec<Seen>,
}

#[derive(Clone, Debug)]
struct Seen {
    id: EntryId,
    texts_count: usize,
    texts: Range<usize>,
}

impl Search {
    /// The entry with this id, deleted or not. `entries` must be all entries of the same block each
    /// time.
    pub(crate) fn find<'a>(&mut self, entries: Entries<'a>, id: EntryId) -> Option<RawEntry<'a>> {
        let Entries { bytes, sealed, .. } = entries;
        if self.seen.is_empty() {
            self.seen.reserve(SEEN_AHEAD);
        }
        let mut rest = match self.seen.last() {
            Some(last) => {
                let position = u16::try_from(self.seen.len()).ok()?;
                Entries { at: last.texts.end, position, ..entries }
            }
            None => entries,
        };
        while self.seen.last().is_none_or(|last| last.id < id)
            && let Some(entry) = rest.next()
        {
            let texts = rest.at - entry.texts.len()..rest.at;
            self.seen.push(Seen { id: entry.id, texts_count: entry.texts_count, texts });
            if entry.id == id {
                return Some(entry);
            }
        }
        let at = self.seen.binary_search_by(|seen| seen.id.cmp(&id)).ok()?;
        let Seen { texts_count, texts, .. } = self.seen.get(at)?;
        let position = u16::try_from(at).ok()?;
        let texts = bytes.get(texts.clone())?;
        Some(RawEntry { id, position, texts_count: *texts_count, texts, sealed })
    }
}

fn texts_are_whole(raw: &[u8], count: usize) -> bool {
    let mut found = 0;
    let mut bytes = 0;
    for text in each_text(raw) {
        found += 1;
        bytes += text.len() + number_len(text.len() as u64);
    }
    found == count && bytes == raw.len()
}

/// A block to which entries are still appended: space for the header, then the entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OpenBlock {
    buffer: Vec<u8>,
    entries: u16,
    base: EntryId,
    last: EntryId,
}

impl OpenBlock {
    /// An empty block, whose first entry will have the id `base`. Preallocates about `last_bytes`, the size of
    /// the previous block, so that the buffer is seldom copied as it grows.
    pub(crate) fn after(last_bytes: usize, base: EntryId) -> Self {
        let room = (last_bytes + last_bytes / 64).clamp(HEADER_BYTES, ROOM_BYTES_MAX);
        let mut buffer = Vec::with_capacity(room);
        buffer.resize(HEADER_BYTES, 0);
        buffer[0] = Form::Whole as u8;
        Self { buffer, entries: 0, base, last: base }
    }

    /// Reopens a block, to append to it again.
    pub(crate) fn reopen(block: &Block) -> Self {
        let mut buffer = block.content().to_vec();
        buffer[0] = buffer[0].min(Form::WithBlanks as u8);
        Self { buffer, entries: block.entries, base: block.base, last: block.last }
    }

    /// Appends an entry. Its id must be above the last one.
    pub(crate) fn push(&mut self, id: EntryId, fields: &Texts<impl AsRef<[u8]>>) {
        debug_assert!(self.entries == 0 || id > self.last, "ids ascend");
        let ms = id.ms - self.base.ms;
        let seq = if ms == 0 { id.seq - self.base.seq } else { id.seq };
        let numbers = number_len(ms) + number_len(seq) + number_len(fields.count() as u64);
        let length = numbers + fields.encoded_bytes();
        self.buffer.reserve(length + number_len(length as u64));
        self.buffer.put_size(length);
        self.buffer.put_number(ms);
        self.buffer.put_number(seq);
        self.buffer.put_texts(fields);
        self.entries += 1;
        self.last = id;
    }

    pub(crate) fn base(&self) -> EntryId {
        self.base
    }

    pub(crate) fn last(&self) -> EntryId {
        self.last
    }

    pub(crate) fn entries_count(&self) -> u16 {
        self.entries
    }

    pub(crate) fn bytes_count(&self) -> usize {
        self.buffer.len()
    }

    /// The memory that the block takes, with its room for more entries.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.buffer.capacity()
    }

    pub(crate) fn entries(&self) -> Entries<'_> {
        Entries {
            bytes: &self.buffer,
            sealed: None,
            at: HEADER_BYTES,
            base: self.base,
            position: 0,
        }
    }

    /// The encoded entries, for the hash of the state.
    pub(crate) fn content(&self) -> &[u8] {
        &self.buffer[HEADER_BYTES..]
    }

    /// Whether these fields have the names of the first entry, in the same order.
    pub(crate) fn has_names(&self, fields: &Texts<impl AsRef<[u8]>>) -> bool {
        self.entries().next().is_some_and(|first| {
            first.texts_count == fields.count()
                && each_text(first.texts).step_by(2).eq(fields.names())
        })
    }

    /// Writes the header and makes the block immutable.
    pub(crate) fn seal(mut self) -> Block {
        self.write_header();
        // Shrinking may copy the block. That is not worth the little room which `after` adds.
        if self.buffer.capacity() > self.buffer.len() + self.buffer.len() / 32 {
            self.buffer.shrink_to_fit();
        }
        let Self { buffer, entries, base, last } = self;
        Block { bytes: Bytes::from(buffer), entries, base, last }
    }

    /// The bytes that sealing the block would give. The block stays open.
    pub(crate) fn snapshot(&mut self) -> Bytes {
        self.write_header();
        Bytes::copy_from_slice(&self.buffer)
    }

    fn write_header(&mut self) {
        let header = &mut self.buffer[..HEADER_BYTES];
        header[1..3].copy_from_slice(&self.entries.to_le_bytes());
        header[3..11].copy_from_slice(&self.base.ms.to_le_bytes());
        header[11..19].copy_from_slice(&self.base.seq.to_le_bytes());
        header[19..27].copy_from_slice(&self.last.ms.to_le_bytes());
        header[27..35].copy_from_slice(&self.last.seq.to_le_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Block {
        let mut open = OpenBlock::after(0, EntryId::new(5, 1));
        open.push(EntryId::new(5, 1), &Texts::of(["item", "7"]));
        open.push(EntryId::new(5, 9), &Texts::of(["item", ""]));
        open.push(EntryId::new(700, 2), &Texts::of(["a", "b"]));
        open.seal()
    }

    #[test]
    fn a_block_as_large_as_the_last_one_is_neither_grown_nor_shrunk() {
        let seal_after = |last_bytes| {
            let mut open = OpenBlock::after(last_bytes, EntryId::new(1, 0));
            (0..3).for_each(|seq| {
                open.push(EntryId::new(1, seq), &Texts::of(["f", &"x".repeat(1000)]))
            });
            Vec::from(open.seal().bytes)
        };
        let first = seal_after(0);
        assert_eq!(first.capacity(), first.len());
        assert_eq!(seal_after(first.len()).capacity(), first.len() + first.len() / 64);
    }

    #[test]
    fn a_block_has_the_documented_bytes() {
        let mut expected = vec![1, 3, 0];
        for number in [5u64, 1, 700, 2] {
            expected.extend_from_slice(&number.to_le_bytes());
        }
        expected.extend_from_slice(b"\x0a\x00\x00\x02\x04item\x017");
        expected.extend_from_slice(b"\x09\x00\x08\x02\x04item\x00");
        expected.extend_from_slice(b"\x08\xb7\x05\x02\x02\x01a\x01b");
        assert_eq!(&sample().bytes()[..], &expected[..]);
    }

    #[test]
    fn a_block_decodes_to_the_same_entries() {
        let block = Block::decode(sample().bytes()).unwrap();
        assert_eq!(block, sample());
        let ids: Vec<EntryId> = block.entries().map(|entry| entry.id).collect();
        assert_eq!(ids, [EntryId::new(5, 1), EntryId::new(5, 9), EntryId::new(700, 2)]);
        let third = block.entries().nth(2).unwrap();
        assert_eq!(third.texts(), Texts::of(["a", "b"]));
    }

    #[test]
    fn a_truncated_or_changed_block_never_panics() {
        let bytes = sample().bytes().to_vec();
        for cut in 0..bytes.len() {
            assert!(Block::decode(&Bytes::copy_from_slice(&bytes[..cut])).is_err(), "{cut}");
        }
        for at in 0..bytes.len() {
            for flip in [1, 0x80, 0xff] {
                let mut changed = bytes.clone();
                changed[at] ^= flip;
                if let Ok(block) = Block::decode(&Bytes::from(changed)) {
                    block.entries().for_each(|entry| drop(entry.texts()));
                }
            }
        }
    }

    #[test]
    fn names_are_compared_with_the_first_entry() {
        let open = OpenBlock::reopen(&sample());
        assert!(open.has_names(&Texts::of(["item", "8"])));
        assert!(!open.has_names(&Texts::of(["items", "8"])));
        assert!(!open.has_names(&Texts::of(["item"; 4])));
    }
}
