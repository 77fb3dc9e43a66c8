//! The allocator of every test binary that links this crate: the system's allocator, with a count
//! of the bytes that each thread has allocated.
//!
//! The count is right only if a thread frees what it allocated itself. Therefore a check must stay
//! on one thread.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::io::Write;

/// The most bytes that a thread can have allocated during a check. An allocation beyond it fails,
/// which ends the process, after a line with the input's number.
const ALLOCATED_BYTES_MAX: usize = 2 << 30;

thread_local! {
    /// The bytes that the thread has allocated and not freed.
    static ALLOCATED: Cell<isize> = const { Cell::new(0) };
    /// The highest value of `ALLOCATED` since the last call of [`peak_bytes_of`].
    static HIGHEST: Cell<isize> = const { Cell::new(0) };
    /// How often the thread has allocated memory, or grown an allocation.
    static ALLOCATIONS: Cell<u64> = const { Cell::new(0) };
    /// The bytes of all those allocations.
    static ALLOCATIONS_BYTES: Cell<u64> = const { Cell::new(0) };
    /// The number of the input that is being checked.
    static INPUT: Cell<Option<u64>> = const { Cell::new(None) };
}

/// The result of [`measure`].
pub(crate) struct Measured<T> {
    /// What the measured function returned.
    pub(crate) value: T,
    /// The most bytes that were allocated at one time, without those allocated before.
    pub(crate) bytes: usize,
}

/// Calls a function for an input and measures the memory that it takes.
pub(crate) fn measure<T>(input: u64, work: impl FnOnce() -> T) -> Measured<T> {
    INPUT.set(Some(input));
    let (value, bytes) = peak_bytes_of(work);
    INPUT.set(None);
    Measured { value, bytes }
}

/// The result of `work`, and the most bytes that it had allocated at one time on this thread.
pub fn peak_bytes_of<T>(work: impl FnOnce() -> T) -> (T, usize) {
    let before = ALLOCATED.get();
    HIGHEST.set(before);
    let value = work();
    (value, usize::try_from(HIGHEST.get() - before).unwrap_or(0))
}

/// The bytes that this thread has allocated and not freed, for tests that bound memory.
pub fn allocated_bytes() -> isize {
    ALLOCATED.get()
}

/// How often this thread has allocated memory, or grown an allocation.
pub fn allocations() -> u64 {
    ALLOCATIONS.get()
}

/// The bytes of all [`allocations`], whether or not they were freed since.
pub fn allocations_bytes() -> u64 {
    ALLOCATIONS_BYTES.get()
}

/// Adds to the thread's count. Does nothing on a thread that is ending and has dropped its count.
fn count(bytes: isize) {
    let _ = ALLOCATIONS.try_with(|all| all.set(all.get() + u64::from(bytes > 0)));
    let _ =
        ALLOCATIONS_BYTES.try_with(|all| all.set(all.get() + u64::try_from(bytes).unwrap_or(0)));
    let _ = ALLOCATED.try_with(|allocated| {
        allocated.set(allocated.get().wrapping_add(bytes));
        let _ = HIGHEST.try_with(|highest| highest.set(highest.get().max(allocated.get())));
    });
}

fn signed(bytes: usize) -> isize {
    isize::try_from(bytes).unwrap_or(isize::MAX)
}

/// Whether an allocation would take the current check above [`ALLOCATED_BYTES_MAX`]. If so, writes
/// the input's number to the standard error.
fn is_refused(bytes: usize) -> bool {
    let Some(input) = INPUT.try_with(Cell::get).ok().flatten() else { return false };
    let refused = ALLOCATED.get().saturating_add(signed(bytes)) > signed(ALLOCATED_BYTES_MAX);
    if refused {
        // Nothing here may allocate.
        INPUT.set(None);
        let _ = writeln!(std::io::stderr(), "WEIR_TEST_SEED={input} asks for {bytes} more bytes");
    }
    refused
}

struct Counting;

// SAFETY: every call is passed on unchanged to the system's allocator, and counting allocates
// nothing. A null pointer is how an allocator reports a failed allocation.
#[expect(unsafe_code, reason = "only an allocator knows what each thread has allocated")]
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if is_refused(layout.size()) {
            return std::ptr::null_mut();
        }
        count(signed(layout.size()));
        // SAFETY: the caller keeps the contract of the same method.
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        if is_refused(layout.size()) {
            return std::ptr::null_mut();
        }
        count(signed(layout.size()));
        // SAFETY: the caller keeps the contract of the same method.
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        count(-signed(layout.size()));
        // SAFETY: the caller keeps the contract of the same method.
        unsafe { System.dealloc(at, layout) }
    }

    unsafe fn realloc(&self, at: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
        if bytes > layout.size() && is_refused(bytes - layout.size()) {
            return std::ptr::null_mut();
        }
        count(signed(bytes) - signed(layout.size()));
        // SAFETY: the caller keeps the contract of the same method.
        unsafe { System.realloc(at, layout, bytes) }
    }
}

#[global_allocator]
static COUNTING: Counting = Counting;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_memory_at_one_time_is_measured() {
        let measured = measure(1, || {
            drop(vec![1u8; 1 << 20]);
            let mut grown = Vec::with_capacity(10);
            grown.resize(1 << 19, 1u8);
            grown.len()
        });
        assert_eq!(measured.value, 1 << 19);
        assert!((1 << 20..1 << 21).contains(&measured.bytes), "{}", measured.bytes);
        assert_eq!(measure(2, || ()).bytes, 0);
    }
}
