//! How much other programs slow this machine down. A test that bounds a time multiplies its bound by that, so the
//! bound is exact on a quiet machine and still holds on a busy one.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use crate::wait;

/// Processor time of each measuring thread: many of the scheduler's slices.
const WORK: Duration = Duration::from_millis(100);

/// How many times longer than alone it now takes to compute on all cores; at least 1. Call it while the test's own
/// load doesn't run.
pub fn slowdown() -> f64 {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let began = wait::now();
    std::thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(|| while thread_time() < WORK {});
        }
    });
    (wait::now() - began).div_duration_f64(WORK).max(1.0)
}

/// The processor time that this thread has used.
fn thread_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().expect("a thread's time is not negative")
}
