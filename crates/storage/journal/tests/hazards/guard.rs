//! The checks of a data directory, and each of its files.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use base::{ClusterId, Disk, Incarnation, ManualClock, NodeId, SeededEntropy, ShardId, SimDisk};
use bytes::Bytes;
use journal::guard::{
    Ballast, DamagedPart, DataLock, Forming, Found, GuardError, Identity, damaged_parts,
    forget_damaged, inspect, load_witness, note_damaged, save_witness,
};
use journal::{OpenError, Position, Witness};

use crate::rig::{A, B, DATA, Rig, id, new_disk, segment};

fn data() -> &'static Path {
    Path::new(DATA)
}

fn identity() -> Identity {
    Identity {
        cluster: ClusterId(77),
        node: NodeId(2),
        incarnation: Incarnation { count: 3, random: 99 },
        forming: Forming::Formed,
    }
}

/// A node of a formed cluster with a journal and a witness.
fn formed() -> (SimDisk, Rig) {
    let disk = new_disk(1);
    identity().save(&disk, data()).unwrap();
    let mut rig = Rig::open(&disk);
    rig.committer.keep_witness(data(), Arc::new(ManualClock::at(0))).unwrap();
    rig.vote(A, "mine");
    rig.step();
    (disk, rig)
}

fn witness(disk: &SimDisk) -> Witness {
    match inspect(disk, data(), NodeId(2)).expect("the node's own data") {
        Found::Data { identity: found, witness } => {
            assert_eq!(found, identity());
            witness
        }
        Found::Nothing => panic!("there is data"),
    }
}

#[test]
fn a_vote_is_in_the_witness_before_it_is_acknowledged() {
    let (disk, mut rig) = formed();
    for round in 0..20 {
        let results = Arc::clone(&rig.results);
        let disk_then = disk.clone();
        let vote = Bytes::from(format!("vote {round}"));
        let expected = vote.clone();
        rig.journal.save_vote(
            A,
            vote,
            Box::new(move |result| {
                result.clone().unwrap();
                let fork = disk_then.fork(round);
                fork.crash();
                let witness = load_witness(&fork, data()).unwrap().unwrap();
                assert_eq!(witness.votes[&A], expected);
                results.lock().unwrap().push((round, result));
            }),
        );
        rig.step();
    }
    assert_eq!(rig.acknowledged(), 21);
}

#[test]
fn entries_are_acknowledged_before_the_witness_which_follows_within_100_ms() {
    let disk = new_disk(1);
    let clock = Arc::new(ManualClock::at(0));
    let mut rig = Rig::open(&disk);
    rig.committer.keep_witness(data(), Arc::clone(&clock) as Arc<dyn base::Clock>).unwrap();
    let witnessed = |disk: &SimDisk| load_witness(disk, data()).unwrap().unwrap().synced.unwrap();
    let before = witnessed(&disk);
    let syncs = disk.syncs();
    rig.entry(A, 1, 20);
    assert_eq!(disk.syncs(), syncs + 1, "one sync, the journal's");
    assert_eq!(witnessed(&disk), before);
    clock.advance(Duration::from_millis(100));
    rig.step();
    assert_eq!(witnessed(&disk), rig.journal.synced_position());
}

#[test]
fn the_witness_keeps_checkpoints_through_a_restart() {
    let (disk, mut rig) = formed();
    rig.journal.note_checkpoint(B, id(3, 9));
    rig.vote(A, "again");
    rig.step();
    drop(rig);
    disk.crash();
    let found = witness(&disk);
    assert_eq!(found.checkpoints[&B], id(3, 9));
    let mut rig = Rig::open_with(&disk, &found).unwrap();
    rig.committer.keep_witness(data(), Arc::new(ManualClock::at(0))).unwrap();
    assert_eq!(witness(&disk).checkpoints[&B], id(3, 9));
}

#[test]
fn a_checkpoint_reaches_the_witness_although_nothing_is_written() {
    let disk = new_disk(1);
    let clock = Arc::new(ManualClock::at(0));
    let mut rig = Rig::open(&disk);
    rig.committer.keep_witness(data(), Arc::clone(&clock) as Arc<dyn base::Clock>).unwrap();
    rig.journal.note_checkpoint(B, id(3, 9));
    clock.advance(Duration::from_millis(100));
    rig.committer.step().unwrap();
    let witness = load_witness(&disk, data()).unwrap().unwrap();
    assert_eq!(witness.checkpoints.get(&B), Some(&id(3, 9)));
}

#[test]
fn a_node_that_stops_leaves_an_up_to_date_witness() {
    let (disk, mut rig) = formed();
    rig.entry(A, 1, 30);
    rig.journal.note_checkpoint(B, id(3, 9));
    let before = witness(&disk);
    assert!(before.ends.is_empty() && before.checkpoints.is_empty(), "it is stale: {before:?}");
    let done = rig.done();
    rig.journal.sync_witness(done);
    rig.step();
    let after = witness(&disk);
    assert_eq!(after.synced, Some(rig.journal.synced_position()));
    assert_eq!((after.ends.get(&A), after.checkpoints.get(&B)), (Some(&id(1, 0)), Some(&id(3, 9))));
}

#[test]
fn a_journal_shorter_than_the_witness_says_does_not_open() {
    let (disk, mut rig) = formed();
    rig.entry(A, 1, 30);
    rig.vote(A, "last");
    rig.step();
    let synced = rig.journal.synced_position();
    drop(rig);
    disk.crash();
    disk.tamper(&segment(1), |bytes| bytes.truncate(synced.offset as usize - 8)).unwrap();
    match Rig::open_with(&disk, &witness(&disk)).map(|_| ()) {
        Err(error @ OpenError::Damaged(_)) => {
            assert_eq!(error.exit_code(), 2);
            let line = error.to_string();
            assert!(line.contains("segment-000000000001") && line.contains("weir node replace"));
            assert!(!line.contains('\n'));
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_journal_restored_from_an_older_copy_does_not_open() {
    let (disk, mut rig) = formed();
    let copy = disk.bytes(&segment(1)).unwrap();
    rig.vote(A, "promised since");
    rig.step();
    drop(rig);
    disk.crash();
    disk.tamper(&segment(1), |bytes| *bytes = copy).unwrap();
    assert!(matches!(
        Rig::open_with(&disk, &witness(&disk)).map(|_| ()),
        Err(OpenError::Damaged(_))
    ));
}

#[test]
fn a_journal_without_its_segments_does_not_open() {
    let (disk, rig) = formed();
    drop(rig);
    disk.crash();
    disk.remove(&segment(1)).unwrap();
    let error = Rig::open_with(&disk, &witness(&disk)).map(|_| ()).unwrap_err();
    assert!(error.to_string().contains("the witness says"), "{error}");
}

#[test]
fn an_empty_data_directory_belongs_to_a_new_node_or_one_that_lost_its_data() {
    let disk = new_disk(1);
    assert_eq!(inspect(&disk, data(), NodeId(2)).unwrap(), Found::Nothing);
    let error = GuardError::emptied(data(), NodeId(2), "node 1 at 10.0.0.1:6382");
    assert_eq!(error.exit_code(), 2);
    let line = error.to_string();
    assert!(line.contains("/data is empty") && line.contains("weir node replace 2"), "{line}");
}

#[test]
fn a_data_directory_of_another_node_is_refused() {
    let (disk, _rig) = formed();
    let error = inspect(&disk, data(), NodeId(3)).unwrap_err();
    assert_eq!(error.exit_code(), 2);
    assert!(error.to_string().contains("belongs to node 2, but this is node 3"), "{error}");
}

#[test]
fn data_without_identity_or_without_witness_is_refused() {
    for (lost, named) in [("identity", "/data/identity"), ("witness", "/data/witness")] {
        let (disk, rig) = formed();
        drop(rig);
        disk.remove(&data().join(lost)).unwrap();
        let error = inspect(&disk, data(), NodeId(2)).unwrap_err();
        assert_eq!(error.exit_code(), 2);
        assert!(error.to_string().contains(named), "{error}");
    }
}

#[test]
fn a_node_that_is_forming_may_have_no_witness_yet() {
    let disk = new_disk(1);
    let forming = Identity { forming: Forming::Forming, ..identity() };
    forming.save(&disk, data()).unwrap();
    let found = inspect(&disk, data(), NodeId(2)).unwrap();
    assert_eq!(found, Found::Data { identity: forming, witness: Witness::default() });
}

#[test]
fn a_bit_flipped_in_identity_or_witness_is_damage_that_names_the_file() {
    let (disk, rig) = formed();
    drop(rig);
    for name in ["identity", "witness"] {
        let path = data().join(name);
        for offset in 0..disk.bytes(&path).unwrap().len() as u64 {
            let fork = disk.fork(offset);
            fork.flip(&path, offset, offset as u8).unwrap();
            match inspect(&fork, data(), NodeId(2)).map(|_| ()) {
                Err(GuardError::Damaged(damage)) => assert_eq!(damage.file, path),
                other => panic!("byte {offset} of {name}: {other:?}"),
            }
        }
        for length in 0..disk.bytes(&path).unwrap().len() {
            let fork = disk.fork(0);
            fork.tamper(&path, |bytes| bytes.truncate(length)).unwrap();
            assert!(matches!(inspect(&fork, data(), NodeId(2)), Err(GuardError::Damaged(_))));
        }
    }
}

#[test]
fn a_newer_identity_is_refused_and_not_called_damage() {
    let (disk, rig) = formed();
    drop(rig);
    disk.tamper(&data().join("identity"), |bytes| {
        bytes[12] = 9;
        let crc = base::sum::crc32c(&bytes[12..]);
        bytes[8..12].copy_from_slice(&crc.to_le_bytes());
    })
    .unwrap();
    let error = inspect(&disk, data(), NodeId(2)).unwrap_err();
    assert!(matches!(error, GuardError::Newer { version: 9, .. }));
}

#[test]
fn a_power_cut_at_any_step_of_replacing_a_file_leaves_the_old_or_the_new_one() {
    let old = identity();
    let new = old.next_incarnation(&Witness::default(), &SeededEntropy::new(5));
    assert_eq!(new.incarnation.count, 4);
    let mark =
        |segment| Witness { synced: Some(Position { segment, offset: 8 }), ..Witness::default() };
    for seed in 0..200 {
        let disk = new_disk(seed);
        old.save(&disk, data()).unwrap();
        save_witness(&disk, data(), &mark(1)).unwrap();
        disk.power_off_after(1 + seed % 14);
        let saved = new.save(&disk, data()).is_ok();
        let witnessed = save_witness(&disk, data(), &mark(2)).is_ok();
        disk.crash();
        let found = Identity::load(&disk, data()).unwrap().expect("the old or the new one");
        assert!(found == new || (found == old && !saved));
        let found = load_witness(&disk, data()).unwrap().expect("the old or the new one");
        assert!(found == mark(2) || (found == mark(1) && !witnessed));
    }
}

#[test]
fn a_locked_data_directory_is_refused() {
    let disk = new_disk(1);
    let lock = DataLock::take(&disk, data()).unwrap();
    let error = DataLock::take(&disk, data()).map(|_| ()).unwrap_err();
    assert_eq!(error.exit_code(), 3);
    assert!(error.to_string().contains("/data/lock"), "{error}");
    drop(lock);
    DataLock::take(&disk, data()).unwrap();
}

#[test]
fn a_ballast_occupies_disk_space_until_it_is_released() {
    let disk = new_disk(1);
    disk.set_capacity(250_000);
    let ballast = Ballast::new(Arc::new(disk.clone()), data(), 100_000);
    assert!(ballast.allocate().unwrap());
    assert!(ballast.is_allocated());
    assert_eq!(disk.free_bytes(data()).unwrap(), 150_000);
    assert!(ballast.release().unwrap());
    assert!(!ballast.release().unwrap());
    assert_eq!(disk.free_bytes(data()).unwrap(), 250_000);
    disk.set_capacity(150_000);
    assert!(!ballast.allocate().unwrap(), "it may take at most half of the free space");
}

/// The journal releases the ballast when a write fails, but the store can't. So the ballast must go
/// before the store's writes fail, or a node whose store has filled the disk can't start.
#[test]
fn a_ballast_is_released_before_the_disk_is_full() {
    let disk = new_disk(1);
    disk.set_capacity(250_000);
    let ballast = Ballast::new(Arc::new(disk.clone()), data(), 100_000);
    assert!(ballast.allocate().unwrap());
    assert!(!ballast.release_if_low().unwrap(), "there is enough space");
    disk.set_capacity(190_000);
    assert!(ballast.release_if_low().unwrap());
    assert!(!ballast.is_allocated());
    assert!(!ballast.release_if_low().unwrap(), "it was released before");
}

#[test]
fn a_ballast_is_released_when_a_hidden_quota_is_used_up() {
    let disk = new_disk(1);
    disk.set_capacity(1 << 40);
    let ballast = Ballast::new(Arc::new(disk.clone()), data(), 100_000);
    disk.set_quota(disk.used() + 50_000);
    assert!(!ballast.allocate().unwrap(), "there isn't enough space");
    assert_eq!(disk.list(data()).unwrap(), [""; 0], "no partial file stays");
    disk.set_quota(disk.used() + 250_000);
    assert!(ballast.allocate().unwrap());
    assert!(!ballast.release_before_opening().unwrap(), "there is enough space");
    disk.set_quota(disk.used() + 50_000);
    assert!(!ballast.release_if_low().unwrap(), "the file system doesn't report the quota");
    assert!(ballast.release_before_opening().unwrap());
    assert_eq!(disk.list(data()).unwrap(), [""; 0]);
}

#[test]
fn a_damaged_value_stays_recorded_through_a_crash_until_it_is_forgotten() {
    let disk = new_disk(1);
    let part = |shard, key| DamagedPart { shard: ShardId(shard), key: Bytes::from_static(key) };
    note_damaged(&disk, data(), part(1, b"block 7")).unwrap();
    note_damaged(&disk, data(), part(2, b"root")).unwrap();
    note_damaged(&disk, data(), part(1, b"block 7")).unwrap();
    disk.crash();
    let golden = b"WEIRDAMG\xb6\x00\x00\x00\x01\0\0\0\x1b\0\0\0\0\0\0\0\
        \x02\0\0\0\x01\0\x07\0\0\0block 7\x02\0\x04\0\0\0root";
    let found = disk.bytes(&data().join("damaged")).unwrap();
    assert_eq!((&found[..8], &found[12..]), (&golden[..8], &golden[12..]), "golden bytes");
    assert_eq!(damaged_parts(&disk, data()).unwrap(), [part(1, b"block 7"), part(2, b"root")]);
    forget_damaged(&disk, data()).unwrap();
    disk.crash();
    assert_eq!(damaged_parts(&disk, data()).unwrap(), []);
}
