//! Replaces the kernel's randomness in this program: the standard library's hash maps and tokio's
//! choice of the next task draw from it, and equal seeds must give equal simulations.

use std::cell::Cell;
use std::ffi::{c_uint, c_void};

thread_local! {
    static STATE: Cell<u64> = const { Cell::new(0) };
}

/// Sets the seed of everything that `getrandom(2)` returns on this thread from now on.
pub(crate) fn seed(seed: u64) {
    STATE.set(seed);
}

/// Replaces libc's function: the linker uses the first definition that it finds.
///
/// # Safety
/// `buffer` must have room for `length` bytes, as with libc's.
#[expect(unsafe_code, reason = "replaces a function of libc, which has a raw buffer")]
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, length: usize, _: c_uint) -> isize {
    for at in 0..length {
        let number = STATE.get();
        STATE.set(number.wrapping_add(0x9e37_79b9_7f4a_7c15));
        let byte = (number ^ (number >> 29)).to_be_bytes()[0];
        // SAFETY: the caller's buffer has `length` bytes.
        unsafe { buffer.cast::<u8>().add(at).write(byte) };
    }
    isize::try_from(length).unwrap_or(isize::MAX)
}
