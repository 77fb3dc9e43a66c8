//! Disk space: fits the node's limits to the volume of its data directory, and computes the space
//! left for appends. Only options that nobody has set follow the volume's size.
//!
//! A node reports its free space to its peers as one number, which is compared with the configured
//! `disk_free_min`. A node on a small volume has a lower limit and reports that much more. The
//! comparison is then right on every node, even in versions that ignore the volume's size.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use base::Disk;
use journal::guard::{Ballast, JOURNAL_DIR, STORE_DIR};
use shard_api::DiskSpace;
use store::Store;

use crate::options::Options;

const MIB: u64 = 1 << 20;

/// The volume's size is divided by these constants to fit the options to the volume. Each result is capped at
/// its value in [`Options::default`]. On a volume of 8 GiB or more, only `disk_free_min` can differ from its
/// default.
const DISK_FREE_MIN_PART: u64 = 10;
const SEGMENT_PART: u64 = 128;
const BALLAST_PART: u64 = 16;
const KEPT_PART: u64 = 8;
const ARCHIVE_FILE_PART: u64 = 128;

/// Minimum size of a segment: a smaller one would hold a single batch.
const SEGMENT_BYTES_LEAST: u64 = 4 * MIB;

/// Journal segments in addition to those kept for followers: one being written, one free, and one
/// about to become free.
const SEGMENTS: u64 = 3;

/// Bytes that the store writes per changed byte before it frees the old data. Measured: 400 to 420
/// MB for 160 MB of data, all of it replaced.
const STORE_SPREAD: u64 = 4;

/// Minimum space for streams: a volume with less isn't worth starting on.
const STREAMS_BYTES_LEAST: u64 = 64 * MIB;

/// Size in bytes of the volume that contains `dir`, which need not exist yet. `None` if the disk
/// doesn't report it.
fn bytes_of(disk: &dyn Disk, dir: &Path) -> Option<u64> {
    let bytes = dir.ancestors().find_map(|dir| disk.total_bytes(dir).ok());
    bytes.filter(|bytes| *bytes > 0)
}

/// The free space and the size that a file system reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Volume {
    pub(super) free_bytes: u64,
    pub(super) size_bytes: u64,
}

impl Volume {
    /// `None` if `dir` doesn't exist, or if the disk doesn't report its free space.
    pub(super) fn of(disk: &dyn Disk, dir: &Path) -> Option<Self> {
        let free_bytes = disk.free_bytes(dir).ok()?;
        Some(Self { free_bytes, size_bytes: bytes_of(disk, dir).unwrap_or(u64::MAX) })
    }
}

/// The volumes that appends fill: those of the data directory, the journal and the store. They are
/// usually the same volume, but an operator may have mounted the journal or the store separately.
pub(super) fn for_appends(options: &Options, disk: &dyn Disk) -> impl Iterator<Item = Volume> {
    let dir = &options.data_dir;
    let dirs = [dir.clone(), dir.join(JOURNAL_DIR), dir.join(STORE_DIR)];
    dirs.into_iter().filter_map(move |dir| Volume::of(disk, &dir))
}

/// Fits the options to the volume of the data directory. Logs an error if the volume is too small.
pub(crate) fn fit(options: Options, disk: &dyn Disk) -> Options {
    let Some(volume) = bytes_of(disk, &options.data_dir) else { return options };
    let options = fit_to(options, volume);
    if let Some(why) = too_small(&options, volume) {
        tracing::error!("{why}");
    }
    options
}

fn fit_to(options: Options, volume: u64) -> Options {
    let part = |unset: bool, bytes: u64, part: u64| {
        if unset { bytes.min(volume / part / MIB * MIB) } else { bytes }
    };
    let unset = options.unset;
    let segment_bytes = part(unset.segment_bytes, options.segment_bytes, SEGMENT_PART);
    let least = if unset.segment_bytes { SEGMENT_BYTES_LEAST } else { 0 };
    let file_bytes = options.archive.file_bytes.min((volume / ARCHIVE_FILE_PART).max(MIB));
    Options {
        archive: archive::Options { file_bytes, ..options.archive },
        segment_bytes: segment_bytes.max(least),
        ballast_bytes: part(unset.ballast_bytes, options.ballast_bytes, BALLAST_PART),
        kept_bytes: part(unset.kept_bytes, options.kept_bytes, KEPT_PART),
        ..options
    }
}

/// Free bytes below which this node accepts no appends. Depends on the current size of the volume,
/// which may have grown since the start.
fn free_min(options: &Options, volume: u64) -> u64 {
    if !options.unset.disk_free_min {
        return options.disk_free_min;
    }
    (volume / DISK_FREE_MIN_PART).max(needed_to_trim(options)).min(options.disk_free_min)
}

/// Bytes written before trimming frees any: the commands in journal segments, and the checkpoint
/// with their effects. At least the size of the ballast file, which would otherwise be deleted
/// before appends stop.
fn needed_to_trim(options: &Options) -> u64 {
    let journal = options.segment_bytes.saturating_mul(SEGMENTS - 1);
    let checkpoint = options.checkpoint_dirty_bytes.saturating_mul(STORE_SPREAD);
    journal.saturating_add(checkpoint).max(options.ballast_bytes)
}

/// Explains why a volume has no space for streams. `None` if it has.
fn too_small(options: &Options, volume: u64) -> Option<String> {
    let free_min = free_min(options, volume);
    let journal = options.segment_bytes.saturating_mul(SEGMENTS);
    let least = [free_min, options.ballast_bytes, journal, STREAMS_BYTES_LEAST]
        .into_iter()
        .fold(0, u64::saturating_add);
    let mib = |bytes: u64| bytes.div_ceil(MIB);
    (volume < least).then(|| {
        format!(
            "{}: its file system has {} MiB, but this node needs {}: {} kept free (limits.disk_free_min), {} for the ballast file, {} for \
             the journal, and the rest for streams. Appends will fail with DISKFULL: use a larger volume, or lower these limits",
            options.data_dir.display(),
            mib(volume),
            mib(least),
            mib(free_min),
            mib(options.ballast_bytes),
            mib(journal),
        )
    })
}

/// The ballast file: reserved space that is released when the disk is full.
pub(super) fn ballast(options: &Options, disk: &Arc<dyn Disk>) -> Ballast {
    Ballast::new(disk.clone(), &options.data_dir, options.ballast_bytes)
}

/// Differences between the free space that the file system reports and what can be used.
#[derive(Debug, Default)]
pub(crate) struct SpaceCorrections {
    /// Bytes that are reported as free but can't be used, for example because of a quota.
    withheld: AtomicU64,
    /// Free bytes inside the store's file, which doesn't shrink when its contents are trimmed.
    reusable: AtomicU64,
    /// Whether disk space is low. Only then is `reusable` updated.
    is_short: AtomicBool,
}

/// How often the store's free space is read while disk space is low.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// Number of `CHECK_EVERY` intervals between two attempts to use withheld space again. Each attempt
/// writes as much as the ballast file holds.
const RETRY_AFTER_CHECKS: u32 = 30;

/// Keeps `corrections` up to date until the store is closed.
pub(super) fn follow(store: &Weak<dyn Store>, corrections: &SpaceCorrections, ballast: &Ballast) {
    let mut checks = 0;
    while let Some(store) = store.upgrade() {
        checks = if corrections.withheld.load(Ordering::Relaxed) > 0 { checks + 1 } else { 0 };
        if checks == RETRY_AFTER_CHECKS {
            checks = 0;
            corrections.try_again(ballast);
        }
        if corrections.is_short.load(Ordering::Relaxed) {
            // An error is ignored here: a store that fails ends the node anyway.
            let bytes = store.reusable_bytes().unwrap_or(0);
            corrections.reusable.store(bytes, Ordering::Relaxed);
        }
        drop(store);
        std::thread::sleep(CHECK_EVERY);
    }
}

impl SpaceCorrections {
    /// Records that a write failed for lack of space although `free` bytes were reported. If the
    /// ballast file would fit twice, the file system wasn't full, and something else withholds the
    /// space.
    pub(super) fn note(&self, free: u64, ballast_bytes: u64) {
        if free / 2 < ballast_bytes {
            return;
        }
        let withheld_before = self.withheld.swap(free, Ordering::Relaxed);
        if withheld_before == 0 {
            tracing::warn!(
                free,
                "a write failed for lack of space although the disk reports free space, as with a quota: appends are refused"
            );
        }
    }

    /// Tries to allocate the ballast file. If that works there is space again: a quota was raised,
    /// or a single write had been refused for no reason.
    fn try_again(&self, ballast: &Ballast) {
        if ballast.allocate().is_ok_and(|is_taken| is_taken) {
            self.withheld.store(0, Ordering::Relaxed);
            tracing::info!("disk space is available again: appends are accepted");
        }
    }
}

/// Space left on the volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Room {
    /// How much space is left on the file system, not counting free space inside the store's file.
    pub(crate) space: DiskSpace,
    /// Bytes for appends, which peers compare with `disk_free_min`. Includes free space inside the
    /// store's file.
    pub(crate) for_appends: u64,
    /// Bytes that a copy of the store may take without making the node refuse appends. If the node
    /// refuses appends already, this is the free space minus what trimming needs.
    pub(crate) for_copy: u64,
}

/// Computes the space left on the tightest volume. `None` if the disk doesn't report it.
pub(crate) fn room(
    options: &Options,
    disk: &dyn Disk,
    ballast: &Ballast,
    corrections: &SpaceCorrections,
) -> Option<Room> {
    let comparable = |it: &Volume| comparable_free(options, it.free_bytes, it.size_bytes);
    let Volume { free_bytes: free, size_bytes: volume } =
        for_appends(options, disk).min_by_key(comparable)?;
    // Space from the ballast file is reserved for recovery, not for appends.
    let reserved = if ballast.is_allocated() { 0 } else { options.ballast_bytes };
    let withheld = corrections.withheld.load(Ordering::Relaxed);
    let free = free.saturating_sub(reserved).saturating_sub(withheld);
    let left = comparable_free(options, free, volume);
    let is_short = left < options.disk_free_min;
    // An explicit limit refers to the file system alone. Even without one, the file system must
    // have space for a new journal segment.
    let counts = is_short && options.unset.disk_free_min && free >= options.segment_bytes;
    corrections.is_short.store(is_short, Ordering::Relaxed);
    let reusable = if counts { corrections.reusable.load(Ordering::Relaxed) } else { 0 };
    let space = match left.checked_sub(options.disk_free_min) {
        None => DiskSpace::Exhausted,
        Some(spare) if spare < options.kept_bytes => DiskSpace::Short,
        Some(_) => DiskSpace::Enough,
    };
    let after_trimming = free.saturating_sub(needed_to_trim(options));
    let for_copy = left.checked_sub(options.disk_free_min).unwrap_or(after_trimming);
    Some(Room { space, for_appends: left.saturating_add(reusable), for_copy })
}

/// Converts a volume's free bytes to the number that is compared with `disk_free_min`.
fn comparable_free(options: &Options, free: u64, volume: u64) -> u64 {
    free.saturating_add(options.disk_free_min - free_min(options, volume))
}

#[cfg(test)]
mod tests {

    use base::SimDisk;

    use super::*;
    use crate::options::Unset;

    fn unset() -> Options {
        let unset = Unset {
            disk_free_min: true,
            segment_bytes: true,
            ballast_bytes: true,
            kept_bytes: true,
        };
        Options { unset, data_dir: "/data".into(), ..Options::default() }
    }

    /// The free space at which appends stop by default, and the maximum size of journal and ballast
    /// file together, in MiB.
    fn on(volume_mib: u64) -> (u64, u64) {
        let options = fit_to(unset(), volume_mib * MIB);
        let journal = options.kept_bytes + SEGMENTS * options.segment_bytes;
        let free_min = free_min(&options, volume_mib * MIB);
        assert!(
            free_min >= options.ballast_bytes,
            "the ballast file is deleted only after appends stop"
        );
        (free_min / MIB, (journal + options.ballast_bytes) / MIB)
    }

    #[test]
    fn small_volumes_get_smaller_limits_and_journals() {
        assert_eq!(on(1 << 20), (2048, 512));
        assert_eq!(on(10 << 10), (1024, 512));
        assert_eq!(on(1024), (102, 216));
        assert_eq!(on(512), (51, 108));
        assert_eq!(on(256), (40, 60));
        for mib in [160, 256, 512, 1024, 4096, 1 << 20] {
            assert_eq!(too_small(&fit_to(unset(), mib * MIB), mib * MIB), None, "{mib} MiB");
        }
    }

    #[test]
    fn the_error_for_a_small_volume_names_the_missing_space() {
        let why = too_small(&fit_to(unset(), 96 * MIB), 96 * MIB).unwrap();
        assert!(why.starts_with("/data: its file system has 96 MiB"), "{why}");
        let explicit = Options { data_dir: "/data".into(), ..Options::default() };
        let why = too_small(&explicit, 1024 * MIB).unwrap();
        assert!(why.contains("2048 kept free (limits.disk_free_min)"), "{why}");
    }

    #[test]
    fn explicit_limits_do_not_depend_on_the_volume() {
        let set = Options { disk_free_min: 5 * MIB, ..Options::default() };
        let same = fit_to(set.clone(), 100 * MIB);
        assert_eq!((same.segment_bytes, same.kept_bytes), (set.segment_bytes, set.kept_bytes));
        assert_eq!(same.ballast_bytes, set.ballast_bytes);
        assert_eq!(free_min(&same, 100 * MIB), 5 * MIB);
    }

    #[test]
    fn the_default_limit_follows_a_growing_volume() {
        let options = fit_to(unset(), 512 * MIB);
        let takes = |free: u64, volume: u64| {
            comparable_free(&options, free * MIB, volume * MIB) >= options.disk_free_min
        };
        assert!(takes(52, 512) && !takes(51, 512));
        assert!(takes(103, 1024) && !takes(102, 1024));
        assert!(takes(2048, 1 << 20) && !takes(2047, 1 << 20));
    }

    #[test]
    fn space_behind_a_quota_counts_as_used_after_a_refused_write() {
        let disk = Arc::new(SimDisk::new(1));
        disk.set_capacity(1 << 40);
        disk.create_dir_all(Path::new("/data")).unwrap();
        let filler = Path::new("/data/filler");
        disk.open(filler, base::Access::Create).unwrap().write_at(&[1; 100], 0).unwrap();
        let options = Options { disk_free_min: 1000, ballast_bytes: 500, ..Options::default() };
        let options = Options { data_dir: "/data".into(), ..options };
        let ballast = Ballast::new(disk.clone(), &options.data_dir, options.ballast_bytes);
        assert!(ballast.allocate().unwrap());
        let corrections = SpaceCorrections::default();
        let left = || room(&options, &*disk, &ballast, &corrections).unwrap().for_appends;
        assert!(left() > 1 << 39);
        corrections.note(disk.free_bytes(&options.data_dir).unwrap(), options.ballast_bytes);
        ballast.release().unwrap();
        assert_eq!(left(), 0, "the space of the ballast file is reserved for recovery");
        disk.remove(filler).unwrap();
        assert_eq!(left(), 100, "what is freed can be used");
        // Without another attempt, one write refused for no reason would stop appends for good.
        disk.set_capacity(900);
        corrections.try_again(&ballast);
        disk.set_capacity(1 << 40);
        assert_eq!(left(), 100, "there is no space yet");
        corrections.try_again(&ballast);
        assert!(left() > 1 << 39, "the quota was raised");
    }

    #[test]
    fn a_copy_of_the_store_takes_the_reserve_only_of_a_disk_that_is_full_anyway() {
        let disk = Arc::new(SimDisk::new(1));
        disk.create_dir_all(Path::new("/data")).unwrap();
        let options = Options { data_dir: "/data".into(), ballast_bytes: 0, ..Options::default() };
        let ballast = Ballast::new(disk.clone(), &options.data_dir, 0);
        let for_copy = |free: u64| {
            disk.set_capacity(free);
            room(&options, &*disk, &ballast, &SpaceCorrections::default()).unwrap().for_copy
        };
        assert_eq!(for_copy(options.disk_free_min + MIB), MIB);
        assert_eq!(for_copy(needed_to_trim(&options) + MIB), MIB);
        assert_eq!(for_copy(MIB), 0);
    }

    #[test]
    fn free_space_inside_the_store_counts_unless_a_limit_is_set() {
        let disk = Arc::new(SimDisk::new(1));
        disk.create_dir_all(Path::new("/data")).unwrap();
        disk.set_capacity(30 * MIB);
        let ballast = Ballast::new(disk.clone(), Path::new("/data"), 0);
        let unset = fit_to(unset(), 256 * MIB);
        let corrections = SpaceCorrections::default();
        let set = Options { unset: Unset::default(), disk_free_min: 40 * MIB, ..unset.clone() };
        corrections.reusable.store(100 * MIB, Ordering::Relaxed);
        let takes = |options: &Options| {
            let options = Options { ballast_bytes: 0, ..options.clone() };
            let room = room(&options, &*disk, &ballast, &corrections).unwrap();
            assert_eq!(room.space, DiskSpace::Exhausted);
            room.for_appends >= options.disk_free_min
        };
        assert!(takes(&unset) && !takes(&set));
        disk.set_capacity(3 * MIB);
        assert!(!takes(&unset), "the journal has no space");
    }
}
