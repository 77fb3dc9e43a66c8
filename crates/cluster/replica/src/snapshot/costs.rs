//! Tests how much a snapshot transfer sends when the receiver already has some of the blocks, at one
//! data size and at ten times that size.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

use archive::Archive;
use base::{Access, Disk, Entropy, SeededEntropy};
use store::{CheckpointNumber, Memory, PUT_PARTS_MAX, Part, Store, Switch};
use streams::block_part_key;
use streams::id::{BlockKey, BlockNumber, StreamNumber};

use super::inbox::Inbox;
use super::ranges::BlockRanges;
use super::walk::list_blocks;
use super::writer::blocks_of;
use super::*;
use crate::machine::cells::Cells;
use crate::rig::{ARCHIVE_DIR, NodeStorage, SHARD};
use crate::runtime::offload::Offload;
use crate::runtime::types::log_id;
use crate::state::Setup;

const BLOCK_BYTES: u64 = 1024;

/// The numbers of blocks that the tests use.
const SIZES: [u64; 2] = [512, 5120];

/// The largest size of a snapshot without blocks.
const OVERHEAD_BYTES: u64 = 2048;

/// The most bytes of blocks that an interrupted transfer loses because they are not yet written to the store.
const WAITING_BYTES: u64 = PUT_PARTS_MAX as u64 * BLOCK_BYTES;

/// Budgets with which all blocks stay in sled, and with which all go to the archive.
const IN_SLED: Option<u64> = None;
const ARCHIVED: Option<u64> = Some(0);

/// A node whose store has a stream's blocks.
struct Node {
    storage: NodeStorage,
    budget_bytes: Option<u64>,
    store: Arc<Archive>,
    replica: Arc<Replica<Cells>>,
    inbox: Arc<tokio::sync::Mutex<Inbox>>,
}

fn key(number: u64) -> Bytes {
    block_part_key(BlockKey { stream: StreamNumber(1), block: BlockNumber(number) })
}

/// A block that can't be compressed, and is the same on all nodes.
fn block(number: u64) -> Part {
    let by = SeededEntropy::new(number);
    let mut bytes = Vec::from_iter((0..BLOCK_BYTES / 8).flat_map(|_| by.next_u64().to_le_bytes()));
    // The first byte says whether a block is blanked.
    bytes[0] = 1;
    Part { key: key(number), value: bytes.into() }
}

fn open_store(storage: &NodeStorage, budget_bytes: Option<u64>) -> Arc<Archive> {
    let options = archive::Options { budget_bytes, ..archive::Options::default() };
    storage.archive(Arc::new(storage.store.clone()), options)
}

impl Node {
    /// A node with these blocks, at a log index that is as high as their last number.
    fn with(budget_bytes: Option<u64>, blocks: &[Range<u64>]) -> Self {
        let storage = NodeStorage::new(1);
        let store = open_store(&storage, budget_bytes);
        let index = blocks.last().map_or(0, |last| last.end);
        let parts: Vec<Part> = blocks.iter().cloned().flatten().map(block).collect();
        // The first put takes the store beyond a budget of nothing.
        let first = Part { key: "x".into(), value: index.to_string().into() };
        store.put(SHARD, CheckpointNumber(1), &[first]).unwrap();
        store.switch(SHARD, Switch { number: CheckpointNumber(1), ..Switch::default() }).unwrap();
        let number = CheckpointNumber(2);
        parts.chunks(PUT_PARTS_MAX).for_each(|parts| store.put(SHARD, number, parts).unwrap());
        let position =
            SnapshotMeta { last_log_id: Some(log_id(1, index)), ..SnapshotMeta::default() };
        let meta = RootMeta::encode(&position, b"");
        store.switch(SHARD, Switch { number, meta, ..Switch::default() }).unwrap();
        Self::start(storage, budget_bytes)
    }

    fn start(storage: NodeStorage, budget_bytes: Option<u64>) -> Self {
        let store = open_store(&storage, budget_bytes);
        let replica = Replica::open(Setup {
            shard: SHARD,
            journal: storage.journal().0,
            store: store.clone(),
            offload: Offload::inline(),
            machine: Cells::default(),
            fatal: Arc::new(|_, broken| panic!("{broken}")),
            dirty: Box::new(|_| {}),
        });
        let inbox = Arc::new(tokio::sync::Mutex::new(Inbox::of(SHARD)));
        Self { storage, budget_bytes, store, replica: replica.unwrap(), inbox }
    }

    fn restart(self) -> Self {
        self.storage.disk.crash();
        self.storage.store.crash();
        Self::start(self.storage, self.budget_bytes)
    }

    /// Interrupts one transfer if this node keeps its blocks in sled. Such a node uses its inbox only after a
    /// transfer has been interrupted.
    fn begin_to_use_inbox(&self, from: &Self) {
        if self.budget_bytes == IN_SLED {
            drop(self.receive_some(from, 2 * WAITING_BYTES));
        }
    }

    fn parts(&self) -> BTreeMap<Bytes, Option<Bytes>> {
        let keys = self.store.keys(SHARD, b"", None, usize::MAX).unwrap();
        keys.into_iter().map(|key| (key.clone(), self.store.get(SHARD, &key).unwrap())).collect()
    }

    /// Both ends of a transfer from another node.
    fn begin(&self, from: &Self) -> (SnapshotReader, SnapshotWriter) {
        let mut inbox = self.inbox.clone().try_lock_owned().unwrap();
        inbox.open(&*self.store, 0).unwrap();
        let writer = SnapshotWriter::new(&self.replica.untyped()).with_inbox(inbox);
        let writer = writer.keeping(blocks_of(&self.replica).unwrap());
        let known = BlockRanges::decode(&writer.known_blocks().encode()).unwrap();
        let snapshot = pin_checkpoint(&from.replica.untyped()).unwrap().unwrap();
        (snapshot.snapshot.reader().unwrap().keeping(known), writer)
    }

    /// Receives at least `bytes` bytes of a snapshot, and leaves the transfer unfinished.
    fn receive_some(&self, from: &Self, bytes: u64) -> SnapshotWriter {
        let (mut reader, mut writer) = self.begin(from);
        let mut sent = 0;
        while sent < bytes {
            let chunk = reader.next_chunk().unwrap().unwrap();
            sent += chunk.len() as u64;
            writer.accept(&chunk).unwrap();
        }
        writer
    }

    /// Receives and installs a snapshot. Returns the bytes that were sent.
    fn receive(&self, from: &Self) -> u64 {
        let (reader, writer) = self.begin(from);
        let reads_count = self.store.status().reads_count;
        let sent = self.complete(reader, writer).unwrap();
        assert_eq!(self.store.status().reads_count, reads_count, "no archived block is copied");
        self.inbox.try_lock().unwrap().delete(&*self.store).unwrap();
        while self.store.sweep(SHARD).unwrap() {}
        assert!(self.parts() == from.parts(), "it has exactly the sender's parts");
        sent
    }

    fn complete(
        &self,
        mut reader: SnapshotReader,
        mut writer: SnapshotWriter,
    ) -> Result<u64, SnapshotError> {
        let mut sent = 0;
        while let Some(chunk) = reader.next_chunk()? {
            sent += chunk.len() as u64;
            writer.accept(&chunk)?;
        }
        writer.finish()?.replace_state_of(&self.replica)?;
        Ok(sent)
    }
}

/// The most bytes needed to send a snapshot with this number of blocks.
fn bytes_of(blocks: u64) -> u64 {
    blocks * BLOCK_BYTES * 105 / 100 + OVERHEAD_BYTES
}

/// Each budget with each size.
fn cases() -> impl Iterator<Item = (Option<u64>, u64)> {
    [IN_SLED, ARCHIVED].into_iter().flat_map(|budget| SIZES.map(|size| (budget, size)))
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_follower_gets_only_the_blocks_that_it_lacks_and_keeps_none_that_were_removed() {
    for (budget, size) in cases() {
        let follower = Node::with(budget, &[0..40, 50..size]);
        let leader = Node::with(budget, &[30..100, 110..size + 20]);
        let sent = follower.receive(&leader);
        assert!(sent <= bytes_of(10 + 20), "{sent} bytes for {size} blocks");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn archived_blocks_that_are_kept_need_no_read_and_no_second_copy() {
    for size in SIZES {
        let follower = Node::with(ARCHIVED, &[0..size, 2 * size..2 * size + 1]);
        let leader = Node::with(ARCHIVED, &[0..size, 2 * size..2 * size + 9]);
        let before = follower.store.bytes_on_disk().unwrap();
        assert!(follower.store.status().parts_bytes >= size * BLOCK_BYTES);
        let (reader, writer) = follower.begin(&leader);
        follower.complete(reader, writer).unwrap();
        let grown = follower.store.bytes_on_disk().unwrap().saturating_sub(before);
        assert!(grown <= bytes_of(8), "{grown} bytes for {size} blocks");
        assert!(leader.store.status().reads_count <= 3, "only the new blocks are read");
    }
}

/// Counts the keys that are listed.
struct CountingPin(Box<dyn Pin>, AtomicUsize);

impl Pin for CountingPin {
    fn root(&self) -> store::Root {
        self.0.root()
    }

    fn keys(&self, after: Option<&[u8]>, limit: usize) -> Result<Vec<Bytes>, store::Error> {
        let keys = self.0.keys(after, limit)?;
        self.1.fetch_add(keys.len(), Ordering::Relaxed);
        Ok(keys)
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, store::Error> {
        self.0.get(key)
    }

    fn archived_until(&self, key: &[u8]) -> Result<Option<Bytes>, store::Error> {
        self.0.archived_until(key)
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn archived_blocks_are_named_without_listing_their_keys() {
    for size in SIZES {
        let node = Node::with(ARCHIVED, &[0..size, 2 * size..2 * size + 1]);
        let pin = CountingPin(node.store.pin(SHARD).unwrap().unwrap(), AtomicUsize::new(0));
        let blocks = list_blocks(&pin).unwrap();
        assert!(
            blocks.iter().map(|it| (it.first, it.last)).eq([(0, size - 1), (2 * size, 2 * size)])
        );
        assert!(pin.1.into_inner() < 300, "for {size} blocks");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_transfer_resumes_from_another_sender_with_a_later_checkpoint() {
    for (budget, size) in cases() {
        let follower = Node::with(budget, &[]);
        let leader = Node::with(budget, &[0..2 * size, 3 * size..3 * size + 1]);
        follower.begin_to_use_inbox(&leader);
        drop(follower.receive_some(&leader, bytes_of(size)));
        let successor = Node::with(budget, &[10..2 * size, 3 * size..3 * size + 5]);
        let sent = follower.receive(&successor);
        assert!(sent <= bytes_of(size + 5), "{sent} bytes for {size} blocks");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_transfer_resumes_after_a_restart_of_its_receiver() {
    for (budget, size) in cases() {
        let follower = Node::with(budget, &[]);
        let leader = Node::with(budget, &[0..2 * size, 3 * size..3 * size + 1]);
        follower.begin_to_use_inbox(&leader);
        follower.receive_some(&leader, bytes_of(size)).save().unwrap();
        let sent = follower.restart().receive(&leader);
        assert!(sent <= bytes_of(size + 1), "{sent} bytes for {size} blocks");
    }
}

/// Otherwise the refill of a lost store would need room for the old files and the new ones.
#[test]
fn files_that_came_through_the_inbox_are_deleted_when_their_shard_is_refilled() {
    let follower = Node::with(ARCHIVED, &[]);
    follower.receive(&Node::with(ARCHIVED, &[0..512, 600..601]));
    let files = || follower.storage.disk.list(Path::new(ARCHIVE_DIR)).unwrap();
    assert!(!files().is_empty());
    let store = follower.storage.archive(Arc::new(Memory::new()), archive::Options::default());
    store.forget(SHARD).unwrap();
    while store.sweep(SHARD).unwrap() {}
    assert!(files().is_empty());
}

#[test]
fn blocks_that_the_archive_knows_to_be_damaged_are_sent_again() {
    let follower = Node::with(ARCHIVED, &[0..512, 600..601]);
    let leader = Node::with(ARCHIVED, &[0..512, 600..610]);
    let disk = &follower.storage.disk;
    let name = disk.list(Path::new(ARCHIVE_DIR)).unwrap().remove(0);
    let file = disk.open(&Path::new(ARCHIVE_DIR).join(name), Access::Write).unwrap();
    file.write_at(b"other bytes", 100 * BLOCK_BYTES).unwrap();
    assert!((0..512).any(|number| follower.store.get(SHARD, &key(number)).is_err()));
    let sent = follower.receive(&leader);
    assert!(sent <= bytes_of(64), "{sent} bytes");
}

#[test]
fn a_damaged_inbox_is_deleted_and_breaks_no_node() {
    let follower = Node::with(IN_SLED, &[]);
    let leader = Node::with(IN_SLED, &[0..1000, 2000..2001]);
    follower.begin_to_use_inbox(&leader);
    follower.receive_some(&leader, 2 * WAITING_BYTES).save().unwrap();
    assert!(follower.storage.store.damage(SHARD.inbox(), &key(7)));
    let (reader, writer) = follower.begin(&leader);
    assert!(matches!(follower.complete(reader, writer), Err(SnapshotError::BlockGone)));
    assert!(follower.receive(&leader) > 1000 * BLOCK_BYTES);
}

/// The replica goes on applying its log while the snapshot arrives.
#[test]
fn a_block_that_is_removed_after_it_was_named_fails_the_transfer_and_not_the_node() {
    for budget in [IN_SLED, ARCHIVED] {
        let follower = Node::with(budget, &[0..300, 310..320]);
        let leader = Node::with(budget, &[0..300, 310..330]);
        let (reader, writer) = follower.begin(&leader);
        let meta = follower.store.root(SHARD).unwrap().unwrap().meta;
        let number = CheckpointNumber(3);
        let switch = Switch { number, meta, removed: vec![key(5)], ..Switch::default() };
        follower.store.switch(SHARD, switch).unwrap();
        assert!(matches!(follower.complete(reader, writer), Err(SnapshotError::BlockGone)));
        assert!(follower.receive(&leader) <= bytes_of(1 + 10));
    }
}

#[test]
fn a_block_that_the_receiver_has_not_named_cannot_be_kept() {
    let follower = Node::with(IN_SLED, &[0..5, 10..20]);
    let leader = Node::with(IN_SLED, &[0..20, 30..50]);
    let (reader, writer) = follower.begin(&leader);
    let reader = reader.keeping(blocks_of(&leader.replica).unwrap());
    assert!(matches!(follower.complete(reader, writer), Err(SnapshotError::Order(_))));
}
