//! Limits how many tests run servers at once, whichever runner has started them and with however many
//! threads.

use std::cell::RefCell;
use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Context, ensure};
use base::{Disk, RealDisk};

use crate::lock::Lock;
use crate::{timeouts, wait};

/// How many tests with clusters run at once. They mostly wait, but more only slow each other down.
/// `.config/nextest.toml` starts as many.
const SLOTS_COUNT: usize = 4;

/// A runner may start all tests at once, and the last one then waits for all others.
pub(super) const QUEUE_LIMIT: Duration = Duration::from_secs(3 * 3600);

/// Nodes refuse appends with less than 2 GiB free, and the running tests write about as much.
const FREE_BYTES_MIN: u64 = 4 << 30;

thread_local! {
    /// A test with several clusters has one slot: waiting for a second one could deadlock.
    static TAKEN: RefCell<Weak<Lock>> = const { RefCell::new(Weak::new()) };
}

/// The right of a test to run servers. Campaigns need none.
pub(super) struct Slot {
    _lock: Option<Arc<Lock>>,
}

impl Slot {
    /// Waits for a free slot, unless this thread has one.
    pub(super) fn take() -> anyhow::Result<Self> {
        if timeouts::is_campaign() {
            return Ok(Self { _lock: None });
        }
        let lock = match TAKEN.with_borrow(Weak::upgrade) {
            Some(lock) => lock,
            None => Arc::new(wait::until("a slot for servers", QUEUE_LIMIT, lock_any)?),
        };
        TAKEN.set(Arc::downgrade(&lock));
        check_disk_space()?;
        Ok(Self { _lock: Some(lock) })
    }
}

fn lock_any() -> anyhow::Result<Lock> {
    let try_one = |number| Lock::try_take(&format!("slot-{number}")).transpose();
    (0..SLOTS_COUNT).find_map(try_one).context("other tests have all")?
}

fn check_disk_space() -> anyhow::Result<()> {
    let dir = std::env::temp_dir();
    let free = RealDisk.free_bytes(&dir)?;
    ensure!(
        free >= FREE_BYTES_MIN,
        "{} has {} MiB free, and the tests need {} MiB; free some space, or set TMPDIR",
        dir.display(),
        free >> 20,
        FREE_BYTES_MIN >> 20
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[test]
    fn a_test_needs_one_slot_for_all_its_clusters_and_no_slot_is_shared() {
        let running = AtomicUsize::new(0);
        let test = || {
            let _slots: Vec<Slot> = (0..=SLOTS_COUNT).map(|_| Slot::take().unwrap()).collect();
            assert!(running.fetch_add(1, Ordering::SeqCst) < SLOTS_COUNT);
            // Gives the other threads the time to overstep the limit.
            wait::pause(Duration::from_millis(20));
            running.fetch_sub(1, Ordering::SeqCst);
        };
        std::thread::scope(|scope| (0..3 * SLOTS_COUNT).for_each(|_| drop(scope.spawn(test))));
    }
}
