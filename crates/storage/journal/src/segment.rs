//! One segment file, and the table of segments in use. Knows which bytes are written and synced,
//! not what they mean.

use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use base::{Access, Disk, DiskFile};

use crate::error::{DiskError, IoContext};
use crate::format::{Seed, SegmentHead, put_segment_head};
use crate::limits::{FILL_BYTES, LARGE_BATCH_BYTES};
use crate::options::Options;
use crate::types::Position;

/// The temporary name of a new segment's file.
const UNNAMED: &str = "segment.new";
const PREFIX: &str = "segment-";
/// Zeros to write ahead. Large writes matter: the page cache keeps a file in pieces as large as its
/// writes were, and small pieces slow down every later write and sync of the recycled file.
static ZEROS: [u8; 256 * 1024] = [0; 256 * 1024];

/// The name of a segment's file.
pub(crate) fn file_name(number: u64) -> String {
    format!("{PREFIX}{number:012}")
}

/// The number in a segment's file name.
pub(crate) fn file_number(name: &str) -> Option<u64> {
    let digits = name.strip_prefix(PREFIX)?;
    let number = digits.parse().ok()?;
    (file_name(number) == name).then_some(number)
}

/// An open segment file.
pub(crate) struct Segment {
    pub(crate) number: u64,
    pub(crate) path: PathBuf,
    pub(crate) file: Arc<dyn DiskFile>,
    /// The file's length.
    pub(crate) bytes: AtomicU64,
}

impl Segment {
    pub(crate) fn open(disk: &dyn Disk, dir: &Path, number: u64) -> Result<Self, DiskError> {
        let path = dir.join(file_name(number));
        let file = disk.open(&path, Access::Write).doing("opening", &path)?;
        let bytes = AtomicU64::new(file.len().doing("measuring", &path)?);
        Ok(Self { number, path, file, bytes })
    }
}

/// The segments in use, and the position of each batch.
#[derive(Default)]
pub(crate) struct Segments {
    pub(crate) live: BTreeMap<u64, Arc<Segment>>,
    /// The number of the first batch in `positions`.
    first_batch: u64,
    positions: VecDeque<Position>,
    /// Bytes of recycled files kept for reuse.
    pub(crate) spare_bytes: u64,
    /// Whether a retired segment is still on disk.
    pub(crate) has_retired: bool,
}

impl Segments {
    pub(crate) fn new(live: BTreeMap<u64, Arc<Segment>>, positions: VecDeque<Position>) -> Self {
        Self { live, first_batch: 0, positions, spare_bytes: 0, has_retired: false }
    }

    /// The number of the next batch.
    pub(crate) fn next_batch(&self) -> u64 {
        self.first_batch + self.positions.len() as u64
    }

    /// Records the position of the next batch.
    pub(crate) fn push(&mut self, position: Position) {
        self.positions.push_back(position);
    }

    /// The position of a batch that is written and not recycled.
    pub(crate) fn batch_position(&self, batch: u64) -> Position {
        let at = usize::try_from(batch - self.first_batch).expect("positions are in memory");
        self.positions[at]
    }

    /// The position of a batch, if it is written.
    pub(crate) fn try_batch_position(&self, batch: u64) -> Option<Position> {
        let at = usize::try_from(batch.checked_sub(self.first_batch)?).ok()?;
        self.positions.get(at).copied()
    }

    /// The number of the oldest segment that, together with all newer ones, takes at most `bytes`;
    /// `u64::MAX` if the newest segment alone is larger.
    pub(crate) fn newest_within(&self, bytes: u64) -> u64 {
        let mut sum = 0;
        let mut oldest = u64::MAX;
        for (number, segment) in self.live.iter().rev() {
            sum += segment.bytes.load(Ordering::Relaxed);
            if sum > bytes {
                break;
            }
            oldest = *number;
        }
        oldest
    }

    /// Removes and returns the segments below `oldest`.
    pub(crate) fn reclaim(&mut self, oldest: u64) -> Vec<Arc<Segment>> {
        while self.positions.front().is_some_and(|position| position.segment < oldest) {
            self.positions.pop_front();
            self.first_batch += 1;
        }
        let kept = self.live.split_off(&oldest);
        std::mem::replace(&mut self.live, kept).into_values().collect()
    }

    /// Bytes of a segment and all later ones.
    pub(crate) fn bytes_from(&self, segment: u64) -> u64 {
        self.live.range(segment..).map(|(_, file)| file.bytes.load(Ordering::Relaxed)).sum()
    }
}

/// The segment being written.
pub(crate) struct ActiveSegment {
    pub(crate) segment: Arc<Segment>,
    pub(crate) seed: Seed,
    /// Offset of the next batch.
    pub(crate) offset: u64,
    /// Offset of the first batch.
    pub(crate) start: u64,
    /// Length of the file, which is filled with zeros after the last batch.
    filled: u64,
    /// Whether anything was written since the last sync.
    dirty: bool,
    /// The exponential moving average of the sizes of the written batches.
    batch_bytes: usize,
}

impl ActiveSegment {
    /// Creates the file for a segment, or reuses `spare`. The file has no segment name and isn't
    /// synced until [`ActiveSegment::publish`].
    pub(crate) fn prepare(
        disk: &dyn Disk,
        dir: &Path,
        head: &SegmentHead,
        spare: Option<Arc<Segment>>,
    ) -> Result<Self, DiskError> {
        let (path, file) = match spare {
            Some(spare) => (spare.path.clone(), Arc::clone(&spare.file)),
            None => {
                let path = dir.join(UNNAMED);
                let file = disk.open(&path, Access::Create).doing("creating", &path)?;
                file.set_len(0).doing("emptying", &path)?;
                (path, file)
            }
        };
        let bytes = put_segment_head(head);
        file.write_at(&bytes, 0).doing("writing to", &path)?;
        let start = bytes.len() as u64;
        let filled = file.len().doing("measuring", &path)?;
        let number = head.number;
        let segment = Segment { number, path, file, bytes: AtomicU64::new(filled) };
        Ok(Self {
            segment: Arc::new(segment),
            seed: Seed::new(head.number, head.salt),
            offset: start,
            start,
            filled,
            dirty: true,
            batch_bytes: 0,
        })
    }

    /// Syncs the file, then gives it its name durably.
    pub(crate) fn publish(&mut self, disk: &dyn Disk, dir: &Path) -> Result<(), DiskError> {
        self.sync()?;
        let path = dir.join(file_name(self.segment.number));
        disk.rename(&self.segment.path, &path).doing("renaming", &self.segment.path)?;
        disk.sync_dir(dir).syncing(dir)?;
        let bytes = AtomicU64::new(self.filled);
        let file = Arc::clone(&self.segment.file);
        self.segment = Arc::new(Segment { number: self.segment.number, path, file, bytes });
        Ok(())
    }

    /// The position of the next batch.
    pub(crate) fn position(&self) -> Position {
        Position { segment: self.segment.number, offset: self.offset }
    }

    /// Writes a sealed batch at [`ActiveSegment::position`].
    pub(crate) fn write(&mut self, batch: &[u8]) -> Result<(), DiskError> {
        self.dirty = true;
        self.segment.file.write_at(batch, self.offset).doing("writing to", &self.segment.path)?;
        self.offset += batch.len() as u64;
        self.batch_bytes = (3 * self.batch_bytes + batch.len()) / 4;
        if self.offset > self.filled {
            self.filled = self.offset;
            self.segment.bytes.store(self.filled, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Makes everything written durable.
    pub(crate) fn sync(&mut self) -> Result<(), DiskError> {
        if self.dirty {
            self.segment.file.sync().syncing(&self.segment.path)?;
            self.dirty = false;
        }
        Ok(())
    }

    /// Writes zeros ahead of the batches, so that a sync of a batch needn't also make a new file
    /// length durable. That batch's sync covers the zeros, too. False if the disk is full, which is
    /// no error: the zeros only save time.
    ///
    /// It writes more zeros before the last ones are used up, and how long before differs from node
    /// to node. The journals of a cluster grow alike, and would otherwise all pause at once.
    pub(crate) fn fill_ahead(&mut self, options: &Options) -> Result<bool, DiskError> {
        let segment_bytes = options.segment_bytes;
        let slice = FILL_BYTES.min(segment_bytes / 4);
        let margin = slice / 2 + options.salt % slice;
        let has_enough = self.filled >= segment_bytes || self.offset + margin < self.filled;
        if has_enough || self.batch_bytes >= LARGE_BATCH_BYTES {
            return Ok(true);
        }
        let mut has_room = true;
        let end = (self.filled + slice).min(segment_bytes);
        while self.filled < end {
            let length = (end - self.filled).min(ZEROS.len() as u64);
            let zeros = &ZEROS[..usize::try_from(length).expect("at most the length of ZEROS")];
            let written = self.segment.file.write_at(zeros, self.filled);
            match written.doing("writing to", &self.segment.path) {
                Err(error) if error.is_full() => {
                    has_room = false;
                    break;
                }
                written => written?,
            }
            self.filled += length;
        }
        self.segment.bytes.store(self.filled, Ordering::Relaxed);
        self.dirty = true;
        Ok(has_room)
    }
}

#[cfg(test)]
mod tests {
    use base::SimDisk;

    use super::*;
    use crate::format::ShardStates;

    fn new_segment(salt: u64) -> ActiveSegment {
        let disk = SimDisk::new(1);
        let dir = Path::new("/journal");
        disk.create_dir_all(dir).unwrap();
        let head =
            SegmentHead { number: 1, salt, previous_end: 0, oldest: 1, shards: ShardStates::new() };
        ActiveSegment::prepare(&disk, dir, &head, None).unwrap()
    }

    /// The batches after which a segment gets more zeros.
    fn filled_after(salt: u64) -> Vec<usize> {
        let options = Options { segment_bytes: 400_000, salt, ..Options::default() };
        let mut active = new_segment(salt);
        active.fill_ahead(&options).unwrap();
        let fills = |_: &usize| {
            let before = active.filled;
            active.write(&[1; 1000]).unwrap();
            assert_eq!(active.filled, before, "a batch has outrun the zeros");
            active.fill_ahead(&options).unwrap();
            active.filled > before
        };
        (0..390).filter(fills).collect()
    }

    #[test]
    fn large_batches_are_written_once_and_small_ones_get_their_zeros_again() {
        let mut active = new_segment(0);
        let mut zeros_after = |bytes: usize| {
            active.write(&vec![1; bytes]).unwrap();
            active.fill_ahead(&Options::default()).unwrap();
            active.filled - active.offset
        };
        assert_eq!([600_000; 3].map(&mut zeros_after), [0; 3]);
        assert!([1000; 5].map(&mut zeros_after)[4] > 0);
    }

    #[test]
    fn journals_with_the_same_batches_write_their_zeros_at_different_times() {
        let one = filled_after(10_000);
        let other = filled_after(70_000);
        assert_eq!((one.len(), other.len()), (3, 3));
        assert!(one.iter().all(|batch| !other.contains(batch)), "{one:?} {other:?}");
    }
}
