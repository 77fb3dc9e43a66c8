//! The journal, the store and the caches, which all replicas of a node share. It knows no groups.

use std::sync::Arc;
use std::time::Duration;

use archive::Archive;
use base::{Clock, ShardId};
use journal::guard::DamagedPart;
use journal::{Journal, Witness};
use replica::bundles::Bundled;
use replica::checkpoint::shrinker::{Conditions, Shrinker, ShrinkerHandle};
use replica::checkpoint::{Checkpointer, CheckpointerHandle};
use replica::fork::is_unfinished_fork;
use replica::machine::data::{BlockCache, Data, StateMemory};
use replica::machine::{Broken, OnBroken};
use replica::meta::MetaMachine;
use replica::runtime::offload::Offload;
use replica::state::{Replica, Setup};
use replica::{checkpoint, log};
use shard_api::DiskSpace;
use store::Store;
use streams::{Dialect, State};
use tokio::time::{Instant, timeout, timeout_at};

use crate::common::{CommonParts, saturating_usize};
use crate::disk::data_dir::DataDir;
use crate::disk::gauge::DiskGauge;
use crate::environment::Driver;
use crate::fatal::FatalCause;
use crate::local::open::{open_archive, open_journal, open_store};
use crate::local::workers::Workers;

/// The divisor of the memory limit for the block cache with its dirty blocks.
const BLOCKS_PART: u64 = 2;

/// Time limit for the journal's last sync.
const SYNCS_WITHIN: Duration = Duration::from_secs(3);

/// Keeps the data of this node's replicas, on disk and in memory.
pub(crate) struct Storage {
    journal: Journal,
    store: Arc<dyn Store>,
    /// The object behind `store`, with the archive's own methods.
    archive: Arc<Archive>,
    /// The store that `archive` wraps.
    bundles: Arc<Bundled>,
    offload: Offload,
    cache: Arc<BlockCache>,
    state_memory: Arc<StateMemory>,
    checkpointer: CheckpointerHandle,
    shrinker: ShrinkerHandle,
    workers: Workers,
    gauge: Arc<DiskGauge>,
    clock: Arc<dyn Clock>,
    dialect: Option<&'static dyn Dialect>,
    data_dir: Arc<DataDir>,
    on_broken: OnBroken,
    had_damage_notes: bool,
}

/// A replica whose group has yet to start.
pub(super) enum OpenReplica {
    Meta(Arc<Replica<MetaMachine>>),
    Data(Arc<Replica<Data>>),
}

impl Storage {
    /// Opens the journal and the store, and starts the workers. Also returns the recorded damage
    /// that is still in the store.
    pub(super) fn open(
        parts: &CommonParts,
        witness: &Witness,
    ) -> Result<(Self, Vec<DamagedPart>), FatalCause> {
        let CommonParts { options, environment, data_dir, gauge, fatal, .. } = parts;
        let (journal, committer) = open_journal(parts, witness)?;
        let mut notes = data_dir.damage_notes()?;
        let bundles = open_store(parts, &journal, &mut notes)?;
        let archive = Arc::new(open_archive(parts, bundles.clone())?);

        let mut workers = Workers::new(environment.driver.clone(), fatal.clone());
        workers.start_committer(committer, &journal);
        let limits = checkpoint::Options {
            dirty_bytes: saturating_usize(options.checkpoint_dirty_bytes),
            journal_bytes: options.kept_bytes,
            ..checkpoint::Options::default()
        };
        let shrinker = shrinker(parts, &archive);
        let shrinker_handle = shrinker.handle();
        let checkpointer =
            Checkpointer::new(journal.clone(), environment.clock.clone(), limits, [])
                .with_format(parts.router.format.clone())
                .with_archive(archive.clone())
                .with_shrinker(shrinker);
        let handle = checkpointer.handle();
        workers.start_checkpointer(checkpointer);

        let storage = Self {
            journal,
            store: archive.clone(),
            archive,
            offload: environment.driver.offload(),
            cache: Arc::new(BlockCache::new(saturating_usize(options.memory_bytes / BLOCKS_PART))),
            state_memory: parts.memory.state.clone(),
            bundles,
            checkpointer: handle,
            shrinker: shrinker_handle,
            workers,
            gauge: gauge.clone(),
            clock: environment.clock.clone(),
            dialect: environment.dialect,
            data_dir: data_dir.clone(),
            on_broken: data_dir.on_broken(fatal),
            had_damage_notes: !notes.is_empty(),
        };
        // Before any shard starts: a split's copy must not resume on a full disk.
        storage.measure_disk();
        storage.workers.start_corrector(gauge.corrector(Arc::downgrade(&storage.store)));
        Ok((storage, notes))
    }

    pub(crate) fn journal(&self) -> &Journal {
        &self.journal
    }

    pub(crate) fn store(&self) -> &Arc<dyn Store> {
        &self.store
    }

    /// Runs calls of the store, so that they block no thread of shards or connections.
    pub(crate) fn offload(&self) -> &Offload {
        &self.offload
    }

    /// Whether an earlier process has left damage notes. Notes that this process writes are handled at
    /// the next start.
    pub(crate) fn had_damage_notes(&self) -> bool {
        self.had_damage_notes
    }

    pub(crate) fn archive(&self) -> &Arc<Archive> {
        &self.archive
    }

    /// The size of the store's files, without the archive's.
    pub(crate) fn store_bytes(&self) -> Result<u64, store::Error> {
        Ok(self.store.bytes_on_disk()?.saturating_sub(self.archive.status().bytes_on_disk))
    }

    pub(crate) fn bundles(&self) -> &Arc<Bundled> {
        &self.bundles
    }

    pub(crate) fn checkpointer(&self) -> &CheckpointerHandle {
        &self.checkpointer
    }

    pub(crate) fn shrinker(&self) -> &ShrinkerHandle {
        &self.shrinker
    }

    /// Opens a shard's replica. If a split has just created the shard, `forked` is the state of its first
    /// checkpoint.
    pub(super) fn open_replica(
        &self,
        shard: ShardId,
        forked: Option<State>,
    ) -> Result<OpenReplica, Broken> {
        if shard.is_meta() {
            Replica::open(self.setup(shard, MetaMachine::default())).map(OpenReplica::Meta)
        } else {
            Replica::open(self.data_setup(shard, forked)).map(OpenReplica::Data)
        }
    }

    /// Opens a data shard's replica on another thread, while the node serves its other shards.
    pub(super) async fn load_replica(&self, shard: ShardId) -> Result<Arc<Replica<Data>>, Broken> {
        let setup = self.data_setup(shard, None);
        self.offload.run(move || Replica::open(setup)).await
    }

    fn data_setup(&self, shard: ShardId, forked: Option<State>) -> Setup<Data> {
        let memory = self.state_memory.clone();
        let data = Data::new(shard, self.store.clone(), self.cache.clone(), memory);
        self.setup(
            shard,
            data.with_dialect(self.dialect).with_clock(&self.clock).with_forked(forked),
        )
    }

    fn setup<M>(&self, shard: ShardId, machine: M) -> Setup<M> {
        let cache = self.cache.clone();
        Setup {
            shard,
            journal: self.journal.clone(),
            store: self.store.clone(),
            offload: self.offload().clone(),
            machine,
            fatal: self.on_broken.clone(),
            dirty: Box::new(move |bytes| cache.set_dirty(shard, bytes)),
        }
    }

    /// Makes checkpoints of a replica from now on.
    pub(super) fn watch(&self, replica: Arc<Replica>) {
        self.checkpointer.watch(replica);
    }

    pub(super) fn has_log(&self, shard: ShardId) -> bool {
        let log = self.journal.log_state(shard);
        log.last.is_some() || log.purged.is_some()
    }

    /// Whether the store has anything of a shard, intact or not.
    pub(super) fn is_stored(&self, shard: ShardId) -> bool {
        !matches!(self.store.root(shard), Ok(None))
    }

    /// Whether the store has an unfinished copy that a split made for this shard. A damaged root also counts as
    /// such a copy, so call this only for a shard without a log.
    pub(super) fn has_unfinished_fork(&self, shard: ShardId) -> bool {
        match self.store.root(shard) {
            Ok(root) => root.as_ref().is_some_and(is_unfinished_fork),
            Err(error) => matches!(error, store::Error::Damaged { .. }),
        }
    }

    /// Deletes all data in the store of a shard whose group does not run.
    pub(crate) async fn forget(&self, shard: ShardId) -> Result<(), FatalCause> {
        let store = self.store.clone();
        let forgotten = self.offload.run(move || store.forget(shard)).await;
        forgotten.map_err(|error| self.failed(shard, error))?;
        self.free_forgotten(shard);
        Ok(())
    }

    /// Converts an error of the store to the fatal error that ends the node. Records any damage for the next
    /// start.
    pub(crate) fn failed(&self, shard: ShardId, error: store::Error) -> FatalCause {
        self.data_dir.record_damage(shard, &error.into())
    }

    /// Frees the memory and the disk space of a shard whose state the store has forgotten.
    pub(crate) fn free_forgotten(&self, shard: ShardId) {
        self.checkpointer.refill(self.store.clone(), shard);
        self.cache.forget(shard);
        self.cache.set_dirty(shard, 0);
    }

    pub(crate) fn wake_checkpointer(&self) {
        self.checkpointer.wake();
    }

    pub(crate) fn hold_checkpoints(&self, hold: bool) {
        self.workers.hold_checkpoints(hold);
    }

    /// Bytes of changed state that are held in memory because no checkpoint has written them to the
    /// store yet.
    pub(crate) fn dirty_bytes(&self) -> usize {
        self.cache.dirty_bytes()
    }

    /// Whether this node accepts no log entries until its checkpoints have caught up.
    pub(crate) fn is_pressed(&self) -> bool {
        self.cache.is_pressed()
    }

    /// Measures the free disk space, and reports it to the peers, the checkpointer and the archive.
    /// If the disk doesn't report it, the previous state stays.
    pub(crate) fn measure_disk(&self) {
        if let Some(space) = self.gauge.measure() {
            self.checkpointer.set_disk_space(space);
            self.archive.set_disk_short(space != DiskSpace::Enough);
        }
    }

    /// Ends the checkpointer by `deadline`, and then syncs the journal. Returns what it gave up
    /// waiting for. The committer's thread isn't awaited: it ends with the last handle of the
    /// journal, which may outlive this call.
    pub(super) async fn stop(&self, deadline: Instant) -> Vec<String> {
        let mut skipped = Vec::new();
        self.checkpointer.stop();
        if timeout_at(deadline, self.workers.checkpointer_ended()).await.is_err() {
            skipped.push("a write of the store".to_owned());
        }
        // No more checkpoints are made, so from now on the witness can reveal a missing one.
        match timeout(SYNCS_WITHIN, log::sync_witness(&self.journal)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => skipped.push(format!("the journal's last sync ({error})")),
            Err(_) => skipped.push("the journal's last sync".to_owned()),
        }
        self.workers.abort_tasks();
        skipped
    }
}

fn shrinker(parts: &CommonParts, archive: &Arc<Archive>) -> Shrinker {
    let CommonParts { options, environment, gauge, .. } = parts;
    // A simulated store has no file.
    let has_file = matches!(environment.driver, Driver::Thread);
    let gauge = gauge.clone();
    let watched = archive.clone();
    let conditions = Box::new(move || {
        has_file.then(|| Conditions {
            room_bytes: gauge.room_for_copy(),
            is_emptying: watched.status().to_move_bytes > 0,
        })
    });
    let budget_bytes = options.archive.budget_bytes;
    Shrinker::new(archive.clone(), environment.clock.clone(), budget_bytes, conditions)
}
