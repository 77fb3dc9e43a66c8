//! The contents of chunks. A chunk has whole records of one kind, and no head: the manifest has the version.
//!
//! ```text
//! span      name text, value text ...                         the parts of one span
//! outline   1 key text | 2 name text, value text | 3 fingerprint [16]
//! place     fingerprint [16], chunk, offset u32, length u32, crc32c of the span u32
//! chunk     SHA-256 [32], writer u64
//! ```
//! In a backup of version 2, these may be compressed:
//!
//! ```text
//! span      a frame of zstd, if its place has two different lengths
//! outline   4, plain length u32, a frame of zstd with the records      a whole chunk
//! places    "WEIR PLACES 2\0\0\0", each: place, plain length u32       a whole chunk
//! ```
//! Numbers are little-endian. A text is its length as u32 and its bytes.

use std::ops::Range;

use base::Fields;
use bytes::{BufMut, Bytes};
use streams::restore::{Fingerprint, Item};

use crate::chunk::ChunkId;
use crate::packing::{compress, decompress};

/// The first byte of a compressed chunk of an outline.
const PACKED_OUTLINE: u8 = 4;

/// The marker at the start of a chunk of `SpanLocation` records that include `plain_length`. A chunk without that
/// field starts with a span's fingerprint instead.
const PLAIN_LENGTHS: &[u8; 16] = b"WEIR PLACES 2\0\0\0";

/// Where a span, a block of a key's bulk data, is stored: its chunk and its position in the chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SpanLocation {
    pub(crate) chunk: ChunkId,
    pub(crate) offset: u32,
    pub(crate) length: u32,
    pub(crate) crc: u32,
    /// The length before compression. It equals `length` if the span is not compressed.
    pub(crate) plain_length: u32,
}

impl SpanLocation {
    pub(crate) fn range(&self) -> Range<u64> {
        u64::from(self.offset)..u64::from(self.offset) + u64::from(self.length)
    }
}

pub(crate) fn count(count: usize) -> u32 {
    u32::try_from(count).expect("an object is far below 4 GiB")
}

pub(crate) fn put_text(out: &mut Vec<u8>, text: &[u8]) {
    out.put_u32_le(count(text.len()));
    out.put_slice(text);
}

pub(crate) fn put_span(out: &mut Vec<u8>, parts: &[(Bytes, Bytes)]) {
    for (name, value) in parts {
        put_text(out, name);
        put_text(out, value);
    }
}

pub(crate) fn read_span(stored: Bytes, place: &SpanLocation) -> Result<Vec<(Bytes, Bytes)>, ()> {
    let is_plain = place.plain_length == place.length;
    let content = &if is_plain { stored } else { decompress(&stored, place.plain_length)? };
    read_all(content, |from| Ok((text(content, from)?, text(content, from)?)))
}

/// Encodes one item of a shard's outline: a key, a part, or a span of bulk data. Of a span, only the
/// fingerprint is written.
pub(crate) fn put_outline(out: &mut Vec<u8>, item: &Item) {
    match item {
        Item::Key(key) => {
            out.put_u8(1);
            put_text(out, key);
        }
        Item::Part(name, value) => {
            out.put_u8(2);
            put_text(out, name);
            put_text(out, value);
        }
        Item::Span(fingerprint, _) => {
            out.put_u8(3);
            out.put_slice(&fingerprint.0);
        }
    }
}

/// Compresses a chunk of a shard's outline (its list of keys), or returns it as it is if that gains
/// nothing.
pub(crate) fn pack_outline(plain: Vec<u8>) -> Vec<u8> {
    let Some(frame) = compress(&plain) else { return plain };
    [&[PACKED_OUTLINE][..], &count(plain.len()).to_le_bytes(), &frame].concat()
}

pub(crate) fn read_outline(stored: &Bytes) -> Result<Vec<Item>, ()> {
    let mut from = Fields::new(stored, ());
    let content = &match from.u8() {
        Ok(PACKED_OUTLINE) => from.u32().and_then(|length| decompress(from.rest(), length))?,
        _ => stored.clone(),
    };
    read_all(content, |from| match from.u8()? {
        1 => Ok(Item::Key(text(content, from)?)),
        2 => Ok(Item::Part(text(content, from)?, text(content, from)?)),
        3 => Ok(Item::Span(Fingerprint(from.array()?), Vec::new())),
        _ => Err(()),
    })
}

/// Appends the location of a span to a chunk that lists such locations. All calls for one chunk must
/// pass the same `has_plain_length`.
pub(crate) fn put_place(
    out: &mut Vec<u8>,
    fingerprint: Fingerprint,
    place: &SpanLocation,
    has_plain_length: bool,
) {
    if has_plain_length && out.is_empty() {
        out.put_slice(PLAIN_LENGTHS);
    }
    out.put_slice(&fingerprint.0);
    place.chunk.put(out);
    let plain_length = has_plain_length.then_some(place.plain_length);
    let numbers = [place.offset, place.length, place.crc].into_iter().chain(plain_length);
    numbers.for_each(|number| out.put_u32_le(number));
}

pub(crate) fn read_places(content: &Bytes) -> Result<Vec<(Fingerprint, SpanLocation)>, ()> {
    let with_plain_lengths = content.strip_prefix(PLAIN_LENGTHS);
    read_all(with_plain_lengths.unwrap_or(content), |from| {
        let fingerprint = Fingerprint(from.array()?);
        let chunk = ChunkId::read(from)?;
        let offset = from.u32()?;
        let length = from.u32()?;
        let crc = from.u32()?;
        let plain_length = if with_plain_lengths.is_some() { from.u32()? } else { length };
        Ok((fingerprint, SpanLocation { chunk, offset, length, crc, plain_length }))
    })
}

/// Decodes all the records in an object's content.
pub(crate) fn read_all<T>(
    content: &[u8],
    read: impl Fn(&mut Fields<'_, ()>) -> Result<T, ()>,
) -> Result<Vec<T>, ()> {
    let mut from = Fields::new(content, ());
    std::iter::from_fn(|| (!from.rest().is_empty()).then(|| read(&mut from))).collect()
}

fn text(content: &Bytes, from: &mut Fields<'_, ()>) -> Result<Bytes, ()> {
    from.bytes().map(|text| content.slice_ref(text))
}
