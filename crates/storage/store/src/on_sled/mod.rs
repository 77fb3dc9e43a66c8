//! The store on disk, in sled 0.34.7. Sled alone loses data in power cuts; these rules prevent it:
//!
//! 1. `sync_file_range` is replaced ([`crate::durable`]).
//! 2. No background flushes. One writer at a time makes small batches on the shard's tree, never so
//!    many at once that all of sled's threads are busy ([`batch`]); then `flush()`, then a sync
//!    through this crate's own handle of `db`.
//! 3. Segments of 512 KiB and values of at most 6,000 bytes, so that sled never creates a blob
//!    file.
//! 4. `snap.*.generating` is removed before opening. An error or a panic of sled at open is damage.
//! 5. Obsolete records are removed in small batches in the background ([`sweep`]).
//! 6. A file that is mostly waste is replaced by a copy of what lives ([`shrink`]).
//! 7. A merge of pages that never ends is damage ([`endless_merge`]).
//!
//! Damage is reported, never repaired here.

mod batch;
mod check;
mod contents;
mod endless_merge;
mod error;
mod file;
mod make;
mod scan;
mod shard;
mod shrink;
mod swap;
mod sweep;
mod view;
mod write;
mod yielder;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base::{Format, ShardId};
use bytes::Bytes;
use parking_lot::{Mutex, RwLock};

use crate::api::{CheckpointNumber, Error, Part, PartsPage, Pin, Root, Store, Switch, Unwanted};
use crate::layout::catalogue::{self, ShardRecord};
use crate::layout::format;
use crate::limits::FILE_BYTES_PER_STORED_MAX;
use crate::shrinking::{ShrinkStep, ShrinkTerms};
pub(crate) use check::deep as check_deep;
use contents::{Contents, load};
pub use endless_merge::install_logger;
use error::{FailedWrite, catching_panic, read_error};
use file::SledFile;
pub use make::Options;
pub(crate) use make::{beside, check_format, parent};
use shard::{Observer, ShardReader};
use shrink::Shrinker;
pub(crate) use swap::finish as finish_swap;
pub use swap::{foreign_copy, locate};
use write::ShardWriter;

/// A store on disk. Only one may be open for a directory.
#[derive(Debug)]
pub struct Sled {
    /// Only the writer replaces it.
    file: RwLock<SledFile>,
    /// The state of each shard, through which reads access the shard.
    shards: RwLock<BTreeMap<ShardId, ShardState>>,
    /// State of the single writer.
    writer: Mutex<Writer>,
}

#[derive(Clone, Debug)]
enum ShardState {
    Whole(Arc<ShardReader>),
    Damaged(Arc<Error>),
}

#[derive(Debug)]
struct Writer {
    contents: Contents,
    shrinker: Shrinker,
    /// Set once a write has failed; every later one is refused.
    broken: Option<FailedWrite>,
    dir: PathBuf,
    options: Options,
    /// The version to which this process has raised the store's format.
    raised: u8,
}

impl Sled {
    /// Opens the store in `dir`, or creates one there if the directory is missing or empty. Reads
    /// every small record, and all that was written since the store was last opened, which may take
    /// minutes. A damaged shard answers [`Error::Damaged`] from then on; the others work.
    pub fn open(dir: &Path, options: Options) -> Result<Self, Error> {
        install_logger();
        catching_panic(|| {
            let file = make::open(dir, options)?;
            let mut contents =
                Contents::new(file.db.open_tree(catalogue::TREE).map_err(read_error)?);
            contents.records = make::read_catalogue(&file.db, &contents.catalogue)?;
            contents.orphans_bytes = make::read_orphans_bytes(&contents.catalogue)?;
            let mut states = BTreeMap::new();
            for (&id, &record) in &contents.records {
                match catching_panic(|| load(&file.db, &contents.throttle, id, record)) {
                    Ok(shard_writer) => {
                        states.insert(id, ShardState::Whole(Arc::clone(shard_writer.shard())));
                        contents.shards.insert(id, shard_writer);
                    }
                    Err(error @ Error::Io(_)) => return Err(error),
                    Err(error) => {
                        tracing::error!(shard = %id, %error, "shard damaged");
                        states.insert(id, ShardState::Damaged(Arc::new(error)));
                    }
                }
            }
            let writer = Writer {
                contents,
                shrinker: Shrinker::new(swap::is_mounted(dir)?),
                broken: None,
                dir: dir.to_owned(),
                options,
                raised: format::FIRST,
            };
            let file = RwLock::new(file);
            Ok(Self { file, shards: RwLock::new(states), writer: Mutex::new(writer) })
        })
    }

    /// The shards with records in this store, each with the reason if it is damaged.
    pub fn shards(&self) -> Vec<(ShardId, Option<Arc<Error>>)> {
        let shards = self.shards.read();
        let state = |slot: &ShardState| match slot {
            ShardState::Whole(_) => None,
            ShardState::Damaged(error) => Some(Arc::clone(error)),
        };
        shards.iter().map(|(id, slot)| (*id, state(slot))).collect()
    }

    /// All records of a shard's tree, referred to or not.
    #[cfg(test)]
    fn records_count(&self, shard: ShardId) -> Result<usize, Error> {
        Ok(self.reader(shard)?.map_or(0, |shard| shard.tree.len()))
    }

    /// Chunks that no entry refers to: wasted space, never lost data. The sweep leaves them only
    /// ahead of a copy. Reads every key; no write may run meanwhile.
    pub fn orphans_count(&self, shard: ShardId) -> Result<usize, Error> {
        let shard = self.reader(shard)?;
        shard.map_or(Ok(0), |shard| catching_panic(|| check::orphans(shard.id, &shard.tree)))
    }

    fn set_state(&self, id: ShardId, state: Option<ShardState>) {
        let mut shards = self.shards.write();
        match state {
            Some(state) => shards.insert(id, state),
            None => shards.remove(&id),
        };
    }

    fn reader(&self, id: ShardId) -> Result<Option<Arc<ShardReader>>, Error> {
        let shards = self.shards.read();
        match shards.get(&id) {
            None => Ok(None),
            Some(ShardState::Whole(shard)) => Ok(Some(Arc::clone(shard))),
            Some(ShardState::Damaged(error)) => {
                Err(Error::Damaged { shard: id, key: "-".to_owned(), detail: error.to_string() })
            }
        }
    }

    fn observe(&self, shard: ShardId) -> Result<Option<Observer>, Error> {
        Ok(self.reader(shard)?.and_then(|shard| ShardReader::observe(&shard)))
    }

    /// Runs `act` as the single writer. After an error other than misuse all further writes are
    /// refused: what sled holds is uncertain then.
    fn write<T>(
        &self,
        id: ShardId,
        act: impl FnOnce(&mut Writer, &mut ShardWriter) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.reader(id)?;
        let mut writer = self.writer.lock();
        let writer = &mut *writer;
        writer.check()?;
        let result = catching_panic(|| {
            let mut shard_writer = match writer.contents.shards.remove(&id) {
                Some(shard_writer) => shard_writer,
                None => self.begin(writer, id)?,
            };
            let result = act(writer, &mut shard_writer);
            writer.contents.shards.insert(id, shard_writer);
            result
        });
        writer.latch(result)
    }

    /// Creates the shard's tree.
    fn begin(&self, writer: &mut Writer, id: ShardId) -> Result<ShardWriter, Error> {
        let record = writer.contents.records.get(&id).copied().unwrap_or_default();
        writer.contents.save_record(id, record)?;
        let record = ShardRecord { has_checkpoint: false, ..record };
        let mut shard_writer = load(&self.file.read().db, &writer.contents.throttle, id, record)?;
        shard_writer.retired = writer.contents.retired.remove(&id).unwrap_or_default();
        self.set_state(id, Some(ShardState::Whole(Arc::clone(shard_writer.shard()))));
        Ok(shard_writer)
    }

    fn sync(&self) -> Result<(), Error> {
        self.file.read().sync()
    }

    fn switch_to(&self, shard: ShardId, switch: &Switch) -> Result<(), Error> {
        self.write(shard, |writer, shard_writer| {
            shard_writer.switch(switch)?;
            self.sync()?;
            let record = writer.contents.records.get(&shard).copied().unwrap_or_default();
            if !record.has_checkpoint {
                writer
                    .contents
                    .save_record(shard, ShardRecord { has_checkpoint: true, ..record })?;
                self.sync()?;
            }
            shard_writer.publish();
            writer.shrinker.follow(shard, switch)
        })
    }
}

impl Writer {
    fn check(&self) -> Result<(), Error> {
        match &self.broken {
            None => Ok(()),
            Some(failed) => Err(failed.refusal()),
        }
    }

    /// Remembers an error after which no write may follow.
    fn latch<T>(&mut self, result: Result<T, Error>) -> Result<T, Error> {
        if let Some(failed) = result.as_ref().err().and_then(FailedWrite::of) {
            self.broken = Some(failed);
        }
        result
    }
}

impl Store for Sled {
    fn shards(&self) -> Vec<ShardId> {
        self.shards.read().keys().copied().collect()
    }

    fn root(&self, shard: ShardId) -> Result<Option<Root>, Error> {
        Ok(self.observe(shard)?.map(|observer| observer.root()))
    }

    fn get(&self, shard: ShardId, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.observe(shard)?.map_or(Ok(None), |observer| observer.get(key))
    }

    fn keys(
        &self,
        shard: ShardId,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Bytes>, Error> {
        let observer = self.observe(shard)?;
        observer.map_or(Ok(Vec::new()), |observer| observer.keys(prefix, after, limit))
    }

    fn parts(
        &self,
        shard: ShardId,
        prefix: &[u8],
        after: Option<&[u8]>,
        unwanted: Unwanted<'_>,
    ) -> Result<PartsPage, Error> {
        let observer = self.observe(shard)?;
        observer.map_or(Ok(PartsPage::default()), |it| it.parts(prefix, after, unwanted))
    }

    fn put(&self, shard: ShardId, number: CheckpointNumber, parts: &[Part]) -> Result<(), Error> {
        self.write(shard, |_, shard_writer| shard_writer.put(number, parts))
    }

    fn abandon(&self, shard: ShardId, number: CheckpointNumber) -> Result<(), Error> {
        self.write(shard, |_, shard_writer| {
            shard_writer.abandon(number);
            Ok(())
        })
    }

    fn switch(&self, shard: ShardId, switch: Switch) -> Result<(), Error> {
        self.switch_to(shard, &switch)
    }

    fn replace(&self, shard: ShardId, number: CheckpointNumber, meta: Bytes) -> Result<(), Error> {
        let dropped_prefixes = vec![Bytes::new()];
        self.switch_to(shard, &Switch { number, meta, removed: Vec::new(), dropped_prefixes })
    }

    fn forget(&self, shard: ShardId) -> Result<(), Error> {
        let mut writer = self.writer.lock();
        writer.check()?;
        let Some(record) = writer.contents.records.get(&shard).copied() else {
            self.set_state(shard, None);
            return Ok(());
        };
        let result = catching_panic(|| {
            let generation = record.generation + 1;
            writer
                .contents
                .save_record(shard, ShardRecord { generation, has_checkpoint: false })?;
            self.sync()?;
            if let Some(shard_writer) = writer.contents.shards.remove(&shard) {
                let retired = writer.contents.retired.entry(shard).or_default();
                retired.push(Arc::downgrade(shard_writer.shard()));
                retired.extend(shard_writer.retired);
            }
            self.set_state(shard, None);
            writer.shrinker.forget(shard);
            Ok(())
        });
        writer.latch(result)
    }

    fn pin(&self, shard: ShardId) -> Result<Option<Box<dyn Pin>>, Error> {
        Ok(self.observe(shard)?.map(|observer| Box::new(observer) as Box<dyn Pin>))
    }

    fn sweep(&self, shard: ShardId) -> Result<bool, Error> {
        // A forgotten shard has no state, but its old records are still there.
        if self.reader(shard)?.is_none()
            && !self.writer.lock().contents.records.contains_key(&shard)
        {
            return Ok(false);
        }
        self.write(shard, |writer, shard_writer| {
            let has_more = shard_writer.sweep()?;
            let left_bytes = std::mem::take(&mut shard_writer.tally.new_orphans_bytes);
            writer.contents.add_orphans(left_bytes)?;
            Ok(has_more)
        })
    }

    fn raise_format(&self, cluster: Format) -> Result<(), Error> {
        let version = format::version_for(cluster);
        let mut writer = self.writer.lock();
        writer.check()?;
        if writer.raised >= version {
            return Ok(());
        }
        writer.raised = version;
        let raised = make::raise_format(&writer.dir, version);
        writer.latch(raised.map_err(Error::from))
    }

    fn shrink(&self, terms: ShrinkTerms) -> Result<ShrinkStep, Error> {
        self.shrink_step(terms)
    }

    fn stored_bytes(&self) -> u64 {
        self.writer.lock().contents.stored_bytes()
    }

    fn bytes_on_disk(&self) -> Result<u64, Error> {
        Ok(self.file.read().synced.bytes()?)
    }

    fn reusable_bytes(&self) -> Result<u64, Error> {
        let writer = self.writer.lock();
        let used = writer.contents.stored_bytes() + writer.contents.orphans_bytes;
        Ok(self.bytes_on_disk()?.saturating_sub(used.saturating_mul(FILE_BYTES_PER_STORED_MAX)))
    }
}

#[cfg(test)]
mod tests;
