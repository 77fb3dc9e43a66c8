//! The primitives of every encoding: numbers, byte strings, ids.
//!
//! Numbers are LEB128. A byte string is its length as a number and its bytes. Decoding accepts any
//! input: bad bytes are a [`Fault`], and memory is never allocated ahead of the bytes that exist.

use base::EntryId;
use bytes::Bytes;

use crate::api::error::Fault;
use crate::api::number::{read_number, write_number};
use crate::api::texts::Texts;

/// Appends primitives to a buffer.
pub(crate) trait Put {
    fn put_u8(&mut self, value: u8);
    fn put_raw(&mut self, bytes: &[u8]);

    fn put_bool(&mut self, value: bool) {
        self.put_u8(u8::from(value));
    }

    fn put_number(&mut self, value: u64) {
        write_number(value, |byte| self.put_u8(byte));
    }

    /// A signed number, zigzag-encoded, so that small numbers of either sign are short.
    fn put_signed(&mut self, value: i64) {
        self.put_number(((value << 1) ^ (value >> 63)).cast_unsigned());
    }

    fn put_size(&mut self, value: usize) {
        self.put_number(value as u64);
    }

    fn put_bytes(&mut self, bytes: &[u8]) {
        self.put_size(bytes.len());
        self.put_raw(bytes);
    }

    fn put_tag(&mut self, tag: impl Into<u8>) {
        self.put_u8(tag.into());
    }

    /// A tag, and the byte strings that follow it.
    fn put_tagged(&mut self, tag: impl Into<u8>, texts: &[&Bytes]) {
        self.put_tag(tag);
        texts.iter().for_each(|text| self.put_bytes(text));
    }

    fn put_id(&mut self, id: EntryId) {
        self.put_number(id.ms);
        self.put_number(id.seq);
    }

    fn put_u64_le(&mut self, value: u64) {
        self.put_raw(&value.to_le_bytes());
    }

    /// The position of a value among all `choices`, whose order therefore never changes.
    fn put_choice<T: PartialEq>(&mut self, choices: &[T], value: &T) {
        self.put_size(choices.iter().position(|it| it == value).expect("every value is listed"));
    }

    /// A flag, and the value if there is one.
    fn put_option<T>(&mut self, value: Option<T>, put: impl FnOnce(&mut Self, T)) {
        self.put_bool(value.is_some());
        if let Some(value) = value {
            put(self, value);
        }
    }

    /// The same bytes as a list of byte strings.
    fn put_texts(&mut self, texts: &Texts<impl AsRef<[u8]>>) {
        self.put_size(texts.count());
        self.put_raw(texts.encoded());
    }

    /// The number of items, and each item.
    fn put_list<T>(&mut self, items: &[T], mut put: impl FnMut(&mut Self, &T)) {
        self.put_size(items.len());
        for item in items {
            put(self, item);
        }
    }
}

impl Put for Vec<u8> {
    #[inline]
    fn put_u8(&mut self, value: u8) {
        self.push(value);
    }

    #[inline]
    fn put_raw(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

/// Reads primitives from a shared buffer. Byte strings are slices of it, not copies.
#[derive(Clone, Debug)]
pub(crate) struct Decoder {
    bytes: Bytes,
    at: usize,
    what: &'static str,
}

impl Decoder {
    /// Creates a decoder at the start of `bytes`. `what` names the data in faults.
    pub(crate) fn new(bytes: Bytes, what: &'static str) -> Self {
        Self { bytes, at: 0, what }
    }

    /// Decodes all of `bytes`: the version, then what `read` reads. Bytes behind that are a fault.
    pub(crate) fn decode<T>(
        bytes: &Bytes,
        what: &'static str,
        version: u8,
        read: impl FnOnce(&mut Self) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let mut reader = Self::new(bytes.clone(), what);
        reader.version(version)?;
        let value = read(&mut reader)?;
        reader.finish()?;
        Ok(value)
    }

    #[cold]
    pub(crate) fn damaged(&self, detail: &str) -> Fault {
        Fault::Damaged { what: self.what, detail: format!("{detail} at byte {}", self.at) }
    }

    pub(crate) fn u8(&mut self) -> Result<u8, Fault> {
        let byte = self.bytes.get(self.at).copied().ok_or_else(|| self.damaged("end of data"))?;
        self.at += 1;
        Ok(byte)
    }

    /// The next byte, without reading it.
    pub(crate) fn peek(&self) -> Option<u8> {
        self.bytes.get(self.at).copied()
    }

    /// Reads a tag, and fails unless it is `tag`.
    pub(crate) fn expect_tag(&mut self, tag: impl Into<u8>) -> Result<(), Fault> {
        if self.u8()? == tag.into() { Ok(()) } else { Err(self.damaged("unexpected tag")) }
    }

    pub(crate) fn bool(&mut self) -> Result<bool, Fault> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(self.damaged("flag")),
        }
    }

    fn version(&mut self, known: u8) -> Result<(), Fault> {
        if self.u8()? == known { Ok(()) } else { Err(self.damaged("unknown version")) }
    }

    pub(crate) fn number(&mut self) -> Result<u64, Fault> {
        let (value, length) = read_number(self.bytes.get(self.at..).unwrap_or_default())
            .ok_or_else(|| self.damaged("number"))?;
        self.at += length;
        Ok(value)
    }

    pub(crate) fn positive(&mut self) -> Result<u64, Fault> {
        match self.number()? {
            0 => Err(self.damaged("0 in place of a positive number")),
            number => Ok(number),
        }
    }

    pub(crate) fn signed(&mut self) -> Result<i64, Fault> {
        let value = self.number()?;
        Ok((value >> 1).cast_signed() ^ -(value & 1).cast_signed())
    }

    pub(crate) fn u32(&mut self) -> Result<u32, Fault> {
        u32::try_from(self.number()?).map_err(|_| self.damaged("number above 32 bits"))
    }

    pub(crate) fn u16(&mut self) -> Result<u16, Fault> {
        u16::try_from(self.number()?).map_err(|_| self.damaged("number above 16 bits"))
    }

    pub(crate) fn raw(&mut self, length: usize) -> Result<Bytes, Fault> {
        let start = self.at;
        self.skip(length)?;
        Ok(self.bytes.slice(start..self.at))
    }

    fn skip(&mut self, length: usize) -> Result<(), Fault> {
        let end = self.at.checked_add(length).filter(|end| *end <= self.bytes.len());
        self.at = end.ok_or_else(|| self.damaged("end of data"))?;
        Ok(())
    }

    fn size(&mut self) -> Result<usize, Fault> {
        usize::try_from(self.number()?).map_err(|_| self.damaged("length"))
    }

    pub(crate) fn u64_le(&mut self) -> Result<u64, Fault> {
        let mut array = [0; 8];
        array.copy_from_slice(&self.raw(8)?);
        Ok(u64::from_le_bytes(array))
    }

    pub(crate) fn u128_le(&mut self) -> Result<u128, Fault> {
        let mut array = [0; 16];
        array.copy_from_slice(&self.raw(16)?);
        Ok(u128::from_le_bytes(array))
    }

    pub(crate) fn bytes(&mut self) -> Result<Bytes, Fault> {
        let length = self.size()?;
        self.raw(length)
    }

    /// A byte string in memory of its own, so that keeping it doesn't keep the whole buffer.
    pub(crate) fn copied_bytes(&mut self) -> Result<Bytes, Fault> {
        Ok(Bytes::copy_from_slice(&self.bytes()?))
    }

    /// A list of byte strings, as one slice.
    pub(crate) fn texts(&mut self) -> Result<Texts, Fault> {
        let count = self.size()?;
        let start = self.at;
        for _ in 0..count {
            let length = self.size()?;
            self.skip(length)?;
        }
        Ok(Texts::of_encoded(count, self.bytes.slice(start..self.at)))
    }

    pub(crate) fn id(&mut self) -> Result<EntryId, Fault> {
        Ok(EntryId { ms: self.number()?, seq: self.number()? })
    }

    /// Reads what [`Put::put_choice`] wrote.
    pub(crate) fn choice<T: Copy>(&mut self, choices: &[T]) -> Result<T, Fault> {
        choices.get(usize::from(self.u8()?)).copied().ok_or_else(|| {
            let name = std::any::type_name::<T>()
                .trim_end_matches('>')
                .rsplit("::")
                .next()
                .unwrap_or_default();
            self.damaged(&format!("unknown {name}"))
        })
    }

    pub(crate) fn option<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, Fault>,
    ) -> Result<Option<T>, Fault> {
        if self.bool()? { read(self).map(Some) } else { Ok(None) }
    }

    /// A list whose items take at least one byte each. A damaged count therefore can't allocate
    /// more than a small multiple of the bytes that are left.
    pub(crate) fn list<T>(
        &mut self,
        mut read: impl FnMut(&mut Self) -> Result<T, Fault>,
    ) -> Result<Vec<T>, Fault> {
        const AHEAD_MAX: usize = 1024;
        let count = self.number()?;
        if count > (self.bytes.len() - self.at) as u64 {
            return Err(self.damaged("count"));
        }
        let mut items = Vec::with_capacity(AHEAD_MAX.min(count as usize));
        for _ in 0..count {
            items.push(read(self)?);
        }
        Ok(items)
    }

    /// The bytes that are not read yet.
    pub(crate) fn rest(&self) -> &[u8] {
        &self.bytes[self.at..]
    }

    /// Fails if bytes are left.
    pub(crate) fn finish(self) -> Result<(), Fault> {
        if self.at == self.bytes.len() { Ok(()) } else { Err(self.damaged("bytes left over")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_count_allocates_nothing() {
        let mut buffer = Vec::new();
        buffer.put_number(u64::MAX);
        let mut reader = Decoder::new(Bytes::from(buffer), "list");
        assert!(reader.list(Decoder::u8).is_err());
    }
}
