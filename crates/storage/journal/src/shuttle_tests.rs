//! Tests the queue between shards and committer under many thread schedules. This module compiles
//! `queue.rs` a second time with shuttle's locks. Shuttle's waits never time out, so a lost wake-up
//! ends in a deadlock, which shuttle reports.

use std::collections::VecDeque;
use std::time::Duration;

use base::ShardId;
use shuttle::scheduler::{PctScheduler, RandomScheduler};
use shuttle::sync::{Arc, Mutex};
use shuttle::{Config, Runner, thread};

use crate::error::WriteError;
use crate::format::{Kind, RecordHead, get_record};
use crate::types::Done;

mod primitives {
    pub(crate) use shuttle::sync::{Condvar, Mutex, MutexGuard};
}

#[path = "queue.rs"]
#[expect(clippy::duplicate_mod, reason = "the second copy uses other locks")]
#[expect(dead_code, reason = "the tests use only a part of it")]
mod queue;

use queue::{Batch, RecordPosition, Wake, WriteQueue};

const SCHEDULES: usize = 3_000;
const SHARDS: u16 = 3;
const EACH: u64 = 3;

type Results = Arc<Mutex<Vec<(u16, u64, bool)>>>;
type Positions = Arc<Mutex<Vec<(RecordHead, RecordPosition)>>>;

fn head(shard: u16, index: u64) -> RecordHead {
    RecordHead { shard: ShardId(shard), kind: Kind::Entry, entry_kind: 0, term: 1, index }
}

fn done(results: &Results, shard: u16, index: u64) -> Done {
    let results = Arc::clone(results);
    // Shuttle runs all of its threads on one, so the callbacks may share this.
    Box::new(move |result| results.lock().unwrap().push((shard, index, result.is_ok())))
}

/// Submits some records, as a shard does. The last shard closes the queue.
fn shard(
    queue: Arc<WriteQueue>,
    results: Results,
    positions: Positions,
    open: Arc<Mutex<u16>>,
    shard: u16,
) {
    for index in 0..EACH {
        let done = done(&results, shard, index);
        match queue.begin() {
            Ok(mut submission) => {
                let at = submission.add_record(head(shard, index), &[7; 30]);
                positions.lock().unwrap().push((head(shard, index), at));
                submission.finish(done);
            }
            Err(failed) => done(Err(failed)),
        }
    }
    let mut open = open.lock().unwrap();
    *open -= 1;
    if *open == 0 {
        queue.close();
    }
}

/// Takes the queued batches and runs their callbacks. Fails at the `fail_at`-th call of `take`.
fn committer(queue: &WriteQueue, fail_at: usize) -> Vec<Batch> {
    let mut written = Vec::new();
    let mut takings = 0;
    let mut spare = None;
    loop {
        let wake = queue.wait(Duration::from_secs(1));
        assert_ne!(wake, Wake::Time);
        let mut taken = VecDeque::new();
        let first = queue.take(&mut taken, spare.take());
        assert_eq!(first, written.len() as u64, "batches are numbered without a gap");
        takings += 1;
        if takings == fail_at {
            let failed = WriteError::Stopped;
            let waiting = queue.fail(&failed);
            for done in taken.into_iter().flat_map(|batch| batch.callbacks).chain(waiting) {
                done(Err(failed.clone()));
            }
            return written;
        }
        let nothing = taken.is_empty();
        for mut batch in taken {
            for done in std::mem::take(&mut batch.callbacks) {
                done(Ok(()));
            }
            written.push(batch);
        }
        spare = Some(Batch::default());
        if wake == Wake::Closed && nothing {
            return written;
        }
    }
}

fn run(batch_bytes: usize, fail_at: usize) {
    let queue = Arc::new(WriteQueue::new(batch_bytes, 0));
    let results = Results::default();
    let positions = Positions::default();
    let open = Arc::new(Mutex::new(SHARDS));
    let shards: Vec<_> = (0..SHARDS)
        .map(|number| {
            let queue = Arc::clone(&queue);
            let results = Arc::clone(&results);
            let positions = Arc::clone(&positions);
            let open = Arc::clone(&open);
            thread::spawn(move || shard(queue, results, positions, open, number))
        })
        .collect();
    let written = committer(&queue, fail_at);
    for shard in shards {
        shard.join().unwrap();
    }
    check(&results.lock().unwrap(), fail_at);
    for (head, at) in positions.lock().unwrap().iter() {
        let Some(batch) = written.get(usize::try_from(at.batch).unwrap()) else {
            assert!(fail_at < usize::MAX, "everything is written");
            continue;
        };
        let found = get_record(&batch.bytes[at.offset as usize..]).unwrap();
        assert_eq!(found, (*head, 30), "a record is at the position that the shard received");
    }
}

/// Checks that every callback ran once and in order, and that none reported success after the first
/// failure.
fn check(results: &[(u16, u64, bool)], fail_at: usize) {
    assert_eq!(results.len() as u64, u64::from(SHARDS) * EACH);
    for shard in 0..SHARDS {
        let of_shard: Vec<_> = results.iter().filter(|(of, ..)| *of == shard).collect();
        let durable = of_shard.iter().take_while(|(.., ok)| *ok).count();
        assert!(of_shard[durable..].iter().all(|(.., ok)| !ok), "never durable after a failure");
        assert!(of_shard[..durable].iter().map(|(_, index, _)| *index).eq(0..durable as u64));
        assert!(fail_at < usize::MAX || durable as u64 == EACH);
    }
}

fn check_random(test: fn()) {
    Runner::new(RandomScheduler::new_from_seed(test_size::seed(), SCHEDULES), Config::new())
        .run(test);
}

/// Finds bugs that need up to three switches at the right moments.
fn check_pct(test: fn()) {
    Runner::new(PctScheduler::new_from_seed(test_size::seed(), 3, SCHEDULES), Config::new())
        .run(test);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn no_wake_up_is_lost_and_callbacks_keep_their_order() {
    check_random(|| run(4096, usize::MAX));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn batches_that_fill_up_keep_their_order() {
    check_pct(|| run(150, usize::MAX));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn after_a_failure_every_callback_receives_the_error() {
    check_random(|| run(150, 1));
    check_pct(|| run(150, 2));
}
