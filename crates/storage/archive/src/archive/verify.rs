//! Checks a stopped node's whole archive in place: every extent, table and frame, and the sums that
//! decide when a file is deleted. It changes nothing, and repairs nothing.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;
use std::path::PathBuf;

use base::ShardId;
use bytes::Bytes;
use store::Error;

use super::state::Archive;
use crate::files::about;
use crate::layout::FileId;
use crate::layout::records::Extent;
use crate::layout::stripe::{self, FileOffset};
use crate::reader::{Cause, ReadError};
use crate::series::Selection;

/// The first frame of a file is looked for in this many bytes.
const HEAD_BYTES: u64 = 1 << 20;

/// The result of [`Archive::verify`].
#[derive(Debug, Default)]
pub struct Verified {
    pub files_count: u64,
    pub extents_count: u64,
    pub bytes_on_disk: u64,
    /// Files that no checkpoint lists.
    pub strays_count: u64,
    pub damaged: Vec<DamagedFile>,
    /// Shards whose records in the store are unreadable or contradict each other.
    pub bad_records: Vec<(ShardId, Error)>,
}

/// The parts that a shard has lost in one file.
#[derive(Debug)]
pub struct DamagedFile {
    pub shard: ShardId,
    pub path: PathBuf,
    pub fault: FileFault,
    /// The first and the last key of each range of consecutive parts.
    pub parts: Vec<RangeInclusive<Bytes>>,
}

/// What is wrong with a file.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum FileFault {
    #[error("is missing")]
    Missing,
    #[error("is cut short: it has {bytes} of {written_bytes} bytes")]
    Cut { bytes: u64, written_bytes: u64 },
    #[error("has the contents of another file")]
    Foreign,
    #[error("is damaged: {0}")]
    Damaged(String),
}

/// The live bytes and the lost parts of one file, as found by checking a shard's extents.
#[derive(Default)]
struct Seen {
    live_bytes: u64,
    lost: Selection,
    /// The first extent that has lost parts, and why.
    first_loss: Option<(Extent, Cause)>,
}

impl Archive {
    /// Reads all that the shards list. `progress` gets the bytes of the parts that are checked so far,
    /// out of [`crate::Status::parts_bytes`].
    ///
    /// # Errors
    /// The operating system refused to read a file that may be intact. Damage is part of the result.
    pub fn verify(&self, mut progress: impl FnMut(u64)) -> io::Result<Verified> {
        let status = self.status();
        let mut verified = Verified {
            files_count: status.files_count,
            bytes_on_disk: status.bytes_on_disk,
            strays_count: status.strays_count,
            ..Verified::default()
        };
        let mut checked_bytes = 0;
        for shard in self.store.shards() {
            let mut files = BTreeMap::new();
            let walked = self.walk_extents(shard, &mut files, |extent| {
                verified.extents_count += 1;
                checked_bytes += extent.live_bytes();
                progress(checked_bytes);
            });
            match walked.and_then(|()| self.check_listings(shard, &files)) {
                Ok(()) => {}
                Err(Error::Io(error)) => return Err(error),
                Err(error) => verified.bad_records.push((shard, error)),
            }
            let damaged = files.into_values().filter_map(|seen| self.describe(shard, seen));
            verified.damaged.extend(damaged);
        }
        Ok(verified)
    }

    fn walk_extents(
        &self,
        shard: ShardId,
        files: &mut BTreeMap<FileId, Seen>,
        mut checked: impl FnMut(&Extent),
    ) -> Result<(), Error> {
        self.check_readable(shard)?;
        let Some(pinned) = self.pin_checkpoint(shard)? else { return Ok(()) };
        for extent in pinned.catalogue().extents(b"", b"") {
            let extent = extent?;
            let seen = files.entry(extent.file()).or_default();
            seen.live_bytes += extent.live_bytes();
            let result = self.shared.reader.check(&extent);
            checked(&extent);
            match result {
                Ok(()) => {}
                Err(ReadError::Damaged(lost, cause)) => {
                    seen.lost.insert_all(extent.series, &lost);
                    seen.first_loss.get_or_insert((extent, cause));
                }
                Err(ReadError::Refused(error)) => {
                    return Err(about(&self.shared.files.path(extent.file()), &error).into());
                }
            }
        }
        Ok(())
    }

    /// Checks that each file's listing records as many live bytes as the shard's extents have in that file.
    /// With too low a count, the file would be deleted while extents still refer to it.
    fn check_listings(&self, shard: ShardId, files: &BTreeMap<FileId, Seen>) -> Result<(), Error> {
        let inventory = &self.shared.inventory;
        let listed = inventory.files_of(shard, |_| true);
        for file in listed.iter().chain(files.keys()) {
            let recorded = inventory.listing(shard, *file).map_or(0, |it| it.live_bytes);
            let counted = files.get(file).map_or(0, |seen| seen.live_bytes);
            if recorded != counted {
                let detail = format!("it counts {recorded} bytes, but its extents have {counted}");
                return Err(Error::Damaged { shard, key: format!("of the file {file}"), detail });
            }
        }
        Ok(())
    }

    fn describe(&self, shard: ShardId, seen: Seen) -> Option<DamagedFile> {
        let (extent, cause) = seen.first_loss?;
        let mut parts = Vec::new();
        for (series, numbers) in seen.lost.iter() {
            parts
                .extend(numbers.ranges().map(|it| series.key(*it.start())..=series.key(*it.end())));
        }
        let path = self.shared.files.path(extent.file());
        Some(DamagedFile { shard, path, fault: self.fault(&extent, &cause), parts })
    }

    fn fault(&self, extent: &Extent, cause: &Cause) -> FileFault {
        let file = extent.file();
        let bytes = match self.shared.files.bytes(file) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return FileFault::Missing,
            Err(_) => return FileFault::Damaged(cause.to_string()),
        };
        let start = FileOffset { file, offset: 0 };
        let head = self.shared.files.read(start, bytes.min(HEAD_BYTES)).unwrap_or_default();
        // One flipped bit spoils a frame or a table, never both.
        if stripe::begins_with_misplaced_frame(start, &head)
            && !self.shared.reader.has_table(extent)
        {
            return FileFault::Foreign;
        }
        let written_bytes = self.shared.inventory.facts(file).map_or(0, |it| it.bytes_on_disk);
        if bytes < written_bytes {
            FileFault::Cut { bytes, written_bytes }
        } else {
            FileFault::Damaged(cause.to_string())
        }
    }
}
