//! Reads a journal's files: headers, batches and synced positions. The callers decide what is
//! damage. Writes nothing.

use std::path::{Path, PathBuf};

use base::{Access, Disk};

use crate::error::{Damage, DiskError, IoContext, OpenError};
use crate::format::{
    ALIGN, BATCH_HEADER_BYTES, BATCH_MAGIC, BatchHead, FormatError, SEGMENT_HEADER_BYTES, Seed,
    SegmentHead, get_batch_body, get_batch_head, get_segment_head, segment_head_length,
};
use crate::segment::{file_name, file_number};
use crate::types::Position;

/// The numbers of the segment files in `dir`, sorted; empty if the directory doesn't exist.
pub(crate) fn numbers(disk: &dyn Disk, dir: &Path) -> Result<Vec<u64>, DiskError> {
    let mut numbers: Vec<u64> = Vec::new();
    if disk.exists(dir) {
        let names = disk.list(dir).doing("listing", dir)?;
        numbers = names.iter().filter_map(|name| file_number(name)).collect();
    }
    numbers.sort_unstable();
    Ok(numbers)
}

/// The error for invalid bytes in a file.
pub(crate) fn open_error(file: &Path, offset: u64, error: FormatError) -> OpenError {
    match error {
        FormatError::Newer(version) => OpenError::Newer { file: file.to_owned(), version },
        FormatError::Invalid(what) => Damage::new(file, offset, what).into(),
    }
}

/// The smallest unit that a disk fails to read.
const SECTOR_BYTES: usize = 4096;

/// Reads segment files one by one.
pub(crate) struct SegmentFiles<'a> {
    disk: &'a dyn Disk,
    dir: &'a Path,
    /// Whether unreadable sectors are read as zeros instead of failing the read.
    is_lenient: bool,
    /// The segment that was read last.
    pub(crate) bytes: Vec<u8>,
}

impl<'a> SegmentFiles<'a> {
    pub(crate) fn new(disk: &'a dyn Disk, dir: &'a Path) -> Self {
        Self { disk, dir, is_lenient: false, bytes: Vec::new() }
    }

    /// For repairs: an unreadable sector is read as zeros and counts as damage like any other.
    pub(crate) fn lenient(disk: &'a dyn Disk, dir: &'a Path) -> Self {
        Self { is_lenient: true, ..Self::new(disk, dir) }
    }

    pub(crate) fn path(&self, number: u64) -> PathBuf {
        self.dir.join(file_name(number))
    }

    /// Reads a segment, or its first `bytes_max` bytes.
    pub(crate) fn read(&mut self, number: u64, bytes_max: u64) -> Result<(), DiskError> {
        let path = self.path(number);
        let file = self.disk.open(&path, Access::Read).doing("opening", &path)?;
        let length = file.len().doing("measuring", &path)?.min(bytes_max);
        self.bytes.resize(usize::try_from(length).expect("a segment fits into memory"), 0);
        let read = file.read_exact_at(&mut self.bytes, 0);
        if read.is_ok() || !self.is_lenient {
            return read.doing("reading", &path);
        }
        for (at, sector) in (0..).step_by(SECTOR_BYTES).zip(self.bytes.chunks_mut(SECTOR_BYTES)) {
            if file.read_exact_at(sector, at).is_err() {
                sector.fill(0);
            }
        }
        Ok(())
    }

    /// Reads a segment's header and returns it with the offset of the first batch.
    pub(crate) fn head(&mut self, number: u64) -> Result<(SegmentHead, u64), OpenError> {
        self.read(number, SEGMENT_HEADER_BYTES as u64)?;
        let length = segment_head_length(&self.bytes);
        self.read(number, length)?;
        let path = self.path(number);
        let read = get_segment_head(&self.bytes);
        let (head, start) = read.map_err(|error| open_error(&path, 0, error))?;
        if head.number != number || head.oldest > number || head.oldest == 0 {
            let what = format!("its header is that of segment {}", head.number);
            return Err(Damage::new(&path, 0, what).into());
        }
        Ok((head, start))
    }
}

/// The valid batch at `offset`: its header, its records and the offset of the next one.
pub(crate) fn batch_at(bytes: &[u8], seed: Seed, offset: u64) -> Option<(BatchHead, &[u8], u64)> {
    let from = bytes.get(usize::try_from(offset).ok()?..)?;
    let head = get_batch_head(from, seed, offset)?;
    let body = get_batch_body(from, head, seed, offset)?;
    Some((head, body, offset + (BATCH_HEADER_BYTES + body.len()) as u64))
}

/// The end of the run of valid batches from `start`.
pub(crate) fn last_whole(bytes: &[u8], seed: Seed, start: u64) -> u64 {
    let mut offset = start;
    while let Some((_, _, next)) = batch_at(bytes, seed, offset) {
        offset = next;
    }
    offset
}

/// The highest synced position stated by any batch header from `start` on, even if the batch's
/// records are damaged.
pub(crate) fn highest_synced(bytes: &[u8], seed: Seed, start: u64) -> Position {
    let mut highest = Position::default();
    let mut offset = start;
    while let Some(from) = usize::try_from(offset).ok().and_then(|at| bytes.get(at..)) {
        if from.len() < BATCH_HEADER_BYTES {
            break;
        }
        let head = from.starts_with(&BATCH_MAGIC).then(|| get_batch_head(from, seed, offset));
        match head.flatten() {
            Some(head) => {
                highest = highest.max(head.synced);
                // Don't skip the records: their length may be wrong, and another header may follow
                // inside.
                offset += BATCH_HEADER_BYTES as u64;
            }
            None => offset += ALIGN as u64,
        }
    }
    highest
}

/// The offset of the next valid batch after `offset`.
pub(crate) fn next_whole(bytes: &[u8], seed: Seed, offset: u64) -> Option<u64> {
    let first = offset.next_multiple_of(ALIGN as u64);
    let mut offsets = (first..bytes.len() as u64).step_by(ALIGN);
    offsets.find(|offset| *offset > first && batch_at(bytes, seed, *offset).is_some())
}
