//! A replica with a long stream for the tests of fetching, on a store whose reads are counted.

use std::sync::Arc;

use base::{EntryId, Incarnation, NodeId, ShardId, SystemClock};
use bytes::Bytes;
use journal::{Committer, Journal};
use openraft::EntryPayload;
use parking_lot::Mutex;
use store::Memory;
use streams::command::{Add, AddId, Command, ShardCommand, Stamp};
use streams::query::Query;
use streams::reply::Reply;
use streams::{Batch, CommandRun, Origin, Rules, ShardSettings, Texts};

use crate::checkpoint::{Checkpointer, Options, Step};
use crate::fetch::{Fetcher, Unanswered};
use crate::machine::data::{BlockCache, Data, StateMemory};
use crate::rig::NodeStorage;
use crate::runtime::offload::Offload;
use crate::runtime::types::{Entry, Proposal, log_id};
use crate::state::{Replica, Setup};

pub(super) const SHARD: ShardId = ShardId(1);
pub(super) const KEY: Bytes = Bytes::from_static(b"k");

const ORIGIN: Origin = Origin {
    node: NodeId(1),
    read_session: None,
    incarnation: Incarnation { count: 1, random: 7 },
};

/// Two entries make a block of about 1 KiB.
pub(super) const BLOCK_ENTRIES: u64 = 2;
const VALUE_BYTES: usize = 500;

/// The parts that were read from the store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Reads {
    pub(super) blocks: u64,
    pub(super) pages: u64,
    /// The parts of any kind that the test's own thread has read.
    pub(super) on_thread: u64,
}

pub(super) struct History {
    pub(super) replica: Arc<Replica<Data>>,
    pub(super) store: Memory,
    journal: Journal,
    committer: Committer,
    offload: Offload,
    budgets: Budgets,
    reads: Arc<Mutex<Reads>>,
}

/// The id of the entry with this number, from 0.
pub(super) fn id(number: u64) -> EntryId {
    EntryId::new(1, number)
}

pub(super) fn add(key: Bytes) -> Add {
    let fields = Texts::of([Bytes::from_static(b"f"), vec![b'v'; VALUE_BYTES].into()]);
    Add { key, id: AddId::Ms(1), fields, ..Add::default() }
}

pub(super) fn range(first: u64, count: u64) -> Query {
    Query::Range {
        key: KEY,
        start: id(first),
        end: EntryId::MAX,
        count: Some(count),
        reverse: false,
        trimmed_up_to: None,
    }
}

/// The memory of a replica.
#[derive(Clone, Copy)]
struct Budgets {
    cache_bytes: usize,
    streams_bytes: usize,
}

fn open(
    store: &Memory,
    journal: &Journal,
    offload: &Offload,
    budgets: Budgets,
) -> Arc<Replica<Data>> {
    let Budgets { cache_bytes, streams_bytes } = budgets;
    let store = Arc::new(store.clone());
    let cache = Arc::new(BlockCache::new(cache_bytes));
    let replica = Replica::open(Setup {
        shard: SHARD,
        journal: journal.clone(),
        store: store.clone(),
        offload: offload.clone(),
        machine: Data::new(SHARD, store, cache, StateMemory::unlimited(streams_bytes)),
        fatal: Arc::new(|_, broken| panic!("{broken}")),
        dirty: Box::new(|_| {}),
    });
    replica.unwrap()
}

impl History {
    /// A replica with an empty cache, whose stream is in memory.
    pub(super) fn new(blocks: u64, cache_bytes: usize, offload: Offload) -> Self {
        let budgets = Budgets { cache_bytes, streams_bytes: usize::MAX };
        let history = Self::started(blocks, budgets, offload);
        history.replica.with(|data| data.load_ahead(&KEY)).unwrap();
        history.take_reads();
        history
    }

    /// A replica that evicts all it can, with a stream of one entry.
    pub(super) fn evicting(offload: Offload) -> Self {
        Self::started(0, Budgets { cache_bytes: 0, streams_bytes: 0 }, offload)
    }

    fn started(blocks: u64, budgets: Budgets, offload: Offload) -> Self {
        let store = Memory::new();
        let reads = Arc::new(Mutex::new(Reads::default()));
        let counted = reads.clone();
        let own_thread = std::thread::current().id();
        store.observe_gets(move |key| {
            let mut reads = counted.lock();
            reads.blocks += u64::from(streams::is_block_part(key));
            reads.pages += u64::from(streams::page_of_part(key).is_some());
            reads.on_thread += u64::from(std::thread::current().id() == own_thread);
        });
        let (journal, committer) = NodeStorage::new(1).journal();
        let replica = open(&store, &journal, &offload, budgets);
        let mut history = Self { replica, store, journal, committer, offload, budgets, reads };

        let block_entries_max = BLOCK_ENTRIES;
        let settings = ShardSettings { revision: 1, block_entries_max, ..ShardSettings::default() };
        history.apply(Command::Shard(ShardCommand::SetSettings(settings)));
        history.append(blocks * BLOCK_ENTRIES + 1);
        history.restart();
        history
    }

    pub(super) fn append(&self, entries: u64) {
        for done in (0..entries).step_by(1000) {
            let count = usize::try_from(entries - done).unwrap().min(1000);
            apply_all(&self.replica, vec![Command::Add(add(KEY)); count]);
        }
    }

    pub(super) fn apply(&self, command: Command) -> Reply<streams::reply::Entry> {
        apply_all(&self.replica, vec![command]).remove(0)
    }

    /// Saves everything that is applied.
    pub(super) fn checkpoint(&mut self) {
        self.replica.request_checkpoint();
        let clock = Arc::new(SystemClock);
        let watched = [self.replica.untyped()];
        let mut checkpointer =
            Checkpointer::new(self.journal.clone(), clock, Options::default(), watched);
        while self.committer.step().unwrap() | (checkpointer.step().unwrap() != Step::Idle) {}
    }

    pub(super) fn restart(&mut self) {
        self.checkpoint();
        self.replica.close().unwrap();
        self.replica = open(&self.store, &self.journal, &self.offload, self.budgets);
        self.take_reads();
    }

    /// The reads since the last call.
    pub(super) fn take_reads(&self) -> Reads {
        std::mem::take(&mut self.reads.lock())
    }

    /// The machine's count, without the load of the stream in [`History::new`].
    pub(super) fn blocking_reads(&self) -> u64 {
        self.replica.with(|data| data.blocking_reads()) - 1
    }

    /// The numbers of the entries with which a range is answered.
    pub(super) async fn read(&self, query: Query) -> Vec<u64> {
        numbers(&answer(self.replica.clone(), query).await.unwrap())
    }
}

pub(super) fn apply_all(
    replica: &Replica<Data>,
    commands: Vec<Command>,
) -> Vec<Reply<streams::reply::Entry>> {
    let first = replica.with(|data| data.last_applied(&ORIGIN)).unwrap_or(0) + 1;
    let run = CommandRun {
        origin: ORIGIN,
        first,
        lowest_unanswered: first,
        commands,
        ..CommandRun::default()
    };
    let batch = Batch { rules: Rules::V11, outage: None, runs: vec![run], ..Batch::default() };
    let index = replica.applied().map_or(0, |applied| applied.index) + 1;
    let payload = EntryPayload::Normal(Proposal(batch.encode()));
    let applied = replica.apply(Entry { log_id: log_id(1, index), payload }, true).unwrap();
    applied.0.runs[0].iter().map(|reply| reply.clone().given().unwrap()).collect()
}

pub(super) async fn answer(
    replica: Arc<Replica<Data>>,
    query: Query,
) -> Result<Reply<streams::reply::Entry>, Unanswered> {
    let queries = [query];
    let mut fetcher = Fetcher::new(&replica);
    fetcher.run(&queries, |data| data.answer(&queries[0], Stamp::default())).await
}

/// The numbers of a reply's entries.
pub(super) fn numbers(reply: &Reply<streams::reply::Entry>) -> Vec<u64> {
    let entries = match reply {
        Reply::Entries(entries) => entries,
        Reply::Streams(streams) => &streams[0].1,
        other => panic!("no entries: {other:?}"),
    };
    entries.iter().map(|entry| entry.id.seq).collect()
}
