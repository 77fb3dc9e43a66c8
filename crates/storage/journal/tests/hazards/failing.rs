//! Disks that report errors.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use base::Disk;
use journal::{OpenError, Witness, guard};

use crate::rig::{A, B, DATA, Rig, id, new_disk, record, try_open};

#[test]
fn after_a_failed_sync_nothing_is_acknowledged() {
    for count in 1..=60 {
        let disk = new_disk(count);
        let mut rig = Rig::open(&disk);
        disk.fail_sync_after(count);
        let mut acknowledged_before = None;
        for index in 0..70 {
            rig.append(A, vec![record(1, index, 300)]);
            rig.vote(B, "b");
            let stepped = rig.committer.step();
            match acknowledged_before {
                None if stepped.is_err() => acknowledged_before = Some(rig.acknowledged()),
                None => assert_eq!(rig.acknowledged() as u64, 2 * index + 2),
                Some(_) => assert!(stepped.is_err(), "the committer never recovers"),
            }
        }
        let before = acknowledged_before.expect("a sync failed");
        assert_eq!(rig.acknowledged(), before, "nothing is acknowledged later");
        assert_eq!(rig.results.lock().unwrap().len(), 140, "every callback ran");
        let done = rig.done();
        rig.journal.sync(done);
        assert!(rig.results.lock().unwrap().last().unwrap().1.is_err());
        let rig = rig.crash();
        assert!(rig.all(A).len() >= before / 2);
    }
}

#[test]
fn a_sync_that_fails_on_a_full_disk_is_never_retried() {
    for count in 1..=40 {
        let disk = new_disk(count);
        let mut rig = Rig::open(&disk);
        rig.committer.when_full(Box::new(|| true));
        disk.set_sync_error(std::io::ErrorKind::StorageFull);
        disk.fail_sync_after(count);
        let mut index = 0;
        while index < 100 {
            rig.append(A, vec![record(1, index, 300)]);
            index += 1;
            if rig.committer.step().is_err() {
                break;
            }
        }
        assert!(index < 100, "room does not bring back what a sync lost");
        assert_eq!(rig.acknowledged() as u64, index - 1);
    }
}

#[test]
fn dropping_the_committer_fails_the_waiting_callbacks() {
    let disk = new_disk(1);
    let mut rig = Rig::open(&disk);
    rig.append(A, vec![record(1, 0, 10)]);
    let Rig { journal, committer, results, .. } = rig;
    drop(committer);
    assert!(results.lock().unwrap()[0].1.is_err());
    let more_results = Arc::clone(&results);
    journal.sync(Box::new(move |result| more_results.lock().unwrap().push((9, result))));
    assert!(results.lock().unwrap()[1].1.is_err());
}

#[test]
fn a_failed_sync_during_an_open_fails_it_and_the_next_open_succeeds() {
    let disk = new_disk(1);
    let mut rig = Rig::open(&disk);
    rig.entry(A, 1, 20);
    drop(rig);
    disk.kill();
    disk.fail_sync_after(1);
    match try_open(&disk, &Witness::default()).map(|_| ()) {
        Err(error @ OpenError::Disk(_)) => assert_eq!(error.exit_code(), 3),
        other => panic!("{other:?}"),
    }
    disk.crash();
    assert_eq!(Rig::open(&disk).all(A).len(), 1);
}

#[test]
fn a_full_disk_fails_the_journal_and_loses_nothing_acknowledged() {
    let disk = new_disk(1);
    let mut rig = Rig::open(&disk);
    disk.set_capacity(40 * 1024);
    let mut index = 0;
    let failed = loop {
        rig.append(A, vec![record(1, index, 300)]);
        index += 1;
        if let Err(failed) = rig.committer.step() {
            break failed;
        }
    };
    assert!(failed.to_string().contains("segment"), "{failed}");
    let acknowledged = rig.acknowledged();
    assert_eq!(acknowledged as u64, index - 1);
    disk.crash();
    disk.set_capacity(u64::MAX);
    let rig = Rig::open(&disk);
    assert!(rig.all(A).len() >= acknowledged);
}

#[test]
fn on_a_full_disk_the_ballast_is_released_and_no_write_fails() {
    ballast_is_released_first(|disk| disk.set_capacity(60 * 1024));
}

#[test]
fn when_a_quota_is_used_up_the_ballast_is_released_and_no_write_fails() {
    ballast_is_released_first(|disk| disk.set_quota(60 * 1024));
}

/// The zeros written ahead meet a quota before any entry does. The store ends the node when it
/// meets one, so it must be reported at once.
#[test]
fn a_quota_met_by_the_zeros_written_ahead_is_reported_before_an_entry_fails() {
    let disk = new_disk(1);
    let mut rig = Rig::open(&disk);
    disk.set_capacity(1 << 30);
    disk.set_quota((1 << 30) - disk.free_bytes(DATA.as_ref()).unwrap());
    let reported = Arc::new(AtomicBool::new(false));
    let when_full = reported.clone();
    rig.committer.when_full(Box::new(move || {
        when_full.store(true, Ordering::Relaxed);
        false
    }));
    let mut index = 0;
    while !reported.load(Ordering::Relaxed) {
        rig.append(A, vec![record(1, index, 300)]);
        rig.step();
        index += 1;
    }
    assert_eq!(rig.acknowledged() as u64, index);
}

fn ballast_is_released_first(fill: impl FnOnce(&base::SimDisk)) {
    let disk = new_disk(1);
    let ballast = guard::Ballast::new(Arc::new(disk.clone()), DATA.as_ref(), 30 * 1024);
    assert!(ballast.allocate().unwrap());
    let mut rig = Rig::open(&disk);
    fill(&disk);
    let given = ballast.clone();
    rig.committer.when_full(Box::new(move || given.release().unwrap_or(false)));
    let mut index = 0;
    while ballast.is_allocated() {
        rig.append(A, vec![record(1, index, 300)]);
        rig.step();
        index += 1;
    }
    assert!(index > 10);
    // With space again, old segments can be recycled and writing continues.
    for _ in 0..200 {
        rig.journal.purge(A, id(1, index - 5));
        rig.append(A, vec![record(1, index, 300)]);
        rig.step();
        index += 1;
    }
    assert_eq!(rig.acknowledged() as u64, index);
    let rig = rig.crash();
    assert_eq!(rig.journal.log_state(A).last, Some(id(1, index - 1)));
}

#[test]
fn a_journal_on_a_read_only_disk_does_not_open() {
    let disk = new_disk(1);
    drop(Rig::open(&disk));
    disk.kill();
    disk.set_read_only(true);
    assert!(matches!(try_open(&disk, &Witness::default()).map(|_| ()), Err(OpenError::Disk(_))));
    assert!(disk.exists(&crate::rig::segment(1)));
}
