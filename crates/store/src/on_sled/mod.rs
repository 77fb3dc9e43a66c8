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
//!
//! Damage is reported, never repaired here.

mod batch;
mod check;
mod error;
mod make;
mod scan;
mod shard;
mod sweep;
mod view;
mod write;
mod yielder;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use base::{Format, ShardId};
use bytes::Bytes;
use parking_lot::{Mutex, RwLock};

use crate::api::{CheckpointNumber, Error, Part, PartsPage, Pin, Root, Store, Switch, Unwanted};
use crate::durable::Synced;
use crate::layout::catalogue::{self, ShardRecord};
use crate::layout::{format, frame};
use crate::limits::{FILE_BYTES_PER_STORED_MAX, RECORD_BYTES};
use batch::Throttle;
pub(crate) use check::deep as check_deep;
use error::{catching_panic, read_error, write_error};
pub use make::Options;
pub(crate) use make::{beside, check_format, parent};
use shard::{Observer, ShardReader};
use write::ShardWriter;

/// A store on disk. Only one may be open for a directory.
#[derive(Debug)]
pub struct Sled {
    db: sled::Db,
    synced: Synced,
    /// What readers use.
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
    catalogue: sled::Tree,
    records: BTreeMap<ShardId, ShardRecord>,
    shards: BTreeMap<ShardId, ShardWriter>,
    /// Readers of forgotten shards that pins may still use.
    retired: BTreeMap<ShardId, Vec<Weak<ShardReader>>>,
    throttle: Arc<Throttle>,
    /// Set once a write has failed; every later one is refused. The caller of that write got the
    /// error itself, so only its text is left for the refusals.
    broken: Option<String>,
    dir: PathBuf,
    /// The version to which this process has raised the store's format.
    raised: u8,
}

impl Sled {
    /// Opens the store in `dir`, or creates one there if the directory is missing or empty. Reads
    /// every small record, and all that was written since the store was last opened, which may take
    /// minutes. A damaged shard answers [`Error::Damaged`] from then on; the others work.
    pub fn open(dir: &Path, options: Options) -> Result<Self, Error> {
        catching_panic(|| {
            let (db, synced) = make::open(dir, options)?;
            let catalogue = db.open_tree(catalogue::TREE).map_err(read_error)?;
            let records = make::read_catalogue(&db, &catalogue)?;
            let mut states = BTreeMap::new();
            let mut shards = BTreeMap::new();
            let throttle = Arc::<Throttle>::default();
            for (&id, &record) in &records {
                match catching_panic(|| load(&db, &throttle, id, record)) {
                    Ok(shard_writer) => {
                        states.insert(id, ShardState::Whole(Arc::clone(shard_writer.shard())));
                        shards.insert(id, shard_writer);
                    }
                    Err(error @ Error::Io(_)) => return Err(error),
                    Err(error) => {
                        tracing::error!(shard = %id, %error, "shard damaged");
                        states.insert(id, ShardState::Damaged(Arc::new(error)));
                    }
                }
            }
            let writer = Writer {
                catalogue,
                records,
                shards,
                retired: BTreeMap::new(),
                throttle,
                broken: None,
                dir: dir.to_owned(),
                raised: format::FIRST,
            };
            Ok(Self { db, synced, shards: RwLock::new(states), writer: Mutex::new(writer) })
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

    /// Chunks that no entry refers to: wasted space, never lost data. More than none is a defect.
    /// Reads every key; no write may run meanwhile.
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
            let mut shard_writer = match writer.shards.remove(&id) {
                Some(shard_writer) => shard_writer,
                None => self.begin(writer, id)?,
            };
            let result = act(writer, &mut shard_writer);
            writer.shards.insert(id, shard_writer);
            result
        });
        writer.latch(result)
    }

    /// Creates the shard's tree.
    fn begin(&self, writer: &mut Writer, id: ShardId) -> Result<ShardWriter, Error> {
        let record = writer.records.get(&id).copied().unwrap_or_default();
        writer.save_record(id, record)?;
        let mut shard_writer =
            load(&self.db, &writer.throttle, id, ShardRecord { has_checkpoint: false, ..record })?;
        shard_writer.retired = writer.retired.remove(&id).unwrap_or_default();
        self.set_state(id, Some(ShardState::Whole(Arc::clone(shard_writer.shard()))));
        Ok(shard_writer)
    }

    fn sync(&self) -> Result<(), Error> {
        self.db.flush().map_err(write_error)?;
        self.synced.sync()?;
        match self.synced.blobs_count()? {
            0 => Ok(()),
            _ => {
                Err(Error::Unreadable("sled created a blob file, which it never syncs".to_owned()))
            }
        }
    }

    fn switch_to(&self, shard: ShardId, switch: &Switch) -> Result<(), Error> {
        self.write(shard, |writer, shard_writer| {
            shard_writer.switch(switch)?;
            self.sync()?;
            let record = writer.records.get(&shard).copied().unwrap_or_default();
            if !record.has_checkpoint {
                writer.save_record(shard, ShardRecord { has_checkpoint: true, ..record })?;
                self.sync()?;
            }
            shard_writer.publish();
            Ok(())
        })
    }
}

impl Writer {
    fn check(&self) -> Result<(), Error> {
        match &self.broken {
            None => Ok(()),
            Some(why) => {
                Err(Error::Io(std::io::Error::other(format!("an earlier write failed: {why}"))))
            }
        }
    }

    /// Remembers an error after which no write may follow.
    fn latch<T>(&mut self, result: Result<T, Error>) -> Result<T, Error> {
        match &result {
            Ok(_) | Err(Error::Misuse(_)) => {}
            Err(error) => self.broken = Some(error.to_string()),
        }
        result
    }

    fn save_record(&mut self, id: ShardId, record: ShardRecord) -> Result<(), Error> {
        let key = catalogue::key(id);
        self.catalogue.insert(key, frame(&key, &record.encode())).map_err(write_error)?;
        self.records.insert(id, record);
        Ok(())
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
        let Some(record) = writer.records.get(&shard).copied() else {
            self.set_state(shard, None);
            return Ok(());
        };
        let result = catching_panic(|| {
            let generation = record.generation + 1;
            writer.save_record(shard, ShardRecord { generation, has_checkpoint: false })?;
            self.sync()?;
            if let Some(shard_writer) = writer.shards.remove(&shard) {
                let retired = writer.retired.entry(shard).or_default();
                retired.push(Arc::downgrade(shard_writer.shard()));
                retired.extend(shard_writer.retired);
            }
            self.set_state(shard, None);
            Ok(())
        });
        writer.latch(result)
    }

    fn pin(&self, shard: ShardId) -> Result<Option<Box<dyn Pin>>, Error> {
        Ok(self.observe(shard)?.map(|observer| Box::new(observer) as Box<dyn Pin>))
    }

    fn sweep(&self, shard: ShardId) -> Result<bool, Error> {
        // A forgotten shard has no state, but its old records are still there.
        if self.reader(shard)?.is_none() && !self.writer.lock().records.contains_key(&shard) {
            return Ok(false);
        }
        self.write(shard, |_, shard_writer| shard_writer.sweep())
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

    fn stored_bytes(&self) -> u64 {
        let writer = self.writer.lock();
        let records: u64 = writer.shards.values().map(|shard_writer| shard_writer.sum.count).sum();
        writer.throttle.stored_bytes() + records * RECORD_BYTES
    }

    fn bytes_on_disk(&self) -> Result<u64, Error> {
        self.db.size_on_disk().map_err(write_error)
    }

    fn reusable_bytes(&self) -> Result<u64, Error> {
        let stored = self.stored_bytes();
        Ok(self.synced.bytes()?.saturating_sub(stored.saturating_mul(FILE_BYTES_PER_STORED_MAX)))
    }
}

/// Opens a shard's tree and checks it.
fn load(
    db: &sled::Db,
    throttle: &Arc<Throttle>,
    id: ShardId,
    record: ShardRecord,
) -> Result<ShardWriter, Error> {
    let tree = db.open_tree(catalogue::tree_name(id, record.generation)).map_err(read_error)?;
    let checked = check::shallow(id, &tree, record)?;
    let old = (0..record.generation).map(|generation| catalogue::tree_name(id, generation));
    let names = db.tree_names();
    let old = old.filter(|name| names.iter().any(|there| there == name.as_bytes()));
    let old: Result<Vec<_>, _> = old.map(|name| db.open_tree(name)).collect();
    ShardWriter::load(id, tree, checked, Arc::clone(throttle), old.unwrap_or_default())
}

#[cfg(test)]
mod tests;
