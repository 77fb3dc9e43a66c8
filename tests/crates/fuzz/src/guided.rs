//! Runs a check under libFuzzer, the engine of cargo-fuzz, from within a unit test. There a target can use the private
//! decoders and the test doubles of its crate.
#![expect(
    unsafe_code,
    reason = "libFuzzer has only a C interface for a program with its own `main`"
)]

use std::cell::Cell;
use std::ffi::{CString, c_char, c_int};
use std::path::Path;
use std::ptr;

use libfuzzer_sys as _;

/// How many of a target's made inputs libFuzzer starts from.
pub(crate) const MADE_INPUTS: u64 = 500;

type Check<'a> = &'a mut dyn FnMut(&[u8]);

thread_local! {
    /// Points to the [`Check`] while [`run`] runs.
    static CHECK: Cell<*mut ()> = const { Cell::new(ptr::null_mut()) };
}

unsafe extern "C" {
    fn LLVMFuzzerRunDriver(
        count: *mut c_int,
        arguments: *mut *mut *const c_char,
        check: extern "C" fn(*const u8, usize) -> c_int,
    ) -> c_int;
}

/// Checks `count` inputs, and ends the process. Inputs that reach new code are kept in `folder`, and so is one that fails.
pub(crate) fn run(
    folder: &Path,
    seeds: impl Iterator<Item = Vec<u8>>,
    count: u64,
    mut check: Check<'_>,
) {
    for (number, seed) in seeds.enumerate() {
        std::fs::write(folder.join(format!("seed-{number}")), seed)
            .expect("the corpus can be written");
    }
    let folder = folder.display();
    let texts = [
        "libfuzzer".to_owned(),
        format!("-runs={count}"),
        format!("-artifact_prefix={folder}/"),
        "-timeout=60".to_owned(),
        "-print_funcs=0".to_owned(),
        folder.to_string(),
    ];
    let texts = texts.map(|text| CString::new(text).expect("a path has no zero byte"));
    let mut arguments = texts.each_ref().map(|text| text.as_ptr());
    CHECK.set((&raw mut check).cast());
    // SAFETY: libFuzzer only reads the arguments, and they and the check outlive the call.
    unsafe {
        LLVMFuzzerRunDriver(&mut (texts.len() as c_int), &mut arguments.as_mut_ptr(), check_input)
    };
}

/// A panic can't unwind from here. It aborts the process, and libFuzzer saves the input.
extern "C" fn check_input(input: *const u8, bytes: usize) -> c_int {
    // SAFETY: libFuzzer passes a buffer of this size that is never null. It calls this function only on the thread of
    // `run`, and never twice at once.
    unsafe { (*CHECK.get().cast::<Check<'_>>())(std::slice::from_raw_parts(input, bytes)) };
    0
}
