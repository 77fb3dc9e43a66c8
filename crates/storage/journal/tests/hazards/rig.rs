//! A journal on a simulated disk whose committer is stepped by the test.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use base::{Disk, ShardId, SimDisk};
use bytes::Bytes;
use journal::{
    Committer, Done, Journal, LogId, LogState, OpenError, Options, Record, Witness, WriteError,
    open,
};

pub(crate) const DATA: &str = "/data";
pub(crate) const A: ShardId = ShardId(1);
pub(crate) const B: ShardId = ShardId(2);

pub(crate) fn dir() -> PathBuf {
    Path::new(DATA).join("journal")
}

pub(crate) fn segment(number: u64) -> PathBuf {
    dir().join(format!("segment-{number:012}"))
}

pub(crate) fn new_disk(seed: u64) -> SimDisk {
    let disk = SimDisk::new(seed);
    disk.create_dir_all(Path::new(DATA)).unwrap();
    disk
}

pub(crate) fn options() -> Options {
    Options {
        segment_bytes: 8 * 1024,
        batch_bytes: 2 * 1024,
        cache_bytes: 512,
        kept_bytes: 16 * 1024,
        salt: 7,
    }
}

pub(crate) fn try_open(
    disk: &SimDisk,
    witness: &Witness,
) -> Result<(Journal, Committer), OpenError> {
    open(Arc::new(disk.clone()), &dir(), options(), witness)
}

/// The results that callbacks received, in order, each with the callback's number.
pub(crate) type Results = Arc<Mutex<Vec<(u64, Result<(), WriteError>)>>>;

/// An open journal, its committer, and the results of its callbacks.
pub(crate) struct Rig {
    pub(crate) disk: SimDisk,
    pub(crate) journal: Journal,
    pub(crate) committer: Committer,
    pub(crate) results: Results,
    callbacks: u64,
}

pub(crate) fn record(term: u64, index: u64, length: usize) -> Record {
    let byte = u8::try_from((term * 31 + index) % 251).unwrap();
    Record { term, index, kind: 1, payload: Bytes::from(vec![byte; length]) }
}

pub(crate) fn id(term: u64, index: u64) -> LogId {
    LogId { term, index }
}

impl Rig {
    pub(crate) fn open(disk: &SimDisk) -> Self {
        Self::open_with(disk, &Witness::default()).expect("an undamaged journal opens")
    }

    pub(crate) fn open_with(disk: &SimDisk, witness: &Witness) -> Result<Self, OpenError> {
        let (journal, committer) = try_open(disk, witness)?;
        let results = Results::default();
        Ok(Self { disk: disk.clone(), journal, committer, results, callbacks: 0 })
    }

    /// A callback that records its number and result.
    pub(crate) fn done(&mut self) -> Done {
        let results = Arc::clone(&self.results);
        let number = self.callbacks;
        self.callbacks += 1;
        Box::new(move |result| results.lock().unwrap().push((number, result)))
    }

    pub(crate) fn append(&mut self, shard: ShardId, records: Vec<Record>) {
        let done = self.done();
        self.journal.append(shard, records, done);
    }

    /// Appends one entry after the last one and makes it durable.
    pub(crate) fn entry(&mut self, shard: ShardId, term: u64, length: usize) {
        let last = self.journal.log_state(shard).last;
        let index = last.map_or(0, |last| last.index + 1);
        self.append(shard, vec![record(term, index, length)]);
        self.step();
    }

    pub(crate) fn vote(&mut self, shard: ShardId, vote: &'static str) {
        let done = self.done();
        self.journal.save_vote(shard, Bytes::from_static(vote.as_bytes()), done);
    }

    pub(crate) fn truncate(&mut self, shard: ShardId, after: Option<u64>) {
        let done = self.done();
        self.journal.truncate_after(shard, after, done);
    }

    pub(crate) fn step(&mut self) {
        self.committer.step().expect("the disk works");
    }

    /// How many callbacks reported success.
    pub(crate) fn acknowledged(&self) -> usize {
        self.results.lock().unwrap().iter().filter(|(_, result)| result.is_ok()).count()
    }

    pub(crate) fn all(&self, shard: ShardId) -> Vec<Record> {
        all(&self.journal, shard)
    }

    /// Cuts the power and opens the journal again.
    pub(crate) fn crash(self) -> Self {
        self.disk.crash();
        Self::open(&self.disk)
    }

    /// Kills the process and opens the journal again.
    pub(crate) fn kill(self) -> Self {
        self.disk.kill();
        Self::open(&self.disk)
    }

    /// States and entries of the shards used in tests.
    pub(crate) fn contents(&self) -> Vec<(LogState, Vec<Record>)> {
        [A, B].map(|shard| (self.journal.log_state(shard), self.all(shard))).into()
    }
}

pub(crate) fn all(journal: &Journal, shard: ShardId) -> Vec<Record> {
    let Some(first) = journal.log_state(shard).first_index else { return Vec::new() };
    journal.read(shard, first..u64::MAX, usize::MAX).expect("readable")
}
