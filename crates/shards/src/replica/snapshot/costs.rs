//! What a transfer sends when the receiver has some of the blocks, at one size and ten times it.

use std::collections::BTreeMap;
use std::ops::Range;

use base::{Entropy, SeededEntropy};
use store::{CheckpointNumber, PUT_PARTS_MAX, Part, Store, Switch};
use streams::block_part_key;
use streams::id::{BlockKey, BlockNumber, StreamNumber};

use super::inbox::Inbox;
use super::ranges::BlockRanges;
use super::writer::blocks_of;
use super::*;
use crate::rig::{NodeStorage, SHARD};
use crate::runtime::types::log_id;

const BLOCK_BYTES: u64 = 1024;

/// The numbers of blocks that the tests use.
const SIZES: [u64; 2] = [1024, 10_240];

/// What a snapshot without blocks takes at most.
const OVERHEAD_BYTES: u64 = 2048;

/// The blocks that an interruption may cost because they wait for a put.
const WAITING_BYTES: u64 = PUT_PARTS_MAX as u64 * BLOCK_BYTES;

/// A node whose store has a stream's blocks.
struct Node {
    storage: NodeStorage,
    store: Arc<dyn Store>,
    replica: Arc<Replica>,
    inbox: Arc<tokio::sync::Mutex<Inbox>>,
}

fn key(number: u64) -> Bytes {
    block_part_key(BlockKey { stream: StreamNumber(1), block: BlockNumber(number) })
}

/// A block that can't be compressed, and is the same on all nodes.
fn block(number: u64) -> Part {
    let by = SeededEntropy::new(number);
    let words = (0..BLOCK_BYTES / 8).flat_map(|_| by.next_u64().to_le_bytes());
    Part { key: key(number), value: words.collect() }
}

impl Node {
    /// A node with these blocks, at a log index that is as high as their last number.
    fn with(blocks: &[Range<u64>]) -> Self {
        let storage = NodeStorage::new(1);
        let store: Arc<dyn Store> = Arc::new(storage.store.clone());
        let index = blocks.last().map_or(0, |last| last.end);
        let mut parts: Vec<Part> = blocks.iter().cloned().flatten().map(block).collect();
        parts.push(Part { key: "x".into(), value: index.to_string().into() });
        let number = CheckpointNumber(1);
        parts.chunks(PUT_PARTS_MAX).for_each(|parts| store.put(SHARD, number, parts).unwrap());
        let position =
            SnapshotMeta { last_log_id: Some(log_id(1, index)), ..SnapshotMeta::default() };
        let meta = RootMeta::encode(&position, b"");
        store.switch(SHARD, Switch { number, meta, ..Switch::default() }).unwrap();
        Self::start(storage)
    }

    fn start(storage: NodeStorage) -> Self {
        let store: Arc<dyn Store> = Arc::new(storage.store.clone());
        let replica = storage.start().replica;
        let inbox = Arc::new(tokio::sync::Mutex::new(Inbox::of(SHARD)));
        Self { storage, store, replica, inbox }
    }

    fn restart(self) -> Self {
        self.storage.disk.crash();
        self.storage.store.crash();
        Self::start(self.storage)
    }

    fn parts(&self) -> BTreeMap<Bytes, Option<Bytes>> {
        let keys = self.store.keys(SHARD, b"", None, usize::MAX).unwrap();
        keys.into_iter().map(|key| (key.clone(), self.store.get(SHARD, &key).unwrap())).collect()
    }

    /// Both ends of a transfer from another node.
    fn begin(&self, from: &Self) -> (SnapshotReader, SnapshotWriter) {
        let mut inbox = self.inbox.clone().try_lock_owned().unwrap();
        inbox.open(&*self.store, 0).unwrap();
        let writer = SnapshotWriter::new(&self.replica).with_inbox(inbox);
        let writer = writer.keeping(blocks_of(&self.replica).unwrap()).unwrap();
        let known = BlockRanges::decode(&writer.known_blocks().encode()).unwrap();
        let snapshot = pin_checkpoint(&from.replica).unwrap().unwrap();
        (snapshot.snapshot.reader().unwrap().keeping(known), writer)
    }

    /// Receives at least so many bytes of a snapshot, and not its end.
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
        let sent = self.complete(reader, writer).unwrap();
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

/// The most bytes that so many blocks take in chunks.
fn bytes_of(blocks: u64) -> u64 {
    blocks * BLOCK_BYTES * 105 / 100 + OVERHEAD_BYTES
}

#[test]
fn a_follower_gets_only_the_blocks_that_it_lacks_and_keeps_none_that_were_removed() {
    for size in SIZES {
        let follower = Node::with(&[0..40, 50..size]);
        let leader = Node::with(&[30..100, 110..size + 20]);
        let sent = follower.receive(&leader);
        assert!(sent <= bytes_of(10 + 20), "{sent} bytes for {size} blocks");
    }
}

#[test]
fn a_transfer_resumes_from_another_sender_with_a_later_checkpoint() {
    for size in SIZES {
        let follower = Node::with(&[]);
        let leader = Node::with(&[0..2 * size, 3 * size..3 * size + 1]);
        // Until a transfer has been interrupted, sled keeps no blocks for the next one.
        drop(follower.receive_some(&leader, 2 * WAITING_BYTES));
        drop(follower.receive_some(&leader, size * BLOCK_BYTES * 105 / 100));
        let successor = Node::with(&[10..2 * size, 3 * size..3 * size + 5]);
        let sent = follower.receive(&successor);
        assert!(sent <= bytes_of(size + 5) + WAITING_BYTES, "{sent} bytes for {size} blocks");
    }
}

#[test]
fn a_transfer_resumes_after_a_restart_of_its_receiver() {
    for size in SIZES {
        let follower = Node::with(&[]);
        let leader = Node::with(&[0..2 * size, 3 * size..3 * size + 1]);
        drop(follower.receive_some(&leader, 2 * WAITING_BYTES));
        follower.receive_some(&leader, size * BLOCK_BYTES * 105 / 100).save().unwrap();
        let sent = follower.restart().receive(&leader);
        assert!(sent <= bytes_of(size + 1) + WAITING_BYTES, "{sent} bytes for {size} blocks");
    }
}

#[test]
fn a_damaged_inbox_is_deleted_and_breaks_no_node() {
    let follower = Node::with(&[]);
    let leader = Node::with(&[0..1000, 2000..2001]);
    drop(follower.receive_some(&leader, 2 * WAITING_BYTES));
    follower.receive_some(&leader, 2 * WAITING_BYTES).save().unwrap();
    assert!(follower.storage.store.damage(SHARD.inbox(), &key(7)));
    let (reader, writer) = follower.begin(&leader);
    assert!(matches!(follower.complete(reader, writer), Err(SnapshotError::BlockGone)));
    assert!(follower.receive(&leader) > 1000 * BLOCK_BYTES);
}

/// The replica goes on applying its log while the snapshot arrives.
#[test]
fn a_block_that_is_removed_after_it_was_named_fails_the_transfer_and_not_the_node() {
    let follower = Node::with(&[0..20, 30..40]);
    let leader = Node::with(&[0..20, 30..50]);
    let (reader, writer) = follower.begin(&leader);
    let meta = follower.store.root(SHARD).unwrap().unwrap().meta;
    let number = CheckpointNumber(2);
    let switch = Switch { number, meta, removed: vec![key(5)], ..Switch::default() };
    follower.store.switch(SHARD, switch).unwrap();
    assert!(matches!(follower.complete(reader, writer), Err(SnapshotError::BlockGone)));
    assert!(follower.receive(&leader) <= bytes_of(1 + 10));
}

#[test]
fn a_block_that_the_receiver_has_not_named_cannot_be_kept() {
    let follower = Node::with(&[0..5, 10..20]);
    let leader = Node::with(&[0..20, 30..50]);
    let (reader, writer) = follower.begin(&leader);
    let reader = reader.keeping(blocks_of(&leader.replica).unwrap());
    assert!(matches!(follower.complete(reader, writer), Err(SnapshotError::Order(_))));
}
