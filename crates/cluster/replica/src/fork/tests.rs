//! Splits a shard under random commands, checkpoints and restarts, and compares both halves with a
//! shard that was never split.

use std::collections::BTreeMap;
use std::sync::Arc;

use base::{Entropy, EntryId, NodeId, SeededEntropy, SlotId, SystemClock, slot_of};
use journal::{Committer, Journal};
use openraft::EntryPayload;
use shard_api::format::InUse;
use store::{Memory, Store};
use streams::command::{
    Add, Command, DeliveryCommand, GroupCommand, GroupStart, Keep, KeyCommand, ReadFrom, ReadGroup,
    References, ShardCommand, Stamp, StreamCommand, Trim,
};
use streams::query::Query;
use streams::reply::Reply;
use streams::split::SplitStep;
use streams::{Batch, CommandRun, Origin, Texts};

use super::*;
use crate::bundles::Bundled;
use crate::checkpoint::{Checkpointer, Options};
use crate::machine::Machine;
use crate::machine::data::{BlockCache, StateMemory};
use crate::parts::stored_parts;
use crate::runtime::offload::Offload;
use crate::runtime::types::{Entry, Proposal, log_id};
use crate::state::Setup;

const OLD: ShardId = ShardId(0);
const NEW: ShardId = ShardId(1);
const CUT: SlotId = SlotId(8192);
const KEYS: u64 = 60;

fn data(store: &Arc<dyn Store>, shard: ShardId, memory: usize) -> Data {
    Data::new(shard, store.clone(), Arc::new(BlockCache::new(0)), StateMemory::unlimited(memory))
}

/// The shard that is split, and beside it one that is not.
struct SplittingShard {
    by: SeededEntropy,
    store: Arc<dyn Store>,
    journal: Journal,
    committer: Committer,
    replica: Arc<Replica<Data>>,
    checkpointer: Checkpointer,
    log: Vec<Bytes>,
    whole: Data,
    splits: u16,
}

fn open(
    store: &Arc<dyn Store>,
    journal: &Journal,
    memory: usize,
) -> (Arc<Replica<Data>>, Checkpointer) {
    let replica = Replica::open(Setup {
        shard: OLD,
        journal: journal.clone(),
        store: store.clone(),
        offload: Offload::inline(),
        machine: data(store, OLD, memory),
        fatal: Arc::new(|_, broken| panic!("{broken}")),
        dirty: Box::new(|_| {}),
    });
    let replica = replica.unwrap();
    let clock = Arc::new(SystemClock);
    let options = Options { dirty_bytes: 40_000, ..Options::default() };
    (replica.clone(), Checkpointer::new(journal.clone(), clock, options, [replica.untyped()]))
}

impl SplittingShard {
    /// With an odd seed, the archive has most blocks.
    fn new(seed: u64) -> Self {
        let storage = crate::rig::NodeStorage::new(seed);
        let bundled = Arc::new(Bundled::new(Arc::new(Memory::new()), InUse::default()));
        let budget = if seed % 2 == 1 { 0 } else { u64::MAX };
        let store: Arc<dyn Store> = storage.archive(bundled, archive::Options::tiny(budget));
        let (journal, committer) = storage.journal();
        let (replica, checkpointer) = open(&store, &journal, 0);
        let by = SeededEntropy::new(seed);
        let whole = data(&store, ShardId(9), usize::MAX);
        Self {
            by,
            store,
            journal,
            committer,
            replica,
            checkpointer,
            log: Vec::new(),
            whole,
            splits: 0,
        }
    }

    fn apply_log(&self) -> Option<Reply<streams::reply::Entry>> {
        let from = self.replica.applied().map_or(0, |it| it.index as usize);
        let apply = |(index, proposal): (u64, &Bytes)| {
            let payload = EntryPayload::Normal(Proposal(proposal.clone()));
            self.replica.apply(Entry { log_id: log_id(1, index), payload }, true).unwrap()
        };
        let applied: Vec<_> = (1..).zip(&self.log).skip(from).map(apply).collect();
        applied.last()?.0.runs[0][0].clone().given()
    }

    /// Applies a command to the old shard and, unless that refuses it, to the whole one.
    fn apply(&mut self, command: Command) {
        let first = self.log.len() as u64 + 1;
        let origin = Origin { node: NodeId(1), ..Origin::default() };
        let batch = |command, splits| {
            let lowest_unanswered = first.saturating_sub(20);
            let commands = vec![command];
            let run = CommandRun {
                origin,
                first,
                lowest_unanswered,
                splits,
                commands,
                ..CommandRun::default()
            };
            Batch { stamp: Stamp { now_ms: first }, runs: vec![run], ..Batch::default() }.encode()
        };
        self.log.push(batch(command.clone(), self.splits));
        let is_misplaced =
            self.apply_log() == Some(Reply::Refused(streams::error::Refusal::Misplaced));
        let command = match command {
            Command::Shard(ShardCommand::Split { .. }) => Command::Void,
            _ if is_misplaced => Command::Void,
            Command::Shard(ShardCommand::Flush) if self.splits > 0 => {
                Command::Key(KeyCommand::Delete { keys: keys(false) })
            }
            command => command,
        };
        self.whole.apply(&batch(command, 0), false).unwrap();
    }

    fn split(&mut self, step: SplitStep) {
        self.apply(Command::Shard(ShardCommand::Split { number: 1, step }));
        self.splits += u16::from(step == SplitStep::Cut);
    }

    fn work(&mut self, turns: u64) {
        for _ in 0..turns {
            self.apply(command(&self.by));
            for _ in 0..self.by.below(3) {
                self.committer.step().unwrap();
                self.checkpointer.step().unwrap();
            }
        }
    }

    fn restart(&mut self) {
        let hash = self.replica.hash();
        self.replica.close().unwrap();
        let memory = [0, usize::MAX][self.by.below(2) as usize];
        (self.replica, self.checkpointer) = open(&self.store, &self.journal, memory);
        self.apply_log();
        assert_eq!(self.replica.hash(), hash);
    }

    fn begin_fork(&self) -> oneshot::Receiver<Forked> {
        self.store.forget(NEW).unwrap();
        begin(&self.replica, 1, NEW)
    }

    fn checkpoint(&mut self) {
        while self.replica.checkpoint().and_then(|it| it.meta.last_log_id) != self.replica.applied()
        {
            self.replica.request_checkpoint();
            self.committer.step().unwrap();
            self.checkpointer.step().unwrap();
        }
    }

    fn parts(&self, shard: ShardId) -> BTreeMap<Bytes, Option<Bytes>> {
        let keys = self.store.keys(shard, b"s", None, usize::MAX).unwrap();
        keys.into_iter().map(|key| (key.clone(), self.store.get(shard, &key).unwrap())).collect()
    }
}

fn key(number: u64) -> Bytes {
    format!("key-{number}").into()
}

fn keys(departing: bool) -> Vec<Bytes> {
    (0..KEYS).map(key).filter(|key| (slot_of(key) >= CUT) == departing).collect()
}

fn command(by: &dyn Entropy) -> Command {
    // Some streams are long, and most are short.
    let from = key(by.below(1 + by.below(KEYS)));
    let to = key(by.below(KEYS));
    let key = from;
    let group = "g".into();
    match by.below(1000) {
        0 => Command::Shard(ShardCommand::Flush),
        1..15 => Command::Key(KeyCommand::Delete { keys: vec![key] }),
        15..40 => Command::Key(KeyCommand::Rename { key, to, only_new: false }),
        40..50 => Command::Key(KeyCommand::Copy { key, to, replace: true }),
        50..55 => Command::Group(GroupCommand::Destroy { key, group }),
        55..100 => {
            let keep = Keep::Newest(by.below(30));
            let references = References::Keep;
            Command::Stream(StreamCommand::Trim {
                key,
                trim: Trim { keep, approximate: false, limit: None, references },
            })
        }
        100..160 => {
            let start = GroupStart::After(EntryId::MIN);
            Command::Group(GroupCommand::Create {
                key,
                group,
                start,
                make_stream: true,
                entries_read: None,
            })
        }
        160..300 => {
            let streams = vec![(key, ReadFrom::New)];
            Command::Delivery(DeliveryCommand::Read(ReadGroup {
                group,
                consumer: to,
                count: 3,
                streams,
                ..ReadGroup::default()
            }))
        }
        _ => Command::Add(entry(key, by.below(3000) as usize)),
    }
}

fn entry(key: Bytes, bytes: usize) -> Add {
    Add { key, fields: Texts::of([b"f".to_vec(), vec![7; bytes]]), ..Add::default() }
}

/// Compares the entries, groups and pending entries of a half with those of the whole shard.
fn assert_same(half: &mut Data, whole: &mut Data, keys: &[Bytes]) {
    let stamp = Stamp { now_ms: u64::from(u32::MAX) };
    let mut count = 0;
    for key in keys.iter().cloned() {
        let query = Query::StreamFull { key, count: 0 };
        let expected = whole.answer(&query, stamp).unwrap();
        count += u64::from(matches!(expected, Reply::StreamFull(_)));
        assert_eq!(half.answer(&query, stamp).unwrap(), expected);
    }
    assert_eq!(half.keys_count(), count);
}

fn split_and_compare(seed: u64) {
    let mut shards = SplittingShard::new(seed);
    shards.work(600);
    shards.split(SplitStep::Begin { first: SlotId(0), cut: CUT, last: SlotId(16_383) });
    let mut forked = shards.begin_fork();
    shards.work(shards.by.below(2) * shards.by.below(300));
    shards.split(SplitStep::Cut);
    shards.work(shards.by.below(2) * shards.by.below(30));
    if shards.by.below(3) == 0 {
        shards.restart();
        forked = shards.begin_fork();
    }
    let Forked { checkpoint: number, mut state } = loop {
        match forked.try_recv() {
            Err(oneshot::error::TryRecvError::Empty) => shards.work(1),
            done => break done.unwrap(),
        }
    };
    assert!(is_unfinished_fork(&shards.store.root(NEW).unwrap().unwrap()));
    let header = state.checkpoint().header;
    shards.store.switch(NEW, Switch { number, ..Switch::default() }).unwrap();
    let mut new = data(&shards.store, NEW, 0);
    new.load(&header, &mut stored_parts(&*shards.store, NEW, b"", new.unwanted())).unwrap();
    assert_eq!(new.hash(), state.hash());
    assert_same(&mut new, &mut shards.whole, &keys(true));
    shards.checkpoint();
    let mut before_end = shards.parts(OLD);
    shards.split(SplitStep::End);
    shards.checkpoint();
    let after_end = shards.parts(OLD);
    before_end.retain(|key, _| !after_end.contains_key(key));
    assert!(before_end == shards.parts(NEW), "the old shard deletes exactly what was copied");
    shards.restart();
    shards.replica.with(|old| assert_same(old, &mut shards.whole, &keys(false)));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn both_halves_of_a_split_together_are_the_shard_that_was_never_split() {
    let seeds = test_size::of(60, 5000);
    for seed in 0..seeds {
        println!("seed {seed}");
        split_and_compare(seed);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_split_copies_no_archived_block_and_passes_those_that_stay_at_once() {
    const ENTRY_BYTES: usize = 3000;
    let work_for = |staying: usize, departing: usize| {
        let mut shards = SplittingShard::new(1);
        // The first checkpoint takes the store beyond its budget.
        shards.apply(Command::Add(entry(keys(false)[0].clone(), 1)));
        shards.checkpoint();
        for (departs, blocks) in [(false, staying), (true, departing)] {
            let key = &keys(departs)[0];
            (0..blocks).for_each(|_| shards.apply(Command::Add(entry(key.clone(), ENTRY_BYTES))));
        }
        shards.split(SplitStep::Begin { first: SlotId(0), cut: CUT, last: SlotId(16_383) });
        shards.checkpoint();
        let _forked = shards.begin_fork();
        while step(&shards.replica, DiskSpace::Enough).unwrap() {}
        let copy = shards.parts(NEW).into_values().flatten();
        assert!(copy.map(|value| value.len()).sum::<usize>() >= departing * ENTRY_BYTES);
        shards.replica.fork_status().unwrap()
    };
    for blocks in [60, 600] {
        // The open block, and the index with some bytes for each block.
        let copied_bytes = work_for(0, blocks).copied_bytes as usize;
        assert!(copied_bytes < 2 * ENTRY_BYTES + 64 * blocks, "{copied_bytes} for {blocks} blocks");
        assert!(work_for(blocks, 1).steps_count <= 3);
    }
}

#[test]
fn a_copy_is_given_up_when_its_split_ends() {
    for steps in [&[SplitStep::Cancel][..], &[SplitStep::Cut, SplitStep::End]] {
        let mut shards = SplittingShard::new(1);
        shards.work(100);
        shards.split(SplitStep::Begin { first: SlotId(0), cut: CUT, last: SlotId(16_383) });
        let mut forked = shards.begin_fork();
        steps.iter().for_each(|step| shards.split(*step));
        step(&shards.replica, DiskSpace::Enough).unwrap();
        assert!(matches!(forked.try_recv(), Err(oneshot::error::TryRecvError::Closed)));
        assert_eq!(shards.replica.fork_status(), None);
    }
}

/// Otherwise clients would wait at the cut until everything unsaved is written, and then copied.
#[test]
fn a_copy_is_not_ready_for_the_cut_while_much_is_unsaved() {
    let mut shards = SplittingShard::new(1);
    (0..2 * READY_PARTS as u64).for_each(|it| shards.apply(Command::Add(entry(key(it), 1))));
    shards.split(SplitStep::Begin { first: SlotId(0), cut: CUT, last: SlotId(16_383) });
    let _forked = shards.begin_fork();
    while step(&shards.replica, DiskSpace::Enough).unwrap() {}
    assert!(!shards.replica.fork_status().unwrap().is_ready);
    assert!(shards.replica.is_checkpoint_requested());
    shards.checkpoint();
    while step(&shards.replica, DiskSpace::Enough).unwrap() {}
    assert!(shards.replica.fork_status().unwrap().is_ready);
}

#[test]
fn a_copy_waits_for_disk_space_unless_the_shard_is_cut_and_some_is_left() {
    let mut shards = SplittingShard::new(1);
    shards.work(100);
    shards.split(SplitStep::Begin { first: SlotId(0), cut: CUT, last: SlotId(16_383) });
    let _forked = shards.begin_fork();
    assert!(!step(&shards.replica, DiskSpace::Short).unwrap());
    shards.split(SplitStep::Cut);
    assert!(!step(&shards.replica, DiskSpace::Exhausted).unwrap());
    assert!(step(&shards.replica, DiskSpace::Short).unwrap());
}

/// The new shard would run on the state in memory, and lose the missing parts at its next start.
#[test]
fn a_copy_that_a_full_disk_has_stopped_does_not_become_the_new_shard() {
    let mut shards = SplittingShard::new(1);
    shards.work(100);
    shards.split(SplitStep::Begin { first: SlotId(0), cut: CUT, last: SlotId(16_383) });
    shards.split(SplitStep::Cut);
    shards.checkpoint();
    let mut forked = shards.begin_fork();
    while step(&shards.replica, DiskSpace::Exhausted).unwrap() {}
    assert!(matches!(forked.try_recv(), Err(oneshot::error::TryRecvError::Empty)));
    while step(&shards.replica, DiskSpace::Enough).unwrap() {}
    assert!(forked.try_recv().is_ok());
}
