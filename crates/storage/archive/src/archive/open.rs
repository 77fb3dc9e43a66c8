//! Opens the archive: compares the files that checkpoints list with those in the directory. It opens
//! none of them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use base::{Clock, Disk, Entropy, OsEntropy, ShardId, SystemClock};
use parking_lot::Mutex;
use store::{Error, Store};

use super::state::{Archive, Counters, Shared, Writing};
use crate::catalogue;
use crate::damage::DamageList;
use crate::files::Files;
use crate::inventory::Inventory;
use crate::layout::FileId;
use crate::options::Options;
use crate::reader::StripeReader;
use crate::recent::Recent;
use crate::series::IsInSeries;

/// The most extents that are cached. Each reader that is in the middle of a series needs one.
const RECENT_EXTENTS_MAX: usize = 256;

/// The components of an archive.
pub struct Setup {
    /// The wrapped store. It keeps the parts that are not archived, and the archive's records.
    pub store: Arc<dyn Store>,
    pub disk: Arc<dyn Disk>,
    /// The directory of the archive's files. It is created with the first file.
    pub dir: PathBuf,
    pub clock: Arc<dyn Clock>,
    pub entropy: Arc<dyn Entropy>,
    pub is_in_series: IsInSeries,
    pub options: Options,
}

impl Archive {
    /// Opens the archive of a running node. A shard whose records are damaged answers
    /// [`Error::Damaged`] until it is forgotten.
    pub fn open(setup: Setup) -> Result<Self, Error> {
        let archive = Self::new(setup);
        let mut writing = archive.writing.lock();
        let present = archive.shared.files.list()?;
        let mut listed = BTreeSet::new();
        for shard in archive.store.shards() {
            match archive.load(&mut writing, shard, &present) {
                Ok(files) => listed.extend(files),
                Err(error @ (Error::Damaged { .. } | Error::Unreadable(_))) => {
                    archive.unreadable.lock().insert(shard, error.to_string());
                }
                Err(error) => return Err(error),
            }
        }
        writing.strays = &present - &listed;
        writing.missing = &listed - &present;
        writing.may_delete = true;
        writing.scrub_at = archive.clock.monotonic() + archive.options.scrub_delay;
        archive.counters.strays.store(writing.strays.len() as u64, Ordering::Relaxed);
        drop(writing);
        Ok(archive)
    }

    /// Opens the archive of a stopped node over a copy of its store. Nothing in `dir` is written or
    /// deleted, whatever happens to the copy.
    pub fn open_read_only(
        store: Arc<dyn Store>,
        disk: Arc<dyn Disk>,
        dir: &Path,
        is_in_series: IsInSeries,
    ) -> Result<Self, Error> {
        let archive = Self::open(Setup {
            store,
            disk,
            dir: dir.to_owned(),
            clock: Arc::new(SystemClock),
            entropy: Arc::new(OsEntropy),
            is_in_series,
            options: Options { budget_bytes: None, ..Options::default() },
        })?;
        archive.writing.lock().may_delete = false;
        Ok(archive)
    }

    /// Whether the store lists a file that was not there when the archive was opened.
    pub fn lacks_files(&self) -> bool {
        !self.writing.lock().missing.is_empty()
    }

    fn new(setup: Setup) -> Self {
        let files = Arc::new(Files::new(setup.disk, &setup.dir));
        let shared = Shared {
            reader: StripeReader::new(files.clone(), setup.options.cache_bytes),
            files,
            inventory: Inventory::default(),
            damage: DamageList::default(),
            is_in_series: setup.is_in_series,
        };
        Self {
            store: setup.store,
            shared: Arc::new(shared),
            clock: setup.clock,
            entropy: setup.entropy,
            options: setup.options,
            recent_extents: Recent::new(RECENT_EXTENTS_MAX),
            unreadable: Mutex::default(),
            awaiting_switch: Mutex::default(),
            is_disk_short: AtomicBool::new(false),
            may_delete_strays: AtomicBool::new(false),
            counters: Counters::default(),
            writing: Mutex::default(),
        }
    }

    /// Reads a shard's records, and returns the files that it lists.
    fn load(
        &self,
        writing: &mut Writing,
        shard: ShardId,
        present: &BTreeSet<FileId>,
    ) -> Result<Vec<FileId>, Error> {
        let listings = catalogue::listings(&*self.store, shard)?;
        let work = self.work(writing, shard);
        work.scrub = catalogue::scrub_position(&*self.store, shard)?;
        let files: Vec<FileId> = listings.keys().copied().collect();
        if files.iter().any(|file| !present.contains(file)) {
            // Its walk finds out which parts were in them.
            work.compacted_at = None;
        }
        let changes: BTreeMap<_, _> =
            listings.into_iter().map(|(file, listing)| (file, Some(listing))).collect();
        self.shared.inventory.switched(shard, changes);
        Ok(files)
    }
}
