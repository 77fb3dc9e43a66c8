//! The contents of chunks. A chunk has whole records of one kind, and no head: the manifest has the version.
//!
//! ```text
//! span      name text, value text ...                         the parts of one span
//! outline   1 key text | 2 name text, value text | 3 fingerprint [16]
//! place     fingerprint [16], chunk, offset u32, length u32, crc32c of the span u32
//! chunk     SHA-256 [32], writer u64
//! ```
//! Numbers are little-endian. A text is its length as u32 and its bytes.

use std::ops::Range;

use base::Fields;
use bytes::{BufMut, Bytes};
use streams::restore::{Fingerprint, Item};

use crate::chunk::ChunkId;

/// Where a span is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) chunk: ChunkId,
    pub(crate) offset: u32,
    pub(crate) length: u32,
    pub(crate) crc: u32,
}

impl Place {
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

pub(crate) fn read_span(content: &Bytes) -> Result<Vec<(Bytes, Bytes)>, ()> {
    read_all(content, |from| Ok((text(content, from)?, text(content, from)?)))
}

/// Of a span, only the fingerprint is written.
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

pub(crate) fn read_outline(content: &Bytes) -> Result<Vec<Item>, ()> {
    read_all(content, |from| match from.u8()? {
        1 => Ok(Item::Key(text(content, from)?)),
        2 => Ok(Item::Part(text(content, from)?, text(content, from)?)),
        3 => Ok(Item::Span(Fingerprint(from.array()?), Vec::new())),
        _ => Err(()),
    })
}

pub(crate) fn put_place(out: &mut Vec<u8>, fingerprint: Fingerprint, place: &Place) {
    out.put_slice(&fingerprint.0);
    place.chunk.put(out);
    [place.offset, place.length, place.crc].into_iter().for_each(|number| out.put_u32_le(number));
}

pub(crate) fn read_places(content: &Bytes) -> Result<Vec<(Fingerprint, Place)>, ()> {
    read_all(content, |from| {
        let fingerprint = Fingerprint(from.array()?);
        let chunk = ChunkId::read(from)?;
        Ok((
            fingerprint,
            Place { chunk, offset: from.u32()?, length: from.u32()?, crc: from.u32()? },
        ))
    })
}

/// Reads records up to the end.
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
