//! Repair of a shard whose store is damaged: the damage note, installing a peer's checkpoint, and
//! the log after it.

use bytes::Bytes;
use store::CheckpointNumber;

use super::*;
use crate::rig::{NodeStorage, Process, SHARD, entry, hash_at};
use crate::runtime::types::log_id;

fn at(storage: &NodeStorage, index: u64) -> Process {
    let mut process = storage.start();
    while process.last() < index {
        storage.append(&process);
    }
    process.apply_some(index);
    process.clock.advance(crate::limits::CHECKPOINT_AGE);
    process.settle();
    process
}

/// Stages the state of `source` for the damaged shard of `target`.
fn stage(source: &Process, target: &NodeStorage) -> Staged {
    let snapshot = crate::snapshot::pin_checkpoint(&source.replica.untyped()).unwrap().unwrap();
    let mut reader = snapshot.snapshot.reader().unwrap();
    let mut writer = begin(Arc::new(target.store.clone()), SHARD, Offload::inline()).unwrap();
    while let Some(chunk) = reader.next_chunk().unwrap() {
        writer.accept(&chunk).unwrap();
    }
    writer.finish().unwrap()
}

/// Installs the staged state over the journal of `target`, and steps its committer meanwhile.
fn put_in_place(target: &NodeStorage, staged: Staged) -> Result<(), RefillError> {
    let (journal, mut committer) = target.journal();
    let mut install = Box::pin(install(&journal, SHARD, staged));
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    loop {
        match install.as_mut().poll(&mut context) {
            std::task::Poll::Ready(done) => return done,
            std::task::Poll::Pending => drop(committer.step().unwrap()),
        }
    }
}

#[test]
fn a_damaged_shard_takes_a_peers_checkpoint_and_goes_on_from_its_own_log() {
    let peer = NodeStorage::new(1);
    let node = NodeStorage::new(2);
    let source = at(&peer, 60);
    let target = at(&node, 80);
    let hash = target.replica.hash();
    drop(target);
    node.store.damage_shard(SHARD);
    put_in_place(&node, stage(&source, &node)).unwrap();
    let target = node.start();
    assert_eq!(target.replica.hash().1, hash_at(60));
    target.apply_some(u64::MAX);
    let last = target.last();
    assert_eq!(target.replica.hash().1, hash_at(last));
    assert!(target.replica.hash() >= hash);
}

#[test]
fn a_log_that_does_not_hold_the_position_is_truncated() {
    let peer = NodeStorage::new(1);
    let node = NodeStorage::new(2);
    let source = at(&peer, 90);
    let target = at(&node, 20);
    drop(target);
    node.store.damage_shard(SHARD);
    put_in_place(&node, stage(&source, &node)).unwrap();
    let target = node.start();
    assert_eq!(target.replica.applied(), Some(entry(90).log_id));
    let state = target.journal.log_state(SHARD);
    assert_eq!((state.first_index, state.last), (None, state.purged), "{state:?}");
}

/// If the process ends after the log was discarded for a peer's checkpoint, but before that
/// checkpoint is installed, the next start must not accept an older one from another peer:
/// committed log entries would be in neither, and no later start would succeed.
#[test]
fn after_an_interrupted_refill_no_older_checkpoint_is_accepted() {
    let peer = NodeStorage::new(1);
    let other = NodeStorage::new(3);
    let node = NodeStorage::new(2);
    let source = at(&peer, 90);
    let older = at(&other, 50);
    drop(at(&node, 20));
    node.store.damage_shard(SHARD);
    let staged = stage(&source, &node);
    let (journal, mut committer) = node.journal();
    let mut install = Box::pin(install(&journal, SHARD, staged));
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    while journal.log_state(SHARD).purged.is_none() {
        assert!(install.as_mut().poll(&mut context).is_pending());
    }
    committer.step().unwrap();
    drop(install);
    drop((journal, committer));
    node.disk.crash();
    node.store.crash();
    let (journal, committer) = node.journal();
    let found = damage(&node.store, &journal, SHARD, &[], &Witness::default()).unwrap();
    assert!(found.is_some(), "the shard has to be refilled");
    drop((journal, committer));
    let refused = put_in_place(&node, stage(&older, &node)).unwrap_err();
    assert!(matches!(refused, RefillError::TooOld { .. }), "{refused}");
    put_in_place(&node, stage(&source, &node)).unwrap();
    assert_eq!(node.start().replica.applied(), Some(entry(90).log_id));
}

#[test]
fn an_older_checkpoint_than_what_was_purged_is_refused() {
    let peer = NodeStorage::new(1);
    let node = NodeStorage::new(2);
    let source = at(&peer, 20);
    let mut target = at(&node, 80);
    target.journal.purge(SHARD, journal::LogId { term: 1, index: 30 });
    node.append(&target);
    target.committer.step().unwrap();
    drop(target);
    node.store.damage_shard(SHARD);
    let refused = put_in_place(&node, stage(&source, &node)).unwrap_err();
    assert!(matches!(refused, RefillError::TooOld { theirs: Some(20..=22), purged: 30 }));
    assert!(node.store.root(SHARD).unwrap().is_none(), "the shard stays without a state");
}

#[test]
fn a_damaged_value_breaks_the_node_and_is_noted() {
    let node = NodeStorage::new(1);
    drop(at(&node, 20));
    assert!(node.store.damage(SHARD, &Bytes::from_static(b"1")));
    let broken = node.try_start().err().expect("a value is damaged");
    let noted = damaged_part(SHARD, &broken).expect("it is noted");
    assert_eq!(noted.shard, SHARD);
}

#[test]
fn a_value_that_does_not_decode_is_reported_with_its_store_and_shard() {
    let dir = tempfile::tempdir().unwrap();
    let fault = Fault::Damaged { what: "block", detail: "it is too short".to_owned() };
    let failure = record_damage(&base::RealDisk, dir.path(), ShardId(3), &Broken::Fault(fault));
    let words =
        "damaged value in the store of shard 3, damaged block: it is too short; start again";
    assert!(failure.to_string().starts_with(words), "{failure}");
}

#[test]
fn a_failed_disk_is_no_damage() {
    assert_eq!(damaged_part(SHARD, &JournalFault::SyncForCheckpoint.into()), None);
    let full = store::Error::Io(io::ErrorKind::StorageFull.into());
    assert_eq!(damaged_part(SHARD, &full.into()), None);
}

#[test]
fn the_position_may_be_where_the_log_was_purged() {
    let peer = NodeStorage::new(1);
    let node = NodeStorage::new(2);
    let source = at(&peer, 20);
    let position = source.replica.applied().unwrap().index;
    let mut target = at(&node, 80);
    target.journal.purge(SHARD, journal::LogId { term: 1, index: position });
    node.append(&target);
    target.committer.step().unwrap();
    let last = target.last();
    drop(target);
    node.store.damage_shard(SHARD);
    put_in_place(&node, stage(&source, &node)).unwrap();
    let target = node.start();
    assert_eq!((target.replica.applied(), target.last()), (Some(log_id(1, position)), last));
    target.apply_some(u64::MAX);
    assert_eq!(target.replica.hash().1, hash_at(last));
    assert_eq!(target.replica.checkpoint().unwrap().number, CheckpointNumber(1));
}

#[test]
fn a_shard_is_started_only_from_a_store_that_is_whole_and_as_new_as_was_witnessed() {
    let node = NodeStorage::new(1);
    let process = at(&node, 40);
    let checkpoint = process.replica.checkpoint().unwrap().meta.last_log_id.unwrap();
    let mut witness = Witness::default();
    witness.checkpoints.insert(SHARD, to_journal(checkpoint));
    let check = |store: &dyn Store, noted: &[DamagedPart], witness: &Witness| {
        damage(store, &process.journal, SHARD, noted, witness).unwrap()
    };
    assert_eq!(check(&node.store, &[], &witness), None);
    assert_eq!(check(&node.store, &[], &Witness::default()), None);
    let noted = DamagedPart { shard: SHARD, key: Bytes::from_static(b"k") };
    assert!(check(&node.store, std::slice::from_ref(&noted), &witness).is_some());
    // The first released version recorded an unknown log entry like this.
    let unknown = Fault::Damaged { what: BATCH, detail: "unknown version".to_owned() };
    let of_log = DamagedPart { shard: SHARD, key: unknown.to_string().into() };
    assert!(is_of_log(&of_log) && !is_of_log(&noted));
    assert_eq!(damaged_part(SHARD, &unknown.into()), None);
    let other = DamagedPart { shard: ShardId(77), ..noted };
    assert_eq!(check(&node.store, &[other], &witness), None);
    let empty = store::Memory::new();
    assert!(check(&empty, &[], &witness).is_some(), "the witness saw a checkpoint");
    assert_eq!(check(&empty, &[], &Witness::default()), None, "the log has everything");
    process.journal.purge(SHARD, journal::LogId { term: 1, index: 10 });
    assert!(check(&empty, &[], &Witness::default()).is_some(), "the log's beginning is purged");
    assert_eq!(check(&node.store, &[], &witness), None);
    node.store.damage_shard(SHARD);
    assert!(check(&node.store, &[], &Witness::default()).is_some());
}
