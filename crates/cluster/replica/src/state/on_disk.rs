//! A data shard on a real disk, with journal, sled and streams as in production: reopened
//! repeatedly, and sent to another node.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use base::{Entropy, EntryId, Incarnation, NodeId, RealDisk, SeededEntropy, ShardId, SystemClock};
use bytes::Bytes;
use journal::{Committer, Journal, Witness};
use openraft::EntryPayload;
use store::{Memory, Sled, Store};
use streams::command::{
    Add, AddId, Command, Keep, KeyCommand, References, Stamp, StreamCommand, Trim,
};
use streams::query::Query;
use streams::reply::{Entry as StreamEntry, Reply};
use streams::{Batch, CommandRun, Origin, Texts};
use tempfile::TempDir;

use crate::checkpoint::{Checkpointer, Options, Step};
use crate::log::to_record;
use crate::machine::data::{BlockCache, Data, StateMemory};
use crate::runtime::offload::Offload;
use crate::runtime::types::{Entry, Proposal, log_id};
use crate::snapshot::pin_checkpoint;
use crate::snapshot::writer::SnapshotWriter;
use crate::state::{Replica, Setup};

const SHARD: ShardId = ShardId(2);

struct Process {
    journal: Journal,
    committer: Committer,
    replica: Arc<Replica<Data>>,
    checkpointer: Checkpointer,
    cache: Arc<BlockCache>,
}

fn open(dir: &Path, cache_bytes: usize) -> Process {
    let store = Sled::open(&dir.join("store"), store::Options::default()).unwrap();
    open_with(Arc::new(store), dir, cache_bytes)
}

fn open_with(store: Arc<dyn Store>, dir: &Path, cache_bytes: usize) -> Process {
    let options = journal::Options {
        segment_bytes: 256 * 1024,
        kept_bytes: 512 * 1024,
        ..journal::Options::default()
    };
    let opened =
        journal::open(Arc::new(RealDisk), &dir.join("journal"), options, &Witness::default());
    let (journal, committer) = opened.unwrap();
    let cache = Arc::new(BlockCache::new(cache_bytes));
    let dirty = cache.clone();
    let replica = Replica::open(Setup {
        shard: SHARD,
        journal: journal.clone(),
        store: store.clone(),
        offload: Offload::inline(),
        machine: Data::new(SHARD, store, cache.clone(), StateMemory::unlimited(0)),
        fatal: Arc::new(|shard, broken| panic!("shard {shard}: {broken}")),
        dirty: Box::new(move |bytes| dirty.set_dirty(SHARD, bytes)),
    });
    let replica = replica.unwrap();
    let when = Options { dirty_bytes: 200_000, journal_bytes: 512 * 1024, ..Options::default() };
    let clock = Arc::new(SystemClock);
    let checkpointer = Checkpointer::new(journal.clone(), clock, when, [replica.untyped()]);
    Process { journal, committer, replica, checkpointer, cache }
}

fn origin() -> Origin {
    Origin { node: NodeId(1), read_session: None, incarnation: Incarnation { count: 1, random: 1 } }
}

fn run(first: u64, commands: Vec<Command>) -> CommandRun {
    CommandRun {
        origin: origin(),
        first,
        lowest_unanswered: first,
        commands,
        ..CommandRun::default()
    }
}

impl Process {
    fn last(&self) -> u64 {
        self.journal.log_state(SHARD).last.map_or(0, |last| last.index)
    }

    fn propose(&mut self, commands: Vec<Command>) {
        let first = self.replica.with(|data| data.last_applied(&origin()).unwrap_or(0)) + 1;
        let run = run(first, commands);
        let index = self.last() + 1;
        let batch =
            Batch { stamp: Stamp { now_ms: 1000 + index }, runs: vec![run], ..Batch::default() };
        let payload = EntryPayload::Normal(Proposal(batch.encode()));
        let entry = Entry { log_id: log_id(1, index), payload };
        self.journal.append(SHARD, vec![to_record(&entry)], Box::new(|done| done.unwrap()));
        self.replica.apply(entry, true).unwrap();
        self.committer.step().unwrap();
    }

    /// Applies the log again, as Raft does at its start.
    fn replay(&self) {
        let from = self.replica.applied().map_or(0, |log_id| log_id.index) + 1;
        for record in self.journal.read(SHARD, from..u64::MAX, usize::MAX).unwrap() {
            let payload = EntryPayload::Normal(Proposal(record.payload));
            let entry = Entry { log_id: log_id(record.term, record.index), payload };
            self.replica.apply(entry, false).unwrap();
        }
    }

    fn settle(&mut self) {
        while self.committer.step().unwrap() || self.checkpointer.step().unwrap() != Step::Idle {}
        if let Some(index) = self.replica.positions().borrow().purge {
            self.journal.purge(SHARD, journal::LogId { term: 1, index });
        }
    }

    fn range(&self, key: &str) -> Vec<StreamEntry> {
        range(&self.replica, key)
    }
}

fn range(replica: &Replica<Data>, key: &str) -> Vec<StreamEntry> {
    let query = Query::Range {
        key: Bytes::copy_from_slice(key.as_bytes()),
        start: EntryId::MIN,
        end: EntryId::MAX,
        count: None,
        reverse: false,
        trimmed_up_to: None,
    };
    let reply = replica.with(|data| data.answer(&query, Stamp::default()));
    let Reply::Entries(entries) = reply.unwrap() else { panic!("no entries") };
    entries
}

fn add(key: &str, bytes: usize) -> Command {
    Command::Add(Add {
        key: Bytes::copy_from_slice(key.as_bytes()),
        id: AddId::Auto,
        fields: Texts::of([Bytes::from_static(b"f"), Bytes::from(vec![b'v'; bytes])]),
        must_exist: false,
        trim: None,
        producer: None,
        last_id: None,
    })
}

fn size(by: &dyn Entropy) -> usize {
    let sizes = [1, 100, 100, 100, 100, 3_000, 9_000, 40_000];
    sizes[usize::try_from(by.below(8)).unwrap()]
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_shard_on_sled_is_the_same_after_reopening_and_after_a_transfer() {
    let dir = TempDir::new().unwrap();
    let other = TempDir::new().unwrap();
    let by = SeededEntropy::new(4);
    let mut process = open(dir.path(), 1_000_000);
    for round in 0..4 {
        for _ in 0..150 {
            let keys = ["a", "b", "c"];
            let commands = (0..1 + by.below(4))
                .map(|_| add(keys[usize::try_from(by.below(3)).unwrap()], size(&by)));
            let commands = commands.collect();
            process.propose(commands);
            process.settle();
        }
        let keep = Keep::Newest(50);
        let references = References::Keep;
        let trim = Trim { keep, approximate: round % 2 == 0, limit: None, references };
        process.propose(vec![Command::Stream(StreamCommand::Trim {
            key: Bytes::from_static(b"a"),
            trim,
        })]);
        if round == 2 {
            process.propose(vec![Command::Key(KeyCommand::Delete {
                keys: vec![Bytes::from_static(b"b")],
            })]);
        }
        assert!(process.cache.bytes() <= 1_000_000);
        let hash = process.replica.hash();
        let ranges = ["a", "b", "c"].map(|key| process.range(key));
        assert!(process.replica.checkpoint().unwrap().number.0 > 1);
        drop(process);
        process = open(dir.path(), 100_000 * round);
        process.replay();
        assert_eq!(process.replica.hash(), hash, "round {round}");
        assert_eq!(["a", "b", "c"].map(|key| process.range(key)), ranges, "round {round}");
    }
    send(&mut process, other.path());
}

fn send(process: &mut Process, to: &Path) {
    process.propose(vec![add("c", 200_000), add("c", 200_000)]);
    process.settle();
    let snapshot = pin_checkpoint(&process.replica.untyped()).unwrap().unwrap();
    assert_eq!(snapshot.meta.last_log_id, process.replica.applied());
    let mut reader = snapshot.snapshot.reader().unwrap();
    let target = open(to, 0);
    let mut writer = SnapshotWriter::new(&target.replica.untyped());
    while let Some(chunk) = reader.next_chunk().unwrap() {
        writer.accept(&chunk).unwrap();
    }
    writer.finish().unwrap().replace_state_of(&target.replica).unwrap();
    assert_eq!(target.replica.hash(), process.replica.hash());
    assert_eq!(target.range("c"), process.range("c"));
    drop(target);
    let target = open(to, 0);
    assert_eq!(target.replica.hash(), process.replica.hash());
    assert_eq!(target.range("c"), process.range("c"));
}

#[test]
fn while_a_snapshot_is_loaded_the_old_state_answers_and_its_lock_is_free() {
    let dirs = [TempDir::new().unwrap(), TempDir::new().unwrap()];
    let store = Memory::new();
    let mut follower = open_with(Arc::new(store.clone()), dirs[0].path(), 0);
    let mut leader = open_with(Arc::new(Memory::new()), dirs[1].path(), 0);
    for process in [&mut follower, &mut leader] {
        process.propose([vec![add("a", 5000); 3], vec![add("b", 1)]].concat());
        process.replica.request_checkpoint();
        process.settle();
    }
    leader.propose(vec![Command::Key(KeyCommand::Delete { keys: vec![Bytes::from_static(b"a")] })]);
    leader.replica.request_checkpoint();
    leader.settle();
    let mut reader =
        pin_checkpoint(&leader.replica.untyped()).unwrap().unwrap().snapshot.reader().unwrap();
    let mut writer = SnapshotWriter::new(&follower.replica.untyped());
    while let Some(chunk) = reader.next_chunk().unwrap() {
        writer.accept(&chunk).unwrap();
    }

    let replica = follower.replica.clone();
    let entries_count = Arc::new(AtomicUsize::new(0));
    let answered = entries_count.clone();
    store.observe_gets(move |_| {
        assert!(!replica.state.is_locked());
        answered.store(range(&replica, "a").len(), Ordering::SeqCst);
    });
    writer.finish().unwrap().replace_state_of(&follower.replica).unwrap();
    store.observe_gets(|_| {});
    assert_eq!(entries_count.load(Ordering::SeqCst), 3, "the evicted stream and its blocks");
    assert_eq!(follower.replica.hash(), leader.replica.hash());
    assert_eq!(follower.range("b"), leader.range("b"));
}

/// A request may still hold a replica whose shard has moved to another node.
#[test]
fn a_late_read_of_an_evicted_stream_or_of_a_block_does_not_end_the_process() {
    let dir = TempDir::new().unwrap();
    let mut process = open(dir.path(), 0);
    // The second stream has too many blocks to be evicted.
    process.propose([vec![add("a", 1)], vec![add("b", 5000); 300]].concat());
    process.replica.request_checkpoint();
    process.settle();
    process.replica.close().unwrap();
    process.replica.store.forget(SHARD).unwrap();
    for key in ["a", "b"] {
        let query = Query::Stream { key: key.into() };
        let reply = process.replica.with(|data| data.answer(&query, Stamp::default()));
        drop(process.replica.break_with(&reply.unwrap_err()));
    }
}

/// Measures the cost of applying entries: `cargo test -p replica --release -- --ignored --nocapture
/// apply_costs`.
#[test]
#[ignore = "a measurement"]
fn apply_costs() {
    let dir = TempDir::new().unwrap();
    let process = open(dir.path(), 64 << 20);
    for per_entry in [1, 16, 64] {
        let entries = 200_000 / per_entry;
        let mut first = process.replica.with(|data| data.last_applied(&origin()).unwrap_or(0)) + 1;
        let proposals: Vec<Bytes> = (0..entries)
            .map(|index| {
                let commands: Vec<_> = (0..per_entry).map(|_| add("k", 100)).collect();
                let run = run(first, commands);
                first += per_entry;
                Batch { stamp: Stamp { now_ms: 1000 + index }, runs: vec![run], ..Batch::default() }
                    .encode()
            })
            .collect();
        let clock = SystemClock;
        let begun = base::Clock::monotonic(&clock);
        for proposal in proposals {
            let index = process.replica.applied().map_or(1, |log_id| log_id.index + 1);
            let payload = EntryPayload::Normal(Proposal(proposal));
            let entry = Entry { log_id: log_id(1, index), payload };
            process.replica.apply(entry, true).unwrap();
        }
        let took = base::Clock::monotonic(&clock) - begun;
        println!("{per_entry} adds an entry: {} ns an add", took.as_nanos() / 200_000);
    }
}
