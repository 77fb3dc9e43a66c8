//! Does long work on a shard's state without holding up its log entries and queries.

use parking_lot::{Mutex, MutexGuard};

/// Repeats `step` until it returns false. Threads that wait for the lock get it between two steps.
pub(crate) fn in_steps<T: ?Sized>(state: &Mutex<T>, mut step: impl FnMut(&mut T) -> bool) {
    let mut state = state.lock();
    while step(&mut state) {
        MutexGuard::bump(&mut state);
    }
}
