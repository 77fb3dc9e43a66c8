//! The bytes of the archive's files, and of its records in the store. No I/O. Numbers are
//! little-endian.
//!
//! ```text
//! numbers   count u32 | (first u64 | last u64) ...      ascending ranges
//! file id   shard u16 | random u64
//! ```

pub(crate) mod records;
pub(crate) mod stripe;

#[cfg(test)]
mod tests;

use std::fmt;

use base::{Fields, ShardId};
use bytes::BufMut;

use crate::numbers::Numbers;

/// The first byte of each frame, table and record.
const VERSION: u8 = 1;

/// Why a stored frame, table or record is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Malformed {
    #[error("it fails its checksum")]
    Checksum,
    #[error("it has an unknown version")]
    Version,
    #[error("it has the wrong length")]
    Length,
    #[error("its numbers are out of order")]
    Order,
    #[error("it can't be decompressed")]
    Compression,
    #[error("it lacks a part that the store lists")]
    PartMissing,
}

/// Names a file. No name is used twice, so a file of another time or node is never taken for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct FileId {
    /// The shard that wrote the file. After a split, others may list it.
    pub(crate) shard: ShardId,
    pub(crate) random: u64,
}

impl FileId {
    /// The file with this name; `None` if the archive gives no file such a name.
    pub(crate) fn of_name(name: &str) -> Option<Self> {
        let (shard, random) = name.split_once('-')?;
        let shard = ShardId(shard.parse().ok()?);
        let file = Self { shard, random: u64::from_str_radix(random, 16).ok()? };
        (file.to_string() == name).then_some(file)
    }

    fn put(self, out: &mut Vec<u8>) {
        out.put_u16_le(self.shard.0);
        out.put_u64_le(self.random);
    }

    fn read(fields: &mut Fields<'_, Malformed>) -> Result<Self, Malformed> {
        Ok(Self { shard: ShardId(fields.u16()?), random: fields.u64()? })
    }
}

impl fmt::Display for FileId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:016x}", self.shard.0, self.random)
    }
}

/// Checks the version byte, and returns a reader of the fields after it.
fn versioned(bytes: &[u8]) -> Result<Fields<'_, Malformed>, Malformed> {
    let mut fields = Fields::new(bytes, Malformed::Length);
    if fields.u8()? == VERSION { Ok(fields) } else { Err(Malformed::Version) }
}

fn check_end(fields: &Fields<'_, Malformed>) -> Result<(), Malformed> {
    if fields.rest().is_empty() { Ok(()) } else { Err(Malformed::Length) }
}

fn put_count(out: &mut Vec<u8>, count: usize) {
    out.put_u32_le(u32::try_from(count).expect("parts and stripes are far below 4 GiB"));
}

fn put_numbers(out: &mut Vec<u8>, numbers: &Numbers) {
    put_count(out, numbers.ranges().len());
    for range in numbers.ranges() {
        out.put_u64_le(*range.start());
        out.put_u64_le(*range.end());
    }
}

/// Decodes a set of numbers. An empty set is malformed.
fn read_numbers(fields: &mut Fields<'_, Malformed>) -> Result<Numbers, Malformed> {
    let mut numbers = Numbers::default();
    for _ in 0..fields.u32()? {
        let first = fields.u64()?;
        let last = fields.u64()?;
        let follows = numbers.span().is_none_or(|before| before.end().saturating_add(1) < first);
        if first > last || !follows {
            return Err(Malformed::Order);
        }
        numbers.insert(first..=last);
    }
    if numbers.is_empty() { Err(Malformed::Length) } else { Ok(numbers) }
}
