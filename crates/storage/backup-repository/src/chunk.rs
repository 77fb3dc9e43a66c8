//! Names the chunks, the objects that hold a backup's data, and decides where data is cut into chunks.

use std::fmt;

use base::Fields;
use bytes::BufMut;
use sha2::{Digest, Sha256};

pub(crate) const CHUNKS: &str = "chunks";

pub(crate) type Sum = [u8; 32];

pub(crate) fn sum_of(content: &[u8]) -> Sum {
    Sha256::digest(content).into()
}

/// The name of a chunk of backup data. Only one backup ever writes a given name, so a deleted name is
/// never reused, and a delayed delete request can't remove another chunk.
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

    /// The name of the chunk's object within the folder [`CHUNKS`].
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

/// The sizes for content-defined chunking of one kind of data. The content decides where a chunk ends,
/// so the chunks after a changed record stay the same as in the previous backup.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cuts {
    bytes_min: usize,
    /// The mean number of bytes by which a chunk exceeds `bytes_min`.
    bytes_mean: u64,
    bytes_max: usize,
}

impl Cuts {
    /// The chunk sizes for spans, the bulk data of a backup. They are large, because each object costs a
    /// request, and a line in each listing.
    pub(crate) const SPANS: Self =
        Self { bytes_min: 2 << 20, bytes_mean: 2 << 20, bytes_max: 8 << 20 };

    /// The chunk sizes for records such as those of a shard's outline, which lists its keys. They are
    /// small, because one changed key causes a whole chunk to be uploaded again.
    pub(crate) const RECORDS: Self =
        Self { bytes_min: 16 << 10, bytes_mean: 64 << 10, bytes_max: 512 << 10 };

    /// Whether a chunk of `chunk_bytes` should be cut after a record that has this size and CRC-32C.
    pub(crate) fn ends(self, chunk_bytes: usize, record_bytes: usize, crc: u32) -> bool {
        // The checksums of similar records differ in a regular way, which the product hides.
        let hash = u64::from(crc).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        let is_chosen = hash % self.bytes_mean < record_bytes as u64;
        chunk_bytes >= self.bytes_max || (chunk_bytes >= self.bytes_min && is_chosen)
    }
}
