//! The archive's state, and the small steps that all its tasks use.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use base::{Clock, Entropy, ShardId};
use bytes::Bytes;
use parking_lot::Mutex;
use store::{CheckpointNumber, Error, Store};

use crate::damage::DamageList;
use crate::files::Files;
use crate::inflow::Inflow;
use crate::inventory::{Claim, Inventory};
use crate::layout::FileId;
use crate::layout::records::{Extent, ScrubPosition};
use crate::options::Options;
use crate::reader::StripeReader;
use crate::recent::Recent;
use crate::series::{IsInSeries, Selection, Series};
use crate::writer::{FileWriter, NewFile};

/// A step of background work ends after this many bytes, so that it delays a checkpoint by little.
pub(super) const STEP_BYTES: u64 = 1 << 20;

/// The keys or extents that one step looks at.
pub(super) const STEP_ITEMS: usize = 256;

/// A store that wraps another store, and keeps the parts of series in compressed files once the wrapped
/// store exceeds its budget.
pub struct Archive {
    pub(super) store: Arc<dyn Store>,
    pub(super) shared: Arc<Shared>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) entropy: Arc<dyn Entropy>,
    pub(super) options: Options,
    /// The extents that were read last, by shard, epoch, series and the high bits of a number.
    pub(super) recent_extents: Recent<(ShardId, u64, Series, u64), Arc<Extent>>,
    /// Shards whose records could not be read at the start, and why.
    pub(super) unreadable: Mutex<BTreeMap<ShardId, String>>,
    /// Shards whose next checkpoint has changes of the archive to record. It has a lock of its own,
    /// because the lock of `writing` is held while waiting for the disk.
    pub(super) awaiting_switch: Mutex<BTreeSet<ShardId>>,
    pub(super) is_disk_short: AtomicBool,
    /// Whether archive files that no checkpoint lists may be deleted: true once the node has found every
    /// shard undamaged.
    pub(super) may_delete_strays: AtomicBool,
    pub(super) counters: Counters,
    pub(super) writing: Mutex<Writing>,
}

/// The state that is needed to read archived parts. Pinned checkpoints share it, and may outlive the
/// archive.
pub(super) struct Shared {
    pub(super) files: Arc<Files>,
    pub(super) reader: StripeReader,
    pub(super) inventory: Inventory,
    pub(super) damage: DamageList,
    pub(super) is_in_series: IsInSeries,
}

/// Figures for [`Archive::status`].
#[derive(Default)]
pub(super) struct Counters {
    pub(super) stored_bytes: AtomicU64,
    pub(super) lacking_bytes: AtomicU64,
    pub(super) strays: AtomicU64,
    pub(super) moved_bytes: AtomicU64,
    pub(super) compacted_bytes: AtomicU64,
    pub(super) scrubbed_bytes: AtomicU64,
    pub(super) repaired_parts: AtomicU64,
    /// Whether blocks wait to be moved out of the store.
    pub(super) is_moving: AtomicBool,
}

/// The archive's state for writing, which only one thread uses at a time.
#[derive(Default)]
pub(super) struct Writing {
    pub(super) staged: BTreeMap<(ShardId, CheckpointNumber), Staged>,
    pub(super) work: BTreeMap<ShardId, ShardWork>,
    /// The file that is being filled from the store. There is one at a time, so that no more leaves
    /// the store than its budget demands.
    pub(super) moving: Option<(ShardId, FileWriter)>,
    /// Files that no checkpoint listed at the start.
    pub(super) strays: BTreeSet<FileId>,
    /// Files that must keep no garbage.
    pub(super) retired: BTreeSet<FileId>,
    /// Files that a checkpoint listed at the start, but that were not there.
    pub(super) missing: BTreeSet<FileId>,
    /// Whether archive files may be deleted. False if the directory is opened read-only. Also false after a
    /// switch whose outcome is unknown, because the store and the inventory may then list different files.
    pub(super) may_delete: bool,
    pub(super) inflow: Inflow,
    /// The earliest times for the next steps of compaction and of scrubbing, which limit their rates.
    pub(super) compact_at: Duration,
    pub(super) scrub_at: Duration,
}

/// The archivable parts that are staged for one checkpoint of a shard, in the wrapped store or in files.
#[derive(Default)]
pub(super) struct Staged {
    pub(super) in_store: Selection,
    pub(super) in_store_bytes: u64,
    pub(super) in_files: Selection,
    pub(super) open: Option<FileWriter>,
    pub(super) extents: Vec<Extent>,
    pub(super) claims: BTreeMap<FileId, Claim>,
    /// A write has failed, so parts are missing.
    pub(super) has_failed: bool,
}

/// The background work of one shard.
pub(super) struct ShardWork {
    /// New archive files that the shard's next checkpoint will list.
    pub(super) ready: Vec<NewFile>,
    /// Bytes of archivable parts that were put into the store since the last search for parts to move
    /// began.
    pub(super) unmoved_bytes: u64,
    /// The last key that the search for parts to move has passed; `None` between two searches.
    pub(super) moved_up_to: Option<Bytes>,
    /// Bytes that have moved to files, but that the store counts until it has swept them.
    pub(super) unswept_bytes: u64,
    pub(super) compaction: Option<Compaction>,
    /// When the last compaction ended; `None` if the next one must not wait.
    pub(super) compacted_at: Option<Duration>,
    /// Whether there may be short extents to merge.
    pub(super) has_new_extents: bool,
    pub(super) scrub: ScrubPosition,
    /// Bytes that were scrubbed since a checkpoint recorded the position; `None` if it has not moved.
    pub(super) unsaved_scrub_bytes: Option<u64>,
}

/// The progress of one compaction pass over a shard's extents, the records that locate its archived
/// parts.
#[derive(Default)]
pub(super) struct Compaction {
    /// The files whose extents are rewritten.
    pub(super) due: BTreeSet<FileId>,
    /// The key of the last part that the walk has passed; `None` at its end.
    pub(super) after: Option<Bytes>,
    /// The parts to rewrite next.
    pub(super) chosen: VecDeque<(Series, RangeInclusive<u64>)>,
    pub(super) file: Option<FileWriter>,
}

impl Archive {
    pub(super) fn is_disk_short(&self) -> bool {
        self.is_disk_short.load(Ordering::Relaxed)
    }

    pub(super) fn create_file(&self, shard: ShardId) -> io::Result<FileWriter> {
        // What an inbox has received is given up with its shard, if the store loses both.
        let file = FileId { shard: shard.owner(), random: self.entropy.next_u64() };
        FileWriter::create(&self.shared.files, self.shared.inventory.claim(file), &self.options)
    }

    /// Creates an archive file for background work that can wait. Unlike [`Archive::create_file`], it fails if
    /// the disk is short of space.
    pub(super) fn create_job_file(&self, shard: ShardId) -> io::Result<FileWriter> {
        if self.shared.files.free_bytes() < self.options.free_bytes_min() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.create_file(shard)
    }

    pub(super) fn finish_file(&self, file: FileWriter) -> io::Result<NewFile> {
        file.finish(&self.shared.files, self.clock.wall_ms())
    }

    /// Completes a file that background work has written, and queues it for the shard's next checkpoint
    /// to list.
    pub(super) fn offer(
        &self,
        shard: ShardId,
        work: &mut ShardWork,
        file: FileWriter,
    ) -> io::Result<()> {
        work.ready.push(self.finish_file(file)?);
        self.awaiting_switch.lock().insert(shard);
        Ok(())
    }

    pub(super) fn work<'a>(&self, writing: &'a mut Writing, shard: ShardId) -> &'a mut ShardWork {
        writing.work.entry(shard).or_insert_with(|| ShardWork::new(self.clock.monotonic()))
    }

    pub(super) fn check_readable(&self, shard: ShardId) -> Result<(), Error> {
        match self.unreadable.lock().get(&shard) {
            None => Ok(()),
            Some(why) => Err(Error::Damaged { shard, key: "-".to_owned(), detail: why.clone() }),
        }
    }

    /// Refuses a checkpoint number that the wrapped store would refuse, before anything is written for
    /// it.
    pub(super) fn check_number(
        &self,
        shard: ShardId,
        number: CheckpointNumber,
    ) -> Result<(), Error> {
        self.check_readable(shard)?;
        match self.store.root(shard)? {
            Some(root) if number <= root.number => {
                Err(Error::Misuse("a checkpoint's number must be above the current one"))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Rate limiting: the time at which work of this size is paid for at the given rate. An idle period
    /// earns at most one second of credit.
    pub(super) fn paced(&self, before: Duration, bytes: u64, bytes_per_second: u64) -> Duration {
        let earliest = self.clock.monotonic().saturating_sub(Duration::from_secs(1));
        before.max(earliest) + Duration::from_micros(bytes * 1_000_000 / bytes_per_second)
    }
}

impl ShardWork {
    pub(super) fn new(now: Duration) -> Self {
        Self {
            ready: Vec::new(),
            // Nothing is known of what earlier processes have left in the store.
            unmoved_bytes: u64::MAX,
            moved_up_to: None,
            unswept_bytes: 0,
            compaction: None,
            compacted_at: Some(now),
            has_new_extents: true,
            scrub: ScrubPosition::default(),
            unsaved_scrub_bytes: None,
        }
    }
}

impl Staged {
    pub(super) fn contains(&self, series: Series, number: u64) -> bool {
        self.in_store.contains(series, number) || self.in_files.contains(series, number)
    }

    pub(super) fn add_file(&mut self, file: NewFile) {
        self.extents.extend(file.extents);
        self.claims.insert(file.claim.file(), file.claim);
    }
}
