//! The names of chunks, and where chunks end.

use std::fmt;

use base::Fields;
use bytes::BufMut;
use sha2::{Digest, Sha256};

pub(crate) const CHUNKS: &str = "chunks";

pub(crate) type Sum = [u8; 32];

pub(crate) fn sum_of(content: &[u8]) -> Sum {
    Sha256::digest(content).into()
}

/// The name of a chunk. Only one backup ever writes it, so a deleted name never comes back, and a late
/// request to delete it hits nothing else.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ChunkId {
    pub(crate) sum: Sum,
    pub(crate) writer: u64,
}

impl ChunkId {
    /// The chunk with this name in [`CHUNKS`]; `None` for a foreign object.
    pub(crate) fn of_name(name: &str) -> Option<Self> {
        let (digits, writer) = name.split_once('-')?;
        let mut sum = Sum::default();
        for (at, byte) in sum.iter_mut().enumerate() {
            *byte = u8::from_str_radix(digits.get(2 * at..2 * at + 2)?, 16).ok()?;
        }
        let id = Self { sum, writer: u64::from_str_radix(writer, 16).ok()? };
        (id.to_string() == format!("{CHUNKS}/{name}")).then_some(id)
    }

    /// Its name within [`CHUNKS`].
    pub(crate) fn name(&self) -> String {
        self.to_string().split_off(CHUNKS.len() + 1)
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        out.put_slice(&self.sum);
        out.put_u64_le(self.writer);
    }

    pub(crate) fn read(from: &mut Fields<'_, ()>) -> Result<Self, ()> {
        Ok(Self { sum: from.array()?, writer: from.u64()? })
    }
}

/// The name of the object.
impl fmt::Display for ChunkId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{CHUNKS}/")?;
        self.sum.iter().try_for_each(|byte| write!(f, "{byte:02x}"))?;
        write!(f, "-{:016x}", self.writer)
    }
}

/// Where chunks of one kind end. The content decides, so the chunks behind a change are the same as
/// before it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cuts {
    bytes_min: usize,
    /// The mean distance from `bytes_min` to the end.
    bytes_mean: u64,
    bytes_max: usize,
}

impl Cuts {
    /// Large, because each object costs a request, and a line in each listing.
    pub(crate) const SPANS: Self =
        Self { bytes_min: 2 << 20, bytes_mean: 2 << 20, bytes_max: 8 << 20 };

    /// Small, because one changed key costs a whole chunk of the outline.
    pub(crate) const RECORDS: Self =
        Self { bytes_min: 16 << 10, bytes_mean: 64 << 10, bytes_max: 512 << 10 };

    /// Whether a chunk ends with a record that has this size and CRC-32C.
    pub(crate) fn ends(self, chunk_bytes: usize, record_bytes: usize, crc: u32) -> bool {
        // The checksums of similar records differ in a regular way, which the product hides.
        let hash = u64::from(crc).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        let is_chosen = hash % self.bytes_mean < record_bytes as u64;
        chunk_bytes >= self.bytes_max || (chunk_bytes >= self.bytes_min && is_chosen)
    }
}
