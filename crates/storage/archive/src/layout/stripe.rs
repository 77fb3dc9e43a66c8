//! A stripe: parts of one series, as frames and a table. A file is a sequence of stripes.
//!
//! ```text
//! frame      1 | bytes of the content u32 | the content, compressed by zstd | checksum
//! content    (length u32 | value) ...
//! table      1 | series | numbers | count u32 | (bytes of a frame u32 | its parts u32) ... | checksum
//! checksum   crc32c u32 of: file id | offset in the file u64 | all before it
//! ```

use std::ops::Range;

use base::Fields;
use base::sum::{crc32c, crc32c_append};
use bytes::{BufMut, Bytes};
use store::limits::PART_VALUE_BYTES_MAX;
use zstd::bulk::Decompressor;

use super::{
    FileId, Malformed, VERSION, check_end, put_count, put_numbers, read_numbers, versioned,
};
use crate::compressor::Compressor;
use crate::numbers::Numbers;
use crate::series::Series;

/// The largest uncompressed size that a frame may declare: the largest part, plus room for the parts before it
/// in the frame.
const CONTENT_BYTES_MAX: usize = PART_VALUE_BYTES_MAX + (1 << 20);

/// Where a frame or a table begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct FileOffset {
    pub(crate) file: FileId,
    pub(crate) offset: u64,
}

impl FileOffset {
    fn checksum(self, bytes: &[u8]) -> [u8; 4] {
        let mut place = Vec::new();
        self.file.put(&mut place);
        place.put_u64_le(self.offset);
        crc32c_append(crc32c(&place), bytes).to_le_bytes()
    }

    /// Appends the checksum to `bytes`, which are to be written at this place.
    fn seal(self, mut bytes: Vec<u8>) -> Vec<u8> {
        let checksum = self.checksum(&bytes);
        bytes.put_slice(&checksum);
        bytes
    }

    /// Verifies the checksum of a frame or table read from this place. Returns the bytes without it.
    pub(crate) fn verify(self, bytes: &[u8]) -> Result<&[u8], Malformed> {
        let (body, checksum) = bytes.split_last_chunk().ok_or(Malformed::Length)?;
        if *checksum == self.checksum(body) { Ok(body) } else { Err(Malformed::Checksum) }
    }
}

/// Adds a value to the content of a frame.
pub(crate) fn put_value(content: &mut Vec<u8>, value: &[u8]) {
    put_count(content, value.len());
    content.put_slice(value);
}

/// A copy of the value at a position: a slice would keep the whole content in memory.
pub(crate) fn value_at(content: &[u8], position: u64) -> Result<Bytes, Malformed> {
    let mut fields = Fields::new(content, Malformed::PartMissing);
    for _ in 0..position {
        fields.bytes()?;
    }
    fields.bytes().map(Bytes::copy_from_slice)
}

/// Appends a frame to `out`, whose end is at `place`. Returns the size of the frame.
pub(crate) fn put_frame(
    out: &mut Vec<u8>,
    place: FileOffset,
    content: &[u8],
    compressor: &mut Compressor,
) -> usize {
    let start = out.len();
    out.push(VERSION);
    put_count(out, content.len());
    compressor.compress(content, out);
    let checksum = place.checksum(&out[start..]);
    out.put_slice(&checksum);
    out.len() - start
}

/// The content of a frame.
pub(crate) fn decode_frame(
    place: FileOffset,
    frame: &[u8],
    zstd: &mut Decompressor<'_>,
) -> Result<Vec<u8>, Malformed> {
    let mut fields = versioned(place.verify(frame)?)?;
    let bytes = fields.u32()? as usize;
    if bytes > CONTENT_BYTES_MAX {
        return Err(Malformed::Length);
    }
    let content = zstd.decompress(fields.rest(), bytes).map_err(|_| Malformed::Compression)?;
    if content.len() == bytes { Ok(content) } else { Err(Malformed::Length) }
}

/// Whether the bytes begin with what looks like a frame, but was not written to this place.
pub(crate) fn begins_with_misplaced_frame(place: FileOffset, bytes: &[u8]) -> bool {
    let frame = || {
        let mut fields = versioned(bytes).ok()?;
        fields.u32().ok()?;
        let head_bytes = bytes.len() - fields.rest().len();
        let compressed_bytes = zstd::zstd_safe::find_frame_compressed_size(fields.rest()).ok()?;
        bytes.get(..head_bytes + compressed_bytes + size_of::<u32>())
    };
    frame().is_some_and(|frame| place.verify(frame).is_err())
}

/// Says which frame of a stripe has which part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Table {
    pub(crate) series: Series,
    /// All parts that were written to the stripe.
    pub(crate) numbers: Numbers,
    /// For each frame, the stripe's cumulative byte count and part count at the end of that frame.
    ends: Vec<(u32, u32)>,
}

/// One frame of a stripe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Frame {
    /// The frame's byte range, counted from the start of the stripe.
    pub(crate) bytes: Range<u64>,
    /// The positions of its parts among those of the stripe.
    pub(crate) parts: Range<u64>,
}

impl Table {
    pub(crate) fn new(series: Series) -> Self {
        Self { series, numbers: Numbers::default(), ends: Vec::new() }
    }

    /// Adds a frame; `None` if the stripe would be too long for its table.
    pub(crate) fn push(&mut self, bytes: u32, parts: u32) -> Option<()> {
        let (bytes_before, parts_before) = self.ends.last().copied().unwrap_or_default();
        self.ends.push((bytes_before.checked_add(bytes)?, parts_before.checked_add(parts)?));
        Some(())
    }

    fn frame(&self, at: usize) -> Option<Frame> {
        let (bytes_to, parts_to) = *self.ends.get(at)?;
        let (bytes_from, parts_from) = at.checked_sub(1).map_or((0, 0), |it| self.ends[it]);
        Some(Frame {
            bytes: bytes_from.into()..bytes_to.into(),
            parts: parts_from.into()..parts_to.into(),
        })
    }

    pub(crate) fn frames(&self) -> impl Iterator<Item = Frame> + '_ {
        (0..self.ends.len()).filter_map(|at| self.frame(at))
    }

    /// The frame that has a part, and the part's position in it.
    pub(crate) fn find(&self, number: u64) -> Option<(Frame, u64)> {
        let position = self.numbers.position(number)?;
        let at = self.ends.partition_point(|(_, parts)| u64::from(*parts) <= position);
        let frame = self.frame(at)?;
        let within = position - frame.parts.start;
        Some((frame, within))
    }

    /// The numbers of a frame's parts.
    pub(crate) fn numbers_in(&self, frame: &Frame) -> Numbers {
        let mut numbers = Numbers::default();
        for (position, number) in (0..frame.parts.end).zip(self.numbers.iter()) {
            if frame.parts.contains(&position) {
                numbers.insert(number..=number);
            }
        }
        numbers
    }

    pub(crate) fn encode(&self, place: FileOffset) -> Vec<u8> {
        let mut table = vec![VERSION];
        table.put_slice(&self.series.0);
        put_numbers(&mut table, &self.numbers);
        put_count(&mut table, self.ends.len());
        let mut before = (0, 0);
        for &(bytes, parts) in &self.ends {
            table.put_u32_le(bytes - before.0);
            table.put_u32_le(parts - before.1);
            before = (bytes, parts);
        }
        place.seal(table)
    }

    pub(crate) fn decode(place: FileOffset, bytes: &[u8]) -> Result<Self, Malformed> {
        let mut fields = versioned(place.verify(bytes)?)?;
        let mut table = Self::new(Series(fields.array()?));
        table.numbers = read_numbers(&mut fields)?;
        for _ in 0..fields.u32()? {
            table.push(fields.u32()?, fields.u32()?).ok_or(Malformed::Length)?;
        }
        check_end(&fields)?;
        table.ends.shrink_to_fit();
        let parts = table.ends.last().map_or(0, |(_, parts)| u64::from(*parts));
        if parts == table.numbers.count() { Ok(table) } else { Err(Malformed::Length) }
    }
}
