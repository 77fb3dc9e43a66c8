//! Checks the archive of a stopped node, and names what is lost in the terms of streams. It reads the
//! node's files in place, and changes none of them.

use std::fmt;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use archive::{DamagedFile, FileFault, Verified};
use base::{Disk, RealDisk, ShardId};
use bytes::Bytes;
use store::{Sled, Store};
use streams::id::StreamNumber;
use streams::{Exporter, block_of_part, page_of_part, stream_prefix, text_of_part};

use super::directory::open_archive;

/// The ranges of parts that a report lists for each file. The rest is only counted.
const RANGES_NAMED_MAX: usize = 10;

/// The result of [`verify_archive`]. It prints as lines for the operator.
#[derive(Debug)]
pub struct ArchiveReport {
    verified: Verified,
    /// For each damaged file: the first ranges of its lost parts, in words.
    losses: Vec<Vec<String>>,
}

/// Checks the archive of the data directory `dir` against `store`, a copy of its store. `progress`
/// gets the bytes of blocks that are checked, and those of all.
///
/// # Errors
/// An error of the operating system. Damage is part of the report.
pub fn verify_archive(
    dir: &Path,
    store: Sled,
    mut progress: impl FnMut(u64, u64),
) -> Result<ArchiveReport, store::Error> {
    let store = Arc::new(store);
    let archive = open_archive(Arc::new(RealDisk), store.clone(), dir)?;
    let all_bytes = archive.status().parts_bytes;
    let mut verified = archive.verify(|checked_bytes| progress(checked_bytes, all_bytes))?;
    // The check of the store names a shard that it can't read at all.
    verified.bad_records.retain(|(shard, _)| store.root(*shard).is_ok());
    let losses_of = |file: &DamagedFile| {
        let named = file.parts.iter().take(RANGES_NAMED_MAX);
        named.map(|parts| describe(&*store, file.shard, parts)).collect()
    };
    Ok(ArchiveReport { losses: verified.damaged.iter().map(losses_of).collect(), verified })
}

fn describe(store: &dyn Store, shard: ShardId, parts: &RangeInclusive<Bytes>) -> String {
    let place = |key: &[u8]| {
        let block = block_of_part(key).map(|it| (it.stream, "block", it.block.0));
        block
            .or_else(|| page_of_part(key).map(|(stream, page)| (stream, "index page", page.0)))
            .or_else(|| text_of_part(key).map(|(stream, number)| (stream, "job result", number)))
    };
    let Some(((stream, kind, first), (.., last))) = place(parts.start()).zip(place(parts.end()))
    else {
        return format!("the parts {:?} to {:?}", parts.start(), parts.end());
    };
    let stream = match key_of(store, shard, stream) {
        Some(key) => format!("stream {:?}", String::from_utf8_lossy(&key)),
        None => format!("stream number {}", stream.0),
    };
    if first == last {
        format!("{stream}, {kind} {first}")
    } else {
        format!("{stream}, {kind}s {first} to {last}")
    }
}

/// The key of a stream, which is in its first part; `None` if that is unreadable.
fn key_of(store: &dyn Store, shard: ShardId, stream: StreamNumber) -> Option<Bytes> {
    let first = store.keys(shard, &stream_prefix(stream), None, 1).ok()?.pop()?;
    let mut exporter = Exporter::default();
    exporter.add(&first, store.get(shard, &first).ok()??).ok()?;
    exporter.finish().map(|piece| piece.key)
}

impl ArchiveReport {
    /// Whether the node's archive has no files and no damage.
    pub fn is_empty(&self) -> bool {
        self.verified.files_count + self.verified.strays_count == 0
            && self.first_damage(false).is_none()
    }

    /// Marks the damaged files, so that the node's next start repairs them at once. Returns false if
    /// their directory can't be written.
    pub fn mark_damaged(&self, disk: &dyn Disk) -> bool {
        // A start notices missing files by itself.
        let mut present = self.verified.damaged.iter().filter(|it| it.fault != FileFault::Missing);
        present.all(|file| archive::mark_suspect(disk, &file.path).is_ok())
    }

    /// The first damage, and what to do about it; `None` if the archive is whole. `is_marked` is the
    /// result of [`ArchiveReport::mark_damaged`].
    pub fn first_damage(&self, is_marked: bool) -> Option<String> {
        if let Some(DamagedFile { path, fault, .. }) = self.verified.damaged.first() {
            let scrub = if is_marked { "" } else { ", and run `weir archive scrub`" };
            return Some(format!(
                "{} {fault}; start the node{scrub}: its peers restore the lost blocks. If they have \
                 lost them too, put back a copy of this file, or run `weir archive write-off`",
                path.display()
            ));
        }
        let (_, error) = self.verified.bad_records.first()?;
        Some(format!("{error}; replace the node"))
    }
}

impl fmt::Display for ArchiveReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Verified { files_count, extents_count, bytes_on_disk, strays_count, .. } =
            self.verified;
        let damaged = &self.verified.damaged;
        writeln!(
            f,
            "archive: {files_count} files, {extents_count} extents, {bytes_on_disk} bytes, {} \
             damaged, {strays_count} strays",
            damaged.len()
        )?;
        for (file, losses) in damaged.iter().zip(&self.losses) {
            writeln!(f, "  {} {}", file.path.display(), file.fault)?;
            losses.iter().try_for_each(|loss| writeln!(f, "    shard {}: {loss}", file.shard))?;
            if let more @ 1.. = file.parts.len() - losses.len() {
                writeln!(f, "    shard {}: {more} more ranges", file.shard)?;
            }
        }
        self.verified.bad_records.iter().try_for_each(|(_, error)| writeln!(f, "  {error}"))?;
        if strays_count > 0 {
            writeln!(
                f,
                "  no checkpoint lists the strays; the node deletes them once all its shards are whole"
            )?;
        }
        Ok(())
    }
}
