//! Shortens a failing input, with a bounded number of trials.

use std::cell::Cell;
use std::sync::Once;

/// How often the check runs at most.
const TRIALS_MAX: usize = 5_000;

/// Removes pieces from an input as long as the rest still fails. The pieces get smaller, down to
/// single bytes.
pub(crate) fn shrink(mut input: Vec<u8>, fails: impl Fn(&[u8]) -> bool) -> Vec<u8> {
    let mut size = input.len().div_ceil(2);
    let mut trials = 0;
    while size > 0 {
        let before = input.len();
        let mut at = 0;
        while at < input.len() && trials < TRIALS_MAX {
            let mut shorter = input.clone();
            shorter.drain(at..(at + size).min(input.len()));
            trials += 1;
            if fails(&shorter) {
                input = shorter;
            } else {
                at += size;
            }
        }
        // Repeat the pass with single bytes as long as it removes some.
        let repeat = size == 1 && input.len() < before && trials < TRIALS_MAX;
        size = if repeat { 1 } else { size / 2 };
    }
    input
}

thread_local! {
    /// Whether panics of this thread print no message.
    static QUIET: Cell<bool> = const { Cell::new(false) };
}

/// Calls a function whose panics print no message.
pub(crate) fn without_panic_messages<T>(work: impl FnOnce() -> T) -> T {
    static HOOK_SET: Once = Once::new();
    HOOK_SET.call_once(|| {
        let print_panic = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if !QUIET.get() {
                print_panic(panic);
            }
        }));
    });
    let before = QUIET.replace(true);
    let value = work();
    QUIET.set(before);
    value
}
