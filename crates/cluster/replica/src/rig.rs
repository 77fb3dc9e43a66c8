//! Support for tests of one group without Raft: a simulated disk, an in-memory store, cells as the
//! state machine, and processes that end when the test says so.
#![expect(clippy::unwrap_used, reason = "a test that meets an error fails")]

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use archive::Archive;
use base::{Entropy, ManualClock, SeededEntropy, ShardId, SimDisk};
use bytes::Bytes;
use journal::{Committer, Journal, Witness};
use openraft::EntryPayload;
use openraft::storage::RaftStateMachine;
use parking_lot::Mutex;
use store::{Memory, Store};

use crate::checkpoint::{Checkpointer, Options, Step};
use crate::log::to_record;
use crate::machine::cells::Cells;
use crate::machine::{Broken, Machine};
use crate::runtime::offload::Offload;
use crate::runtime::types::{Entry, LogId, Proposal, SnapshotMeta, decode_entry, log_id};
use crate::snapshot::reader::SnapshotReader;
use crate::snapshot::writer::SnapshotWriter;
use crate::snapshot::{SnapshotError, Staged, pin_checkpoint};
use crate::state::{Replica, Setup};
use crate::state_machine::StateMachine;

pub const SHARD: ShardId = ShardId(3);

pub const ARCHIVE_DIR: &str = "/archive";

/// The parts of a node that survive a crash.
pub struct NodeStorage {
    pub disk: SimDisk,
    pub store: Memory,
    pub entropy: SeededEntropy,
    /// Index of the last entry whose append was acknowledged.
    pub acknowledged: Arc<Mutex<u64>>,
}

/// The process of a node, from its start to a crash.
pub struct Process {
    pub journal: Journal,
    pub committer: Committer,
    pub replica: Arc<Replica<Cells>>,
    pub checkpointer: Checkpointer,
    pub clock: Arc<ManualClock>,
    pub broken: Arc<Mutex<Vec<String>>>,
}

pub fn entry(index: u64) -> Entry {
    let value = if index.is_multiple_of(5) { String::new() } else { "v".repeat(50) };
    let text = format!("{}={value}{}", index * index % 11, if value.is_empty() { "" } else { "!" });
    let term = 1 + index / 40;
    Entry { log_id: log_id(term, index), payload: EntryPayload::Normal(Proposal(text.into())) }
}

/// The hash of a state machine that has applied the entries up to `index`.
pub fn hash_at(index: u64) -> u64 {
    let mut cells = Cells::default();
    for index in 1..=index {
        let EntryPayload::Normal(Proposal(text)) = entry(index).payload else { unreachable!() };
        cells.apply(&text, false).unwrap();
    }
    cells.hash()
}

pub fn apply(replica: &Arc<Replica<Cells>>, entries: Vec<Entry>) -> std::io::Result<()> {
    let mut machine = StateMachine(replica.clone());
    let entries = futures::stream::iter(entries.into_iter().map(|entry| Ok((entry, None))));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    runtime.block_on(machine.apply(entries))
}

impl NodeStorage {
    pub fn new(seed: u64) -> Self {
        Self {
            disk: SimDisk::new(seed),
            store: Memory::new(),
            entropy: SeededEntropy::new(seed),
            acknowledged: Arc::default(),
        }
    }

    pub fn journal(&self) -> (Journal, Committer) {
        let options = journal::Options {
            segment_bytes: 4096,
            kept_bytes: 8192,
            ..journal::Options::default()
        };
        let disk = Arc::new(self.disk.clone());
        journal::open(disk, Path::new("/journal"), options, &Witness::default()).unwrap()
    }

    /// An archive on the node's disk, in the newest format.
    pub fn archive(&self, store: Arc<dyn Store>, options: archive::Options) -> Arc<Archive> {
        let archive = Archive::open(archive::Setup {
            store,
            disk: Arc::new(self.disk.clone()),
            dir: ARCHIVE_DIR.into(),
            clock: Arc::new(ManualClock::default()),
            entropy: Arc::new(SeededEntropy::new(self.entropy.next_u64())),
            is_in_series: crate::parts::is_archivable,
            options,
        });
        Arc::new(archive.unwrap())
    }

    pub fn start(&self) -> Process {
        self.try_start().unwrap()
    }

    pub(crate) fn try_start(&self) -> Result<Process, Broken> {
        let (journal, committer) = self.journal();
        let broken = Arc::new(Mutex::new(Vec::new()));
        let notes = broken.clone();
        let record = move |broken: &Broken| notes.lock().push(broken.to_string());
        let replica = self.open(journal.clone(), move |_, broken| record(broken))?;
        let clock = Arc::new(ManualClock::default());
        let options = Options { dirty_parts: 5, journal_bytes: 8192, ..Options::default() };
        let watched = [replica.untyped()];
        let checkpointer = Checkpointer::new(journal.clone(), clock.clone(), options, watched);
        Ok(Process { journal, committer, replica, checkpointer, clock, broken })
    }

    pub fn open(
        &self,
        journal: Journal,
        fatal: impl Fn(ShardId, &Broken) + Send + Sync + 'static,
    ) -> Result<Arc<Replica<Cells>>, Broken> {
        Replica::open(Setup {
            shard: SHARD,
            journal,
            store: Arc::new(self.store.clone()),
            offload: Offload::inline(),
            machine: Cells::default(),
            fatal: Arc::new(fatal),
            dirty: Box::new(|_| {}),
        })
    }

    /// Performs one random action. Returns false if it failed, which ends the process.
    pub fn act(&self, process: &mut Process) -> bool {
        match self.entropy.below(8) {
            0 | 1 => self.append(process),
            2 => return process.committer.step().is_ok(),
            3 => process.apply_some(self.entropy.below(4)),
            4 => process.purge(),
            5 => process.clock.advance(Duration::from_secs(self.entropy.below(40))),
            _ => return process.checkpointer.step().is_ok(),
        }
        true
    }

    pub fn append(&self, process: &Process) {
        let last = process.last();
        let count = 1 + self.entropy.below(3);
        let records = (last + 1..=last + count).map(|index| to_record(&entry(index)));
        let acknowledged = self.acknowledged.clone();
        let done: journal::Done = Box::new(move |result| {
            if result.is_ok() {
                *acknowledged.lock() = last + count;
            }
        });
        process.journal.append(SHARD, records.collect::<Vec<_>>(), done);
    }

    /// Cuts the power, starts the node again, and checks its log and its state.
    pub fn crash_and_check(&self) -> Process {
        self.disk.crash();
        self.store.crash();
        let process = self.start();
        let last = process.last();
        let applied = process.replica.applied().map_or(0, |log_id| log_id.index);
        let acknowledged = *self.acknowledged.lock();
        assert!(last >= acknowledged, "entry {acknowledged} was acknowledged, {last} is there");
        assert!(applied <= last, "the checkpoint is at {applied}, the journal ends at {last}");
        assert_eq!(process.replica.hash().1, hash_at(applied), "loaded at {applied}");
        process.apply_some(u64::MAX);
        assert_eq!(
            process.replica.hash(),
            (last_log_id(last), hash_at(last)),
            "replayed to {last}"
        );
        *self.acknowledged.lock() = last;
        process
    }
}

pub fn last_log_id(last: u64) -> Option<LogId> {
    (last > 0).then(|| entry(last).log_id)
}

impl Process {
    pub fn last(&self) -> u64 {
        self.journal.log_state(SHARD).last.map_or(0, |last| last.index)
    }

    pub fn apply_some(&self, count: u64) {
        let from = self.replica.applied().map_or(0, |log_id| log_id.index) + 1;
        let until = from.saturating_add(count).min(self.last() + 1);
        let records = self.journal.read(SHARD, from..until, usize::MAX).unwrap();
        assert_eq!(records.len() as u64, until.saturating_sub(from), "{from}..{until} is there");
        let decode = |record: journal::Record| {
            decode_entry(record.term, record.index, record.kind, record.payload)
        };
        let entries = records.into_iter().map(decode).collect::<Result<_, _>>().unwrap();
        apply(&self.replica, entries).unwrap();
    }

    /// Purges the log as far as the checkpointer allows, as openraft does.
    pub fn purge(&self) {
        if let Some(index) = self.replica.positions().borrow().purge
            && index > 0
        {
            let id = entry(index).log_id;
            self.journal.purge(SHARD, journal::LogId { term: id.leader_id.term, index });
        }
    }

    /// Commits and checkpoints until nothing is left to do.
    pub fn settle(&mut self) {
        loop {
            let committed = self.committer.step().unwrap();
            let step = self.checkpointer.step().unwrap();
            if !committed && step == Step::Idle {
                return;
            }
        }
    }
}

/// A replica with `index` log entries applied and checkpointed.
pub fn at(storage: &NodeStorage, index: u64) -> Process {
    let mut process = storage.start();
    grow(storage, &mut process, index);
    process
}

pub fn grow(storage: &NodeStorage, process: &mut Process, index: u64) {
    while process.last() < index {
        storage.append(process);
    }
    let applied = process.replica.applied().map_or(0, |log_id| log_id.index);
    process.apply_some(index - applied);
    checkpoint(process);
}

pub fn checkpoint(process: &mut Process) {
    process.clock.advance(crate::limits::CHECKPOINT_AGE);
    process.settle();
    assert_eq!(process.replica.checkpoint().unwrap().meta.last_log_id, process.replica.applied());
}

pub fn reader(process: &Process) -> (SnapshotReader, SnapshotMeta) {
    let snapshot = pin_checkpoint(&process.replica.untyped()).unwrap().unwrap();
    (snapshot.snapshot.reader().unwrap(), snapshot.meta)
}

pub fn chunks(process: &Process) -> (Vec<Bytes>, SnapshotMeta) {
    let (mut reader, meta) = reader(process);
    let chunks = std::iter::from_fn(|| reader.next_chunk().unwrap()).collect();
    (chunks, meta)
}

pub fn receive(process: &Process, chunks: &[Bytes]) -> Result<Staged, SnapshotError> {
    let mut writer = SnapshotWriter::new(&process.replica.untyped());
    for chunk in chunks {
        writer.accept(chunk)?;
    }
    writer.finish()
}
