//! Snapshot transfer between replicas: the state arrives completely or not at all, whatever fails
//! on the way.

use std::io;

use base::NodeId;
use openraft::storage::RaftStateMachine;
use store::{CheckpointNumber, Memory, Part, Store};

use super::*;
use crate::holds::Holds;
use crate::rig::{NodeStorage, Process, SHARD, at, chunks, grow, hash_at, reader, receive};
use crate::state_machine::StateMachine;

fn install(process: &mut Process, meta: &SnapshotMeta, data: SnapshotData) -> io::Result<()> {
    let mut machine = StateMachine(process.replica.clone());
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(async {
        let mut install = std::pin::pin!(machine.install_snapshot(meta, data));
        loop {
            match futures::poll!(&mut install) {
                std::task::Poll::Ready(done) => return done,
                std::task::Poll::Pending => drop(process.committer.step().unwrap()),
            }
        }
    })
}

#[test]
fn a_state_arrives_whole_and_is_there_after_a_crash() {
    let from = NodeStorage::new(1);
    let to = NodeStorage::new(2);
    let source = at(&from, 100);
    let mut target = at(&to, 10);
    let (chunks, meta) = chunks(&source);
    let staged = receive(&target, &chunks).unwrap();
    assert_eq!(target.replica.hash().1, hash_at(10), "nothing changes before the install");
    install(&mut target, &meta, SnapshotData::Staged(staged)).unwrap();
    assert_eq!(target.replica.hash(), source.replica.hash());
    drop(target);
    to.disk.crash();
    to.store.crash();
    let target = to.start();
    assert_eq!(target.replica.hash(), source.replica.hash());
}

#[test]
fn a_crash_before_the_install_leaves_the_old_state_and_nothing_in_the_way() {
    let from = NodeStorage::new(1);
    let to = NodeStorage::new(2);
    let source = at(&from, 100);
    let target = at(&to, 10);
    let (chunks, meta) = chunks(&source);
    let staged = receive(&target, &chunks).unwrap();
    std::mem::forget(staged);
    drop(target);
    to.disk.crash();
    to.store.crash();
    let mut target = to.start();
    assert_eq!(target.replica.hash().1, hash_at(10));
    let staged = receive(&target, &chunks).unwrap();
    install(&mut target, &meta, SnapshotData::Staged(staged)).unwrap();
    assert_eq!(target.replica.hash(), source.replica.hash());
}

#[test]
fn a_snapshot_in_transfer_is_unchanged_by_later_checkpoints() {
    let from = NodeStorage::new(1);
    let to = NodeStorage::new(2);
    let mut source = at(&from, 50);
    let mut target = at(&to, 1);
    let (mut reader, meta) = reader(&source);
    let mut writer = SnapshotWriter::new(&target.replica.untyped());
    grow(&from, &mut source, 150);
    grow(&to, &mut target, 20);
    while let Some(chunk) = reader.next_chunk().unwrap() {
        writer.accept(&chunk).unwrap();
        let last = source.last();
        let other = target.last();
        grow(&from, &mut source, last + 1);
        grow(&to, &mut target, other + 1);
    }
    let staged = writer.finish().unwrap();
    install(&mut target, &meta, SnapshotData::Staged(staged)).unwrap();
    assert_eq!(target.replica.hash(), (meta.last_log_id, hash_at(50)));
}

#[test]
fn checkpoints_go_on_after_an_install_and_one_that_was_being_written_is_given_up() {
    let from = NodeStorage::new(1);
    let to = NodeStorage::new(2);
    let source = at(&from, 100);
    let mut target = at(&to, 10);
    let (chunks, meta) = chunks(&source);
    let staged = receive(&target, &chunks).unwrap();
    to.append(&target);
    target.apply_some(1);
    target.clock.advance(crate::limits::CHECKPOINT_AGE);
    target.checkpointer.step().unwrap();
    assert!(!target.replica.has_changes(), "a checkpoint is being written");
    install(&mut target, &meta, SnapshotData::Staged(staged)).unwrap();
    target.settle();
    assert_eq!(target.replica.checkpoint().unwrap().meta, meta);
    drop(target);
    to.disk.crash();
    to.store.crash();
    assert_eq!(to.start().replica.hash(), source.replica.hash());
}

/// The shard's next replica may have loaded the old state by then.
#[test]
fn a_snapshot_is_not_installed_once_its_replica_is_closed() {
    let to = NodeStorage::new(2);
    let mut target = at(&to, 10);
    let (chunks, meta) = chunks(&at(&NodeStorage::new(1), 100));
    let staged = receive(&target, &chunks).unwrap();
    let root = to.store.root(SHARD).unwrap();
    target.replica.close().unwrap();
    install(&mut target, &meta, SnapshotData::Staged(staged)).unwrap();
    assert_eq!(to.store.root(SHARD).unwrap(), root);
}

#[test]
fn a_chunk_that_is_damaged_missing_or_out_of_place_is_refused() {
    let from = NodeStorage::new(1);
    let to = NodeStorage::new(2);
    let source = at(&from, 100);
    let target = at(&to, 10);
    let (chunks, _) = chunks(&source);
    let [parts, end] = chunks.as_slice() else { panic!("{} chunks", chunks.len()) };
    for byte in 0..parts.len() {
        let mut damaged = parts.to_vec();
        damaged[byte] ^= 1 << (byte % 8);
        receive(&target, &[damaged.into(), end.clone()]).err().expect("a bit is flipped");
    }
    for cut in 0..end.len() {
        receive(&target, &[parts.clone(), end.slice(..cut)]).err().expect("it is cut");
    }
    let refused: [&[Bytes]; 5] = [
        &[],
        std::slice::from_ref(parts),
        std::slice::from_ref(end),
        &[parts.clone(), parts.clone(), end.clone()],
        &[parts.clone(), end.clone(), end.clone()],
    ];
    for chunks in refused {
        assert!(receive(&target, chunks).is_err());
    }
    receive(&target, &chunks).unwrap();
    assert_eq!(target.replica.hash().1, hash_at(10));
    assert!(target.broken.lock().is_empty());
}

#[test]
fn a_chunk_that_is_too_long_is_refused_before_it_is_read() {
    let storage = NodeStorage::new(1);
    let process = storage.start();
    let of = |bytes| Bytes::from(vec![0; bytes]);
    let error =
        |bytes| SnapshotWriter::new(&process.replica.untyped()).accept(&of(bytes)).unwrap_err();
    assert!(error(CHUNK_BYTES_MAX + 1).to_string().contains("too long"));
    assert!(error(CHUNK_BYTES).to_string().contains("checksum"));
    assert!(process.broken.lock().is_empty(), "a peer's mistake breaks nothing here");
}

#[test]
fn chunks_are_bounded_whatever_the_parts_are() {
    let storage = NodeStorage::new(1);
    let mut process = storage.start();
    let value = "x".repeat(CHUNK_BYTES / 3);
    process.replica.with(|cells| {
        for cell in 0..10 {
            let proposal = Bytes::from(format!("{cell}={value}"));
            crate::machine::Machine::apply(cells, &proposal, false).unwrap();
        }
    });
    grow(&storage, &mut process, 1);
    let (chunks, meta) = chunks(&process);
    assert!(chunks.len() > 3);
    assert!(chunks.iter().all(|chunk| chunk.len() < 2 * CHUNK_BYTES));
    let to = NodeStorage::new(2);
    let mut target = to.start();
    let staged = receive(&target, &chunks).unwrap();
    install(&mut target, &meta, SnapshotData::Staged(staged)).unwrap();
    assert_eq!(target.replica.hash(), process.replica.hash());
}

#[test]
fn a_snapshot_of_another_position_than_promised_breaks_the_node_and_changes_nothing() {
    let from = NodeStorage::new(1);
    let to = NodeStorage::new(2);
    let source = at(&from, 100);
    let mut target = at(&to, 10);
    let (chunks, mut meta) = chunks(&source);
    let staged = receive(&target, &chunks).unwrap();
    meta.last_log_id = Some(crate::runtime::types::log_id(7, 101));
    install(&mut target, &meta, SnapshotData::Staged(staged)).unwrap_err();
    assert_eq!(target.broken.lock().len(), 1);
    assert_eq!(target.replica.hash().1, hash_at(10));
}

#[test]
fn the_chunk_format_is_stable() {
    let store = Memory::new();
    let part = Part { key: Bytes::from_static(b"k"), value: Bytes::from_static(b"value") };
    store.put(SHARD, CheckpointNumber(1), &[part]).unwrap();
    let meta = RootMeta::encode(&SnapshotMeta::default(), b"head");
    store.replace(SHARD, CheckpointNumber(1), meta).unwrap();
    let pin = store.pin(SHARD).unwrap().unwrap();
    let replica = NodeStorage::new(1).start().replica;
    let mut reader = SnapshotReader::new(Pinned { pin, hold: Holds::default().hold(0), replica });
    let hex = |bytes: &Bytes| bytes.iter().map(|b| format!("{b:02x}")).collect::<String>();
    let chunks: Vec<_> = std::iter::from_fn(|| reader.next_chunk().unwrap()).collect();
    let golden = ["0101010000000100 6b 05000000 76616c7565", "0102 0100000000000000"];
    for (chunk, golden) in chunks.iter().zip(golden) {
        let golden = golden.replace(' ', "");
        assert!(hex(chunk).starts_with(&golden), "{} is not {golden}", hex(chunk));
    }
    assert_eq!(chunks.len(), 2);
    let root = "01 00 01 00 01 0000 0000 68656164".replace(' ', "");
    assert!(hex(&chunks[1]).contains(&root), "{}", hex(&chunks[1]));
}

#[test]
fn a_damaged_part_breaks_the_node_that_was_to_send_it() {
    let storage = NodeStorage::new(1);
    let process = at(&storage, 100);
    let keys = storage.store.keys(SHARD, b"", None, 1).unwrap();
    assert!(storage.store.damage(SHARD, &keys[0]));
    let (mut reader, _) = reader(&process);
    reader.next_chunk().unwrap_err();
    assert_eq!(process.broken.lock().len(), 1);
}

/// The hold for a follower must outlast its first log entry after the snapshot. If more is written
/// during the transfer than the journal keeps, the follower would otherwise need another snapshot,
/// and so on without end.
#[test]
fn entries_after_a_snapshot_stay_until_its_follower_has_caught_up() {
    let holds = Holds::default();
    let peer = NodeId(2);
    let hold = holds.hold(5);
    hold.until_caught_up(peer);
    holds.advance(NodeId(3), 9);
    assert_eq!(holds.purge_upto(20, 20), 5);
    holds.advance(peer, 8);
    assert_eq!(holds.purge_upto(20, 20), 8, "the hold follows the peer");
    holds.advance(peer, 7);
    assert_eq!(holds.purge_upto(20, 20), 8);
    holds.advance(peer, 21);
    assert_eq!(holds.purge_upto(20, 20), 20);
    assert_eq!(hold.index(), None, "the peer no longer needs it");
    drop(hold);
    let abandoned = holds.hold(7);
    abandoned.until_caught_up(peer);
    drop(abandoned);
    assert_eq!(holds.purge_upto(20, 20), 20);
    let first = holds.hold(7);
    let second = holds.hold(9);
    first.until_caught_up(peer);
    second.until_caught_up(peer);
    assert_eq!(holds.purge_upto(20, 20), 9, "a later snapshot replaces the first");
}
