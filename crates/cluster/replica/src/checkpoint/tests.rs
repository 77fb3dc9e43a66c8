//! Checkpoints of one group without Raft, on a simulated disk and an in-memory store. Killed
//! between any two steps, the replica is never ahead of the journal after a restart, and reaches
//! the same state.

use openraft::EntryPayload;
use store::{CheckpointNumber, PUT_PARTS_MAX, Part, Store, Switch, SwitchFault};

use super::*;
use crate::rig::{NodeStorage, Process, SHARD, apply, entry};
use crate::runtime::types::{Entry, Proposal};

fn cuts() -> u64 {
    test_size::of(200, 5_000)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_replica_killed_between_any_two_steps_is_never_ahead_of_the_journal() {
    for cut in 1..cuts() {
        let storage = NodeStorage::new(cut);
        let mut process = storage.start();
        for _ in 0..3 {
            for _ in 0..cut {
                assert!(storage.act(&mut process));
            }
            drop(process);
            process = storage.crash_and_check();
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_replica_that_loses_power_in_any_write_is_never_ahead_of_the_journal() {
    for cut in 1..cuts() {
        let storage = NodeStorage::new(cut);
        let mut process = storage.start();
        storage.disk.power_off_after(cut);
        while storage.act(&mut process) && !storage.disk.is_off() {}
        drop(process);
        storage.crash_and_check();
    }
}

#[test]
fn a_log_entry_that_has_failed_halfway_reaches_no_checkpoint() {
    let storage = NodeStorage::new(1);
    let process = storage.start();
    let failing = Entry { payload: EntryPayload::Normal(Proposal("no cell".into())), ..entry(2) };
    assert!(apply(&process.replica, vec![entry(1), failing]).is_err());
    assert_eq!(process.replica.applied().map(|applied| applied.index), Some(1));
    process.replica.force_checkpoint();
    assert!(process.replica.freeze().is_none());
}

#[test]
fn a_switch_that_fails_leaves_the_old_or_the_new_checkpoint_and_ends_the_process() {
    for fault in [SwitchFault::Lost, SwitchFault::Kept] {
        for nth in 1..10 {
            let storage = NodeStorage::new(nth);
            let mut process = storage.start();
            storage.store.fail_switch(nth, fault);
            while storage.act(&mut process) {}
            assert_eq!(process.broken.lock().len(), 1, "the hook is called once");
            drop(process);
            storage.crash_and_check();
        }
    }
}

/// Appends, applies, checkpoints and purges `entries` log entries.
fn work(storage: &NodeStorage, process: &mut Process, entries: u32) {
    for _ in 0..entries {
        storage.append(process);
        process.apply_some(u64::MAX);
        process.settle();
        process.purge();
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn the_journal_stays_small_but_keeps_what_a_follower_needs() {
    let storage = NodeStorage::new(1);
    let mut process = storage.start();
    work(&storage, &mut process, 2_000);
    let usage = process.journal.usage();
    assert!(usage.bytes < 12 * 4096, "{usage:?}");

    let snapshot = crate::snapshot::pin_checkpoint(&process.replica.untyped()).unwrap().unwrap();
    let held = snapshot.meta.last_log_id.unwrap().index;
    work(&storage, &mut process, 2_000);
    assert!(process.journal.log_state(SHARD).first_index.unwrap() <= held + 1, "it is held");
    drop(snapshot);
    process.clock.advance(PURGE_EVERY);
    process.settle();
    process.purge();
    assert!(process.journal.log_state(SHARD).first_index.unwrap() > held + 1, "it is released");
}

#[test]
fn the_journal_keeps_nothing_for_followers_when_the_disk_is_short() {
    let storage = NodeStorage::new(1);
    let mut process = storage.start();
    work(&storage, &mut process, 500);
    let behind = |process: &Process| {
        let checkpoint = process.replica.checkpoint().unwrap().meta.last_log_id.unwrap().index;
        let first = process.journal.log_state(SHARD).first_index;
        first.map_or(0, |first| (checkpoint + 1).saturating_sub(first))
    };
    assert!(behind(&process) > 0, "entries are kept for followers that were away");
    process.checkpointer.handle().set_disk_space(DiskSpace::Short);
    process.clock.advance(PURGE_EVERY);
    process.settle();
    process.purge();
    assert_eq!(behind(&process), 0);
}

/// A follower that requests a chunk only now and then could keep the whole journal for hours, until
/// appends were refused.
#[test]
fn a_long_disk_shortage_cancels_snapshot_transfers() {
    let storage = NodeStorage::new(1);
    let mut process = storage.start();
    work(&storage, &mut process, 500);
    let snapshot = crate::snapshot::pin_checkpoint(&process.replica.untyped()).unwrap().unwrap();
    let reader = snapshot.snapshot.reader().unwrap();
    process.checkpointer.handle().set_disk_space(DiskSpace::Short);
    let mut wait = |time| {
        process.clock.advance(time);
        process.settle();
        reader.keeps_log()
    };
    assert!(wait(PURGE_EVERY));
    assert!(wait(SHORT_TIMEOUT / 2), "it has some time");
    assert!(!wait(SHORT_TIMEOUT));
    let later = crate::snapshot::pin_checkpoint(&process.replica.untyped()).unwrap().unwrap();
    let later = later.snapshot.reader().unwrap();
    process.clock.advance(SHORT_TIMEOUT / 2);
    process.settle();
    assert!(later.keeps_log(), "the next one has its own time");
}

#[test]
fn a_shard_is_checkpointed_when_it_is_old_and_has_changes_and_not_otherwise() {
    let storage = NodeStorage::new(1);
    let mut process = storage.start();
    process.settle();
    process.clock.advance(CHECKPOINT_AGE);
    process.settle();
    assert_eq!(process.replica.checkpoint(), None, "nothing has changed");
    storage.append(&process);
    process.apply_some(1);
    process.settle();
    let first = process.replica.checkpoint().expect("it is old and has changed");
    storage.append(&process);
    process.apply_some(1);
    process.settle();
    assert_eq!(process.replica.checkpoint(), Some(first.clone()), "it is too young");
    process.clock.advance(CHECKPOINT_AGE);
    process.settle();
    assert!(process.replica.checkpoint().unwrap().number > first.number);
    assert_eq!(process.replica.dirty().bytes, 0);
}

/// Otherwise the space stays in use for half a minute, and the next load pays for the sweep.
#[test]
fn a_large_deletion_is_checkpointed_at_once() {
    let storage = NodeStorage::new(1);
    let mut process = storage.start();
    storage.append(&process);
    process.apply_some(1);
    for (freed_bytes, is_due) in
        [(CHECKPOINT_DIRTY_BYTES - 1, false), (CHECKPOINT_DIRTY_BYTES, true)]
    {
        process.replica.with(|cells| cells.freed_bytes = freed_bytes as u64);
        process.settle();
        assert_eq!(process.replica.checkpoint().is_some(), is_due);
    }
}

#[test]
fn a_checkpoint_takes_everything_that_was_applied_to_the_store() {
    let storage = NodeStorage::new(1);
    let mut process = storage.start();
    storage.append(&process);
    process.apply_some(u64::MAX);
    process.clock.advance(CHECKPOINT_AGE);
    process.settle();
    let applied = process.replica.applied();
    assert!(applied.is_some() && !process.replica.has_changes());
    drop(process);
    let root = storage.store.root(SHARD).unwrap().unwrap();
    let meta = crate::root_meta::RootMeta::decode(&root.meta).unwrap();
    assert_eq!(meta.snapshot.last_log_id, applied);
}

#[test]
fn a_busy_shard_is_not_checkpointed_for_entries_kept_for_followers() {
    let storage = NodeStorage::new(1);
    let mut process = storage.start();
    work(&storage, &mut process, 500);
    assert!(process.journal.usage().bytes > 8192, "the journal is always above what is kept");
    let before = process.replica.checkpoint().unwrap().number.0;
    for _ in 0..10 {
        storage.append(&process);
        process.apply_some(1);
        process.settle();
    }
    assert!(process.replica.checkpoint().unwrap().number.0 <= before + 3, "only when it is due");
}

#[test]
fn when_all_shards_together_hold_too_much_one_is_checkpointed_though_it_holds_little() {
    let storage = NodeStorage::new(1);
    let mut process = storage.start();
    storage.append(&process);
    process.apply_some(1);
    process.settle();
    assert_eq!(process.replica.checkpoint(), None);
    process.replica.with(|cells| cells.filling = true);
    process.settle();
    assert_eq!(process.replica.checkpoint().unwrap().meta.last_log_id, process.replica.applied());
}

#[test]
fn a_replica_that_was_closed_writes_no_more_and_another_takes_its_place() {
    let storage = NodeStorage::new(1);
    let mut process = storage.start();
    storage.append(&process);
    process.committer.step().unwrap();
    process.apply_some(1);
    process.clock.advance(CHECKPOINT_AGE);
    while process.replica.has_changes() {
        process.checkpointer.step().unwrap();
    }
    process.checkpointer.step().unwrap();
    process.replica.close().unwrap();
    let again = storage.open(process.journal.clone(), |_, _| {}).unwrap();
    process.checkpointer.handle().watch(again.clone());
    process.replica = again;
    process.settle();
    assert_eq!(process.replica.checkpoint(), None, "the unfinished checkpoint was abandoned");
    process.apply_some(1);
    process.clock.advance(CHECKPOINT_AGE);
    process.settle();
    assert_eq!(process.replica.checkpoint().unwrap().meta.last_log_id, process.replica.applied());
}

/// A shard's old data must not stay until the refill is complete: a disk without room for both
/// would never complete it.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_refilled_shards_old_data_is_deleted_during_the_refill() {
    const REFILLED: ShardId = ShardId(4);
    let dir = tempfile::tempdir().unwrap();
    let store = store::Sled::open(dir.path(), store::Options::default()).unwrap();
    let store: Arc<dyn Store> = Arc::new(store);
    let put = |number, first: u32| {
        let part = |at: u32| Part { key: at.to_be_bytes().to_vec().into(), value: "value".into() };
        let parts: Vec<Part> = (first..first + PUT_PARTS_MAX as u32).map(part).collect();
        store.put(REFILLED, CheckpointNumber(number), &parts).unwrap();
    };
    (0..100).for_each(|batch| put(1, batch * PUT_PARTS_MAX as u32));
    store.switch(REFILLED, Switch { number: CheckpointNumber(1), ..Switch::default() }).unwrap();

    let storage = NodeStorage::new(1);
    let mut process = storage.start();
    store.forget(REFILLED).unwrap();
    process.checkpointer.handle().refill(store.clone(), REFILLED);
    process.settle();
    put(1, 0);
    process.clock.advance(PURGE_EVERY);
    process.settle();
    assert!(!store.sweep(REFILLED).unwrap(), "something of it is left");
}
