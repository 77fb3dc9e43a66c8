//! Support for tests of one group without Raft: a simulated disk, an in-memory store, cells as the
//! state machine, and processes that end when the test says so.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use archive::Archive;
use base::{
    ClusterId, Entropy, Format, Incarnation, ManualClock, NodeId, SeededEntropy, ShardId, SimDisk,
    SystemClock,
};
use journal::{Committer, Journal, Witness};
use openraft::EntryPayload;
use openraft::storage::RaftStateMachine;
use parking_lot::Mutex;
use store::{Memory, Store};
use transport::{Envelope, Frame, Lane, Link, LinkHandler, Message, SendError};

use crate::peers::router::{Me, Router, kind};
use crate::peers::wire::encode_appended;
use crate::replica::checkpoint::{Checkpointer, Options, Step};
use crate::replica::log::to_record;
use crate::replica::machine::cells::Cells;
use crate::replica::machine::{Broken, Machine};
use crate::replica::state::{Replica, Setup};
use crate::replica::state_machine::StateMachine;
use crate::runtime::offload::Offload;
use crate::runtime::types::{Entry, LogId, Proposal, decode_entry, log_id};

pub(crate) const SHARD: ShardId = ShardId(3);

pub(crate) const ARCHIVE_DIR: &str = "/archive";

/// The parts of a node that survive a crash.
pub(crate) struct NodeStorage {
    pub(crate) disk: SimDisk,
    pub(crate) store: Memory,
    pub(crate) entropy: SeededEntropy,
    /// Index of the last entry whose append was acknowledged.
    pub(crate) acknowledged: Arc<Mutex<u64>>,
}

/// The process of a node, from its start to a crash.
pub(crate) struct Process {
    pub(crate) journal: Journal,
    pub(crate) committer: Committer,
    pub(crate) replica: Arc<Replica>,
    pub(crate) checkpointer: Checkpointer,
    pub(crate) clock: Arc<ManualClock>,
    pub(crate) broken: Arc<Mutex<Vec<String>>>,
}

pub(crate) fn entry(index: u64) -> Entry {
    let value = if index.is_multiple_of(5) { String::new() } else { "v".repeat(50) };
    let text = format!("{}={value}{}", index * index % 11, if value.is_empty() { "" } else { "!" });
    let term = 1 + index / 40;
    Entry { log_id: log_id(term, index), payload: EntryPayload::Normal(Proposal(text.into())) }
}

/// The hash of a state machine that has applied the entries up to `index`.
pub(crate) fn hash_at(index: u64) -> u64 {
    let mut cells = Cells::default();
    for index in 1..=index {
        let EntryPayload::Normal(Proposal(text)) = entry(index).payload else { unreachable!() };
        cells.apply(&text, false).unwrap();
    }
    cells.hash()
}

pub(crate) fn apply(replica: &Arc<Replica>, entries: Vec<Entry>) -> std::io::Result<()> {
    let mut machine = StateMachine(replica.clone());
    let entries = futures::stream::iter(entries.into_iter().map(|entry| Ok((entry, None))));
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(machine.apply(entries))
}

impl NodeStorage {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            disk: SimDisk::new(seed),
            store: Memory::new(),
            entropy: SeededEntropy::new(seed),
            acknowledged: Arc::default(),
        }
    }

    pub(crate) fn journal(&self) -> (Journal, Committer) {
        let options = journal::Options {
            segment_bytes: 4096,
            kept_bytes: 8192,
            ..journal::Options::default()
        };
        let disk = Arc::new(self.disk.clone());
        journal::open(disk, Path::new("/journal"), options, &Witness::default()).unwrap()
    }

    /// An archive on the node's disk, in the newest format.
    pub(crate) fn archive(&self, store: Arc<dyn Store>, options: archive::Options) -> Arc<Archive> {
        let archive = Archive::open(archive::Setup {
            store,
            disk: Arc::new(self.disk.clone()),
            dir: ARCHIVE_DIR.into(),
            clock: Arc::new(ManualClock::default()),
            entropy: Arc::new(SeededEntropy::new(self.entropy.next_u64())),
            is_in_series: crate::is_archivable,
            format: Arc::new(|| Format::NEWEST),
            options,
        });
        Arc::new(archive.unwrap())
    }

    pub(crate) fn start(&self) -> Process {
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
        let watched = [replica.clone()];
        let checkpointer = Checkpointer::new(journal.clone(), clock.clone(), options, watched);
        Ok(Process { journal, committer, replica, checkpointer, clock, broken })
    }

    pub(crate) fn open(
        &self,
        journal: Journal,
        fatal: impl Fn(ShardId, &Broken) + Send + Sync + 'static,
    ) -> Result<Arc<Replica>, Broken> {
        Replica::open(Setup {
            format: Default::default(),
            shard: SHARD,
            journal,
            store: Arc::new(self.store.clone()),
            offload: Offload::inline(),
            machine: Box::new(Cells::default()),
            fatal: Arc::new(fatal),
            dirty: Box::new(|_| {}),
        })
    }

    /// Performs one random action. Returns false if it failed, which ends the process.
    pub(crate) fn act(&self, process: &mut Process) -> bool {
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

    pub(crate) fn append(&self, process: &Process) {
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
    pub(crate) fn crash_and_check(&self) -> Process {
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

pub(crate) fn last_log_id(last: u64) -> Option<LogId> {
    (last > 0).then(|| entry(last).log_id)
}

impl Process {
    pub(crate) fn last(&self) -> u64 {
        self.journal.log_state(SHARD).last.map_or(0, |last| last.index)
    }

    pub(crate) fn apply_some(&self, count: u64) {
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
    pub(crate) fn purge(&self) {
        if let Some(index) = self.replica.positions().borrow().purge
            && index > 0
        {
            let id = entry(index).log_id;
            self.journal.purge(SHARD, journal::LogId { term: id.leader_id.term, index });
        }
    }

    /// Commits and checkpoints until nothing is left to do.
    pub(crate) fn settle(&mut self) {
        loop {
            let committed = self.committer.step().unwrap();
            let step = self.checkpointer.step().unwrap();
            if !committed && step == Step::Idle {
                return;
            }
        }
    }
}

/// A link that reaches nobody: messages are lost.
pub(crate) struct DiscardingLink;

impl Link for DiscardingLink {
    fn start(&self, _: Arc<dyn LinkHandler>) {}

    fn send(&self, _: NodeId, _: Lane, _: Message) -> Result<(), SendError> {
        Ok(())
    }

    fn cut(&self, _: NodeId) {}

    fn set_peers(&self, _: BTreeMap<NodeId, String>) {}

    fn stop(&self) {}
}

/// The router of a node for which these peers count as connected. Messages to them are lost.
pub(crate) fn router_connected_to(
    clock: Arc<ManualClock>,
    peers: impl IntoIterator<Item = u64>,
) -> Arc<Router> {
    let me = Me { cluster: ClusterId(7), node: NodeId(1), ..Me::default() };
    let router = Router::new(Arc::new(DiscardingLink), clock, me);
    peers.into_iter().for_each(|peer| router.up(NodeId(peer)));
    router
}

pub(crate) fn router_without_peers() -> Arc<Router> {
    router_connected_to(Arc::default(), [])
}

pub(crate) const ME: NodeId = NodeId(1);

pub(crate) const PEER: NodeId = NodeId(2);

/// A link that keeps sent messages.
#[derive(Default)]
pub(crate) struct RecordingLink {
    pub(crate) sent: Mutex<Vec<Message>>,
    /// While this is set, [`Lane::Bulk`] takes no message.
    pub(crate) is_bulk_full: AtomicBool,
}

impl Link for RecordingLink {
    fn start(&self, _: Arc<dyn LinkHandler>) {}

    fn send(&self, _: NodeId, lane: Lane, message: Message) -> Result<(), SendError> {
        if lane == Lane::Bulk && self.is_bulk_full.load(Ordering::SeqCst) {
            return Err(SendError::Full);
        }
        self.sent.lock().push(message);
        Ok(())
    }

    fn cut(&self, _: NodeId) {}

    fn set_peers(&self, _: BTreeMap<NodeId, String>) {}

    fn stop(&self) {}
}

/// Router and link of a node that is connected with its peer. `random` identifies its
/// incarnation.
pub(crate) fn router_with_peer(random: u64) -> (Arc<Router>, Arc<RecordingLink>) {
    let incarnation = Incarnation { count: 1, random };
    let me = Me { cluster: ClusterId(7), node: ME, incarnation, cluster_checksum: 0 };
    let link = Arc::new(RecordingLink::default());
    let router = Router::new(link.clone(), Arc::new(SystemClock), me);
    router.up(PEER);
    (router, link)
}

pub(crate) fn arrive(router: &Router, message: Message) {
    let cluster = ClusterId(7);
    let envelope = Envelope { cluster, from: PEER, to: ME, ..Envelope::default() };
    router.frame(Frame { envelope, messages: vec![message] }).unwrap();
}

pub(crate) fn appended(shard: ShardId, session: u64) -> Message {
    let head = encode_appended(&Ok(Some(log_id(1, 500))));
    Message { shard, kind: kind::APPENDED, session, head, ..Message::default() }
}
