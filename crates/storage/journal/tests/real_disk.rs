//! The journal on the machine's own disk, written by a thread as in production.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use base::{Access, Disk, DiskFile, ManualClock, RealDisk, ShardId};
use bytes::Bytes;
use journal::{Done, Journal, LogId, Options, Record, Witness, WriteError, open, verify};

const SHARD: ShardId = ShardId(3);

fn record(term: u64, index: u64, payload: &str) -> Record {
    Record { term, index, kind: 1, payload: Bytes::copy_from_slice(payload.as_bytes()) }
}

fn start(dir: &Path) -> (Journal, JoinHandle<Result<(), WriteError>>) {
    let options = Options { segment_bytes: 8 * 1024, cache_bytes: 64, ..Options::default() };
    let (journal, committer) =
        open(Arc::new(RealDisk), dir, options, &Witness::default()).expect("opens");
    (journal, std::thread::spawn(move || committer.run()))
}

/// A callback, and a function that waits for it.
fn done() -> (Done, impl FnOnce()) {
    let (sender, receiver) = mpsc::channel();
    let done: Done = Box::new(move |result| sender.send(result).expect("the test waits"));
    (done, move || {
        receiver.recv_timeout(Duration::from_secs(300)).expect("called").expect("durable")
    })
}

#[test]
fn acknowledged_records_exist_after_a_reopen() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path().join("journal");
    let (journal, thread) = start(&dir);
    let (vote_done, vote_wait) = done();
    journal.save_vote(SHARD, Bytes::from_static(b"vote"), vote_done);
    for index in 0..200 {
        let (append_done, wait) = done();
        journal.append(SHARD, vec![record(1 + index / 100, index, &"x".repeat(100))], append_done);
        wait();
    }
    vote_wait();
    journal.save_committed(SHARD, LogId { term: 2, index: 180 });
    journal.purge(SHARD, LogId { term: 1, index: 49 });
    let (cut_done, wait) = done();
    journal.truncate_after(SHARD, Some(189), cut_done);
    wait();
    let before = journal.log_state(SHARD);
    let starts = journal.term_starts(SHARD);
    drop(journal);
    thread.join().unwrap().unwrap();

    let report = verify(&RealDisk, &dir, &Witness::default()).expect("whole");
    assert_eq!(report.shards.len(), 1);
    let (journal, thread) = start(&dir);
    assert_eq!(journal.log_state(SHARD), before);
    assert_eq!(before.first_index, Some(50));
    assert_eq!(before.last, Some(LogId { term: 2, index: 189 }));
    assert_eq!(journal.term_starts(SHARD), starts);
    let records = journal.read(SHARD, 50..300, usize::MAX).unwrap();
    assert_eq!(records.len(), 140);
    assert_eq!(records[60], record(2, 110, &"x".repeat(100)));
    assert_eq!(journal.read(SHARD, 60..300, 1).unwrap().len(), 1);
    drop(journal);
    thread.join().unwrap().unwrap();
}

#[test]
fn segments_without_needed_entries_are_recycled() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path().join("journal");
    let (journal, thread) = start(&dir);
    for index in 0..1000 {
        let (append_done, wait) = done();
        journal.append(SHARD, vec![record(1, index, &"y".repeat(100))], append_done);
        wait();
        if index % 50 == 49 {
            journal.purge(SHARD, LogId { term: 1, index: index - 20 });
        }
    }
    let usage = journal.usage();
    assert!(usage.segments <= 5, "{usage:?}");
    assert!(usage.bytes <= 8 * 8 * 1024, "{usage:?}");
    assert_eq!(usage.pins.len(), 1);
    drop(journal);
    thread.join().unwrap().unwrap();
    let (journal, thread) = start(&dir);
    assert_eq!(journal.read(SHARD, 980..1000, usize::MAX).unwrap().len(), 20);
    drop(journal);
    thread.join().unwrap().unwrap();
}

#[test]
fn only_the_owner_may_read_the_files() {
    use std::os::unix::fs::PermissionsExt;
    let data = tempfile::tempdir().unwrap();
    let _lock = journal::guard::DataLock::take(&RealDisk, data.path()).unwrap();
    let (journal, mut committer) = open(
        Arc::new(RealDisk),
        &data.path().join("journal"),
        Options::default(),
        &Witness::default(),
    )
    .unwrap();
    committer.keep_witness(data.path(), Arc::new(base::SystemClock)).unwrap();
    let ballast = journal::guard::Ballast::new(Arc::new(RealDisk), data.path(), 1 << 20);
    assert!(ballast.allocate().unwrap());
    drop(journal);
    let mut files = 0;
    for dir in [data.path().to_owned(), data.path().join("journal")] {
        for entry in std::fs::read_dir(dir).unwrap() {
            let entry = entry.unwrap();
            let mode = entry.metadata().unwrap().permissions().mode() & 0o777;
            let wanted = if entry.file_type().unwrap().is_dir() { 0o700 } else { 0o600 };
            assert_eq!(mode, wanted, "{:?}", entry.path());
            files += 1;
        }
    }
    assert_eq!(files, 5, "lock, witness, ballast, the journal's directory, a segment");
}

#[test]
fn a_data_directory_is_locked_until_its_lock_is_dropped() {
    let data = tempfile::tempdir().unwrap();
    let lock = journal::guard::DataLock::take(&RealDisk, data.path()).unwrap();
    assert!(journal::guard::DataLock::take(&RealDisk, data.path()).is_err());
    drop(lock);
    journal::guard::DataLock::take(&RealDisk, data.path()).unwrap();
}

/// The real disk, but the thread of the witness waits at `gate` before it renames a file.
struct StallingDisk {
    stalled: mpsc::Sender<()>,
    gate: Mutex<()>,
}

impl Disk for StallingDisk {
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        if std::thread::current().name() == Some("witness") {
            self.stalled.send(()).map_err(io::Error::other)?;
            drop(self.gate.lock());
        }
        RealDisk.rename(from, to)
    }

    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        RealDisk.open(path, access)
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        RealDisk.create_dir_all(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        RealDisk.sync_dir(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        RealDisk.list(path)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        RealDisk.remove(path)
    }

    fn exists(&self, path: &Path) -> bool {
        RealDisk.exists(path)
    }

    fn free_bytes(&self, path: &Path) -> io::Result<u64> {
        RealDisk.free_bytes(path)
    }

    fn total_bytes(&self, path: &Path) -> io::Result<u64> {
        RealDisk.total_bytes(path)
    }
}

#[test]
fn only_a_vote_waits_for_a_write_of_the_witness() {
    let data = tempfile::tempdir().unwrap();
    let (stalled, stalls) = mpsc::channel();
    let disk = Arc::new(StallingDisk { stalled, gate: Default::default() });
    let clock = Arc::new(ManualClock::at(0));
    let (journal, mut committer) =
        open(disk.clone(), &data.path().join("journal"), Options::default(), &Witness::default())
            .unwrap();
    committer.keep_witness(data.path(), clock.clone()).unwrap();
    clock.advance(Duration::from_secs(1));
    let closed_gate = disk.gate.lock();
    let committer = std::thread::spawn(|| committer.run());

    let (sender, witnesses) = mpsc::channel();
    let send_witness = || -> Done {
        let sender = sender.clone();
        let dir = data.path().to_owned();
        Box::new(move |_| {
            sender.send(journal::guard::load_witness(&RealDisk, &dir).unwrap().unwrap()).unwrap()
        })
    };
    let append = |index| {
        journal.append(SHARD, vec![record(1, index, "entry")], send_witness());
        witnesses.recv().unwrap()
    };
    append(0);
    stalls.recv().unwrap();
    assert!(append(1).ends.is_empty() && append(2).ends.is_empty());

    journal.save_vote(SHARD, "vote".into(), send_witness());
    drop(closed_gate);
    assert_eq!(witnesses.recv().unwrap().votes[&SHARD], "vote");
    drop(journal);
    committer.join().unwrap().unwrap();
}
